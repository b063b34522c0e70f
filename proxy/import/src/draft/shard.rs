//! The shards and SRV names of the result.

use std::{fmt, fmt::Write as _, net::SocketAddr};

use super::quoted;

/// An HAProxy server imported as a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    pub(crate) name: String,
    pub(crate) address: ShardAddress,
    pub(crate) weight: Option<u16>,
    pub(crate) state: Option<&'static str>,
    pub(crate) agent_port: Option<u16>,
    pub(crate) release: Option<String>,
    /// Other names and IDs of this shard in HAProxy.
    pub(crate) aliases: Vec<String>,
}

impl Shard {
    pub(super) fn write_options(&self, out: &mut String) -> fmt::Result {
        // A shard with a host name becomes an entry of `shards.dns`, which has no `state` field. Weight 0 is the
        // closest match: the shard keeps its rooms and gets no new ones.
        let needs_zero_weight = self.state.is_some() && matches!(self.address, ShardAddress::Host { .. });
        let weight = if needs_zero_weight { Some(0) } else { self.weight };

        if let Some(weight) = weight {
            write!(out, ", weight: {weight}")?;
        }
        if let Some(port) = self.agent_port {
            write!(out, ", agent_port: {port}")?;
        }
        if let Some(release) = &self.release {
            write!(out, ", release: {}", quoted(release))?;
        }
        Ok(())
    }
}

/// Address of a shard: an IP address, or a DNS name and port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ShardAddress {
    Fixed(SocketAddr),
    Host { host: String, port: u16 },
}

/// A DNS name whose SRV records list shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Srv {
    pub(crate) service: String,
    pub(crate) release: Option<String>,
    pub(crate) agent_port: Option<u16>,
}
