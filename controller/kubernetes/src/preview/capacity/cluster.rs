//! Reads the pods, nodes and quotas that decide whether a rollout fits.

use k8s_openapi::api::core::v1::{Node, Pod, ResourceQuota};
use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, ListParams, ObjectMeta},
};
use serde_json::{Value, json};

use super::usage::{Usage, items, usage};
use crate::{apply::read, preview::Error};

/// Number of objects in one page of a list. The preview can share the controller's memory limit.
const PAGE_SIZE: u32 = 100;

/// The visible part of the cluster. A list is `None` if the user may not read it.
pub(in crate::preview) struct Cluster {
    pub(super) pods: Vec<Running>,
    /// Whether `pods` includes those of other namespaces.
    pub(super) has_all_pods: bool,
    pub(super) nodes: Option<Vec<Value>>,
    pub(super) quotas: Option<Vec<Value>>,
}

pub(super) struct Running {
    /// The labels, if the pod is in the Jitsi's namespace.
    pub(super) own: Option<ObjectMeta>,
    pub(super) node: String,
    pub(super) usage: Usage,
}

impl Cluster {
    pub(in crate::preview) async fn read(client: &Client, namespace: &str) -> Result<Self, Error> {
        let running = |pod: DynamicObject| {
            let has_ended = matches!(pod.data["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
            let is_own = pod.metadata.namespace.as_deref() == Some(namespace);
            (!has_ended).then(|| Running {
                node: pod.data["spec"]["nodeName"].as_str().unwrap_or_default().to_owned(),
                usage: usage(&pod.data["spec"]),
                own: is_own.then(|| ObjectMeta { labels: pod.metadata.labels.clone(), ..ObjectMeta::default() }),
            })
        };
        let (has_all_pods, pods) = match list::<Pod, _>(client, None, running).await? {
            Some(pods) => (true, pods),
            None => (false, list::<Pod, _>(client, Some(namespace), running).await?.unwrap_or_default()),
        };

        let nodes = list::<Node, _>(client, None, usable_node).await?;
        let quotas = list::<ResourceQuota, _>(client, Some(namespace), |quota| Some(json!(quota))).await?;
        Ok(Self { pods, has_all_pods, nodes, quotas })
    }
}

/// Lists objects page by page, and keeps what `reduce` returns. Returns `None` if that is forbidden.
async fn list<K: Resource<DynamicType = ()>, T>(
    client: &Client,
    namespace: Option<&str>,
    reduce: impl Fn(DynamicObject) -> Option<T>,
) -> Result<Option<Vec<T>>, Error> {
    let resource = ApiResource::erase::<K>(&());
    let api: Api<DynamicObject> = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };

    let mut params = ListParams::default().limit(PAGE_SIZE);
    let mut all = Vec::new();
    loop {
        let page = match read(&format!("list {}", resource.plural), api.list(&params)).await {
            Err(error) if error.label() == "forbidden" => return Ok(None),
            page => page?,
        };
        all.extend(page.items.into_iter().filter_map(&reduce));

        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(Some(all));
        }
    }
}

/// Returns what scheduling depends on, if the node takes new pods.
fn usable_node(node: DynamicObject) -> Option<Value> {
    let DynamicObject { metadata, data, .. } = node;
    let is_ready = items(&data["status"]["conditions"]).any(|one| one["type"] == "Ready" && one["status"] == "True");

    (is_ready && data["spec"]["unschedulable"] != true).then(|| {
        let (taints, allocatable) = (&data["spec"]["taints"], &data["status"]["allocatable"]);
        json!({"name": metadata.name, "labels": metadata.labels, "taints": taints, "allocatable": allocatable})
    })
}
