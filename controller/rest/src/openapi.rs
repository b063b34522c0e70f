//! The OpenAPI document served at `/openapi.json`, generated from a route table and the response types. Tests check the
//! table against the router, and Schemathesis checks the responses against the document.

mod bodies;

use std::sync::{Arc, OnceLock};

use axum::{Json, Router, routing::get};
use schemars::{SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};

use super::{
    backend::{Backend, Platform},
    refusal::Problem,
    wire::{Command, Group, GroupAudit, GroupReport, InstanceAudit, ScheduleAnswer},
};

/// Kind of response that a route returns on success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Success {
    Saved,
    Command,
    Groups,
    Group,
    Report,
    GroupAudit,
    InstanceAudit,
    Schedule,
    Launched,
    Reset,
    Reconfigured,
    Full,
    /// Only a group of machines can be deleted. For pods, a valid request gets 400.
    Deleted,
    /// The route is not implemented and returns 501.
    NotImplemented,
}

/// Entry of the route table.
pub struct Route {
    /// HTTP method, in lower case.
    pub method: &'static str,
    /// Path, with parameter names in braces.
    pub path: &'static str,
    summary: &'static str,
    body: Option<fn() -> Value>,
    success: Success,
}

macro_rules! routes {
    ($($method:ident $path:literal $body:expr, $success:ident, $summary:literal;)*) => {
        /// All routes that require a token.
        pub const ROUTES: &[Route] = &[$(Route {
            method: stringify!($method), path: $path, summary: $summary, body: $body, success: Success::$success,
        }),*];
    };
}

routes! {
    post "/sidecar/poll" Some(bodies::details), Command, "Get the pending commands of an instance.";
    post "/sidecar/status" Some(bodies::stats), Command, "Report an instance's statistics and get its pending commands.";
    post "/sidecar/stats" Some(bodies::stats), Saved, "Report an instance's statistics.";
    post "/sidecar/shutdown" Some(bodies::details), Saved, "Request the shutdown of an instance.";
    get "/groups" None, Groups, "List groups, optionally filtered by tag.KEY=VALUE.";
    get "/groups/{name}" None, Group, "Get a group.";
    put "/groups/{name}" Some(bodies::group), Saved, "Replace a group's settings.";
    delete "/groups/{name}" None, Deleted, "Always fails: disable the group in its JitsiShard instead.";
    put "/groups/{name}/desired" Some(bodies::desired), Saved, "Set the minimum, maximum and desired count.";
    put "/groups/{name}/scaling-options" Some(bodies::options), Saved, "Set quantities, thresholds and periods.";
    put "/groups/{name}/scaling-activities" Some(bodies::activities), Saved, "Enable or disable scaling activities.";
    put "/groups/{name}/instance-configuration" Some(bodies::configuration), Saved, "Store an ID, which has no effect.";
    get "/groups/{name}/scheduled-scaling" None, Schedule, "Get the schedule.";
    put "/groups/{name}/scheduled-scaling" Some(bodies::schedule), Saved, "Set the schedule.";
    delete "/groups/{name}/scheduled-scaling" None, Saved, "Delete the schedule.";
    get "/groups/{name}/report" None, Report, "Get the state of each instance.";
    get "/groups/{name}/group-audit" None, GroupAudit, "Get the group's audit log for the last two days.";
    get "/groups/{name}/instance-audit" None, InstanceAudit, "Get the audit log of the group's instances.";
    post "/groups/{name}/actions/launch-protected" Some(bodies::launch), Launched, "Launch instances protected from scale-down.";
    post "/groups/{name}/actions/reconfigure-instances" None, Reconfigured, "Request a reconfiguration of every instance.";
    post "/groups/{name}/actions/replace-instances" None, Saved, "Replace all machines gradually. Fails for pods.";
    post "/groups/actions/reset" None, Reset, "Revert the changes made through this API in all groups.";
    put "/groups/options/full-scaling" Some(bodies::full), Full, "Update all groups of one type in a region.";
    get "/groups/{name}/reservations" None, NotImplemented, "Not implemented.";
    post "/groups/{name}/reservations" None, NotImplemented, "Not implemented.";
    get "/groups/{name}/reservations/{id}" None, NotImplemented, "Not implemented.";
    put "/groups/{name}/reservations/{id}" None, NotImplemented, "Not implemented.";
    delete "/groups/{name}/reservations/{id}" None, NotImplemented, "Not implemented.";
}

/// Route summaries that replace those in `ROUTES` if the instances are machines: method, path and summary.
const MACHINE_SUMMARIES: [(&str, &str, &str); 5] = [
    ("post", "/sidecar/shutdown", "Confirm that a machine has shut down."),
    ("put", "/groups/{name}", "Create a group, or replace its settings."),
    ("delete", "/groups/{name}", "Delete a group that has no machines."),
    ("put", "/groups/{name}/instance-configuration", "Set the Oracle Cloud instance configuration of new machines."),
    ("post", "/groups/actions/reset", "Reload the groups file, and keep each group's desired count."),
];

pub(super) fn router(platform: Platform) -> Router<Arc<dyn Backend>> {
    let document = Arc::new(OnceLock::new());
    Router::new().route("/openapi.json", get(async move || Json(document.get_or_init(|| describe(platform)).clone())))
}

/// Builds the OpenAPI document of the API on Kubernetes.
#[must_use]
pub fn document() -> Value {
    describe(Platform::Pods)
}

fn describe(platform: Platform) -> Value {
    let (dependency, group) = match platform {
        Platform::Pods => ("the connection to the API server", "the bridges, recorders or Jigasi pods of one shard"),
        Platform::Machines => {
            ("that the state directory is writable", "a set of machines of one type in one cloud region")
        }
    };

    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut generator = settings.for_serialize().into_generator();

    let mut paths = Map::new();
    for route in ROUTES {
        let operation = operation(route, platform, &mut generator);
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.method] = operation;
    }

    let health = json!({"description": "The health state.", "content": {"text/plain": {"schema": {"type": "string"}}}});
    paths.insert(
        "/health".to_owned(),
        json!({"get": {
            "operationId": "health",
            "summary": format!("Health check. With `deep`, it also checks {dependency}."),
            "security": [],
            "parameters": [{"name": "deep", "in": "query", "required": false, "schema": {"type": "string"}}],
            "responses": {"200": health, "500": health, "503": health},
        }}),
    );

    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Roompin: groups and sidecars",
            "version": env!("CARGO_PKG_VERSION"),
            "description": format!("Compatible with jitsi-autoscaler's API. A group is {group}."),
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "security": [{"token": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT (RS256)"}},
            "schemas": generator.take_definitions(true),
        },
    })
}

fn operation(route: &Route, platform: Platform, generator: &mut SchemaGenerator) -> Value {
    let id = format!("{}{}", route.method, route.path.replace(['/', '{', '}', '.'], "_"));
    let mut parameters: Vec<_> = route
        .path
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
        .map(|name| {
            let example = if name == "name" { "meet-0-jvb" } else { "1" };
            let schema = match platform {
                Platform::Pods => json!({"type": "string", "minLength": 1, "pattern": "^[a-z0-9][-.a-z0-9]{0,126}$"}),
                Platform::Machines => json!({"type": "string", "minLength": 1, "maxLength": 128}),
            };
            json!({"name": name, "in": "path", "required": true, "example": example, "schema": schema})
        })
        .collect();
    if route.success == Success::Groups {
        parameters.push(json!({"name": "tags", "in": "query", "required": false, "style": "form", "explode": true,
            "description": "Any number of tag.KEY=VALUE filters.",
            "schema": {"type": "object", "additionalProperties": {"type": "string"}}}));
    }

    let summary = MACHINE_SUMMARIES
        .into_iter()
        .find(|(method, path, _)| (platform, *method, *path) == (Platform::Machines, route.method, route.path))
        .map_or(route.summary, |(_, _, summary)| summary);
    let mut operation = json!({
        "operationId": id, "summary": summary, "parameters": parameters, "responses": responses(route, platform, generator),
    });

    if let Some(mut body) = route.body.map(|body| body()) {
        for types in ["/properties/type/enum", "/properties/instanceType/enum"] {
            if let (Platform::Machines, Some(Value::Array(types))) = (platform, body.pointer_mut(types)) {
                types.extend(["stress", "whisper", "availability"].map(Value::from));
            }
        }
        operation["requestBody"] = json!({"required": true, "content": {"application/json": {"schema": body}}});
    }
    operation
}

fn responses(route: &Route, platform: Platform, generator: &mut SchemaGenerator) -> Value {
    let as_json =
        |what: &str, schema: Value| json!({"description": what, "content": {"application/json": {"schema": schema}}});
    let as_text = |what: &str| json!({"description": what, "content": {"text/plain": {"schema": {"type": "string"}}}});
    let exactly = |field: &str, word: &str| json!({"type": "object", "properties": {field: {"const": word}}, "required": [field]});
    let wrapped_in = |field: &str, schema: Value| json!({"type": "object", "properties": {field: schema}, "required": [field], "additionalProperties": false});
    let error = json!({"type": "object", "properties": {"save": {"const": false}, "error": {"type": "string"}},
        "required": ["save", "error"]});

    let mut schema_of = |what: Success| match what {
        Success::Saved => exactly("save", "OK"),
        Success::Launched => exactly("launch", "OK"),
        Success::Reset => exactly("reset", "OK"),
        Success::Command => generator.subschema_for::<Command>().to_value(),
        Success::Groups => wrapped_in("instanceGroups", generator.subschema_for::<Vec<Group>>().to_value()),
        Success::Group => wrapped_in("instanceGroup", generator.subschema_for::<Group>().to_value()),
        Success::Report => wrapped_in("groupReport", generator.subschema_for::<GroupReport>().to_value()),
        Success::GroupAudit => wrapped_in("audit", generator.subschema_for::<GroupAudit>().to_value()),
        Success::InstanceAudit => wrapped_in("audit", generator.subschema_for::<Vec<InstanceAudit>>().to_value()),
        Success::Schedule => generator.subschema_for::<ScheduleAnswer>().to_value(),
        Success::Reconfigured => json!({"type": "object", "required": ["save", "instances"], "properties": {
            "save": {"const": "OK"},
            "instances": {"type": "array", "items": {"type": "object", "required": ["instanceId", "instanceType", "group"]}},
            "warnings": {"type": "array", "items": {"type": "object", "required": ["instanceId", "message"]},
                "description": "Instances that have no sidecar, or whose script was missing or failed the last time."},
        }}),
        Success::Full => json!({"type": "object", "required": ["groupsToBeUpdated", "groupsUpdated"], "properties": {
            "groupsToBeUpdated": {"type": "integer"}, "groupsUpdated": {"type": "integer"},
            "skippedGroups": {"type": "array", "items": {"type": "object", "required": ["name", "reason"]}},
        }}),
        Success::Deleted => json!({"type": "object"}),
        Success::NotImplemented => Value::Bool(true),
    };

    let mut all = Map::new();
    let mut add = |code: &str, response: Value| all.insert(code.to_owned(), response);
    match route.success {
        Success::Deleted if platform == Platform::Pods => {}
        Success::NotImplemented => {
            add("501", as_json("Not implemented.", error.clone()));
        }
        success => {
            let schema = schema_of(success);
            add("200", as_json("Success.", schema.clone()));
            if success == Success::Full {
                add("206", as_json("Some groups could not be updated.", schema));
            }
        }
    }

    let problems = generator.subschema_for::<Problem>().to_value();
    let errors = json!({"type": "object", "required": ["errors"],
        "properties": {"errors": {"type": "array", "minItems": 1, "items": {"anyOf": [problems, {"type": "string"}]}}}});
    add("400", as_json("The request is invalid.", errors));
    add("401", as_text("The token is missing or invalid."));
    add("413", as_text("The request body is too large."));

    let sidecar = route.path.starts_with("/sidecar");
    if sidecar || route.path.ends_with("-instances") || platform == Platform::Machines {
        add("403", as_json("The action is disabled, or forbidden for this client.", error.clone()));
    }
    if !sidecar && route.path.contains('{') && route.success != Success::NotImplemented {
        add("404", as_text("The group does not exist. The body gives the reason."));
    }
    if route.method != "get" && !sidecar && platform == Platform::Pods {
        add("409", as_json("Another field manager owns a field; the error names it.", error.clone()));
    }

    add("500", as_json("The change could not be stored.", json!({"type": "object", "required": ["save"]})));
    add("503", as_json("Temporarily unavailable. Retry later.", error.clone()));
    add("504", as_json("The request timed out.", error));
    Value::Object(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_schema_reference_resolves() {
        fn walk(value: &Value, document: &Value) {
            match value {
                Value::Object(map) => {
                    if let Some(Value::String(to)) = map.get("$ref") {
                        let found = to.strip_prefix('#').and_then(|path| document.pointer(path));
                        assert!(found.is_some(), "{to}");
                    }
                    map.values().for_each(|value| walk(value, document));
                }
                Value::Array(list) => list.iter().for_each(|value| walk(value, document)),
                _ => {}
            }
        }
        let document = document();
        walk(&document, &document);
        assert!(document["components"]["schemas"]["Group"]["properties"]["gracePeriodTTLSec"].is_object());
        assert_eq!(document["paths"]["/groups/{name}"].as_object().unwrap().len(), 3);
    }
}
