//! Sets of IP networks with a lookup in logarithmic time.

use std::net::IpAddr;

use ipnet::IpNet;

/// A set of networks, stored as sorted and disjoint address ranges for each family.
#[derive(Debug, Default)]
pub(crate) struct Networks {
    v4: Vec<(u128, u128)>,
    v6: Vec<(u128, u128)>,
}

impl Networks {
    /// Returns whether one of the networks contains the address. An IPv4-mapped address counts as IPv4.
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let ranges = if address.is_ipv4() { &self.v4 } else { &self.v6 };
        let number = to_number(address);

        let candidate = ranges.partition_point(|(_, last)| *last < number);
        ranges.get(candidate).is_some_and(|(first, _)| *first <= number)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.v4.is_empty() && self.v6.is_empty()
    }
}

impl FromIterator<IpNet> for Networks {
    fn from_iter<T: IntoIterator<Item = IpNet>>(networks: T) -> Self {
        let mut set = Self::default();
        for network in networks {
            let first = network.network();
            let last = network.broadcast();
            let ranges = if first.to_canonical().is_ipv4() { &mut set.v4 } else { &mut set.v6 };
            ranges.push((to_number(first), to_number(last)));
        }

        for ranges in [&mut set.v4, &mut set.v6] {
            ranges.sort_unstable();
            ranges.dedup_by(|next, previous| {
                let overlaps = next.0 <= previous.1;
                if overlaps {
                    previous.1 = previous.1.max(next.1);
                }
                overlaps
            });
        }

        set
    }
}

/// Converts an address to a number. An IPv4 address and its IPv4-mapped IPv6 form give the same number.
fn to_number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().into(),
        IpAddr::V6(address) => address.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contains(networks: &[&str], address: &str) -> bool {
        networks.iter().map(|network| network.parse().unwrap()).collect::<Networks>().contains(address.parse().unwrap())
    }

    #[test]
    fn nested_networks_and_both_families_are_matched() {
        let networks = ["10.1.0.0/16", "10.0.0.0/8", "10.0.0.0/24", "::ffff:192.0.2.0/120", "2001:db8::/32"];
        for address in ["10.0.0.0", "10.255.255.255", "::ffff:10.2.0.1", "192.0.2.9", "2001:db8:ffff::1"] {
            assert!(contains(&networks, address), "{address}");
        }
        for address in ["9.255.255.255", "11.0.0.0", "192.0.3.0", "2001:db9::", "::a00:1"] {
            assert!(!contains(&networks, address), "{address}");
        }
        assert!(!contains(&["::/0"], "10.0.0.1") && !contains(&["0.0.0.0/0"], "::1") && contains(&["::/0"], "::1"));
    }
}
