//! The facts from which the findings are computed. Counts of events cover the last one to two minutes.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use router_core::{agent_check::AgentAdmin, shard::ShardState, shard_set::Shard};
use serde::Serialize;

use crate::{
    config::{Config, Extensions, Jitsi, Route, RouteAction},
    meeting_check::{Assessment, RejoinPolicy},
    metrics::{CheckFailure, FrontRefusal, RelayStatus},
    replicas::{
        mesh::Outcome,
        reports::{PeerReport, Setup},
    },
    shard_module::{Health, ShardReport, Status},
    shards::discovery::source_names,
};

/// The shared settings that determine a request's room. If they differ between replicas, rooms split.
pub(super) const ROOM_SETTINGS: [&str; 2] = ["rooms.parameter", "rooms.other_parameters"];

pub(crate) struct Facts<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) process: ProcessFacts,
    pub(crate) shards: Vec<ShardFacts<'a>>,
    /// `None` if this replica runs standalone.
    pub(crate) replicas: Option<ReplicaFacts>,
}

/// The parts of the configuration that the rules depend on.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) jitsi: Option<Jitsi>,
    /// The names of the discovery sources.
    pub(crate) sources: Vec<Arc<str>>,
    /// `tunnels.rejoin`, as it is configured.
    pub(super) rejoin: RejoinPolicy,
    pub(super) has_module: bool,
    /// The index of a route that keeps all requests from the shards.
    pub(super) closing_route: Option<usize>,
    pub(super) relays_turn: bool,
    pub(super) reads_room_parameter: bool,
    /// The settings that must be equal on all replicas.
    pub(crate) shared: BTreeMap<String, String>,
}

impl Settings {
    pub(crate) fn new(config: &Config, extensions: &Extensions) -> Self {
        let rooms = &config.rooms;
        let jitsi = extensions.jitsi.as_ref();
        let rejoin = RejoinPolicy::new(config, extensions);
        let muc_domains = if rejoin.is_automatic { "auto".into() } else { format!("{:?}", rejoin.muc_domains) };

        let [parameter, other_parameters] = ROOM_SETTINGS;
        let shared = [
            (parameter, Some(rooms.parameter.clone())),
            (other_parameters, Some(format!("{:?}", rooms.other_parameters))),
            ("rooms.ttl", Some(format!("{}s", rooms.ttl.as_secs()))),
            ("rooms.max_pins", Some(rooms.max_pins.to_string())),
            ("tunnels.rejoin.muc_domains", Some(muc_domains)),
            ("jitsi.domain", jitsi.map(|jitsi| jitsi.domain.clone())),
            ("jitsi.login", jitsi.and_then(|jitsi| jitsi.login).map(|login| login.as_str().into())),
            ("jitsi.guests", jitsi.and_then(|jitsi| jitsi.guests).map(|guests| guests.to_string())),
            ("shard_module", extensions.shard_module.as_ref().map(|_| "set".into())),
        ];
        let describe = |value: Option<String>| format!("{:.1000}", value.as_deref().unwrap_or("not set"));

        Self {
            jitsi: jitsi.cloned(),
            sources: if config.shards.is_empty() { Vec::new() } else { source_names(&config.shards).collect() },
            relays_turn: config.tls.as_ref().is_some_and(|tls| tls.relays.turn.is_some()),
            reads_room_parameter: rooms.other_parameters.iter().chain([&rooms.parameter]).any(|name| name == "room"),
            shared: shared.map(|(name, value)| (name.into(), describe(value))).into(),
            rejoin,
            closing_route: closing_route(&config.routes),
            has_module: extensions.shard_module.is_some(),
        }
    }
}

fn closing_route(routes: &[Route]) -> Option<usize> {
    let is_closing = |route: &Route| {
        let has_any_path = route.exact_paths.is_empty() && route.paths.iter().all(|path| path == "/");
        let matches_all = has_any_path && route.hosts.is_empty() && route.listen.is_empty();
        matches_all && matches!(route.action, RouteAction::Respond(_))
    };

    routes.iter().take_while(|route| route.action != RouteAction::Shard).position(is_closing)
}

#[derive(Default)]
pub(crate) struct ProcessFacts {
    pub(crate) now_ms: i64,
    pub(crate) not_ready: Option<String>,
    pub(crate) is_table_full: bool,
    /// The error of a refused reload, and the advice.
    pub(crate) refused_reload: Option<(String, String)>,
    pub(crate) certificates: Vec<CertificateRow>,
    pub(crate) relays: Vec<RelayStatus>,
    /// The latest error of each failing discovery source.
    pub(crate) discovery: BTreeMap<Arc<str>, String>,
    pub(crate) refusals: Vec<(FrontRefusal, u64)>,
    pub(crate) redirect_loops: u64,
    pub(crate) redirected_peer: Option<IpAddr>,
    pub(crate) snapshot_failures: u64,
    pub(crate) refused_records: u64,
}

/// A certificate, as the status page lists it.
#[derive(Serialize)]
pub(crate) struct CertificateRow {
    /// DNS names that the certificate is valid for.
    pub(crate) names: Vec<String>,
    /// Path of the certificate chain.
    pub(crate) file: String,
    /// Expiry time in Unix milliseconds. `None` if the certificate has not been issued yet, or has never been usable.
    pub(crate) expires_ms: Option<i64>,
    /// Time from which the expiry causes a warning.
    pub(crate) expiring_ms: Option<i64>,
    /// Status text if the last attempt to replace the certificate failed.
    pub(crate) error: Option<String>,
}

pub(crate) struct ShardFacts<'a> {
    pub(crate) shard: &'a Shard,
    /// Open tunnels on all replicas.
    pub(crate) tunnels: u64,
    /// The latest failure of a health check.
    pub(crate) check_failure: Option<CheckFailure>,
    pub(crate) module: Option<Status>,
    pub(crate) report: Option<Arc<ShardReport>>,
    pub(crate) assessment: Option<Arc<Assessment>>,
    /// Whether `assessment` is older than an operator's request for new results, although those should have arrived.
    pub(crate) is_check_overdue: bool,
    pub(crate) accepted_joins: u64,
    pub(crate) failed_handshakes: u64,
    pub(crate) refused_tokens: u64,
    pub(crate) refused_by_bridges: u64,
}

impl ShardFacts<'_> {
    pub(super) fn health(&self) -> Option<&Health> {
        self.report.as_ref()?.health.as_ref()
    }

    /// Identifies the shard's server: by its running Prosody if the module reports, and otherwise by its address.
    pub(super) fn server(&self) -> Option<String> {
        let boot = self.report.as_ref().map(|report| report.boot.clone());
        boot.or_else(|| Some(self.shard.addresses.first()?.to_string()))
    }

    /// Returns the name that `roompin-shard setup` has given to the bridge, if it is not the shard's.
    pub(super) fn foreign_bridge_id(&self) -> Option<&str> {
        let id = self.assessment.as_ref()?.seen.bridge_id.as_deref()?;
        (!id.eq_ignore_ascii_case(self.shard.name.as_str())).then_some(id)
    }

    /// Returns whether the shard was deliberately taken out of service.
    pub(super) fn is_withdrawn(&self) -> bool {
        let Shard { operator, discovery, weight, agent, .. } = self.shard;
        let by_agent = agent.as_ref().and_then(|agent| agent.admin).is_some_and(|admin| admin != AgentAdmin::Ready);

        operator.is_some() || *discovery != ShardState::Ready || *weight == 0 || by_agent || !self.shard.present
    }
}

pub(crate) struct ReplicaFacts {
    pub(crate) own: Setup,
    /// The other replicas with their reports. Replicas that run an earlier release send no report.
    pub(crate) peers: Vec<(SocketAddr, Option<PeerReport>)>,
    pub(crate) unreachable: BTreeMap<SocketAddr, Outcome>,
    /// Whether this process has ever had a link to another replica.
    pub(crate) was_linked: bool,
}
