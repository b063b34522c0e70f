//! The peering task, which owns the [`PeerTable`]. It receives reports from connections, sends them commands and
//! updates the pin table.

mod peer;

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use dashmap::DashMap;
use proxy_api::haproxy::{PeerState, PeerView, PeeringView};
use proxy_base::liveness::TASKS;
use proxy_routing::moves::Cause;
use router_core::room::RoomKey;
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};

use self::peer::Peer;
use super::{
    HaproxyParts, RoomUse,
    link::{Command, Report, Up},
    servers::Servers,
    session::{Event, ResyncResult, Server, SharedDefinition, UpdateIn},
    table::{Effect, PeerTable, PeerTableConfig, UpdateOut, UpdateOutcome},
    unix_millis,
};
use crate::connect::{self, Connector};

/// Interval between sweeps. All entries are checked within ten seconds.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);
/// Number of sweeps between two publications of the status to the metrics and the admin API.
const TICKS_PER_VIEW: u32 = 5;
/// Capacity of the report queue. When it is full, connections stop reading.
const MAX_QUEUED_REPORTS: usize = 64;
/// Maximum number of unknown servers, and of unusable keys, that are logged individually.
const MAX_LOGGED: usize = 100;

struct Task {
    parts: HaproxyParts,
    table: PeerTable,
    links: Vec<Peer>,
    peers: BTreeMap<String, PeerView>,
    connected: watch::Sender<BTreeSet<String>>,
    view: watch::Sender<Arc<PeeringView>>,
    learned: bool,
    logged_servers: HashSet<Server>,
    unusable: usize,
}

/// Spawns the peering task, the listener and the dialers.
pub(super) fn start(
    parts: HaproxyParts,
    listener: TcpListener,
    known: Arc<DashMap<RoomKey, ()>>,
    uses: mpsc::Receiver<RoomUse>,
) -> watch::Receiver<Arc<PeeringView>> {
    let config = parts.config.clone();
    let table = PeerTable::new(PeerTableConfig {
        router: Arc::clone(&parts.router),
        hasher: parts.hasher.clone(),
        decider: parts.decider,
        key_format: config.key,
        teach: config.teach,
        max_entries: config.max_rooms,
        servers: Servers::new(&config.servers, config.server_key),
        known,
    });

    let now = unix_millis(parts.clock.now());
    let away = |name: &String| PeerView {
        name: name.clone(),
        state: PeerState::Away,
        address: None,
        dialled: false,
        since_ms: now,
        heard: 0,
        told: 0,
        problem: None,
    };
    let peers = config.peers.iter().map(|peer| (peer.name.clone(), away(&peer.name))).collect();

    let (reports, inbox) = mpsc::channel(MAX_QUEUED_REPORTS);
    let (connected, connected_rx) = watch::channel(BTreeSet::new());
    let (view, view_rx) = watch::channel(Arc::default());
    let connector = Arc::new(Connector {
        config: config.clone(),
        metrics: Arc::clone(&parts.peering_metrics),
        reports,
        connected: connected_rx,
        next_link_id: AtomicU64::new(1),
        shared_definition: SharedDefinition::default(),
    });

    let mut task = Task {
        parts,
        table,
        links: Vec::new(),
        peers,
        connected,
        view,
        learned: false,
        logged_servers: HashSet::new(),
        unusable: 0,
    };
    task.publish_status();
    tokio::spawn(TASKS.essential("HAProxy table", task.run(inbox, uses)));

    let acceptor = Arc::clone(&connector);
    let listener = Arc::new(listener);
    let start = move || connect::accept(Arc::clone(&acceptor), Arc::clone(&listener));
    tokio::spawn(TASKS.restarting("HAProxy listener", start));

    for peer in &config.peers {
        if let Some(address) = &peer.address {
            let connector = Arc::clone(&connector);
            let peer = peer.clone();
            let address = address.clone();
            let name = format!("HAProxy dialer {}", peer.name);
            let start = move || connect::dial(Arc::clone(&connector), peer.clone(), address.clone());
            tokio::spawn(TASKS.restarting(&name, start));
        }
    }

    view_rx
}

impl Task {
    async fn run(mut self, mut reports: mpsc::Receiver<(u64, Report)>, mut uses: mpsc::Receiver<RoomUse>) {
        let mut tick = interval(SWEEP_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut turn: u32 = 0;

        loop {
            tokio::select! {
                report = reports.recv() => match report {
                    Some((number, report)) => self.report(number, report).await,
                    None => return,
                },
                used = uses.recv() => match used {
                    Some(RoomUse { key, name, shard }) => {
                        self.table.used(key, &name, &shard, self.parts.clock.now());
                    }
                    None => return,
                },
                _ = tick.tick() => {
                    turn = turn.wrapping_add(1);
                    self.tick(turn);
                }
            }
            self.apply_effects().await;
        }
    }

    fn tick(&mut self, turn: u32) {
        self.table.sweep(self.parts.clock.now());

        let again = self.table.needs_resync();
        for link in &mut self.links {
            link.request_resync_if_due(again);
        }

        if turn.is_multiple_of(TICKS_PER_VIEW) {
            self.publish_status();
        }
    }

    async fn report(&mut self, number: u64, report: Report) {
        match report {
            Report::Up(up) => self.up(number, up),
            Report::Events(events) => {
                for event in events {
                    self.event(number, event).await;
                }
            }
            Report::Down(end) => {
                // The link is already gone if a newer connection replaced it.
                let Some(at) = self.links.iter().position(|link| link.number == number) else { return };
                let Peer { name: peer, .. } = self.links.remove(at);
                tracing::warn!(peer, "connection to HAProxy closed: {end}");

                let now = unix_millis(self.parts.clock.now());
                if let Some(view) = self.peers.get_mut(&peer) {
                    view.state = PeerState::Away;
                    view.since_ms = now;
                    view.problem = Some(end.to_string());
                }
                self.publish_connected();
            }
        }
    }

    fn up(&mut self, number: u64, up: Up) {
        let Up { peer, address, dialled, commands } = up;
        tracing::info!(peer, %address, dialled, "connected to HAProxy, receiving its stick table");

        // If this peer is already connected, close the older connection and keep the new one (doc/peers.txt).
        self.links.retain(|link| {
            let other = link.name != peer;
            if !other {
                let _ = link.commands.send(Command::Close);
            }
            other
        });

        if let Some(view) = self.peers.get_mut(&peer) {
            view.state = PeerState::Learning;
            view.address = Some(address.to_string());
            view.dialled = dialled;
            view.since_ms = unix_millis(self.parts.clock.now());
            view.heard = 0;
            view.told = 0;
            view.problem = None;
        }

        self.links.push(Peer::new(number, peer, commands));
        self.publish_connected();
    }

    fn publish_connected(&mut self) {
        self.connected.send_replace(self.links.iter().map(|link| link.name.clone()).collect());
        self.publish_status();
    }

    async fn event(&mut self, number: u64, event: Event) {
        let now = self.parts.clock.now();
        let Some(link) = self.links.iter_mut().find(|link| link.number == number) else { return };
        let view = self.peers.get_mut(&link.name);

        match event {
            Event::Defined { expire } => self.table.set_expire(expire),
            Event::UpdateIn(update) => {
                if let Some(view) = view {
                    view.heard += 1;
                }
                self.apply_update(&update);
            }
            Event::ResyncEnd(ResyncResult::Unusable(why)) => {
                // HAProxy's table definition cannot change until HAProxy restarts, which closes this connection. Mark
                // the resync as complete, so that no further one is requested.
                link.end_resync(true);
                let table = &self.parts.config.table;
                tracing::error!(peer = link.name, table, "cannot learn rooms from HAProxy's table: {why}");
                if let Some(view) = view {
                    view.problem = Some(format!("table {table}: {why}"));
                }
                self.publish_status();
            }
            Event::ResyncEnd(result) => {
                let complete = result == ResyncResult::Complete;
                let first = link.end_resync(complete);
                let updates = self.table.updates_for_resync(false, now);

                if let Some(view) = view
                    && complete
                    && view.state != PeerState::Joined
                {
                    view.state = PeerState::Joined;
                    view.since_ms = unix_millis(now);
                }

                if !updates.is_empty() {
                    let _ = link.commands.send(Command::SendUpdates(updates.into()));
                }
                if first {
                    tracing::info!(peer = link.name, rooms = self.table.len(), "received HAProxy's stick table");
                }

                // Startup admits clients as soon as `learned` is published, so every room must be pinned first.
                self.apply_effects().await;
                self.learned |= complete;
                self.publish_status();
            }
            Event::ResyncRequested => {
                let updates = self.table.updates_for_resync(true, now);
                tracing::info!(peer = link.name, entries = updates.len(), "HAProxy requested a full resync");
                let _ = link.commands.send(Command::SendUpdates(updates.into()));
                let _ = link.commands.send(Command::EndResync);
            }
            Event::Refused => {}
        }
    }

    fn apply_update(&mut self, update: &UpdateIn) {
        let outcome = self.table.apply_update(update, self.parts.clock.now());
        self.parts.peering_metrics.updates.inc(outcome);

        match outcome {
            UpdateOutcome::UnknownServer
                if self.logged_servers.len() < MAX_LOGGED && self.logged_servers.insert(update.server.clone()) =>
            {
                let Server { id, text } = &update.server;
                tracing::warn!(
                    id,
                    server = text.as_deref().unwrap_or("(none)"),
                    "HAProxy routes rooms to a server that matches no shard; map it to a shard in haproxy.servers"
                );
            }
            UpdateOutcome::Unusable if self.unusable < MAX_LOGGED => {
                self.unusable += 1;
                let key = String::from_utf8_lossy(&update.key).into_owned();
                let problem =
                    if update.truncated { "is truncated to the table's len" } else { "is not a valid room name" };
                tracing::warn!(key, cut = update.truncated, "key in HAProxy's table {problem}");
            }
            UpdateOutcome::Split => {
                let key = String::from_utf8_lossy(&update.key).into_owned();
                tracing::debug!(key, "HAProxy maps two spellings of the same room name to different shards");
            }
            _ => {}
        }
    }

    /// Performs the table's pending effects.
    async fn apply_effects(&mut self) {
        let effects = self.table.take_effects();
        if effects.is_empty() {
            return;
        }

        let mut pins = Vec::new();
        let mut updates = Vec::new();
        let mut moved = Vec::new();
        for effect in effects {
            match effect {
                Effect::Learn(key, pin) => pins.push((key, pin)),
                Effect::Moved { key, from, to } => moved.push((key, from, to)),
                Effect::SendUpdate(update) => updates.push(update),
            }
        }

        self.broadcast(updates);
        if !pins.is_empty() {
            match &self.parts.cluster {
                Some(cluster) => cluster.learned(pins).await,
                None => {
                    let now = self.parts.clock.now();
                    for (key, pin) in pins {
                        self.parts.router.merge(key, pin, now);
                    }
                }
            }
        }

        for (key, from, to) in moved {
            if let Some(cluster) = &self.parts.cluster {
                cluster.changed(key).await;
            }

            self.parts.moves.complete(key, from, to, Cause::Haproxy);
        }
    }

    fn broadcast(&mut self, updates: Vec<UpdateOut>) {
        if updates.is_empty() || self.links.is_empty() {
            return;
        }

        let updates: Arc<[UpdateOut]> = updates.into();
        for link in &self.links {
            let _ = link.commands.send(Command::SendUpdates(Arc::clone(&updates)));
            if let Some(view) = self.peers.get_mut(&link.name) {
                view.told += updates.len() as u64;
            }
            self.parts.peering_metrics.sent.inc_by(updates.len() as u64);
        }
    }

    /// Publishes the current status to the metrics and the admin API.
    fn publish_status(&mut self) {
        let obstacles = self.obstacles();
        let metrics = &self.parts.peering_metrics;
        metrics.set_status(self.table.len(), self.learned, &self.peers.values().map(|peer| peer.state.clone()));

        let view = PeeringView {
            name: self.parts.config.name.clone(),
            table: self.parts.config.table.clone(),
            learned: self.learned,
            rooms: self.table.len(),
            peers: self.peers.values().cloned().collect(),
            obstacles: Some(obstacles),
        };
        self.view.send_replace(Arc::new(view));
    }

    /// Returns a message for each reason why this replica may lack pins for rooms that HAProxy has placed.
    fn obstacles(&mut self) -> Vec<String> {
        let describe = |PeerView { name, state, .. }: &PeerView| match state {
            PeerState::Away => Some(format!(
                "The peer {name} is not connected, so its new rooms are unknown. If you have stopped it permanently, \
                 remove it from haproxy.peers and restart this replica."
            )),
            PeerState::Learning | PeerState::Unknown(_) => {
                Some(format!("The peer {name} has not sent its complete table yet."))
            }
            PeerState::Joined => None,
        };

        let unlearned = self.table.unlearned(self.parts.clock.now());
        self.peers.values().filter_map(describe).chain(unlearned).collect()
    }
}
