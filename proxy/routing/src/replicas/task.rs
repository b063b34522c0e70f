//! The task that owns the cluster state machine.

mod readiness;

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use proxy_api::members::LaneBytes;
use proxy_base::{
    clock::Clock,
    events::{Category, Events, Severity},
    liveness::TASKS,
    readiness::Readiness,
};
use router_core::{
    cluster::{Cluster, ClusterEvent, ClusterSettings, Input, Node, Output, ReplicaId, ReplicaState, message::Message},
    router::{Decision, Refusal, Router},
    shard::ShardId,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::MissedTickBehavior,
};

use super::{ClusterHandle, Command, Link, MAX_QUEUED_COMMANDS, Member, Predecessor, TaskChannels, View};
use crate::{
    metrics::Metrics,
    moves::{Cause, Moves},
    replicas::{
        challenges::Challenges,
        history::HistoryExchange,
        mesh::{self, Mesh, MeshEvent, MeshHandle},
        metrics::ReplicaMetrics,
        participants::PeerParticipants,
        queries::Queries,
        reports::Reports,
        sessions::SuspendedSessions,
        statuses::Statuses,
    },
    shards::{probe::FailureReports, updates::ShardUpdates},
    tunnel_registry::Tunnels,
};

/// Interval between ticks of the state machine. It is short because the state machine checks claim timeouts on ticks.
const TICK_INTERVAL: Duration = Duration::from_millis(10);
/// Number of ticks between tunnel reports and view updates.
const TICKS_PER_REPORT: u32 = 100;
/// Number of ticks between frames of the history, which limits a link to 4,000 moves per second.
const TICKS_PER_HISTORY_FRAME: u32 = 2;
/// Time for which the view shows that a member has gone without announcing it.
const LOSS_TTL: Duration = Duration::from_secs(120);
/// Capacity of the mesh event queue. When it is full, the mesh stops reading.
const MAX_QUEUED_EVENTS: usize = 4096;

/// Dependencies and settings of the cluster task.
#[derive(Clone)]
pub struct ClusterParts {
    pub router: Arc<Router>,
    pub clock: Clock,
    pub metrics: Arc<Metrics>,
    pub replica_metrics: Arc<ReplicaMetrics>,
    pub tunnels: Arc<Tunnels>,
    pub updates: ShardUpdates,
    pub failure_reports: FailureReports,
    pub readiness: Readiness,
    pub events: Events,
    pub moves: Moves,
    pub challenges: Arc<Challenges>,
    pub sessions: Arc<SuspendedSessions>,
    pub claim_timeout: Duration,
}

struct Task {
    me: Node,
    cluster: Cluster,
    mesh: Arc<MeshHandle>,
    parts: ClusterParts,
    waiting: HashMap<u64, oneshot::Sender<Result<Decision, Refusal>>>,
    tickets: u64,
    view: watch::Sender<Arc<View>>,
    linked: Arc<AtomicBool>,
    reports: Arc<Reports>,
    queries: Arc<Queries>,
    statuses: Arc<Statuses>,
    participants: Arc<PeerParticipants>,
    history: HistoryExchange,
    /// The time since which this replica has been unable to reach any shard while another replica could.
    isolated_since: Option<Instant>,
    /// The time at which a member last went down without having begun to drain.
    lost_member: Option<Instant>,
    /// Reason shown by `/readyz` while this replica cannot join.
    obstacle: Option<String>,
    /// Whether the membership has changed since the view was last published.
    members_changed: bool,
}

/// Joins the cluster as `me`, and points `handle` at the new task.
pub(crate) fn start(handle: &ClusterHandle, mesh: Mesh, me: Node, parts: ClusterParts) {
    let (events, mesh_events) = mpsc::channel(MAX_QUEUED_EVENTS);
    let mesh = Arc::new(mesh.start(me, events));
    let settings = ClusterSettings { claim_timeout: parts.claim_timeout, seed: rand::random() };
    let mut cluster = Cluster::new(me, Arc::clone(&parts.router), settings, parts.clock.now());
    if !parts.readiness.is_joining() {
        // 0.4.0 does not describe itself, and counts as having had the pins.
        let mut predecessor = handle.predecessor.lock();
        let Predecessor { lacks_pins, peers } = predecessor.get_or_insert_default();
        peers.iter().for_each(|peer| mesh.dial(*peer));
        if *lacks_pins { parts.readiness.set_joining(true) } else { cluster.inherit_pins() }
    }

    let (inbox, commands) = mpsc::channel(MAX_QUEUED_COMMANDS);
    let (view, view_rx) = watch::channel(Arc::default());
    let task = Task {
        me,
        cluster,
        mesh: Arc::clone(&mesh),
        parts,
        waiting: HashMap::new(),
        tickets: 0,
        view,
        linked: Arc::default(),
        reports: Arc::default(),
        queries: Arc::default(),
        statuses: Arc::clone(&handle.statuses),
        participants: Arc::clone(&handle.participants),
        history: HistoryExchange::default(),
        isolated_since: None,
        lost_member: None,
        obstacle: None,
        members_changed: false,
    };

    let linked = Arc::clone(&task.linked);
    let reports = Arc::clone(&task.reports);
    let queries = Arc::clone(&task.queries);
    tokio::spawn(TASKS.essential("membership", task.run(commands, mesh_events)));
    handle.channels.store(Arc::new(TaskChannels { inbox, view: view_rx, linked, mesh: Some(mesh), reports, queries }));
}

impl Task {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>, mut mesh_events: mpsc::Receiver<MeshEvent>) {
        let mut tick = tokio::time::interval(TICK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut turn = 0;
        let mut confirmed_failures = self.parts.failure_reports.confirmed();

        loop {
            tokio::select! {
                event = mesh_events.recv() => match event {
                    Some(event) => self.mesh_event(event),
                    None => return,
                },
                command = commands.recv() => match command {
                    Some(command) => self.handle_command(command),
                    None => return,
                },
                Ok(shard) = confirmed_failures.recv() => self.handle(Input::CheckFailed(shard)),
                _ = tick.tick() => {
                    if turn % TICKS_PER_REPORT == 0 {
                        self.report();
                    }
                    if turn % TICKS_PER_HISTORY_FRAME == 0 {
                        self.history.send_next(&self.mesh, &self.parts.moves);
                    }
                    turn = turn.wrapping_add(1);
                    self.handle(Input::Tick);
                }
            }
        }
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::PlaceRoom { key, preference, reply } => {
                self.tickets += 1;
                self.waiting.insert(self.tickets, reply);
                self.handle(Input::RoomRequest { key, ticket: self.tickets, preference });
            }
            Command::Override { input, ack } => {
                self.handle(Input::Override(input));
                // Ignore a send error: the operator may have disconnected.
                let _ = ack.send(());
            }
            Command::Changed(key) => self.handle(Input::Changed { key }),
            Command::PageLoaded { key, shard } => self.handle(Input::PageLoaded { key, shard }),
            Command::Learned { pins, ack } => {
                self.handle(Input::Learned(pins));
                let _ = ack.send(());
            }
            Command::ClaimTimeout(timeout) => self.cluster.set_claim_timeout(timeout),
            Command::Leave => self.handle(Input::Leave),
            Command::Quit(done) => {
                self.handle(Input::Quit);
                self.history.send_rest(&self.mesh, &self.parts.moves);
                let mesh = Arc::clone(&self.mesh);
                tokio::spawn(async move {
                    mesh.shutdown().await;
                    // Ignore a send error: the caller may have timed out.
                    let _ = done.send(());
                });
            }
        }
    }

    fn mesh_event(&mut self, event: MeshEvent) {
        if self.history.handle(&event, &self.parts.moves)
            || self.statuses.handle(&event)
            || self.participants.handle(&event, &self.parts.router, self.parts.clock)
            || self.parts.challenges.handle(&event, &self.mesh)
            || self.parts.sessions.handle(&event)
            || self.queries.handle(&event, &self.mesh, &self.parts, &self.participants)
        {
            return;
        }

        let is_report = self.reports.handle(&event, self.parts.clock.now());
        if let Some(bindings) = self.reports.take_bindings() {
            self.parts.updates.publish(&self.parts.router.set_peer_bindings(bindings, self.parts.clock.now()));
        }
        if is_report {
            self.check_clock();
            return;
        }

        match event {
            MeshEvent::Up(node) => {
                // Send the report, which contains the local time, first. A joining peer must be able to check its clock
                // against it before requesting a snapshot of the pins.
                self.send_report();
                self.participants.send(&self.mesh, self.me.id, &self.parts.router);
                self.handle(Input::LinkUp(node));
            }
            MeshEvent::Down(id) => self.handle(Input::LinkDown(id)),
            MeshEvent::BulkDrained(id) => self.handle(Input::BulkDrained(id)),
            MeshEvent::Overflowed(id) => self.handle(Input::Overflowed(id)),
            MeshEvent::Found(addresses) => self.handle(Input::Peers(addresses)),
            MeshEvent::Frame { from, bytes } => match Message::decode(&bytes) {
                Ok(message) => self.handle(Input::Received { from, message }),
                Err(error) => {
                    self.parts.replica_metrics.undecodable.inc();
                    tracing::error!(replica = %from, "cannot decode a message, closing the link: {error}");
                    self.mesh.close(from);
                }
            },
        }
    }

    fn handle(&mut self, input: Input) {
        self.check_names();
        for output in self.cluster.handle(input, self.parts.clock.now()) {
            self.apply_output(output);
        }

        // An override causes no event if it leaves the shard's state as it is, but it can still stop an evacuation.
        self.parts.updates.publish(&[]);

        self.linked.store(self.cluster.reaches_expected(), Ordering::Relaxed);
        if std::mem::take(&mut self.members_changed) {
            self.publish_view();
        }
    }

    fn apply_output(&mut self, output: Output) {
        match output {
            // A failed send is not retried, because replicas periodically compare their tables and exchange what is
            // missing.
            Output::Send { to, lane, message } => _ = self.mesh.send(to, lane, Bytes::from(message.encode())),
            Output::Dial(address) => self.mesh.dial(address),
            Output::Answer { ticket, result } => {
                if let Some(reply) = self.waiting.remove(&ticket) {
                    // Ignore a send error: the request may have been cancelled.
                    let _ = reply.send(result);
                }
            }
            Output::CloseTunnels { key, except } => {
                let closed = self.parts.tunnels.close_room(key, except);
                self.parts.replica_metrics.healed_tunnels.inc_by(closed as u64);
                if closed > 0 {
                    self.parts.events.healed(closed);
                    let shard = except.map_or_else(|| "(none)".into(), |shard| self.name(shard));
                    tracing::info!(room = %key, shard, tunnels = closed, "closing tunnels to the room's previous shard");
                }
            }
            Output::CloseShard(shard) => {
                let closed = self.parts.tunnels.close_shard(shard);
                let shard = self.name(shard);
                tracing::info!(shard, tunnels = closed, "an operator marked the shard down on another replica");
            }
            Output::Probe(shard) => self.parts.failure_reports.report(shard),
            Output::Shards(events) => self.parts.updates.publish(&events),
            Output::ShareBindings => self.send_report(),
            Output::Event(event) => self.event(&event),
        }
    }

    fn event(&mut self, event: &ClusterEvent) {
        self.parts.replica_metrics.count(event);
        self.members_changed |=
            matches!(event, ClusterEvent::MemberUp(_) | ClusterEvent::MemberDown(_) | ClusterEvent::MemberState(..));

        match event {
            ClusterEvent::Decided { key, decision, missed } => {
                self.parts.moves.record_decision(*key, *decision, missed.as_ref(), &[]);
            }
            ClusterEvent::Reunited { key, from, to } => self.parts.moves.record(*key, *from, *to, Cause::Split),
            ClusterEvent::MemberUp(node) => {
                self.record_event(Severity::Info, format!("replica {} is up", node.address));
                tracing::info!(replica = %node.id, address = %node.address, "replica up");
            }
            ClusterEvent::MemberDown(node) => {
                let is_leaving = |it: &Member| it.node.id == node.id && it.state == ReplicaState::Draining;
                if !self.view.borrow().members.iter().any(is_leaving) {
                    self.lost_member = Some(Instant::now());
                }

                self.record_event(Severity::Bad, format!("replica {} is down", node.address));
                tracing::warn!(replica = %node.id, address = %node.address, "replica down");
                // Close the link so that it is dialled again. A new connection recovers sooner than the old one, whose
                // TCP retransmissions back off exponentially.
                self.mesh.close(node.id);
            }
            ClusterEvent::MemberState(id, state) => {
                let address = self.cluster.live().find(|(node, _)| node.id == *id).map(|(node, _)| node.address);
                let severity = if *state == ReplicaState::Ready { Severity::Good } else { Severity::Info };
                let who = match address {
                    _ if *id == self.me.id => "this replica".into(),
                    Some(address) => format!("replica {address}"),
                    None => format!("replica {id}"),
                };
                self.record_event(severity, format!("{who} is {}", state.as_str()));

                tracing::info!(replica = %id, state = state.as_str(), "replica changed state");
                if *id == self.me.id && *state == ReplicaState::Ready {
                    self.check_isolation();
                    self.parts.readiness.set_joining(false);
                    self.set_obstacle(None);
                }
            }
            ClusterEvent::Conflict { key } => {
                self.parts.events.contested();
                tracing::warn!(room = %key, "room pinned to two shards; counting its participants");
            }
            ClusterEvent::Settled { key, shard } => {
                self.parts.events.settled();
                tracing::info!(room = %key, shard = self.name(*shard), "contested room settled");
            }
            ClusterEvent::Claimed { .. } | ClusterEvent::Unconfirmed | ClusterEvent::Different { .. } => {}
        }
    }

    fn record_event(&self, severity: Severity, text: String) {
        self.parts.events.record(Category::Member, severity, None, text);
    }

    fn name(&self, shard: ShardId) -> String {
        self.parts.router.shards().name(shard).map_or_else(|| "?".into(), ToString::to_string)
    }

    /// Reports slowly changing state: this replica's tunnel counts to the other replicas, and the cluster view to
    /// operators.
    fn report(&mut self) {
        let shards = self.parts.router.shards();
        let in_old_processes = self.parts.tunnels.old_processes.open_by_shard();
        let open = |shard: &router_core::shard_set::Shard| {
            let own = usize::try_from(self.parts.metrics.shard(shard.id).tunnels_open.get()).unwrap_or(0);
            // The tunnels of old processes on this machine are included in this replica's counts.
            let tunnels = own + in_old_processes.get(&shard.id).copied().unwrap_or(0);
            (shard.name.clone(), u32::try_from(tunnels).unwrap_or(u32::MAX))
        };
        self.handle(Input::Tunnels(shards.iter().map(open).collect()));

        self.check_refusals();
        self.check_isolation();
        self.send_report();
        self.participants.send(&self.mesh, self.me.id, &self.parts.router);
        self.publish_view();
    }

    /// Publishes the current cluster view to the metrics and the admin API.
    fn publish_view(&mut self) {
        let links = self.mesh.links();
        let link = |id: ReplicaId| {
            let info = links.iter().find(|link| link.node.id == id)?;
            let (urgent, bulk) = info.waiting;
            Some(Link { version: info.version, waiting: LaneBytes { urgent, bulk }, lag: info.lag })
        };

        let member = |(node, state): (Node, ReplicaState)| Member {
            node,
            state,
            own: node.id == self.me.id,
            link: link(node.id),
        };

        let members: Vec<_> = self.cluster.live().map(member).collect();
        let tunnels = self.cluster.tunnels_by_shard();
        self.parts.replica_metrics.update(&members, &self.mesh.counters());

        let unlinked = members.iter().filter(|member| !member.own && member.link.is_none());
        let unlinked = unlinked.map(|member| (member.node.address, mesh::LinkOutcome::Unreachable));
        let unreachable = unlinked.chain(self.mesh.unlinked()).collect();
        let lookup_problem = self.mesh.lookup_problem();
        let has_dropped_oversized = self.mesh.has_dropped_oversized.load(Ordering::Relaxed);
        let has_lost_member = self.lost_member.is_some_and(|time| time.elapsed() < LOSS_TTL);
        let view = View { members, unreachable, lookup_problem, has_lost_member, has_dropped_oversized, tunnels };
        self.view.send_replace(Arc::new(view));
    }
}
