//! Decides which differences between a live object and its desired document are repaired.
//!
//! Admission webhooks may change an object that the controller applies. The controller accepts the changed object from
//! the API server's response, and records the changes in an annotation, so that a later leader does not revert them.
//! Applying the original pod template again would restart the pods whenever a webhook is unavailable or has changed.

use controller_api::MANAGER;
use controller_objects::{
    build::checksum,
    contains::contains,
    model::{Component, Problem},
};
use kube::{
    Api, ResourceExt,
    api::{DynamicObject, Patch},
};
use serde_json::{Value, json};

use super::{CHECKSUM, Error, LiveObjects, ownership::COMPONENT, patching, read, write};
use crate::lease::Leadership;

/// Annotation with a fingerprint of each part of the object that admission has changed. The two parts are the pod
/// template and the rest of the object.
const ADMITTED: &str = "apps.jit.si/admitted";
/// Annotation that is set while restoring a modified pod template waits for calls to end. Its value is the checksum of
/// the desired pod template.
const REPAIR_DEFERRED: &str = "apps.jit.si/repair-deferred";
const TEMPLATE: &str = "/spec/template";

/// Returns whether `live` matches `desired`, apart from the recorded changes that admission has made.
pub(crate) fn is_in_effect(live: &Value, desired: &Value) -> bool {
    contains(live, desired) || changed_parts(live, desired).into_iter().flatten().all(|part| is_admitted(live, &part))
}

/// Postpones the repair of a pod template that another program has changed, if all pods already run the changed
/// template. It does so by copying the live template into `desired`, so that applying `desired` restarts no pods.
pub(super) fn defer_repair(live: &Value, desired: &mut Value) {
    let [Some(drift), _] = changed_parts(live, desired) else { return };

    let template = json!(checksum(&desired.pointer(TEMPLATE)));
    let is_deferred = *annotation(live, REPAIR_DEFERRED) == template;
    let is_unchanged = is_deferred || annotation(live, CHECKSUM) == annotation(desired, CHECKSUM);
    if !is_unchanged || is_admitted(live, &drift) || !(is_deferred || are_all_pods_updated(live)) {
        return;
    }

    desired["metadata"]["annotations"][REPAIR_DEFERRED] = template;
    desired["spec"]["template"] = live["spec"]["template"].clone();
}

/// Returns a warning for each workload whose repair is deferred.
pub(crate) fn warnings(live: &LiveObjects) -> impl Iterator<Item = Problem> {
    live.all().filter(|object| object.annotations().contains_key(REPAIR_DEFERRED)).map(|object| Problem {
        path: object.name_any(),
        advice: "another program has changed the pod template, which is restored when no calls are running".to_owned(),
    })
}

/// Returns whether a write that keeps the pod template of Prosody or Jicofo would still restart it, because a webhook
/// has been added or changed since the last write.
pub(super) async fn would_admission_restart(api: &Api<DynamicObject>, live: &Value, body: &Value) -> bool {
    let component = &body["metadata"]["labels"][COMPONENT];
    let is_signalling = [Component::Prosody, Component::Jicofo].iter().any(|one| component == one.as_str());
    if !is_signalling {
        return false;
    }

    let Some(template) = live.pointer(TEMPLATE) else { return false };
    if !contains(template, &body["spec"]["template"]) {
        return false;
    }

    let name = body["metadata"]["name"].as_str().unwrap_or_default();
    let params = patching(MANAGER).dry_run();
    let admitted =
        read(&format!("test the admission of {name}"), api.patch(name, &params, &Patch::Merge(json!({})))).await;

    !admitted.is_ok_and(|admitted| admitted.data.pointer(TEMPLATE) == Some(template))
}

/// Returns the document to send to the API server. If the live pod template differs from the desired one only by the
/// recorded changes of admission, the document contains the live template, so that the pods do not restart.
pub(super) fn request_body(live: &Value, desired: &Value) -> Value {
    let mut body = desired.clone();

    let [template, _] = changed_parts(live, desired);
    if template.is_some_and(|template| is_admitted(live, &template)) {
        body["spec"]["template"] = live["spec"]["template"].clone();
    }
    body
}

/// Records the changes that admission has made to `desired`, if there are any.
pub(super) async fn accept(
    api: &Api<DynamicObject>,
    leadership: &Leadership,
    live: &Value,
    desired: &Value,
) -> Result<(), Error> {
    if is_in_effect(live, desired) {
        return Ok(());
    }

    let name = live["metadata"]["name"].as_str().unwrap_or_default();
    let fingerprints: Vec<_> = changed_parts(live, desired).into_iter().flatten().collect();
    let patch = Patch::Merge(json!({"metadata": {"annotations": {ADMITTED: fingerprints.join(" ")}}}));

    tracing::info!(kind = desired["kind"].as_str(), name, "accepting the changes that admission has made to an object");
    write(leadership, &format!("annotate {name}"), api.patch(name, &patching(MANAGER), &patch)).await.map(drop)
}

fn annotation<'a>(object: &'a Value, name: &str) -> &'a Value {
    &object["metadata"]["annotations"][name]
}

fn is_admitted(live: &Value, fingerprint: &str) -> bool {
    annotation(live, ADMITTED).as_str().is_some_and(|admitted| admitted.contains(fingerprint))
}

/// Returns two fingerprints of the differences between `live` and `desired`: one for the pod template and one for the
/// rest of the object. A fingerprint is `None` if its part does not differ.
fn changed_parts(live: &Value, desired: &Value) -> [Option<String>; 2] {
    let fingerprint =
        |live, desired| (!contains(live, desired)).then(|| checksum(&(desired, difference(live, desired))));

    let mut rest = desired.clone();
    let template = rest.get_mut("spec").and_then(|spec| spec.as_object_mut()?.remove("template"));
    [template.as_ref().and_then(|template| fingerprint(&live["spec"]["template"], template)), fingerprint(live, &rest)]
}

/// Returns the live values of the desired fields that differ.
fn difference(live: &Value, desired: &Value) -> Value {
    let Value::Object(fields) = desired else { return live.clone() };

    let changed = fields.iter().filter(|(name, desired)| !contains(&live[name], desired));
    changed.map(|(name, desired)| (name.clone(), difference(&live[name], desired))).collect()
}

/// Returns whether all of a workload's pods run its live template. While some do not, restoring the desired template at
/// once saves those pods from a restart.
fn are_all_pods_updated(workload: &Value) -> bool {
    let status = |field: &str| workload["status"][field].as_i64().unwrap_or_default();

    let all = status("replicas") + status("currentNumberScheduled");
    let updated = status("updatedReplicas") + status("updatedNumberScheduled");
    let is_status_current = Some(status("observedGeneration")) >= workload["metadata"]["generation"].as_i64();

    is_status_current && updated >= all.max(1)
}
