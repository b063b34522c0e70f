//! Renders the `shards:` section.

use std::{
    fmt::{self, Write as _},
    net::SocketAddr,
};

use super::{super::sections::format_duration, Draft, quoted};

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

impl Draft {
    pub(super) fn shards(&self, out: &mut String) -> fmt::Result {
        writeln!(out, "shards:")?;
        for field in self.connection.iter().flatten() {
            writeln!(out, "  {field}")?;
        }
        let mut fixed = self
            .shards
            .iter()
            .filter_map(|shard| match &shard.address {
                ShardAddress::Fixed(address) => Some((shard, address)),
                ShardAddress::Host { .. } => None,
            })
            .peekable();
        if fixed.peek().is_some() {
            writeln!(out, "  static:")?;
        }
        for (shard, address) in fixed {
            write!(out, "    - {{ name: {}, address: {}", quoted(&shard.name), quoted(address))?;
            shard.write_options(out)?;
            if let Some(state) = shard.state {
                write!(out, ", state: {state}")?;
            }
            writeln!(out, " }}")?;
        }
        let hosts: Vec<_> =
            self.shards.iter().filter(|shard| matches!(shard.address, ShardAddress::Host { .. })).collect();
        if !hosts.is_empty() || !self.srv.is_empty() {
            writeln!(out, "  dns:")?;
        }
        let options = self.dns_options();
        for Srv { service, release, agent_port } in &self.srv {
            let agent = agent_port.map_or_else(String::new, |port| format!(", agent_port: {port}"));
            let release =
                release.as_ref().map_or_else(String::new, |release| format!(", release: {}", quoted(release)));
            writeln!(out, "    - {{ srv: {}{agent}{release}{options} }}", quoted(service))?;
        }
        for shard in hosts {
            if let ShardAddress::Host { host, port } = &shard.address {
                write!(out, "    - {{ host: {}, shard: {}, port: {port}", quoted(host), quoted(&shard.name))?;
                shard.write_options(out)?;
                writeln!(out, "{options} }}")?;
            }
        }
        Ok(())
    }

    fn dns_options(&self) -> String {
        let mut options = String::new();
        if !self.nameservers.is_empty() {
            let servers: Vec<_> = self.nameservers.iter().map(quoted).collect();
            let _ = write!(options, ", servers: [{}]", servers.join(", "));
        }
        if let Some(hold) = self.hold {
            let _ = write!(options, ", hold_down: {}", format_duration(hold));
        }
        options
    }
}

impl Shard {
    fn write_options(&self, out: &mut String) -> fmt::Result {
        // Entries of shards.dns have no state. Weight 0 is the closest match: the shard keeps its rooms and gets no new
        // ones.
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
