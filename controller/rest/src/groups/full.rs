//! `PUT /groups/options/full-scaling`: updates the scaling options of all groups of one type, region and environment.

use axum::{Json, extract::State, http::StatusCode, response::IntoResponse};
use controller_api::{GroupKind, OptionsSpec};
use controller_plan::scaling::full::{Direction, FullGroup, FullRequest, FullScalingResponse, full_scaling as plan};

use super::Api;
use crate::{
    backend::Edit,
    body::Body,
    fields::Fields,
    group::ScalingGroup,
    refusal::{Problem, Refusal},
};

pub(super) async fn full_scaling(State(backend): Api, body: Body) -> Result<impl IntoResponse, Refusal> {
    let type_name = body.0["instanceType"].as_str().unwrap_or_default();
    let mut groups = backend.groups().await?;
    // Select the groups by their `type`, not by their kind. Several types of machines share the scaling rules of one
    // kind, so the kind would select too many groups.
    groups.retain(|group| group.type_name.eq_ignore_ascii_case(type_name));

    let known = GroupKind::ALL.into_iter().find(|known| known.autoscaler_type().eq_ignore_ascii_case(type_name));
    let request = read(&body.0, known.or(groups.first().map(|group| group.model.kind)))?;
    let groups: Vec<_> = groups.iter().map(full_group).collect();
    let plan = plan(&request, &groups);

    let requested_at = format!("{:.3}", backend.now());
    let mut response = FullScalingResponse {
        groups_to_be_updated: plan.changes.len(),
        groups_updated: 0,
        skipped_groups: plan.skipped.clone(),
    };
    for change in &plan.changes {
        let edit: Edit<'_> = &|_, mut own| {
            change.write(&requested_at, &mut own);
            Ok(own)
        };
        match backend.write(&change.name, edit).await {
            Ok(()) => response.groups_updated += 1,
            Err(error) => tracing::warn!(%error, group = change.name, "full-scaling failed to update a group"),
        }
    }

    let all_updated = response.groups_updated == response.groups_to_be_updated;
    let status = if all_updated { StatusCode::OK } else { StatusCode::PARTIAL_CONTENT };
    Ok((status, Json(response)))
}

fn full_group(group: &ScalingGroup) -> FullGroup {
    let shown = group.to_wire();
    FullGroup {
        name: group.name.clone(),
        kind: group.model.kind,
        environment: shown.environment,
        region: shown.region,
        scheduler: group.model.scheduler,
        scheduled: group.model.schedule.is_some() && !shown.enable_scheduler,
        min: group.model.options.min,
        max: group.model.options.max,
        desired: group.desired(),
    }
}

fn read(body: &serde_json::Value, kind: Option<GroupKind>) -> Result<FullRequest, Refusal> {
    const TYPES: &str = "Instance type not supported. Use JVB, jigasi, jibri or sip-jibri instead";
    const DIRECTIONS: &str = "Scaling direction not supported. Use up or down instead";

    let mut fields = Fields::of(body)?;
    let environment = fields.text("environment", 1024).unwrap_or_default();
    let region = fields.text("region", 1024).unwrap_or_default();
    if kind.is_none() {
        fields.add(Problem::body("instanceType", TYPES, body.get("instanceType")));
    }

    let direction = match body.get("direction").and_then(serde_json::Value::as_str) {
        Some("up") => Some(Direction::Up),
        Some("down") => Some(Direction::Down),
        _ => {
            fields.add(Problem::body("direction", DIRECTIONS, body.get("direction")));
            None
        }
    };

    let mut options = OptionsSpec::default();
    if let Some(mut part) = fields.part("options") {
        options = crate::edit::partial(&mut part);
        fields.take(part);
    }
    if let (Some(min), Some(max)) = (options.min_desired, options.max_desired)
        && min > max
    {
        fields.wrong("options", "min cannot be greater than max");
    }

    fields.finish()?;
    Ok(FullRequest {
        environment,
        region,
        kind: kind.unwrap_or_default(),
        direction: direction.unwrap_or(Direction::Up),
        options,
    })
}
