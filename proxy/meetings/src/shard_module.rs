//! The proxy's side of the shard module: a Prosody module that restores a meeting's rules, such as its password and
//! lobby, when the room moves to another shard.
//!
//! Each shard's module publishes a feed of records, which hold the rules of its meetings. Every replica polls the feed
//! of every shard, and keeps the latest record of each meeting. Before a participant enters an empty or protected room,
//! the module requests that record from all replicas (a lookup). Client requests and the mesh are not involved.
//! `deploy/shard/README.md` specifies the protocol.

mod attendance;
mod calls;
mod carried;
mod connection;
mod follow;
mod gaps;
mod identity;
mod metrics;
mod protocol;
mod restarts;
mod rules;
mod store;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Instant,
};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use proxy_base::{
    events::{Category, Severity},
    log::LogThrottle,
};
use proxy_config::Config;
use proxy_routing::routing::Routing;
use router_core::{
    room::RoomKey,
    router::Route,
    shard::{ShardId, ShardName},
};
use tokio::sync::watch;

pub(crate) use self::store::TransferredRecord;
pub use self::{
    attendance::{Attendance, MeetingCounts},
    connection::Status,
    follow::follow_shards,
    protocol::Health,
    store::Loss,
};
use self::{
    calls::RefusedCalls,
    connection::Settings,
    gaps::Gaps,
    metrics::ModuleMetrics,
    protocol::{Answer, Page},
    rules::{Evidence, Rules},
    store::Store,
};
pub(crate) use self::{restarts::Uptime, store::Outlook};

/// What a module has last reported about its shard.
#[derive(Debug)]
pub struct ShardReport {
    /// An ID that changes whenever the module restarts.
    pub boot: String,
    /// The release of the module that Prosody has loaded.
    pub version: String,
    /// The number of proxies that use the shard.
    pub proxies: usize,
    /// The rooms with participants that no proxy has pinned to the shard.
    pub misrouted_rooms: u32,
    /// The rooms with participants for which Jicofo has found no bridge.
    pub rooms_without_bridge: u32,
    /// The parts of the web application that the page script has not found.
    pub missing_internals: BTreeSet<String>,
    pub health: Option<Health>,
    /// The time since which meetings can start on the shard. It is in the future while that is still uncertain.
    pub(crate) operational_since: Option<Instant>,
}

/// What this process knows from the modules of all shards.
pub struct Modules {
    routing: Arc<Routing>,
    /// `None` if the configuration has no `shard_module` section.
    settings: ArcSwapOption<Settings>,
    store: Mutex<Store>,
    statuses: Mutex<HashMap<ShardName, Status>>,
    reports: Mutex<HashMap<ShardName, Arc<ShardReport>>>,
    gaps: Mutex<Gaps>,
    refused_calls: Mutex<RefusedCalls>,
    refusal_log: LogThrottle,
    /// Each task that follows a feed holds a receiver until it has signed off.
    is_exiting: watch::Sender<bool>,
    metrics: ModuleMetrics,
}

impl Modules {
    pub fn new(routing: &Arc<Routing>) -> Arc<Self> {
        Arc::new(Self {
            routing: Arc::clone(routing),
            settings: ArcSwapOption::empty(),
            store: Mutex::default(),
            statuses: Mutex::default(),
            reports: Mutex::default(),
            gaps: Mutex::new(Gaps::new(routing.clock.started())),
            refused_calls: Mutex::default(),
            refusal_log: LogThrottle::default(),
            is_exiting: watch::Sender::default(),
            metrics: ModuleMetrics::register(routing.metrics.registry()),
        })
    }

    pub fn configure(&self, config: &Config) {
        let section = config.shard_module.clone();
        let jitsi = config.jitsi.as_ref();

        self.store.lock().max_bytes = section.as_ref().map_or(0, |section| section.memory);
        self.settings.store(section.map(|section| Arc::new(Settings::new(section.key_file, config, jitsi))));
    }

    pub fn is_enabled(&self) -> bool {
        self.settings.load().is_some()
    }

    /// Returns the state of the connection to a shard's module. Returns `None` if `shard_module` is not configured, or
    /// until the first attempt to connect has ended.
    pub fn status(&self, shard: &ShardName) -> Option<Status> {
        self.statuses.lock().get(shard).copied()
    }

    /// Returns the latest report of a shard's module, or `None` if the module is not connected.
    pub fn report(&self, shard: &ShardName) -> Option<Arc<ShardReport>> {
        self.reports.lock().get(shard).cloned()
    }

    /// Returns the number of records that were refused because they exceeded the store's size limits.
    pub fn refused_records(&self) -> u64 {
        self.metrics.refused.get()
    }

    /// Predicts whether a room would keep its protections if it moved to any of `destinations`.
    pub fn outlook(&self, room: RoomKey, destinations: &[ShardName]) -> Option<Outlook> {
        self.store.lock().outlook(room, None, destinations)
    }

    /// Like [`Self::outlook`], for each meeting on a shard.
    pub fn outlooks(&self, shard: &ShardName, destinations: &[ShardName]) -> Vec<Outlook> {
        self.store.lock().outlooks(shard, destinations)
    }

    /// Returns whether a room that has left its shard will have exactly the rules with this ID, wherever it is placed.
    pub(crate) fn keeps_rules(&self, room: RoomKey, rules: &str) -> bool {
        let shards = self.routing.router.shards();
        let destinations: Vec<_> = match self.routing.router.peek(room, self.routing.clock.now()) {
            Route::Pinned(shard) if self.routing.decider.is_local() => {
                shards.name(shard).cloned().into_iter().collect()
            }
            Route::Unknown => shards.destinations(None).map(|shard| shard.name.clone()).collect(),
            _ => shards.for_failover().destinations(None).map(|shard| shard.name.clone()).collect(),
        };

        let is_kept = self.would_keep_rules(room, Some(rules), &destinations);
        tracing::debug!(%room, is_kept, ?destinations, "compared a client's rules with the room's record");
        is_kept
    }

    /// Returns whether each of `destinations` would restore the room's rules, which must have the ID `rules` if it is set.
    pub(crate) fn would_keep_rules(&self, room: RoomKey, rules: Option<&str>, destinations: &[ShardName]) -> bool {
        self.store.lock().keeps_rules(room, rules, destinations)
    }

    /// Returns the IDs of the seats in the room's meeting whose rules have this ID.
    pub(crate) fn seats(&self, room: RoomKey, rules: &str) -> Option<BTreeSet<String>> {
        let record = self.store.lock().record_with_rules(room, rules)?;
        record.seats()
    }

    /// Returns the state of a room's rules. See [`Evidence`] for the arguments.
    fn rules(&self, room: RoomKey, record: Option<&Outlook>, has_module: bool) -> Rules {
        let gaps = self.update_gaps();
        let now = self.routing.clock.now();

        let moved = self.routing.router.lookup(room, now).and_then(|view| view.pin.moved_at());
        let evidence =
            Evidence { moved, pins_incomplete_since: gaps.pins, record_missed: gaps.records, record, has_module };
        let rules = evidence.rules(now);

        tracing::debug!(%room, ?rules, ?evidence, "judged the room's rules");
        rules
    }

    /// Preserves a room's record before the proxy ends a session on `shard`. The shard will report that the participant
    /// has left, which must not remove the participant's rights from the record.
    pub(crate) fn freeze(&self, room: RoomKey, shard: &ShardName) {
        self.store.lock().freeze(room, shard, Instant::now());
    }

    /// Returns whether the room is on `shard`, so that this shard's records of it are authoritative. After a hand-over,
    /// this process's pins are out of date, so it returns `true` for every shard.
    fn is_home(&self, room: RoomKey, shard: &ShardName) -> bool {
        let shards = self.routing.router.shards();
        let is_there = shards.by_name(shard.as_str()).is_some_and(|shard| !self.routing.has_left(room, shard.id));
        let is_contested = self.routing.router.is_contested(room, self.routing.clock.now());

        is_there && !is_contested || !self.routing.decider.is_local()
    }

    /// Stores the records of a page, and returns the answers to its lookups.
    fn exchange(&self, shard: &ShardName, page: Page) -> impl Iterator<Item = (String, Answer)> {
        let Routing { router, clock, .. } = &*self.routing;
        let now = Instant::now();
        let is_home = |room, shard: &ShardName| self.is_home(room, shard);

        if let Some(shard) = router.shards().by_name(shard.as_str()) {
            let counters = self.routing.metrics.shard(shard.id);
            counters.record_prosody_response();

            if let Some(health) = &page.health {
                counters.joining.observe_bridges(&health.media);
            }
        }

        let report = ShardReport {
            operational_since: restarts::operational_since(&page, self.report(shard).as_deref(), now),
            boot: page.boot,
            version: page.version,
            proxies: page.proxies,
            misrouted_rooms: page.misrouted_rooms,
            rooms_without_bridge: page.rooms_without_bridge,
            missing_internals: page.missing_internals.into_keys().collect(),
            health: page.health,
        };
        self.reports.lock().insert(shard.clone(), Arc::new(report));

        self.store.lock().connect(shard, page.supported);
        for (jid, record) in page.records {
            let meeting = self.identify(&jid, shard);
            if !self.store.lock().report(meeting, shard, record, now, is_home) {
                self.metrics.refused.inc();
                self.note_lost_record();
            }
        }

        // This follows the records, on which it depends whether the participants may rejoin.
        if let Some(known) = router.shards().by_name(shard.as_str()) {
            page.failed_rooms.keys().for_each(|jid| self.report_failed_call(self.identify(jid, shard).room, known.id));
        }

        let answer = move |(jid, id): (String, String)| {
            let meeting = self.identify(&jid, shard);
            let pinned = router.lookup(meeting.room, clock.now()).is_some_and(|view| view.pin.shard == *shard);

            // The module judges the record itself, and needs the time of the move if it cannot use the record.
            let since_loss = if pinned { self.rules(meeting.room, None, true).since_loss() } else { None };
            let moved = since_loss.map(|time| time.as_secs());

            let record = self.store.lock().record(meeting, pinned.then_some(shard));
            (id, Answer { pinned, moved, record })
        };
        page.lookups.into_iter().map(answer)
    }

    /// Sends the participants of a room without a bridge away, once the router lets the room leave. They see no error,
    /// so they would not send the request that moves it.
    pub(crate) fn report_failed_call(&self, room: RoomKey, shard: ShardId) {
        let Routing { router, clock, decider, tunnels, .. } = &*self.routing;
        let shards = router.shards();
        let Some(shard) = shards.get(shard) else { return };

        if router.call_failed(room, shard, clock.now()) && decider.is_local() && self.routing.has_left(room, shard.id) {
            let tunnels_closing = tunnels.close_room(room, None);
            tracing::debug!(%room, shard = %shard.name, tunnels_closing, "room gets no bridge, and leaves its shard");
        }
    }

    /// Records the state of the connection to a shard's module. A change is logged, and updates the metric.
    fn set_status(&self, shard: &ShardName, status: Status, detail: &str) {
        let previous = self.statuses.lock().insert(shard.clone(), status);
        if previous == Some(status) {
            return;
        }

        self.metrics.connected.with_label_values(&[shard.as_str()]).set((status == Status::Connected).into());
        if status == Status::Connected {
            tracing::info!(%shard, "connected to the shard module");
        } else {
            self.store.lock().disconnect(shard);
            self.reports.lock().remove(shard);
            tracing::warn!(%shard, detail, "the shard module {status}");
        }

        // An unreachable shard gets no event here, because the health checks already report it.
        if status.is_unusable() {
            let text = format!("the shard module on {shard} {status}, so {}", status.consequence());
            self.routing.events.record(Category::Proxy, Severity::Bad, Some(shard), text);
        }
    }

    fn forget(&self, shard: &ShardName) {
        self.store.lock().disconnect(shard);
        self.statuses.lock().remove(shard);
        self.reports.lock().remove(shard);
        let _ = self.metrics.connected.remove_label_values(&[shard.as_str()]);
    }

    fn sweep(&self) {
        let Routing { router, clock, decider, .. } = &*self.routing;
        let is_unreported = |room| {
            let Route::Pinned(shard) = router.peek(room, clock.now()) else { return false };
            let status = router.shards().name(shard).and_then(|name| self.status(name));
            decider.is_local() && status.is_some_and(Status::is_unusable)
        };

        self.update_gaps();

        let mut store = self.store.lock();
        if store.sweep(Instant::now(), |room, shard| self.is_home(room, shard), is_unreported) {
            self.note_lost_record();
        }

        self.metrics.records.set(store.count().try_into().unwrap_or(i64::MAX));
        self.metrics.bytes.set(store.bytes().try_into().unwrap_or(i64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use proxy_routing::fixtures;
    use router_core::room::RoomName;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn rules_count_only_from_the_shard_of_the_room_and_only_while_it_has_a_destination() {
        let routing = Arc::new(fixtures::routing(&["a", "b"]));
        let modules = Modules::new(&routing);
        modules.store.lock().max_bytes = 100_000;

        let (room, now) = (routing.room_key(&RoomName::new("", "board")), routing.clock.now());
        routing.router.pin(room, &fixtures::name("a"), now).unwrap();

        for (shard, generation) in [("a", 1), ("b", 2)] {
            let records = json!({"board@muc.test": {"generation": generation, "rules": shard, "state": "x"}});
            let page =
                json!({"version": "", "boot": "", "cursor": 0, "supported": {}, "records": records, "lookups": {}});
            modules.exchange(&fixtures::name(shard), serde_json::from_value(page).unwrap()).for_each(drop);
        }
        assert!(modules.keeps_rules(room, "a") && !modules.keeps_rules(room, "b"));

        routing.router.handle(fixtures::listed(Vec::new()), now);
        assert!(!modules.keeps_rules(room, "a"));
    }

    #[tokio::test]
    async fn call_is_refused_in_a_room_that_is_placed_again_after_an_unpin() {
        let routing = Arc::new(fixtures::routing(&["a"]));
        routing.router.set_complete();
        let modules = Modules::new(&routing);

        let (room, shard) = (RoomKey(1), ShardName::new("a").unwrap());
        let place = || routing.router.decide(room, routing.clock.now(), &[], None).unwrap();

        place();
        assert!(!modules.refuses_call(room, &shard));

        routing.unpin(room).await.unwrap();
        routing.router.expire(routing.clock.now());
        place();
        assert!(modules.refuses_call(room, &shard));
    }
}
