//! Handlers of the routes under `/groups`.

mod actions;
mod full;

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Json, Router,
    extract::{Path, Query, State},
    routing::{get, post, put},
};
use serde_json::{Value, json};

use super::{
    audit,
    backend::{Backend, Edit},
    body::Body,
    edit,
    group::ScalingGroup,
    refusal::Refusal,
    report,
};

type JsonResult = Result<Json<Value>, Refusal>;
type Api = State<Arc<dyn Backend>>;
type Name = Path<String>;

pub(super) fn router() -> Router<Arc<dyn Backend>> {
    Router::new()
        .route("/groups", get(list))
        .route("/groups/actions/reset", post(actions::reset))
        .route("/groups/options/full-scaling", put(full::full_scaling))
        .route("/groups/{name}", get(get_group).put(upsert).delete(remove))
        .route("/groups/{name}/desired", put(desired))
        .route("/groups/{name}/scaling-options", put(options))
        .route("/groups/{name}/scaling-activities", put(activities))
        .route("/groups/{name}/instance-configuration", put(configuration))
        .route("/groups/{name}/scheduled-scaling", get(schedule).put(set_schedule).delete(drop_schedule))
        .route("/groups/{name}/report", get(group_report))
        .route("/groups/{name}/group-audit", get(group_audit))
        .route("/groups/{name}/instance-audit", get(instance_audit))
        .route("/groups/{name}/actions/launch-protected", post(actions::launch_protected))
        .route("/groups/{name}/actions/reconfigure-instances", post(actions::reconfigure))
        .route("/groups/{name}/actions/replace-instances", post(actions::replace))
        .route("/groups/{name}/reservations", get(reservations).post(reservations))
        .route("/groups/{name}/reservations/{id}", get(reservations).put(reservations).delete(reservations))
}

fn saved() -> Json<Value> {
    Json(json!({"save": "OK"}))
}

async fn list(State(backend): Api, Query(query): Query<BTreeMap<String, String>>) -> JsonResult {
    let tag_filters: Vec<_> =
        query.iter().filter_map(|(key, value)| Some((key.strip_prefix("tag.")?, value))).collect();

    let groups = backend.groups().await?;
    let groups: Vec<_> = groups
        .iter()
        .map(ScalingGroup::to_wire)
        .filter(|group| tag_filters.iter().all(|(key, value)| group.tags.get(*key) == Some(value)))
        .collect();
    Ok(Json(json!({ "instanceGroups": groups })))
}

async fn get_group(State(backend): Api, Path(name): Name) -> JsonResult {
    Ok(Json(json!({ "instanceGroup": backend.group(&name).await?.to_wire() })))
}

/// Applies `edit` to a group and returns the plain success response.
async fn change(backend: &dyn Backend, name: &str, edit: Edit<'_>) -> JsonResult {
    backend.write(name, edit).await?;
    Ok(saved())
}

async fn upsert(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    if body.0.get("name").and_then(Value::as_str) != Some(name.as_str()) {
        let why = "The request param group name must match group name in the body";
        return Err(Refusal::BadRequest(why.to_owned()));
    }

    backend.put(&name, &body.0).await?;
    Ok(saved())
}

async fn remove(State(backend): Api, Path(name): Name) -> JsonResult {
    backend.delete(&name).await?;
    // jitsi-autoscaler responds with an empty object.
    Ok(Json(json!({})))
}

async fn desired(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    let now = backend.now();
    change(&*backend, &name, &|group, own| edit::desired(group, own, &body.0, now)).await
}

async fn options(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    change(&*backend, &name, &|_, own| edit::options(own, &body.0)).await
}

async fn activities(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    change(&*backend, &name, &|group, own| edit::activities(group, own, &body.0)).await
}

async fn configuration(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    change(&*backend, &name, &|_, own| edit::configuration(own, &body.0)).await
}

async fn schedule(State(backend): Api, Path(name): Name) -> JsonResult {
    Ok(Json(serde_json::to_value(backend.group(&name).await?.schedule_response()).unwrap_or_default()))
}

async fn set_schedule(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    let now = backend.now();
    change(&*backend, &name, &|group, own| edit::schedule_with_grace_period(group, own, &body.0, now)).await
}

async fn drop_schedule(State(backend): Api, Path(name): Name) -> JsonResult {
    change(&*backend, &name, &|_, own| edit::schedule(own, None)).await
}

async fn group_report(State(backend): Api, Path(name): Name) -> JsonResult {
    let (group, instances) = backend.instances(&name).await?;
    Ok(Json(json!({ "groupReport": report::extended_report(&group, &instances) })))
}

async fn group_audit(State(backend): Api, Path(name): Name) -> JsonResult {
    Ok(Json(json!({ "audit": audit::group_audit(&backend.audit(&name).await?) })))
}

async fn instance_audit(State(backend): Api, Path(name): Name) -> JsonResult {
    let items = backend.audit(&name).await?;
    let (_, instances) = backend.instances(&name).await?;
    Ok(Json(json!({ "audit": audit::instance_records(&items, &instances) })))
}

async fn reservations() -> Refusal {
    Refusal::NotImplemented(
        "reservations are for groups of type selenium-grid, which Roompin does not support; \
         request capacity with PUT /groups/:name/desired or a schedule",
    )
}
