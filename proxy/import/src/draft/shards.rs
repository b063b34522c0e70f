//! Renders the `shards:` section.

use std::{fmt, fmt::Write as _};

use super::{
    Draft, quoted,
    shard::{ShardAddress, Srv},
};
use crate::units::format_duration;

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
