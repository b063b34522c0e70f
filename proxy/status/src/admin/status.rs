//! Gathers the facts from which the findings are computed, and serves `GET /v1/status`.

use std::{
    collections::{BTreeMap, HashMap},
    hash::Hash,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
};
use common::metrics::{IntGaugeVec, Label, Success};
use proxy_api::status::{ShardStatus, StatusView};
use proxy_base::{clock::Clock, local_error};
use proxy_http::metrics::FrontRefusal;
use proxy_meetings::shard_module::Attendance;
use proxy_routing::replicas::reports::Setup;
use router_core::{
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};
use serde::Deserialize;

use super::{
    AdminState, api::ApiError, check_view::check_view, evacuation::runs_elsewhere, predict::Cached,
    site::REFRESH_TIMEOUT,
};
use crate::findings::{
    Evaluation, Evaluator, Facts, Finding, Losses, ProcessFacts, ReplicaFacts, Settings, ShardFacts,
};

/// Length of one counting period. An event counts as recent during its own period and the next one.
const PERIOD: Duration = Duration::from_secs(60);

/// The state that is kept between evaluations of the findings.
#[derive(Default)]
pub(super) struct Monitor {
    pub(super) evaluator: Evaluator,
    pub(super) events: Window<String>,
    pub(super) was_linked: bool,
    pub(super) prediction: Option<Cached>,
    /// The series of `roompin_findings`.
    pub(super) series: BTreeMap<[String; 3], i64>,
    /// The start of the latest finished refresh that another replica has requested.
    pub(super) refreshed: Option<Instant>,
}

/// Converts running totals to recent increases.
pub(super) struct Window<K> {
    started: Instant,
    /// The totals at the start of the previous and of the current period.
    totals: [HashMap<K, u64>; 2],
}

impl<K> Default for Window<K> {
    fn default() -> Self {
        Self { started: Instant::now(), totals: Default::default() }
    }
}

impl<K: Eq + Hash> Window<K> {
    fn increase(&mut self, key: K, total: u64, now: Instant) -> u64 {
        let [previous, current] = &mut self.totals;
        if now - self.started >= PERIOD {
            self.started = now;
            *previous = std::mem::take(current);
        }

        let before = previous.get(&key).copied().unwrap_or(0);
        current.entry(key).or_insert(total);
        total.saturating_sub(before)
    }
}

impl Monitor {
    /// Computes this replica's own findings. Also updates `roompin_findings`, and the report that this replica sends to
    /// the others.
    pub(super) fn evaluate(&mut self, state: &AdminState) -> Evaluation {
        let now = Instant::now();
        let settings = state.settings.load();
        let shards = state.routing.router.shards();
        let mut attendance = state.modules.attendance();

        let facts = Facts {
            settings: &settings,
            process: self.process(state, now),
            shards: shards.iter().map(|shard| Self::shard(state, shard, attendance.remove(&shard.name))).collect(),
            replicas: self.replicas(state, &settings, &shards),
            prediction: self.prediction.as_ref().and_then(Cached::get),
        };
        let evaluation = self.evaluator.evaluate(&facts, now);

        self.export(&evaluation, &shards, &state.metrics.findings);
        evaluation
    }

    /// Updates `roompin_findings`. The series of a finding that has ended stays at 0, unless its shard is gone.
    fn export(&mut self, evaluation: &Evaluation, shards: &ShardSet, metric: &IntGaugeVec) {
        self.series.values_mut().for_each(|count| *count = 0);
        for labels in evaluation.findings.iter().flat_map(Finding::series) {
            *self.series.entry(labels).or_default() += 1;
        }

        let is_gone = |shard: &str| !shard.is_empty() && shards.by_name(shard).is_none();
        for (labels, _) in self.series.extract_if(.., |[.., shard], count| *count == 0 && is_gone(shard)) {
            let _ = metric.remove_label_values(&labels);
        }
        for (labels, count) in &self.series {
            metric.with_label_values(labels).set(*count);
        }
    }

    fn process(&mut self, state: &AdminState, now: Instant) -> ProcessFacts {
        let metrics = &state.routing.metrics;
        let (_, max_rooms) = state.routing.router.limits();
        let (redirect_loops, redirected_peer) = *state.http_metrics.redirect_loops.lock();
        let refused = state.refused_reload.load();
        let mut recent = |name: &str, total| self.events.increase(name.into(), total, now);

        let media = state.media();
        let mut silent_bridges = Vec::new();
        for bridge in media.iter().flat_map(|media| &media.bridges) {
            let name = bridge.name.as_str();
            let sent = recent(&format!("to {name}"), bridge.bytes_to_bridge);
            let received = recent(&format!("from {name}"), bridge.bytes_to_clients);
            silent_bridges.extend((sent > 0 && received == 0).then(|| name.to_owned()));
        }

        ProcessFacts {
            now_ms: Clock::unix_seconds().saturating_mul(1000),
            not_ready: state.readiness.check().err(),
            has_started_without_shard: state.readiness.has_started_without_shard(),
            is_table_full: state.routing.router.len() >= max_rooms,
            refused_reload: refused.as_ref().map(|it| (it.refused.error.clone(), it.refused.advice.clone())),
            file_error: state.file_error.load().as_deref().cloned(),
            list_errors: state.http_metrics.list_errors.lock().clone(),
            certificates: (state.certificates)(),
            relays: state.http_metrics.relays.statuses(),
            discovery: metrics.discovery_problems.lock().clone(),
            name_conflicts: state.routing.router.name_conflicts(),
            refusals: FrontRefusal::ALL
                .iter()
                .map(|&it| (it, recent(it.as_str(), state.http_metrics.refusals.get(it).get())))
                .collect(),
            redirect_loops: recent("redirects", redirect_loops),
            redirected_peer,
            snapshot_failures: recent("snapshots", metrics.snapshot.writes.get(Success::Error).get()),
            refused_records: recent("records", state.modules.refused_records()),
            failing_tls: metrics.tls_joining().account.lock().failing(Clock::wall()),
            refused_calls: state.modules.refused_calls(),
            local_errors: recent("local errors", local_error::count()),
            refused_flows: recent("flows", media.map_or(0, |media| proxy_media::refused_packets(&media))),
            silent_bridges,
        }
    }

    fn shard<'a>(state: &AdminState, shard: &'a Shard, attendance: Option<Vec<Attendance>>) -> ShardFacts<'a> {
        let counters = state.routing.metrics.shard(shard.id);
        let in_cluster = state.routing.cluster.as_ref().and_then(|it| it.view().tunnels.get(&shard.name).copied());
        let assessment = state.meeting_check.assessment(&shard.name);
        let status = counters.recent_status();

        let facts = ShardFacts {
            shard,
            proxy_installation: state.settings.load().installation,
            tunnels: in_cluster.map_or(counters.tunnels_open.get().unsigned_abs(), u64::from),
            has_own_calls: state.routing.router.has_calls_on(shard.id),
            is_being_evacuated: state.evacuations.is_running(&shard.name) || runs_elsewhere(&state.routing, shard),
            check_failure: status.last_failure,
            state_age: Clock::wall().since(Timestamp(status.since_ms)),
            module: state.modules.status(&shard.name),
            report: state.modules.report(&shard.name),
            is_check_overdue: assessment.as_ref().is_some_and(|it| state.meeting_check.is_overdue(it, REFRESH_TIMEOUT)),
            assessment,
            audit: state.meeting_check.audit(&shard.name),
            attendance,
            totals: Losses {
                disconnected: counters.sessions_ended.load(Relaxed),
                left: counters.sessions_left.load(Relaxed),
                resumed: counters.sessions_resumed.load(Relaxed),
                rejoined: state.routing.metrics.rejoin_requests.get(),
                moved_rooms: counters.pins_moved_away.get(),
            },
            failing: Vec::new(),
            awaits_media: false,
        };

        let mut account = counters.joining.account.lock();
        account.remove_explained(|subject, failure| facts.explains(&state.settings.load(), subject, failure));
        let now = Clock::wall();
        ShardFacts { failing: account.failing(now), awaits_media: account.awaits_media(now), ..facts }
    }

    fn replicas(&mut self, state: &AdminState, settings: &Settings, shards: &ShardSet) -> Option<ReplicaFacts> {
        let cluster = state.routing.cluster.as_ref()?;
        let view = cluster.view();
        let reports = cluster.reports();

        let own = Setup::new(settings.shared.clone(), shards, |it| {
            Some(format!("{:.16}", state.modules.report(&it.name)?.boot))
        });
        reports.set_own(&own);

        let names = shards.iter().map(|shard| &shard.name);
        reports.set_evacuating(names.filter(|name| state.evacuations.is_running(name)).cloned().collect());

        self.was_linked |= view.members.iter().any(|member| member.link.is_some());
        let peers =
            view.members.iter().filter(|member| !member.own).map(|it| (it.node.address, reports.of(it.node.id)));
        Some(ReplicaFacts {
            own,
            peers: peers.collect(),
            unreachable: view.unreachable.clone(),
            lookup_problem: view.lookup_problem.clone(),
            has_dropped_oversized: view.has_dropped_oversized,
            is_joining: cluster.is_joining(),
            was_linked: self.was_linked,
            has_lost_member: view.has_lost_member,
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct StatusQuery {
    /// Whether to repeat the meeting check first.
    refresh: bool,
}

/// `GET /v1/status`
pub(super) async fn show(
    State(state): State<AdminState>,
    query: Result<Query<StatusQuery>, QueryRejection>,
) -> Result<Json<StatusView>, ApiError> {
    let refresh = query?.refresh;
    if refresh {
        state.refresh_site().await;
    }
    state.update_prediction(refresh).await;

    let diagnosis = state.diagnose_site();
    let participants = state.routing.participants();
    let view = |shard: &Shard| ShardStatus {
        name: shard.name.to_string(),
        state: shard.state.as_str().into(),
        out_of_service: Some(shard.is_withdrawn()),
        check: check_view(&state, shard, &participants),
    };

    let cluster = state.routing.cluster.as_ref();
    let links = cluster.map_or(0, |cluster| cluster.view().members.iter().filter(|it| it.link.is_some()).count());
    let shards = state.routing.router.shards().iter().map(view).collect();
    let participants = participants.total();

    Ok(Json(StatusView { diagnosis, ready: state.readiness.is_ready(), replicas: 1 + links, participants, shards }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_forgotten_within_two_periods() {
        let mut window = Window::default();
        let start = Instant::now();

        let increases = [(0, 0), (10, 1), (20, 9), (60, 9), (120, 9), (130, 11)]
            .map(|(seconds, total)| window.increase((), total, start + Duration::from_secs(seconds)));
        assert_eq!(increases, [0, 1, 9, 9, 0, 2]);
    }
}
