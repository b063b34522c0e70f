//! `/v1/shards`: the state of each shard according to every source, and operator overrides.

use std::{collections::HashMap, num::NonZeroU32};

use axum::{
    Json,
    extract::{
        Path, Query, State,
        rejection::{JsonRejection, QueryRejection},
    },
    http::StatusCode,
};
use proxy_api::shards::{AgentView, MeetingCheck, ShardList, ShardView, WeightBody};
use proxy_base::events::{Category, Severity};
use proxy_meetings::shard_module::MeetingCounts;
use proxy_routing::{metrics::Direction, participants::Participants};
use router_core::{
    agent_check::{AgentAdmin, AgentWeight, MAX_WEIGHT},
    registry::ShardInput,
    shard::{ShardName, ShardState},
    shard_set::{Fitness, ReportedAgentState, Shard, ShardSet, Stricter},
};
use serde::Deserialize;

use super::ApiError;
use crate::{
    admin::{
        AdminState,
        evacuation::{self, Evacuation},
    },
    variant_name,
};

fn shard_view(state: &AdminState, shard: &Shard) -> ShardView {
    let tunnels = state.routing.tunnels.open_on(shard.id);
    view_with_counts(state, shard, tunnels, &state.routing.participants(), &state.modules.meeting_counts())
}

/// Like [`shard_view`], for a caller that has already counted the tunnels, participants and meetings.
fn view_with_counts(
    state: &AdminState,
    shard: &Shard,
    tunnels: usize,
    participants: &Participants,
    meetings: &HashMap<ShardName, MeetingCounts>,
) -> ShardView {
    let meetings = meetings.get(&shard.name);
    let counters = state.routing.metrics.shard(shard.id);
    let recent = counters.recent_status();
    let evacuation = state.evacuations.state(&shard.name);

    ShardView {
        name: shard.name.to_string(),
        state: shard.state.as_str().into(),
        why: shard.why.clone(),
        discovery: shard.discovery.as_str().into(),
        operator: shard.operator.map(|state| state.as_str().into()),
        health: shard.health.as_str().into(),
        agent: shard.agent.as_ref().map(agent_view),
        weight: Some(shard.weight),
        operator_weight: shard.override_weight,
        addresses: Some(shard.addresses.iter().map(ToString::to_string).collect()),
        agent_port: shard.agent_port,
        release: shard.labels.release.clone().map(String::from),
        region: shard.labels.region.clone().map(String::from),
        source: shard.source.as_ref().into(),
        present: Some(shard.present),
        module: state.modules.status(&shard.name).map(variant_name),
        meeting_check: state.meeting_check.is_enabled().then(|| check_result(state, &shard.name)),
        stricter_shard: match &shard.stricter {
            Some(Stricter::Shard(name)) => Some(name.to_string()),
            Some(Stricter::Configuration) | None => None,
        },
        evacuating: matches!(evacuation, Some(Evacuation::Running { .. })),
        evacuation_rate: state.evacuations.rate(&shard.name),
        evacuating_elsewhere: evacuation::runs_elsewhere(&state.routing, shard),
        evacuation_error: match evacuation {
            Some(Evacuation::Stopped { reason }) => Some(reason),
            Some(Evacuation::Running { .. }) | None => None,
        },
        save_error: None,
        rooms: Some(state.routing.router.rooms_on(shard.id).into()),
        participants: participants.on(&shard.name),
        meetings: meetings.map(|meetings| meetings.all),
        occupied_meetings: meetings.map(|meetings| meetings.occupied),
        tunnels: Some(tunnels as u64),
        tunnels_in_cluster: Some(tunnels_in_cluster(state, shard).unwrap_or(tunnels) as u64),
        queued: counters.queued.get(),
        bytes_to_shard: counters.tunnel_bytes.get(Direction::ToShard).get(),
        bytes_to_client: counters.tunnel_bytes.get(Direction::ToClient).get(),
        since_ms: recent.since_ms,
        last_check: recent.last_check,
    }
}

fn check_result(state: &AdminState, shard: &ShardName) -> MeetingCheck {
    let Some(assessment) = state.meeting_check.assessment(shard) else { return MeetingCheck::Pending };

    if !assessment.faults.is_empty() {
        MeetingCheck::Failed { fault: assessment.describe_faults() }
    } else if assessment.seen.is_slow() {
        MeetingCheck::Pending
    } else {
        MeetingCheck::Passed
    }
}

fn agent_view(report: &ReportedAgentState) -> AgentView {
    let weight = report.weight.map(|weight| match weight {
        AgentWeight::Percent(percent) => format!("{percent}%"),
        AgentWeight::Absolute(weight) => weight.to_string(),
    });
    let admin = report.admin.map(|admin| match admin {
        AgentAdmin::Ready => "ready",
        AgentAdmin::Drain => "drain",
        AgentAdmin::Maint => "maint",
    });
    AgentView { weight, admin: admin.map(String::from), down: report.down.clone() }
}

/// Returns a shard's participants on all replicas. While their number is unknown, its tunnels serve as an estimate.
pub(super) fn participants_on(state: &AdminState, shard: &Shard) -> usize {
    let participants = state.routing.participants().on(&shard.name).and_then(|count| count.try_into().ok());
    participants.or_else(|| tunnels_in_cluster(state, shard)).unwrap_or_default()
}

/// Returns the number of open tunnels to a shard on all replicas, or `None` if this replica runs standalone.
fn tunnels_in_cluster(state: &AdminState, shard: &Shard) -> Option<usize> {
    let view = state.routing.cluster.as_ref()?.view();
    Some(view.tunnels.get(&shard.name).map_or(0, |&tunnels| usize::try_from(tunnels).unwrap_or(usize::MAX)))
}

/// `GET /v1/shards`
pub(in crate::admin) async fn list(State(state): State<AdminState>) -> Json<ShardList> {
    let shards = state.routing.router.shards();
    let open = state.routing.tunnels.open_by_shard();
    let participants = state.routing.participants();
    let meetings = state.modules.meeting_counts();
    let view = |shard: &Shard| {
        view_with_counts(&state, shard, open.get(&shard.id).copied().unwrap_or(0), &participants, &meetings)
    };
    Json(ShardList { shards: Some(shards.iter().map(view).collect()) })
}

/// `POST /v1/shards/{name}/{order}`: overrides the shard's state until `ready` clears it.
pub(in crate::admin) async fn order(
    State(state): State<AdminState>,
    Path((name, order)): Path<(String, String)>,
) -> Result<Json<ShardView>, ApiError> {
    let override_state = match order.as_str() {
        "ready" => None,
        "drain" => Some(ShardState::Draining),
        "down" => Some(ShardState::Down),
        _ => {
            let message = format!("unknown action {order:?}; use drain, down, or ready to clear the override");
            return Err(ApiError::new(StatusCode::NOT_FOUND, message));
        }
    };

    let shard = find_name(&state.routing.router.shards(), &name, StatusCode::NOT_FOUND)?;
    let input = ShardInput::Operator { shard: shard.clone(), state: override_state };
    state.updates.publish(&state.routing.apply_override(input).await?);
    let after = state.routing.router.shards();
    let shard = after.by_name(shard.as_str()).ok_or_else(|| unknown_shard(&after, &name, StatusCode::NOT_FOUND))?;

    // Close tunnels only after the override is in effect, so that clients reconnect to another shard. Failed health
    // checks alone close no tunnels: a working tunnel may be the only service that an overloaded shard can still
    // provide.
    let tunnels_closing =
        if override_state == Some(ShardState::Down) { state.routing.tunnels.close_shard(shard.id) } else { 0 };

    tracing::info!(shard = %shard.name, order, tunnels_closing, "an operator changed a shard's state");
    let text = match tunnels_closing {
        0 => format!("an operator requested {order} for {}", shard.name),
        n => format!("an operator requested {order} for {}: closing {n} tunnels", shard.name),
    };
    state.routing.events.record(Category::Order, Severity::Info, Some(&shard.name), text);

    let save_error = state.save_overrides().await;
    Ok(Json(ShardView { save_error, ..shard_view(&state, shard) }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::admin) struct EvacuateQuery {
    /// Participants per second.
    rate: Option<NonZeroU32>,
}

/// `POST /v1/shards/{name}/evacuate`: drains the shard, and starts moving its rooms.
pub(in crate::admin) async fn evacuate(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    query: Result<Query<EvacuateQuery>, QueryRejection>,
) -> Result<Json<ShardView>, ApiError> {
    let rate = query?.rate.map_or(evacuation::DEFAULT_RATE, NonZeroU32::get);
    let shards = state.routing.router.shards();
    let shard = shards.by_name(&name).ok_or_else(|| unknown_shard(&shards, &name, StatusCode::NOT_FOUND))?;
    check_evacuation(&state, &shards, shard).map_err(|why| ApiError::new(StatusCode::CONFLICT, why))?;

    // Add a drain override only if neither an operator nor discovery has taken the shard out of service. If discovery
    // is draining the shard, an override would outlive the shard and affect the next one with the same name.
    let Json(view) = match (shard.operator, shard.discovery) {
        (None, ShardState::Ready) => order(State(state.clone()), Path((name, "drain".into()))).await?,
        _ => Json(shard_view(&state, shard)),
    };

    state.evacuations.start(&state.routing, state.modules.clone(), &state.updates, shard.name.clone(), rate);
    let evacuation_rate = state.evacuations.rate(&shard.name);
    Ok(Json(ShardView { evacuating: true, evacuation_rate, evacuation_error: None, ..view }))
}

/// Fails with the reason and the cure if the shard's rooms have nowhere to go.
pub(super) fn check_evacuation(state: &AdminState, shards: &ShardSet, shard: &Shard) -> Result<(), String> {
    let name = &shard.name;
    let Err(why) = evacuation::check_destination(&state.routing, name) else { return Ok(()) };

    let is_only_slow = |other: &Shard| {
        other.slowness().is_some() && !other.is_lost() && matches!(other.fitness, Fitness::Fit | Fitness::Slow(_))
    };
    let cure = match successors(shards, shard).into_iter().find(|other| is_only_slow(other)) {
        Some(slow) => format!("{} is slow, so wait, or run 'ctl drain {name}' first to use it anyway", slow.name),
        None => "'ctl status' shows how to return one to service".into(),
    };
    Err(format!("{name} cannot be evacuated: {why}; {cure}"))
}

/// Returns the shards that may get the rooms once `shard` is out of service.
pub(super) fn successors<'a>(shards: &'a ShardSet, shard: &Shard) -> Vec<&'a Shard> {
    let ready: Vec<_> = shards.destinations(Some(shard.id)).collect();
    if !ready.is_empty() {
        return ready;
    }

    // These drain only because `shard` is in a better condition.
    let draining = shards.iter().filter(|other| other.id != shard.id && other.state == ShardState::Draining);
    let is_barred = |other: &Shard| other.fitness.is_unverified() || other.stricter == Some(Stricter::Configuration);
    draining.filter(|other| !other.is_withdrawn() && !is_barred(other)).collect()
}

/// `PUT /v1/shards/{name}/weight`: overrides the configured weight until it is reset.
pub(in crate::admin) async fn put_weight(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    body: Result<Json<WeightBody<serde_json::Value>>, JsonRejection>,
) -> Result<Json<ShardView>, ApiError> {
    let Json(WeightBody { weight }) = body.map_err(|error| ApiError::invalid_body(&error, r#"{"weight": 100}"#))?;
    let weight =
        parse_weight(&weight.to_string()).map_err(|why| ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, why))?;

    set_weight(&state, &name, Some(weight)).await
}

pub(super) fn parse_weight(text: &str) -> Result<u16, String> {
    let weight = text.parse().ok().filter(|weight| *weight <= MAX_WEIGHT);
    weight.ok_or_else(|| format!("the weight must be a whole number from 0 to {MAX_WEIGHT}, not {text}"))
}

/// `DELETE /v1/shards/{name}/weight`: restores the configured weight.
pub(in crate::admin) async fn reset_weight(
    State(state): State<AdminState>,
    Path(name): Path<String>,
) -> Result<Json<ShardView>, ApiError> {
    set_weight(&state, &name, None).await
}

async fn set_weight(state: &AdminState, name: &str, weight: Option<u16>) -> Result<Json<ShardView>, ApiError> {
    let shard = find_name(&state.routing.router.shards(), name, StatusCode::NOT_FOUND)?;
    let input = ShardInput::OperatorWeight { shard: shard.clone(), weight };
    state.updates.publish(&state.routing.apply_override(input).await?);
    let after = state.routing.router.shards();
    let shard = after.by_name(shard.as_str()).ok_or_else(|| unknown_shard(&after, name, StatusCode::NOT_FOUND))?;

    tracing::info!(shard = %shard.name, weight, "an operator changed a shard's weight");
    let text = match weight {
        Some(weight) => format!("an operator set the weight of {} to {weight}", shard.name),
        None => format!("an operator restored the configured weight of {}", shard.name),
    };
    state.routing.events.record(Category::Order, Severity::Info, Some(&shard.name), text);

    let save_error = state.save_overrides().await;
    Ok(Json(ShardView { save_error, ..shard_view(state, shard) }))
}

/// Returns the name of a known shard, or an error with `status` that lists the known shards.
pub(super) fn find_name(shards: &ShardSet, name: &str, status: StatusCode) -> Result<ShardName, ApiError> {
    let shard = shards.by_name(name).ok_or_else(|| unknown_shard(shards, name, status))?;
    Ok(shard.name.clone())
}

/// Maximum number of shard names listed in an error message. The rest are only counted.
const MAX_LISTED_NAMES: usize = 50;

fn unknown_shard(shards: &ShardSet, name: &str, status: StatusCode) -> ApiError {
    let names: Vec<_> = shards.iter().take(MAX_LISTED_NAMES).map(|shard| shard.name.as_str()).collect();
    let more = shards.len().saturating_sub(MAX_LISTED_NAMES);
    let list = match (names.as_slice(), more) {
        ([], _) => "no shard is known yet".into(),
        (names, 0) => format!("known shards: {}", names.join(", ")),
        (names, more) => format!("known shards: {} and {more} more", names.join(", ")),
    };
    ApiError::new(status, format!("there is no shard {name:?}; {list}"))
}
