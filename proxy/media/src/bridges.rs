//! Bridge discovery from the configuration file, Kubernetes pods, DNS and `roompin-controller machines`.

mod known;
mod pods;
mod polled;

use std::{collections::BTreeSet, sync::Arc};

use proxy_base::{liveness::TASKS, readiness::Readiness};
use proxy_config::Media;
use proxy_routing::shards::discovery::DiscoveryEvents;
use router_core::media::{BridgeName, Bridges};
use tokio::{sync::mpsc, task::JoinSet, time::Instant};

pub(super) use self::pods::watch_peers;
use self::{
    known::{Candidates, Known},
    polled::Reporter,
};
use super::{MediaMetrics, relay::SharedFlows};

fn source_name(field: &str, index: usize) -> Arc<str> {
    format!("media.bridges.{field}[{index}]").into()
}

/// Returns the names of the sources that [`Sources::start`] starts for a configuration.
pub(super) fn source_names(config: &Media) -> BTreeSet<Arc<str>> {
    let fields = [
        ("machines", config.bridges.machines.len()),
        ("dns", config.bridges.dns.len()),
        ("kubernetes", config.bridges.kubernetes.len()),
    ];
    fields.into_iter().flat_map(|(field, count)| (0..count).map(move |index| source_name(field, index))).collect()
}

/// The running bridge sources. Dropping this value stops them.
pub(super) struct Sources {
    fixed: Bridges,
    /// The name and the bridges of each discovery source. If two sources list the same bridge, the later one's address
    /// is used.
    lists: Vec<(Arc<str>, Known)>,
    inbox: mpsc::Receiver<(usize, Candidates)>,
    tasks: JoinSet<()>,
}

impl Sources {
    /// Starts the sources. `inherited` are the bridges from before a restart or a reload.
    pub(super) fn start(config: &Media, events: &DiscoveryEvents, inherited: &Bridges) -> Self {
        let (outbox, inbox) = mpsc::channel(1);
        let mut lists = Vec::new();
        let mut tasks = JoinSet::new();

        let mut register = |field: &str, index: usize, hold_down| {
            let name = source_name(field, index);
            let number = lists.len();
            lists.push((Arc::clone(&name), Known::new(hold_down, inherited)));

            let task = format!("discovery {name}");
            let events = Arc::clone(events);
            let outbox = outbox.clone();
            (task, Reporter { name, number, listen: config.listen, events, outbox })
        };

        for (index, source) in config.bridges.machines.iter().cloned().enumerate() {
            let (task, reporter) = register("machines", index, Some(source.hold_down));
            tasks.spawn(TASKS.restarting(&task, move || polled::machines(source.clone(), reporter.clone())));
        }
        for (index, source) in config.bridges.dns.iter().cloned().enumerate() {
            let (task, reporter) = register("dns", index, Some(source.hold_down));
            tasks.spawn(TASKS.restarting(&task, move || polled::dns(source.clone(), reporter.clone())));
        }
        for (index, source) in config.bridges.kubernetes.iter().cloned().enumerate() {
            let (task, Reporter { name, number, events, outbox, .. }) = register("kubernetes", index, None);
            let start = move || {
                pods::watch(source.clone(), name.clone(), events.clone(), number, outbox.clone(), pods::bridges)
            };
            tasks.spawn(TASKS.restarting(&task, start));
        }

        Self { fixed: config.bridges.fixed.clone(), lists, inbox, tasks }
    }

    /// Stops the sources, and waits until they have ended.
    pub(super) async fn stop(mut self) {
        self.tasks.shutdown().await;
    }

    /// Waits for the next response of a source and records it.
    pub(super) async fn changed(&mut self, flows: &SharedFlows, metrics: &MediaMetrics) {
        let Some((number, candidates)) = self.inbox.recv().await else { return std::future::pending().await };

        let busy: Option<BTreeSet<_>> = metrics.view().map(|view| {
            let busy = view.bridges.into_iter().filter(|bridge| bridge.open > 0);
            busy.filter_map(|bridge| BridgeName::try_from(bridge.name).ok()).collect()
        });
        // `busy` is `None` until the first sweep has counted the restored flows. Until then, assume that every bridge
        // has open flows.
        let has_open_flows = |name: &BridgeName| busy.as_ref().is_none_or(|busy| busy.contains(name));
        self.lists[number].1.update(candidates, &flows.bridges(), has_open_flows, Instant::now());
    }

    /// Merges the bridges of all sources, passes them to `flows` and updates `readiness`. No bridge is removed until
    /// every source has responded, so a restart during an API server outage interrupts no conference.
    pub(super) fn apply(&self, flows: &SharedFlows, readiness: &Readiness) {
        let before = flows.bridges();
        let pending = self.lists.iter().find(|(_, known)| known.listed.is_none());
        let missing = self.lists.iter().flat_map(|(_, known)| known.missing());
        let listed = self.lists.iter().filter_map(|(_, known)| known.listed.as_ref());
        let complete = pending.map(|_| &*before).into_iter().chain(listed).chain([&self.fixed]).flatten();
        let bridges: Bridges = missing.chain(complete).map(|(name, address)| (name.clone(), *address)).collect();

        for (these, others, what) in [(&*before, &bridges, "removed"), (&bridges, &*before, "added")] {
            for (name, address) in these.iter().filter(|(name, address)| others.get(*name) != Some(address)) {
                tracing::info!(bridge = name.as_str(), %address, "bridge {what}");
            }
        }

        let not_ready_reason = pending.filter(|_| bridges.is_empty()).map(|(name, _)| format!("waiting for {name}"));
        // Bridge names that differ only in punctuation compare as equal, so compare their text to detect such a rename.
        let is_renamed = bridges.keys().zip(before.keys()).any(|(new, old)| new.as_str() != old.as_str());
        if bridges != *before || is_renamed {
            flows.set_bridges(bridges);
        }
        readiness.set_media(not_ready_reason);
    }
}
