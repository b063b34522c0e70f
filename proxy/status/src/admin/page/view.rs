//! A point-in-time view of the proxy, in the form that is sent to the status page.

use std::{net::SocketAddr, sync::atomic::Ordering};

use common::metrics::Label as _;
use proxy_api::{
    media::{MediaView, RelayStatus},
    reload::RefusedReload,
    shards::LastCheck,
    status::{CheckView, Diagnosis},
};
use proxy_routing::{
    metrics::{Direction, JoinOutcome, RequestOutcome, ShardMetrics},
    replicas::Member,
};
use router_core::{
    cluster::ReplicaState,
    shard::{ShardName, ShardState},
};
use serde::Serialize;

use crate::{
    admin::{AdminState, check_view::check_view},
    findings::CertificateRow,
};

/// Everything that the status page shows, except trends and events.
pub(super) struct PageView {
    pub(super) diagnosis: Diagnosis,
    pub(super) own: ProcessStatus,
    pub(super) shards: Vec<ShardRow>,
    pub(super) members: Vec<MemberRow>,
    pub(super) media: Option<MediaView>,
    pub(super) relays: Vec<RelayStatus>,
    pub(super) certificates: Vec<CertificateRow>,
    pub(super) refused_reload: Option<ReloadNotice>,
}

/// Status of this process.
#[derive(Serialize)]
pub(super) struct ProcessStatus {
    pub(super) version: &'static str,
    pub(super) started_ms: u64,
    /// Reason why the process is not ready; `null` if it is ready.
    pub(super) not_ready: Option<String>,
    pub(super) rooms: usize,
    pub(super) max_rooms: usize,
    /// Participants on all replicas; `null` if unknown.
    pub(super) participants: Option<u64>,
    /// Whether write requests need a token.
    needs_token: bool,
    /// Whether `admin.room_names` is enabled.
    room_names: bool,
    /// Whether the configuration has a source of shards.
    expects_shards: bool,
    /// Discovered peers that are neither members nor reachable.
    missing_replicas: usize,
}

/// A refused reload and its time.
#[derive(Clone, Serialize)]
pub(in crate::admin) struct ReloadNotice {
    pub(in crate::admin) at_ms: u64,
    #[serde(flatten)]
    pub(in crate::admin) refused: RefusedReload,
}

/// A row of the shard table.
#[derive(Serialize)]
pub(super) struct ShardRow {
    pub(super) name: ShardName,
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) state: ShardState,
    pub(super) why: String,
    pub(super) operator: Option<ShardState>,
    /// Effective weight in hundredths.
    weight: u32,
    operator_weight: Option<u16>,
    /// Requests and upgrades that are waiting for a connection slot.
    queued: i64,
    since_ms: u64,
    last_check: Option<LastCheck>,
    pub(super) check: CheckView,
    /// Bytes per second relayed by this replica's tunnels, summed over both directions.
    pub(super) traffic: f64,
    pub(super) rooms: u32,
    /// Open tunnels on all replicas.
    pub(super) people: u64,
    /// Open tunnels on this replica.
    here: u64,
    /// Requests per second on this replica since the previous update.
    pub(super) rate: f64,
    /// Failed requests per second on this replica since the previous update.
    pub(super) errors: f64,
    /// Running totals from which the rates are computed: requests, failed requests and bytes.
    #[serde(skip)]
    pub(super) counted: [u64; 3],
}

/// A row of the replica table.
#[derive(Serialize)]
pub(super) struct MemberRow {
    id: String,
    pub(super) address: SocketAddr,
    pub(super) state: ReplicaState,
    own: bool,
    started_ms: u64,
    pub(super) link: Option<LinkRow>,
}

#[derive(Serialize)]
pub(super) struct LinkRow {
    /// Bytes queued for sending.
    waiting: usize,
    pub(super) lag_ms: u128,
}

impl PageView {
    /// Captures the current state from counters, the shard set and the cluster view. Only the count of the
    /// participants visits the rooms that are in use.
    pub(super) fn new(state: &AdminState, diagnosis: Diagnosis) -> Self {
        let view = state.routing.cluster.as_ref().map(proxy_routing::replicas::ClusterHandle::view);
        let shards = state.routing.router.shards();
        let participants = state.routing.participants();
        let row = |shard: &router_core::shard_set::Shard| {
            let counters = state.routing.metrics.shard(shard.id);
            let recent = counters.recent_status();
            let here = u64::try_from(counters.tunnels_open.get()).unwrap_or(0);
            let cluster_tunnels = view.as_ref().map(|view| view.tunnels.get(&shard.name).copied().map_or(0, u64::from));

            ShardRow {
                name: shard.name.clone(),
                addresses: shard.addresses.to_vec(),
                state: shard.state,
                why: shard.why.clone(),
                operator: shard.operator,
                weight: shard.weight,
                operator_weight: shard.override_weight,
                queued: counters.queued.get(),
                since_ms: recent.since_ms,
                last_check: recent.last_check,
                check: check_view(state, shard, &participants),
                traffic: 0.0,
                rooms: state.routing.router.rooms_on(shard.id),
                people: cluster_tunnels.unwrap_or(here),
                here,
                rate: 0.0,
                errors: 0.0,
                counted: running_totals(&counters),
            }
        };

        Self {
            diagnosis,
            own: ProcessStatus {
                version: env!("CARGO_PKG_VERSION"),
                started_ms: state.routing.clock.started().0,
                not_ready: state.readiness.check().err(),
                rooms: state.routing.router.len(),
                max_rooms: state.routing.router.limits().1,
                participants: participants.total(),
                needs_token: state.token.load().is_some(),
                room_names: state.room_names.load(Ordering::Relaxed),
                expects_shards: state.expects_shards.load(Ordering::Relaxed),
                missing_replicas: view.as_ref().map_or(0, |view| {
                    view.unreachable
                        .keys()
                        .filter(|peer| view.members.iter().all(|it| it.node.address != **peer))
                        .count()
                }),
            },
            shards: shards.iter().map(row).collect(),
            members: view.iter().flat_map(|view| &view.members).map(MemberRow::new).collect(),
            media: state.media(),
            relays: state.http_metrics.relays.statuses(),
            certificates: (state.certificates)(),
            refused_reload: state.refused_reload.load().as_deref().cloned(),
        }
    }
}

/// See [`ShardRow::counted`].
fn running_totals(counters: &ShardMetrics) -> [u64; 3] {
    let sum = |outcomes: &[RequestOutcome]| outcomes.iter().map(|&each| counters.requests.get(each).get()).sum::<u64>();
    let bytes = Direction::ALL.iter().map(|&direction| counters.tunnel_bytes.get(direction).get()).sum();
    let failed_joins = counters.joins.get(JoinOutcome::NoWebSocket).get();

    [sum(RequestOutcome::ALL) + failed_joins, sum(&RequestOutcome::FAILED) + failed_joins, bytes]
}

impl MemberRow {
    fn new(member: &Member) -> Self {
        let link = |link: proxy_routing::replicas::Link| LinkRow {
            waiting: link.waiting.urgent + link.waiting.bulk,
            lag_ms: link.lag.as_millis(),
        };
        Self {
            id: member.node.id.to_string(),
            address: member.node.address,
            state: member.state,
            own: member.own,
            started_ms: member.node.started.0,
            link: member.link.map(link),
        }
    }
}
