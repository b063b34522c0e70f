//! Finds out why the API server refuses a workload's pods.
//!
//! A Deployment reports that in a condition. A StatefulSet reports it only in events, which the controller may not
//! read, so the controller submits such a pod itself in a dry run.

use std::time::Duration;

use controller_plan::elapsed;
use jiff::Timestamp;
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, ObjectMeta, PostParams},
};

use crate::apply::{LiveObjects, read};

/// Time that a new StatefulSet gets to create its first pod.
const CREATION_TIMEOUT: Duration = Duration::from_secs(15);

/// Tests the pod of each StatefulSet that has none. Returns the StatefulSets whose pod is refused, with the message.
pub(crate) async fn test_missing_pods(
    client: &Client,
    live: &LiveObjects,
    now: Timestamp,
) -> Vec<(ObjectMeta, String)> {
    let is_empty = |set: &&DynamicObject| {
        let is_new = set.creation_timestamp().is_none_or(|created| elapsed(created.0, now) < CREATION_TIMEOUT);
        let has_pods = set.data["status"]["replicas"].as_i64() > Some(0);
        !is_new && !has_pods && set.data["spec"]["replicas"] != 0
    };

    let mut refused = Vec::new();
    for object in live.of_kind("StatefulSet").filter(is_empty) {
        if let Some(set) = live.typed("StatefulSet", &object.name_any())
            && let Some(message) = dry_run(client, set).await
        {
            refused.push((object.metadata.clone(), message));
        }
    }
    refused
}

async fn dry_run(client: &Client, set: StatefulSet) -> Option<String> {
    let api = Api::<Pod>::namespaced(client.clone(), &set.namespace()?);
    let name = format!("{}-0", set.name_any());

    let template = set.spec?.template;
    let mut pod = Pod { metadata: template.metadata?, spec: template.spec, status: None };
    pod.metadata.name = Some(name);

    let params = PostParams { dry_run: true, ..PostParams::default() };
    let error = read("test the admission of a pod", api.create(&params, &pod)).await.err()?;

    error.refusal()?;
    Some(error.answer()?.message.clone())
}

/// Returns the message with which the API server refuses the pods of a workload.
pub(crate) fn refusal(live: &LiveObjects, workload: &DynamicObject) -> Option<String> {
    let mut conditions = workload.data["status"]["conditions"].as_array().into_iter().flatten();
    let reported = conditions.find(|one| one["type"] == "ReplicaFailure" && one["status"] == "True");

    match reported {
        Some(condition) => condition["message"].as_str().map(str::to_owned),
        None => live.refused_pods.get(&workload.name_any()).cloned(),
    }
}
