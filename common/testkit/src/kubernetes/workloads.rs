//! Detects whether Kubernetes' workload controllers lag behind the changes in a test's namespace.

use std::{fmt::Debug, future::ready};

use futures_util::StreamExt;
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        apps::v1::{Deployment, ReplicaSet, StatefulSet},
        core::v1::Pod,
    },
};
use kube::{
    Api, Client, Resource, ResourceExt,
    runtime::{
        WatchStreamExt,
        reflector::{self, Store},
        watcher,
    },
};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

/// Watch caches of the workloads in one namespace.
pub(crate) struct Workloads {
    deployments: Store<Deployment>,
    replica_sets: Store<ReplicaSet>,
    stateful_sets: Store<StatefulSet>,
    pods: Store<Pod>,
    _watches: JoinSet<()>,
}

impl Workloads {
    /// Watches the client's default namespace until the result is dropped.
    pub(crate) fn watch(client: &Client, pods: Store<Pod>) -> Self {
        let mut watches = JoinSet::new();
        Self {
            deployments: watch(client, &mut watches),
            replica_sets: watch(client, &mut watches),
            stateful_sets: watch(client, &mut watches),
            pods,
            _watches: watches,
        }
    }

    /// Returns whether the status of a workload does not yet reflect its spec or the readiness of its pods.
    pub(crate) fn are_lagging(&self) -> bool {
        let replica_sets = self.replica_sets.state();
        let mut ready_pods = self.pods.state();
        ready_pods.retain(|pod| is_ready(pod));

        let deployment_lags = |deployment: &Deployment| {
            let sets = replica_sets.iter().filter(|set| owns(deployment, set.as_ref()));
            let ready = sets.filter_map(|set| set.status.as_ref()?.ready_replicas).sum();
            let status = deployment.status.as_ref().map(|one| (one.observed_generation, one.ready_replicas));
            is_outdated(deployment, status, ready)
        };

        // Unlike a StatefulSet, a ReplicaSet does not count terminating pods.
        let replica_set_lags = |set: &ReplicaSet| {
            let active = ready_pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
            let ready = active.map(|pod| i32::from(owns(set, pod.as_ref()))).sum();
            let status = set.status.as_ref().map(|one| (one.observed_generation, one.ready_replicas));
            is_outdated(set, status, ready)
        };

        let stateful_set_lags = |set: &StatefulSet| {
            let ready = ready_pods.iter().map(|pod| i32::from(owns(set, pod.as_ref()))).sum();
            let status = set.status.as_ref().map(|one| (one.observed_generation, one.ready_replicas));
            is_outdated(set, status, ready)
        };

        self.deployments.find(deployment_lags).is_some()
            || self.replica_sets.find(replica_set_lags).is_some()
            || self.stateful_sets.find(stateful_set_lags).is_some()
    }
}

fn watch<K>(client: &Client, watches: &mut JoinSet<()>) -> Store<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let (store, writer) = reflector::store();
    let events = watcher(Api::<K>::default_namespaced(client.clone()), watcher::Config::default());
    watches.spawn(events.default_backoff().reflect(writer).for_each(|_| ready(())));
    store
}

/// Compares the observed generation and the ready replicas in a workload's `status` with the actual values.
fn is_outdated(workload: &impl Resource, status: Option<(Option<i64>, Option<i32>)>, ready: i32) -> bool {
    let (observed_generation, ready_replicas) = status.unwrap_or_default();
    let is_current = observed_generation == workload.meta().generation && ready_replicas.unwrap_or(0) == ready;
    !is_current && workload.meta().deletion_timestamp.is_none()
}

fn owns(owner: &impl Resource, object: &impl Resource) -> bool {
    object.owner_references().iter().any(|reference| Some(&reference.uid) == owner.meta().uid.as_ref())
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
