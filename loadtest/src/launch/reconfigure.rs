//! Applies a changed shard list to running replicas.

use anyhow::bail;
use nix::sys::signal::Signal;

use super::{Fleet, Proxy, Replica, Shard, ShardState};
use crate::haproxy::BACKEND;

impl Fleet {
    /// Updates a replica from the shard list `old` to the current one. HAProxy is updated through its runtime API.
    /// Roompin reloads its configuration, which may still be in progress when this returns.
    pub(crate) async fn update_shards(&self, number: usize, replica: &Replica, old: &[Shard]) -> anyhow::Result<()> {
        if !matches!(self.proxy, Proxy::Haproxy(..)) {
            self.configure(number)?;
            return Ok(replica.process.try_signal(Signal::SIGHUP)?);
        }
        for command in commands(old, &self.shards, &self.extra_config) {
            let response = self.haproxy_command(number, &command).await?;
            let done = response.trim().is_empty() || response.contains("registered");
            if !done && command.starts_with("add") {
                bail!("{} rejected {command:?}: {}", replica.name, response.trim());
            }
        }
        Ok(())
    }
}

/// Returns the HAProxy runtime API commands that add and drain the servers by which `new` differs from `old`.
fn commands(old: &[Shard], new: &[Shard], server_options: &str) -> Vec<String> {
    let mut commands = Vec::new();
    for shard in new {
        let (name, address, id) = (shard.name(), shard.address, shard.haproxy_id());
        if !old.iter().any(|old| old.number == shard.number) {
            commands.push(format!("add server {BACKEND}/{name} {address} id {id} check {server_options}"));
            commands.push(format!("enable server {BACKEND}/{name}"));
            commands.push(format!("enable health {BACKEND}/{name}"));
        }
        if shard.state == ShardState::Draining {
            commands.push(format!("set server {BACKEND}/{name} state drain"));
        }
    }
    commands
}
