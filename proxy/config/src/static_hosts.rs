//! Host names of static shards.
//!
//! A static shard keeps its settings and IP addresses in [`Shards::fixed`]. Each of its host names is an entry of
//! [`Shards::dns`] with the same shard name. This is unambiguous, because shard names are unique in a file.

use std::collections::{HashMap, HashSet};

use router_core::shard::{ShardName, ShardSpec};

use crate::{DnsRecord, DnsSource, Shards};

/// Returns the entry of [`Shards::dns`] for one host name of a static shard.
pub(crate) fn host_source(shard: &ShardSpec, host: String, port: u16) -> DnsSource {
    DnsSource {
        record: DnsRecord::Host { shard: shard.name.clone(), host, port },
        weight: shard.weight,
        agent_port: shard.agent_port,
        labels: shard.labels.clone(),
        ..DnsSource::default()
    }
}

impl Shards {
    /// Splits [`Shards::dns`] into the host names of each static shard, and the sources of other shards.
    pub fn split_dns(&self) -> (HashMap<&ShardName, Vec<&DnsSource>>, Vec<&DnsSource>) {
        let fixed: HashSet<_> = self.fixed.iter().map(|shard| &shard.name).collect();

        let mut hosts = HashMap::<_, Vec<_>>::new();
        let mut others = Vec::new();
        for source in &self.dns {
            match &source.record {
                DnsRecord::Host { shard, .. } if fixed.contains(shard) => hosts.entry(shard).or_default().push(source),
                _ => others.push(source),
            }
        }
        (hosts, others)
    }
}

impl DnsSource {
    /// Returns the host name and port, unless the source is an SRV record.
    pub fn host(&self) -> Option<(&str, u16)> {
        match &self.record {
            DnsRecord::Host { host, port, .. } => Some((host, *port)),
            DnsRecord::Srv { .. } => None,
        }
    }
}
