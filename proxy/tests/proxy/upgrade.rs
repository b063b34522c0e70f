//! In-place upgrades, in which a new process takes over from the running one (`docs/operations.md`).

mod crashes;
mod failures;
mod if_needed;
mod interceptor;
mod load;
mod loader;
mod old_tunnels;
mod over_tls;
mod released;
mod taken_over;
mod under_load;
pub(crate) mod upgrades;

use std::net::SocketAddr;

use crate::tls::client::Endpoint;

/// Returns plain-text endpoints for the given addresses.
fn plain_endpoints(fronts: &[SocketAddr]) -> Vec<Endpoint> {
    fronts.iter().map(|front| Endpoint(*front, None)).collect()
}
