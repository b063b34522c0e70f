//! The facts from which the findings are computed. Counts of events cover the last one to two minutes.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use proxy_api::media::RelayStatus;
use proxy_base::installation::Installation;
use proxy_config::{Config, Jitsi, Route, RouteAction, SourceKind};
use proxy_http::metrics::FrontRefusal;
use proxy_meetings::{
    meeting_check::{Assessment, Audit, Obstacle, RejoinPolicy},
    shard_module::{Attendance, Health, ShardReport, Status},
};
use proxy_routing::{
    joining::{Failing, JoinFailure, Subject},
    metrics::CheckFailure,
    prediction::Prediction,
    replicas::{
        mesh::LinkOutcome,
        reports::{PeerReport, Setup},
    },
    shards::discovery::source_names,
};
use router_core::{registry::NameConflict, shard::ShardState, shard_set::Shard};
use serde::Serialize;

use super::{
    Advice,
    incidents::{Condition, DETECTION_DELAY, Losses},
};

/// The shared settings that determine a request's room. If they differ between replicas, rooms split.
pub(super) const ROOM_SETTINGS: [&str; 2] = ["rooms.parameter", "rooms.other_parameters"];

pub(crate) struct Facts<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) process: ProcessFacts,
    pub(crate) shards: Vec<ShardFacts<'a>>,
    /// `None` if this replica runs standalone.
    pub(crate) replicas: Option<ReplicaFacts>,
    /// The effect of each shard's failure. It is collected only while somebody reads the status.
    pub(crate) prediction: Option<Prediction>,
}

impl Facts<'_> {
    /// Returns whether the discovery of another replica lists the shard.
    pub(super) fn is_listed_by_peer(&self, shard: &Shard) -> bool {
        let reports = self.replicas.iter().flat_map(|it| &it.peers).filter_map(|(_, report)| report.as_ref());
        let mut setups = reports.filter_map(|report| report.setup.as_ref());
        setups.any(|setup| setup.shards.as_ref().is_none_or(|shards| shards.contains_key(shard.name.as_str())))
    }
}

/// The parts of the configuration that the rules depend on.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) installation: Installation,
    /// Whether `STATE_DIRECTORY` is set. A container then keeps a copy of its last valid configuration there.
    pub(crate) has_state_directory: bool,
    pub(crate) jitsi: Option<Jitsi>,
    /// The names of the discovery sources.
    pub(crate) sources: Vec<Arc<str>>,
    /// `tunnels.rejoin`, as it is configured.
    pub(super) rejoin: RejoinPolicy,
    pub(super) has_module: bool,
    /// The index of a route that keeps all requests from the shards.
    pub(super) closing_route: Option<usize>,
    pub(crate) terminates_tls: bool,
    /// Whether a web server on this machine terminates TLS for the proxy.
    pub(super) has_local_front: bool,
    /// Whether the proxy relays TURN, or shares its machine with a shard and thus with its TURN server.
    pub(super) may_serve_turn: bool,
    pub(super) reads_room_parameter: bool,
    /// The settings that must be equal on all replicas.
    pub(crate) shared: BTreeMap<String, String>,
}

impl Settings {
    pub(crate) fn new(config: &Config, installation: Installation) -> Self {
        let rooms = &config.rooms;
        let jitsi = config.jitsi.as_ref();
        let rejoin = RejoinPolicy::new(config);
        let has_local_shard =
            config.shards.fixed.iter().flat_map(|it| it.addresses.iter()).any(|it| it.ip().is_loopback());

        let [parameter, other_parameters] = ROOM_SETTINGS;
        let shared = [
            (parameter, Some(rooms.parameter.clone())),
            (other_parameters, Some(format!("{:?}", rooms.other_parameters))),
            ("rooms.ttl", Some(format!("{}s", rooms.ttl.as_secs()))),
            ("rooms.max_pins", Some(rooms.max_pins.to_string())),
            ("tunnels.rejoin", Some(if rejoin.is_automatic { "automatic" } else { "not automatic" }.into())),
            ("jitsi.domain", jitsi.map(|jitsi| jitsi.domain.clone())),
            ("jitsi.login", jitsi.and_then(|jitsi| jitsi.login).map(|login| login.as_str().into())),
            ("jitsi.guests", jitsi.and_then(|jitsi| jitsi.guests).map(|guests| guests.to_string())),
            ("shard_module", config.shard_module.as_ref().map(|_| "set".into())),
        ];
        let describe = |value: Option<String>| format!("{:.1000}", value.as_deref().unwrap_or("not set"));
        let mut shared = BTreeMap::from(shared.map(|(name, value)| (name.into(), describe(value))));

        // Replicas compare only the settings that both report. By default, 0.4.0 reports an empty list, not `auto`.
        if !rejoin.is_automatic {
            shared.insert("tunnels.rejoin.muc_domains".into(), describe(Some(format!("{:?}", rejoin.muc_domains))));
        }

        Self {
            installation,
            has_state_directory: false,
            jitsi: jitsi.cloned(),
            sources: if config.shards.is_empty() { Vec::new() } else { source_names(&config.shards).collect() },
            terminates_tls: config.tls.is_some(),
            has_local_front: config.has_local_front(),
            may_serve_turn: config.tls.as_ref().is_some_and(|tls| tls.relays.turn.is_some() || has_local_shard)
                || has_local_shard && config.has_local_front(),
            reads_room_parameter: rooms.other_parameters.iter().chain([&rooms.parameter]).any(|name| name == "room"),
            shared,
            rejoin,
            closing_route: closing_route(&config.routes),
            has_module: config.shard_module.is_some(),
        }
    }

    /// Returns whether the site is served below a path.
    pub(super) fn has_path(&self) -> bool {
        self.jitsi.as_ref().is_some_and(|jitsi| jitsi.path_of("/") != "/")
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
    pub(crate) has_started_without_shard: bool,
    pub(crate) is_table_full: bool,
    /// The error of a refused reload, and the advice.
    pub(crate) refused_reload: Option<(String, String)>,
    /// The error with which the configuration file would keep the proxy from starting.
    pub(crate) file_error: Option<String>,
    /// The setting and the error of each list file whose earlier entries are still in force.
    pub(crate) list_errors: Vec<(&'static str, String)>,
    pub(crate) certificates: Vec<CertificateRow>,
    pub(crate) relays: Vec<RelayStatus>,
    /// The latest error of each failing discovery source.
    pub(crate) discovery: BTreeMap<Arc<str>, (String, &'static str)>,
    pub(crate) name_conflicts: Vec<NameConflict>,
    pub(crate) refusals: Vec<(FrontRefusal, u64)>,
    pub(crate) redirect_loops: u64,
    pub(crate) redirected_peer: Option<IpAddr>,
    pub(crate) snapshot_failures: u64,
    pub(crate) refused_records: u64,
    pub(crate) failing_tls: Vec<Failing>,
    /// Telephone calls that were refused, as long as the reason may last.
    pub(crate) refused_calls: u64,
    /// Connections that failed for lack of files, ports, memory or CPU time.
    pub(crate) local_errors: u64,
    /// Packets for which the media router has refused a new flow.
    pub(crate) refused_flows: u64,
    /// The bridges to which the media router sends packets without receiving any.
    pub(crate) silent_bridges: Vec<String>,
}

/// A certificate, as the status page lists it.
#[derive(Serialize)]
pub struct CertificateRow {
    /// DNS names that the certificate is valid for.
    pub names: Vec<String>,
    /// Path of the certificate chain.
    pub file: String,
    /// Expiry time in Unix milliseconds. `None` if the certificate has not been issued yet, or has never been usable.
    pub expires_ms: Option<i64>,
    /// Time from which the expiry causes a warning.
    pub expiring_ms: Option<i64>,
    pub lacks_intermediate: bool,
    /// Status text if the last attempt to replace the certificate failed.
    pub error: Option<String>,
}

pub(crate) struct ShardFacts<'a> {
    pub(crate) shard: &'a Shard,
    pub(crate) proxy_installation: Installation,
    /// Open tunnels on all replicas.
    pub(crate) tunnels: u64,
    /// Whether any call runs through this replica, including BOSH sessions and the tunnels of its old processes.
    pub(crate) has_own_calls: bool,
    /// Whether any replica is moving the shard's rooms.
    pub(crate) is_being_evacuated: bool,
    /// The latest failure of a health check.
    pub(crate) check_failure: Option<CheckFailure>,
    pub(crate) module: Option<Status>,
    pub(crate) report: Option<Arc<ShardReport>>,
    pub(crate) assessment: Option<Arc<Assessment>>,
    pub(crate) audit: Arc<Audit>,
    /// The meetings that the shard's module has last listed.
    pub(crate) attendance: Option<Vec<Attendance>>,
    /// Whether `assessment` is older than an operator's request for new results, although those should have arrived.
    pub(crate) is_check_overdue: bool,
    /// The time since the shard's state last changed.
    pub(crate) state_age: Duration,
    /// The running totals since this process has known the shard.
    pub(crate) totals: Losses,
    /// The steps of joining whose latest attempts have failed.
    pub(crate) failing: Vec<Failing>,
    /// Whether participants are trying to connect to a bridge, with no result yet.
    pub(crate) awaits_media: bool,
}

impl ShardFacts<'_> {
    /// Returns whether the shard takes new rooms, and neither the checks nor the participants' attempts show that
    /// nobody can meet there.
    pub(super) fn works(&self) -> bool {
        self.shard.can_start_meetings() && !self.failing.iter().any(|failing| failing.is_outage)
    }

    /// Returns whether the shard is one of two machines that `roompin-shard` keeps equal.
    pub(super) fn is_paired(&self) -> bool {
        self.assessment.as_ref().is_some_and(|it| it.seen.pairing.as_ref().is_some_and(|it| !it.is_alone))
    }

    /// Returns whether `roompin-shard` has set up the shard.
    pub(super) fn has_package(&self) -> bool {
        self.assessment.as_ref().is_some_and(|it| it.seen.pairing.is_some() || it.seen.bridge_id.is_some())
    }

    /// Returns the text for the shard's installation. Without evidence, that is taken to be the proxy's.
    pub(super) fn advise(&self, advice: Advice) -> &'static str {
        advice.text(if self.has_package() {
            Installation::Systemd
        } else if SourceKind::of(&self.shard.source) == Some(SourceKind::Kubernetes) {
            Installation::Pod
        } else {
            self.proxy_installation
        })
    }

    /// Returns whether the shard redirects the meeting check, and the health check has found the setting that causes it.
    pub(super) fn is_in_redirect_loop(&self) -> bool {
        let obstacle = self.assessment.as_ref().and_then(|it| it.seen.obstacle());
        matches!(obstacle, Some(Obstacle::Login(300..=399))) && self.shard.is_diagnosed
    }

    pub(super) fn health(&self) -> Option<&Health> {
        self.report.as_ref()?.health.as_ref()
    }

    /// Returns `attendance`, unless the shard has stopped responding since.
    pub(super) fn meetings(&self) -> Option<&[Attendance]> {
        if self.shard.health == ShardState::Down || self.shard.is_silent() {
            return None;
        }
        self.attendance.as_deref()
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

    pub(super) fn condition(&self) -> Condition {
        let shard = self.shard;
        let check = self.assessment.as_deref();

        let is_being_removed = (shard.discovery == ShardState::Down || !shard.present) && self.tunnels == 0;
        if is_being_removed || shard.operator == Some(ShardState::Down) {
            return Condition::Other;
        }

        if shard.health == ShardState::Down {
            Condition::Failed(shard.check_problem.clone().unwrap_or_else(|| shard.why.clone()))
        } else if let Some(check) = check.filter(|check| check.stops_meetings() && shard.slowness().is_none()) {
            Condition::Failed(check.describe_faults())
        } else if shard.state == ShardState::Down && !shard.only_carries_calls() {
            Condition::Failed(shard.why.clone())
        } else if self.tunnels > 0 || self.state_age >= DETECTION_DELAY && shard.can_start_meetings() {
            Condition::Working
        } else {
            Condition::Other
        }
    }

    /// Returns whether failed attempts to join need no finding of their own.
    pub(crate) fn explains(&self, settings: &Settings, subject: Subject, failure: JoinFailure) -> bool {
        let fails_check = self.assessment.as_ref().is_some_and(|check| check.websocket == Some(false));
        if fails_check && subject == Subject::XmppSocket && matches!(failure, JoinFailure::Status(_)) {
            return true;
        }
        if failure.suggests_outage() {
            return fails_check || self.has_outage(subject);
        }

        // Unless the shard serves Jitsi's site at its root, a path that looks like a room need not be one.
        let serves_site = self.assessment.as_ref().is_some_and(|check| check.seen.has_served_site);
        subject == Subject::Page && (!serves_site || settings.has_path())
    }

    /// Returns whether another finding reports that the servers behind `subject` are stopped or overloaded.
    fn has_outage(&self, subject: Subject) -> bool {
        if self.shard.health == ShardState::Down || self.shard.slowness().is_some() {
            return true;
        }

        self.assessment.as_ref().is_some_and(|check| match subject {
            Subject::Conference | Subject::AnonymousConference => check.jicofo == Some(false),
            Subject::BridgeSocket => check.bridges == Some(0),
            _ => false,
        })
    }
}

pub(crate) struct ReplicaFacts {
    pub(crate) own: Setup,
    /// The other replicas with their reports.
    pub(crate) peers: Vec<(SocketAddr, Option<PeerReport>)>,
    pub(crate) unreachable: BTreeMap<SocketAddr, LinkOutcome>,
    /// The DNS problem that may have left a running replica out of the peer list.
    pub(crate) lookup_problem: Option<String>,
    pub(crate) has_dropped_oversized: bool,
    pub(crate) is_joining: bool,
    /// Whether this process has ever had a link to another replica.
    pub(crate) was_linked: bool,
    /// Whether a member has lately gone without announcing it.
    pub(crate) has_lost_member: bool,
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn shared(more: &str) -> BTreeMap<String, String> {
        let source =
            format!("shards: {{static: [{{name: a, address: '192.0.2.1:80'}}]}}\njitsi: {{domain: a.test}}\n{more}");
        Settings::new(&Config::parse(&source, Path::new("")).unwrap().config, Installation::default()).shared
    }

    #[test]
    fn automatic_rejoin_reports_no_domains_but_differs_from_a_disabled_one() {
        let [automatic, off] = ["", "tunnels: {rejoin: off}"].map(shared);

        assert_eq!(automatic.get("tunnels.rejoin.muc_domains"), None);
        assert_eq!(off["tunnels.rejoin.muc_domains"], "{}");
        assert_ne!(automatic["tunnels.rejoin"], off["tunnels.rejoin"]);
    }
}
