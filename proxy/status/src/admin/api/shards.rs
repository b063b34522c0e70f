//! `/v1/shards`: the state of each shard according to every source, and operator overrides.

use std::{net::SocketAddr, num::NonZeroU32};

use axum::{
    Json,
    extract::{
        Path, Query, State,
        rejection::{JsonRejection, QueryRejection},
    },
    http::StatusCode,
};
use proxy_base::events::{Category, Severity};
use proxy_meetings::{meeting_check::MeetingCheck, shard_module::Status};
use proxy_routing::metrics::{Direction, RecentStatus};
use router_core::{
    agent_check::{AgentAdmin, AgentWeight, MAX_WEIGHT},
    registry::ShardInput,
    shard::{Label, ShardName, ShardState},
    shard_set::{Fitness, ReportedAgentState, Shard, ShardSet, Stricter},
};
use serde::{Deserialize, Serialize};

use super::ApiError;
use crate::admin::{
    AdminState,
    evacuation::{self, Evacuation},
};

/// API representation of a shard.
#[derive(Serialize)]
pub(in crate::admin) struct ShardView {
    name: ShardName,
    /// Effective state: the most restrictive of `discovery`, `operator`, `health` and `agent`.
    state: ShardState,
    why: String,
    discovery: ShardState,
    operator: Option<ShardState>,
    health: ShardState,
    /// Latest report from the shard's agent; `null` if there has been none.
    agent: Option<AgentView>,
    /// Effective weight in hundredths: a configured weight of 1 is 100.
    weight: u32,
    /// Operator override of the configured weight, if any.
    operator_weight: Option<u16>,
    addresses: Vec<SocketAddr>,
    agent_port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<Label>,
    #[serde(skip_serializing_if = "Option::is_none")]
    region: Option<Label>,
    source: String,
    present: bool,
    /// The state of the connection to the shard module, if it is configured.
    #[serde(skip_serializing_if = "Option::is_none")]
    module: Option<Status>,
    /// The result of this replica's meeting check, if that is enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    meeting_check: Option<CheckView>,
    /// A shard in service whose stricter login keeps new rooms from this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    stricter_shard: Option<ShardName>,
    /// Whether this replica is evacuating the shard.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    evacuating: bool,
    /// The maximum number of participants that this replica's evacuation moves per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    evacuation_rate: Option<u32>,
    /// Whether another replica is evacuating the shard.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    evacuating_elsewhere: bool,
    /// Why this replica's latest evacuation of the shard has stopped early.
    #[serde(skip_serializing_if = "Option::is_none")]
    evacuation_error: Option<String>,
    /// Why the change that this responds to has not been saved to disk. It is in effect nevertheless.
    #[serde(skip_serializing_if = "Option::is_none")]
    save_error: Option<String>,
    rooms: u32,
    /// Open tunnels on this replica.
    tunnels: usize,
    /// Open tunnels on all replicas, at most one second out of date.
    tunnels_in_cluster: usize,
    /// Requests and upgrades on this replica that are waiting for a connection slot.
    queued: i64,
    /// Bytes relayed by this replica's tunnels since the process started or the shard was added.
    bytes_to_shard: u64,
    bytes_to_client: u64,
    #[serde(flatten)]
    lately: RecentStatus,
}

/// API representation of the meeting check's result for a shard.
#[derive(Serialize)]
#[serde(tag = "result", rename_all = "lowercase")]
enum CheckView {
    /// The check has not finished yet, or has timed out.
    Pending,
    Passed,
    Failed {
        fault: String,
    },
}

impl CheckView {
    fn new(check: &MeetingCheck, shard: &ShardName) -> Self {
        let Some(assessment) = check.assessment(shard) else { return Self::Pending };

        if !assessment.faults.is_empty() {
            Self::Failed { fault: assessment.describe_faults() }
        } else if assessment.seen.is_slow() {
            Self::Pending
        } else {
            Self::Passed
        }
    }
}

/// API representation of an agent's report.
#[derive(Serialize)]
struct AgentView {
    /// A percentage of the configured weight, such as `50%`, or an absolute weight, such as `20`.
    weight: Option<String>,
    /// `ready`, `drain` or `maint`.
    admin: Option<&'static str>,
    /// The reason, if the agent reports the shard as down.
    down: Option<String>,
}

impl AgentView {
    fn new(report: &ReportedAgentState) -> Self {
        let weight = report.weight.map(|weight| match weight {
            AgentWeight::Percent(percent) => format!("{percent}%"),
            AgentWeight::Absolute(weight) => weight.to_string(),
        });
        let admin = report.admin.map(|admin| match admin {
            AgentAdmin::Ready => "ready",
            AgentAdmin::Drain => "drain",
            AgentAdmin::Maint => "maint",
        });
        Self { weight, admin, down: report.down.clone() }
    }
}

#[derive(Serialize)]
pub(in crate::admin) struct ShardList {
    shards: Vec<ShardView>,
}

impl ShardView {
    fn new(shard: &Shard, state: &AdminState) -> Self {
        Self::with_tunnels(shard, state, state.routing.tunnels.open_on(shard.id))
    }

    /// Like [`Self::new`], for a caller that has already counted this replica's tunnels to the shard.
    fn with_tunnels(shard: &Shard, state: &AdminState, tunnels: usize) -> Self {
        let counters = state.routing.metrics.shard(shard.id);
        let evacuation = state.evacuations.state(&shard.name);
        Self {
            name: shard.name.clone(),
            state: shard.state,
            why: shard.why.clone(),
            discovery: shard.discovery,
            operator: shard.operator,
            health: shard.health,
            agent: shard.agent.as_ref().map(AgentView::new),
            weight: shard.weight,
            operator_weight: shard.ordered_weight,
            addresses: shard.addresses.to_vec(),
            agent_port: shard.agent_port,
            release: shard.labels.release.clone(),
            region: shard.labels.region.clone(),
            source: shard.source.as_ref().into(),
            present: shard.present,
            module: state.modules.status(&shard.name),
            meeting_check: state.meeting_check.is_enabled().then(|| CheckView::new(&state.meeting_check, &shard.name)),
            stricter_shard: match &shard.stricter {
                Some(Stricter::Shard(name)) => Some(name.clone()),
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
            rooms: state.routing.router.rooms_on(shard.id),
            tunnels,
            tunnels_in_cluster: tunnels_in_cluster(state, shard).unwrap_or(tunnels),
            queued: counters.queued.get(),
            bytes_to_shard: counters.tunnel_bytes.get(Direction::ToShard).get(),
            bytes_to_client: counters.tunnel_bytes.get(Direction::ToClient).get(),
            lately: counters.recent_status(),
        }
    }
}

/// Returns the number of open tunnels to a shard, summed over all replicas. The count is at most one second old.
pub(super) fn participants_on(state: &AdminState, shard: &Shard) -> usize {
    tunnels_in_cluster(state, shard).unwrap_or_else(|| state.routing.tunnels.open_on(shard.id))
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
    let view = |shard: &Shard| ShardView::with_tunnels(shard, &state, open.get(&shard.id).copied().unwrap_or(0));
    Json(ShardList { shards: shards.iter().map(view).collect() })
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
    Ok(Json(ShardView { save_error, ..ShardView::new(shard, &state) }))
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
        _ => Json(ShardView::new(shard, &state)),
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

/// Request body for setting a weight.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::admin) struct WeightBody {
    weight: u16,
}

/// `PUT /v1/shards/{name}/weight`: overrides the configured weight until it is reset.
pub(in crate::admin) async fn put_weight(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    body: Result<Json<WeightBody>, JsonRejection>,
) -> Result<Json<ShardView>, ApiError> {
    let Json(WeightBody { weight }) = body.map_err(|error| ApiError::invalid_body(&error, r#"{"weight": 100}"#))?;
    if weight > MAX_WEIGHT {
        let message = format!("weight must be 0 to {MAX_WEIGHT}, not {weight}");
        return Err(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, message));
    }

    set_weight(&state, &name, Some(weight)).await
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
    Ok(Json(ShardView { save_error, ..ShardView::new(shard, state) }))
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
