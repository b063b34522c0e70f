//! Reads listen addresses, and detects conflicts between them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::{
    address::parse_port_only,
    defaults,
    section::{Field, Section},
    setting::{Setting, kinds::scalars},
};

/// Maximum number of listen addresses.
const MAX_LISTEN: usize = 64;

pub(super) fn listen<'a>(root: &mut Section<'a>) -> Vec<(Option<Field<'a>>, SocketAddr)> {
    let Some(given) = root.list("listen", MAX_LISTEN, Field::bind_address) else {
        return vec![(None, defaults::LISTEN)];
    };

    if given.is_empty() && root.all_valid(&["listen"]) {
        root.error("listen", "must name at least one address");
    }
    for (n, (field, address)) in given.iter().enumerate() {
        if let Some((first, other)) = given[..n].iter().find(|(_, other)| conflicts(*address, *other)) {
            field.error(conflict_message(*address, &first.path, *other));
        }
    }

    given.into_iter().map(|(field, address)| (Some(field), address)).collect()
}

/// Declares a list of references to top-level listen addresses.
pub(crate) fn listeners() -> Setting<Vec<SocketAddr>> {
    scalars()
        .read_with(|s, name| s.values(name, MAX_LISTEN, matching_listeners).concat())
        .values("addresses from `listen`")
}

/// Returns the top-level listen addresses to which a value refers.
///
/// A port alone matches all addresses with that port. `0.0.0.0:8080` also matches the dual-stack `[::]:8080`, so that
/// an operator who overlays a few fields on an existing file need not know which form it uses.
fn matching_listeners(field: &Field<'_>) -> Result<Vec<SocketAddr>, String> {
    let named = field.bind_address()?;
    let port = parse_port_only(field.text()?);
    let dual_stack = SocketAddr::from((Ipv6Addr::UNSPECIFIED, named.port()));
    let is_named = |address: &SocketAddr| {
        *address == named
            || port == Some(address.port())
            || (named.ip() == Ipv4Addr::UNSPECIFIED && *address == dual_stack)
    };

    let found: Vec<_> = field.context.listen_addresses().filter(is_named).collect();
    if found.is_empty() {
        return Err(format!("{} is not one of the top-level listen addresses", field.text()?));
    }
    Ok(found)
}

/// Returns whether the two addresses cannot be bound at the same time.
pub(super) fn conflicts(a: SocketAddr, b: SocketAddr) -> bool {
    // `[::]` is dual-stack, so it also covers IPv4.
    let covers = |all: SocketAddr, one: SocketAddr| all.ip().is_unspecified() && (all.is_ipv6() || one.is_ipv4());
    a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || covers(a, b) || covers(b, a))
}

pub(super) fn conflict_message(address: SocketAddr, other_field: &str, other: SocketAddr) -> String {
    if address == other {
        format!("{address} is already given in {other_field}")
    } else {
        format!("{address} conflicts with {other} in {other_field}")
    }
}
