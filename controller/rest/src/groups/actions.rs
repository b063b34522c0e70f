//! Handlers of `POST …/actions/…`.

use axum::{
    Json,
    extract::{Path, State},
};
use serde_json::json;

use super::{Api, JsonResult, Name};
use crate::{backend::InstanceState, body::Body, edit, refusal::Refusal};

pub(super) async fn launch_protected(State(backend): Api, Path(name): Name, body: Body) -> JsonResult {
    let now = backend.now();
    backend.write(&name, &|group, own| edit::launch_protected(group, own, &body.0, now)).await?;
    Ok(Json(json!({"launch": "OK"})))
}

pub(super) async fn reset(State(backend): Api) -> JsonResult {
    backend.reset().await?;
    Ok(Json(json!({"reset": "OK"})))
}

pub(super) async fn replace(State(backend): Api, Path(name): Name) -> JsonResult {
    backend.replace(&name).await?;
    Ok(Json(json!({"save": "OK"})))
}

/// Requests a reconfiguration of every instance in the group, and names the instances on which it may have no effect.
pub(super) async fn reconfigure(State(backend): Api, Path(name): Name) -> JsonResult {
    let group = backend.group(&name).await?;
    if !group.model.reconfigure {
        return Err(Refusal::Disabled("Reconfiguration disabled for group".to_owned()));
    }

    let instances = backend.reconfigure(&name).await?;
    let details = |instance: &InstanceState| {
        json!({
            "instanceId": instance.id,
            "instanceType": group.type_name,
            "group": group.name,
            "privateIp": instance.private_ip,
        })
    };
    let mut response = json!({"save": "OK", "instances": instances.iter().map(details).collect::<Vec<_>>()});

    let warnings: Vec<_> = instances
        .iter()
        .filter_map(|instance| Some(json!({"instanceId": instance.id, "message": instance.reconfigure_warning()?})))
        .collect();
    if !warnings.is_empty() {
        response["warnings"] = warnings.into();
    }

    Ok(Json(response))
}
