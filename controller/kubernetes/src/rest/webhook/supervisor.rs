//! Stores the reports of a recorder's supervisor script as annotations on the recorder's pod, where the leading
//! controller replica reads them.

use controller_api::{BUCKET_ERROR, MANAGER, RECORDING_OUTCOME, SITE_ERROR};
use controller_plan::recorders::outcome::{SessionOutcome, SessionResult};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;

use super::{Refusal, effect::write_outcome, state::WebhookState};
use crate::{
    apply::{patching, read},
    observe::recorder::site_advice,
};

/// Maximum length of the cause that a recorder reports with the outcome of a recording. Longer text is truncated.
const MAX_CAUSE_CHARS: usize = 200;

pub(super) async fn store_outcome(
    hooks: &WebhookState,
    pod: &Pod,
    outcome: SessionOutcome,
) -> Result<&'static str, Refusal> {
    let reported: String = outcome.cause.chars().filter(|c| !c.is_control()).take(MAX_CAUSE_CHARS).collect();
    let advice = if outcome.result == SessionResult::Failed { site_advice(pod) } else { None };
    let causes: Vec<_> = [reported].into_iter().chain(advice).filter(|text| !text.is_empty()).collect();

    let outcome = json!(SessionOutcome { cause: causes.join("; "), ..outcome });
    annotate(hooks, pod, RECORDING_OUTCOME, Some(outcome.to_string()), "outcome").await
}

pub(super) async fn store_site_error(hooks: &WebhookState, pod: &Pod, code: u8) -> Result<&'static str, Refusal> {
    annotate(hooks, pod, SITE_ERROR, (code != 0).then(|| code.to_string()), "site").await
}

pub(super) async fn store_bucket_error(hooks: &WebhookState, pod: &Pod, code: u16) -> Result<&'static str, Refusal> {
    annotate(hooks, pod, BUCKET_ERROR, (code != 0).then(|| code.to_string()), "bucket").await
}

async fn annotate(
    hooks: &WebhookState,
    pod: &Pod,
    key: &str,
    value: Option<String>,
    label: &'static str,
) -> Result<&'static str, Refusal> {
    if pod.annotations().get(key) == value.as_ref() {
        return Ok("same");
    }

    let api: Api<Pod> = Api::namespaced(hooks.rest.client.clone(), &pod.namespace().unwrap_or_default());
    let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid(), "annotations": {key: value}}}));
    let result = read("store a recorder's report", api.patch(&pod.name_any(), &patching(MANAGER), &patch)).await;
    write_outcome(result, label)
}
