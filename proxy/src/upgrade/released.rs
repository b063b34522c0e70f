//! Exchanges state with the releases up to db0a5fb, which have a message for each kind of state instead of sections.

use std::io;

use proxy_config::Probes;
use proxy_meetings::shard_module::{Modules, TransferredRecord};
use proxy_routing::routing::Routing;
use router_core::{
    registry::{ProbeKind, ShardInput},
    shard::ShardName,
};
use tokio::net::UnixStream;

use super::wire::{self, Message};

/// The form in which a new process understands state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateFormat {
    Sections,
    Messages { takes_records: bool },
}

impl StateFormat {
    pub(super) fn of(takes_sections: bool, takes_records: bool) -> Self {
        if takes_sections { Self::Sections } else { Self::Messages { takes_records } }
    }
}

/// Sends the shards that are down and, if the new process takes them, the shard module's records.
pub(super) async fn send(
    stream: &mut UnixStream,
    routing: &Routing,
    modules: &Modules,
    takes_records: bool,
) -> io::Result<()> {
    if takes_records {
        for record in modules.export_records() {
            wire::send(stream, &Message::Record(Box::new(record))).await?;
        }
    }

    let opinions = routing.router.opinions(routing.clock.now());
    let down = opinions.into_iter().filter(|(_, down, _)| *down).map(|(shard, ..)| shard).collect();
    wire::send(stream, &Message::Down(down)).await
}

/// The state that an old process has sent in messages.
#[derive(Default)]
pub(super) struct ReleasedState {
    /// The shards that are down, or `None` if the old process sends sections.
    pub(super) down: Option<Vec<ShardName>>,
    pub(super) records: Vec<TransferredRecord>,
}

impl ReleasedState {
    /// Returns whether the old process has sent sections instead. Every release without them sends `Down`.
    pub(super) fn is_unused(&self) -> bool {
        self.down.is_none()
    }

    pub(super) fn import_records(&mut self, modules: &Modules) {
        modules.import_records(std::mem::take(&mut self.records));
    }

    /// Returns the results of health checks that reproduce the old process's view of the shards.
    pub(super) fn check_results(&self, probes: &Probes) -> Vec<ShardInput> {
        let mut results = Vec::new();
        let Some(down) = &self.down else { return results };

        for probe in [ProbeKind::Tcp, ProbeKind::Http] {
            let fall = probes.timing(probe).map_or(0, |timing| timing.fall as usize);
            for shard in down {
                let result = Err("down before the upgrade".into());
                results.extend(std::iter::repeat_n(ShardInput::Probed { shard: shard.clone(), probe, result }, fall));
            }
        }
        results
    }
}
