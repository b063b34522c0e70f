//! Tracks the bridges of one discovery source, including those that the source has stopped listing. Performs no I/O.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use router_core::media::{BridgeName, Bridges};
use tokio::time::Instant;

/// Maximum number of bridges that are kept although the source no longer lists them. Above it, those without open flows
/// are removed without waiting for the hold-down.
const MAX_MISSING: usize = 8192;

/// The bridges in a response. A name can have several addresses, in order of preference.
pub(super) type Candidates = Vec<(BridgeName, SocketAddr)>;

pub(super) struct Known {
    /// The latest response; `None` until the source has responded.
    pub(super) listed: Option<Bridges>,
    /// Bridges that are kept although the latest response omits them, with the time of the first response that did.
    missing: BTreeMap<BridgeName, (SocketAddr, Option<Instant>)>,
    /// Minimum time for which a missing bridge is kept; `None` for a source whose lists are always complete.
    hold_down: Option<Duration>,
}

impl Known {
    /// Creates the state for a source that has not responded yet. `inherited` are the bridges from before a restart or
    /// a reload. Any of them may belong to this source, so a source with a hold-down starts with them as missing.
    pub(super) fn new(hold_down: Option<Duration>, inherited: &Bridges) -> Self {
        let inherited = inherited.iter().filter(|_| hold_down.is_some());
        let missing = inherited.map(|(name, address)| (name.clone(), (*address, None))).collect();
        Self { listed: None, missing, hold_down }
    }

    pub(super) fn missing(&self) -> impl Iterator<Item = (&BridgeName, &SocketAddr)> {
        self.missing.iter().map(|(name, (address, _))| (name, address))
    }

    /// Applies a response from the source. If a bridge's address in `current` is still among its candidates, the bridge
    /// keeps that address, because a change of address ends its flows.
    ///
    /// A bridge that the response omits is kept. It is removed when a later response still omits it, the hold-down has
    /// passed, and it has no open flows. An outage of the source therefore removes nothing.
    pub(super) fn update(
        &mut self,
        candidates: Candidates,
        current: &Bridges,
        has_open_flows: impl Fn(&BridgeName) -> bool,
        now: Instant,
    ) {
        let mut listed = Bridges::new();
        for (name, address) in candidates {
            if !listed.contains_key(&name) || current.get(&name) == Some(&address) {
                listed.insert(name, address);
            }
        }

        if let Some(hold_down) = self.hold_down {
            let previous = self.listed.take().into_iter().flatten();
            self.missing.extend(previous.map(|(name, address)| (name, (address, None))));
            self.missing.retain(|name, _| !listed.contains_key(name));

            let crowded = self.missing.len() > MAX_MISSING;
            self.missing.retain(|name, (_, since)| {
                let expired = crowded || since.is_some_and(|since| now.duration_since(since) >= hold_down);
                since.get_or_insert(now);
                !expired || has_open_flows(name)
            });
        }

        self.listed = Some(listed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLD_DOWN: Option<Duration> = Some(Duration::from_secs(300));

    fn bridge(name: &str, port: u16) -> (BridgeName, SocketAddr) {
        (name.to_owned().try_into().unwrap(), ([10, 0, 0, 1], port).into())
    }

    /// Applies responses given as (seconds, listed bridges, bridges with open flows), and returns the bridges that are
    /// missing but kept after each one.
    fn kept<const N: usize>(mut known: Known, responses: [(u64, &str, &str); N]) -> [String; N] {
        let start = Instant::now();
        responses.map(|(seconds, listed, busy)| {
            let candidates = listed.split_whitespace().map(|name| bridge(name, 1)).collect();
            let now = start + Duration::from_secs(seconds);
            known.update(candidates, &Bridges::new(), |name| busy.contains(name.as_str()), now);
            known.missing().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ")
        })
    }

    #[test]
    fn missing_bridge_is_kept_for_the_hold_down_and_while_it_has_flows() {
        let responses = [(0, "aa bb", ""), (9000, "", ""), (9299, "", ""), (9300, "", "bb"), (20_000, "", "")];
        assert_eq!(kept(Known::new(HOLD_DOWN, &Bridges::new()), responses), ["", "aa bb", "aa bb", "bb", ""]);
    }

    #[test]
    fn hold_down_starts_again_after_a_bridge_has_returned() {
        let responses = [(0, "aa", ""), (1, "", ""), (2, "aa", ""), (299, "", ""), (598, "", ""), (599, "", "")];
        assert_eq!(kept(Known::new(HOLD_DOWN, &Bridges::new()), responses), ["", "aa", "", "aa", "aa", ""]);
    }

    #[test]
    fn only_a_source_with_a_hold_down_keeps_inherited_bridges() {
        let inherited = Bridges::from([bridge("aa", 1), bridge("bb", 1)]);
        let responses = [(1000, "bb", ""), (1300, "", "")];
        assert_eq!(kept(Known::new(HOLD_DOWN, &inherited), responses), ["aa", "bb"]);
        assert_eq!(kept(Known::new(None, &inherited), responses), ["", ""]);
    }

    #[test]
    fn number_of_missing_bridges_is_bounded() {
        let names: String = (0..=MAX_MISSING).map(|number| format!("b{number}x ")).collect();
        assert_eq!(kept(Known::new(HOLD_DOWN, &Bridges::new()), [(0, &names, ""), (1, "", "b7x")]), ["", "b7x"]);
    }

    #[test]
    fn bridge_keeps_its_address_while_that_is_a_candidate() {
        let (mut known, current) = (Known::new(HOLD_DOWN, &Bridges::new()), Bridges::from([bridge("aa", 2)]));
        for (ports, expected) in [([1, 2, 3], 2), ([4, 3, 1], 4)] {
            known.update(ports.map(|port| bridge("aa", port)).into(), &current, |_| true, Instant::now());
            assert_eq!(known.listed, Some(Bridges::from([bridge("aa", expected)])));
        }
    }
}
