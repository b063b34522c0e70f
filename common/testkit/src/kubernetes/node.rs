//! Simulated nodes for one test. They schedule the pods of its namespace and report them as starting, ready and
//! terminated. Each pod gets a loopback address, on which the test can run a stub.

mod lifecycle;
mod scheduler;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions},
    runtime::{WatchStreamExt, reflector, watcher},
};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};

use self::lifecycle::PodLifecycle;
use crate::kubernetes::clock::Clock;

/// Label of a test's nodes. Its value is the test's namespace.
pub(crate) const OWNER_LABEL: &str = "roompin-test";
/// Interval at which the nodes sync their pods.
const SYNC_INTERVAL: Duration = Duration::from_millis(250);

/// Handle to a test's simulated nodes. Clones share their state.
#[derive(Clone, Default)]
pub struct Nodes(Arc<Mutex<Script>>);

/// The cache of a test's pods, and the writer that updates the cache.
pub(crate) type PodCache = (reflector::Store<Pod>, reflector::store::Writer<Pod>);

/// Pod behaviour requested by the test, mostly keyed by pod name.
#[derive(Default)]
struct Script {
    ready: BTreeMap<String, bool>,
    exits: BTreeMap<String, i32>,
    /// Time that a pod takes to stop, by component.
    stops: BTreeMap<String, Duration>,
    disconnected: BTreeSet<String>,
}

impl Nodes {
    fn script(&self) -> MutexGuard<'_, Script> {
        self.0.lock()
    }

    /// Overrides a pod's readiness, regardless of its age.
    pub fn set_ready(&self, pod: &str, ready: bool) {
        self.script().ready.insert(pod.to_owned(), ready);
    }

    /// Makes the containers of a pod exit with this code.
    pub fn exit(&self, pod: &str, code: i32) {
        self.script().exits.insert(pod.to_owned(), code);
    }

    /// Sets the time that pods of a component take to stop after deletion. The default is one second.
    pub fn stops_after(&self, component: &str, time: Duration) {
        self.script().stops.insert(component.to_owned(), time);
    }

    /// Simulates a lost node: the status of its pods is no longer updated.
    pub fn disconnect(&self, node: &str) {
        self.script().disconnected.insert(node.to_owned());
    }

    /// Creates `number` nodes, named after the namespace with the suffixes `a` to `z`.
    pub(crate) async fn create(client: &Client, namespace: &str, number: u8) -> Result<(), kube::Error> {
        let nodes: Api<Node> = Api::all(client.clone());
        for (index, letter) in (0..number).zip(b'a'..) {
            let name = format!("{namespace}-{}", char::from(letter));
            let capacity = json!({"cpu": "64", "memory": "256Gi", "pods": "1000"});
            let status = json!({"capacity": capacity, "allocatable": capacity,
                "addresses": [{"type": "InternalIP", "address": format!("127.1.0.{}", index + 1)}],
                "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady"}]});
            let node =
                json!({"metadata": {"name": name, "labels": {OWNER_LABEL: namespace, "kubernetes.io/hostname": name}}});
            nodes.create(&PostParams::default(), &from_json(node)).await?;
            let change = |value| Patch::Merge(value);
            nodes.patch_status(&name, &PatchParams::default(), &change(json!({"status": status}))).await?;
            // A new node is tainted until the node lifecycle controller sees that it is ready, but that controller does
            // not run in tests.
            nodes.patch(&name, &PatchParams::default(), &change(json!({"spec": {"taints": null}}))).await?;
        }
        Ok(())
    }

    /// Schedules and syncs the pods of a namespace, and keeps the pod store up to date.
    pub(crate) async fn run(self, client: Client, namespace: String, clock: Clock, (pod_store, writer): PodCache) {
        let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
        let watch = watcher(pods.clone(), watcher::Config::default()).default_backoff().reflect(writer);
        let (nodes, writer) = reflector::store();
        let selector = watcher::Config::default().labels(&format!("{OWNER_LABEL}={namespace}"));
        let watch_nodes = watcher(Api::<Node>::all(client), selector).default_backoff().reflect(writer);
        let mut lifecycles: BTreeMap<String, PodLifecycle> = BTreeMap::new();
        let sync_loop = async {
            loop {
                tokio::time::sleep(SYNC_INTERVAL).await;
                let (mut all, nodes) = (pod_store.state(), nodes.state());
                if nodes.is_empty() {
                    continue;
                }
                // Process the oldest pods first, so that they are placed in the same order as by a scheduler with a
                // queue.
                all.sort_by_key(|pod| (pod.creation_timestamp(), pod.name_any()));
                lifecycles.retain(|uid, _| all.iter().any(|pod| pod.uid().as_deref() == Some(uid)));
                scheduler::schedule(&pods, &all, &nodes).await;
                for pod in &all {
                    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default();
                    if nodes.iter().any(|one| one.name_any() == node) && !self.script().disconnected.contains(node) {
                        let lifecycle = lifecycles.entry(pod.uid().unwrap_or_default()).or_default();
                        self.sync_pod(&pods, pod, lifecycle, &clock).await;
                    }
                }
            }
        };
        tokio::join!(
            watch.for_each(|_| std::future::ready(())),
            watch_nodes.for_each(|_| std::future::ready(())),
            sync_loop
        );
    }

    /// Syncs one pod. A write that the API server rejects is retried at the next sync.
    async fn sync_pod(&self, pods: &Api<Pod>, pod: &Pod, lifecycle: &mut PodLifecycle, clock: &Clock) {
        let (name, now) = (pod.name_any(), clock.now());
        let component = pod.labels().get("app.kubernetes.io/component").map(String::as_str).unwrap_or_default();
        let (exit, ready, stop) = {
            let mut script = self.script();
            let exit = lifecycle.is_running().then(|| script.exits.remove(&name)).flatten();
            let stop = script.stops.get(component).copied().unwrap_or(Duration::from_secs(1));
            (exit, script.ready.get(&name).copied(), stop)
        };
        lifecycle.advance(pod, exit, stop, now);
        if pod.metadata.deletion_timestamp.is_some() && lifecycle.has_ended() {
            let same_uid = Preconditions { uid: pod.uid(), resource_version: None };
            let immediate = DeleteParams::default().grace_period(0).preconditions(same_uid);
            if pods.delete(&name, &immediate).await.is_ok() {
                self.script().ready.remove(&name);
            }
            return;
        }
        if let Some(status) = lifecycle.changed_status(pod, ready, now) {
            let change = Patch::Merge(json!({"metadata": {"uid": pod.uid()}, "status": status}));
            if pods.patch_status(&name, &PatchParams::default(), &change).await.is_ok() {
                lifecycle.set_reported();
            }
        }
    }
}

fn from_json<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("the JSON is a valid Kubernetes object")
}
