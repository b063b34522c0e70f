//! Test fixture: one standalone JitsiShard and its scaling groups.

use std::{collections::BTreeMap, ops::Deref, time::Duration};

use controller_api::{DRAIN_SINCE, GroupKind, GroupStatus, JitsiShard, SHUTDOWN_SINCE, STATE_LABEL};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt,
    api::{ListParams, PartialObjectMeta, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use testkit::MERGE;

use super::{TestController, instances::State};

/// Selects bridge and Jigasi pods.
fn selector() -> ListParams {
    ListParams::default().labels("app.kubernetes.io/component in (jvb, jigasi)")
}

pub(crate) struct ShardFixture(TestController);

impl Deref for ShardFixture {
    type Target = TestController;

    fn deref(&self) -> &TestController {
        &self.0
    }
}

impl ShardFixture {
    /// Creates the shard `alone` with the given spec.
    pub(crate) async fn start(spec: Value) -> Self {
        Self::on(TestController::start().await, spec).await
    }

    /// Creates the shard and starts a controller that reconciles it.
    pub(crate) async fn with_leader(spec: Value) -> Self {
        Self::on(TestController::start().await.with_leader().await, spec).await
    }

    /// Creates the shard and waits until `number` bridges are active.
    pub(crate) async fn bridges(number: usize, mut jvb: Value) -> Self {
        jvb["strategy"] = json!({"replicas": number});
        let fixture = Self::with_leader(json!({"jvb": jvb})).await;
        fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"][..number]).await;
        fixture
    }

    pub(crate) async fn on(kit: TestController, mut spec: Value) -> Self {
        spec["domain"] = json!("meet.example.org");
        let shard = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard",
            "metadata": {"name": "alone"}, "spec": spec});
        kit.shards().create(&PostParams::default(), &serde_json::from_value(shard).unwrap()).await.unwrap();
        Self(kit)
    }

    /// Applies a merge patch to the spec.
    pub(crate) async fn patch_spec(&self, spec: Value) {
        let patch = json!({"spec": spec});
        self.shards().patch("alone", &PatchParams::default(), &Patch::Merge(&patch)).await.unwrap();
    }

    pub(crate) async fn patch_jvb(&self, jvb: Value) {
        self.patch_spec(json!({"jvb": jvb})).await;
    }

    pub(crate) async fn pod(&self, name: &str) -> Pod {
        self.pods().get(name).await.unwrap()
    }

    pub(crate) async fn node_of(&self, pod: &str) -> String {
        self.pod(pod).await.spec.unwrap().node_name.unwrap()
    }

    pub(crate) async fn cordon(&self, node: &str) {
        let patch = json!({"spec": {"unschedulable": true}});
        self.api().patch(&format!("/api/v1/nodes/{node}"), MERGE, &patch).await.ok();
    }

    pub(crate) async fn shard(&self) -> JitsiShard {
        self.shards().get("alone").await.unwrap()
    }

    pub(crate) async fn group(&self, kind: GroupKind) -> Option<GroupStatus> {
        self.shard().await.status?.groups.into_iter().find(|group| group.kind == kind)
    }

    pub(crate) async fn annotate(&self, pod: &str, annotations: Value) {
        let patch = json!({"metadata": {"annotations": annotations}});
        self.pods().patch(pod, &PatchParams::default(), &Patch::Merge(&patch)).await.unwrap();
    }

    /// Returns the bridge and Jigasi pods by name.
    pub(crate) async fn members(&self) -> BTreeMap<String, Pod> {
        let pods = self.pods().list(&selector()).await.unwrap();
        pods.items.into_iter().map(|pod| (pod.name_any(), pod)).collect()
    }

    pub(crate) async fn uids(&self) -> BTreeMap<String, String> {
        self.members().await.into_iter().map(|(name, pod)| (name, pod.uid().unwrap())).collect()
    }

    /// Returns the state label of each bridge and Jigasi pod.
    async fn states(&self) -> BTreeMap<String, String> {
        let label = |pod: &PartialObjectMeta<Pod>| pod.labels().get(STATE_LABEL).cloned().unwrap_or_default();
        let pods = self.pods().list_metadata(&selector()).await.unwrap();
        pods.iter().map(|pod| (pod.name_any(), label(pod))).collect()
    }

    /// Waits until exactly these pods exist and all are active.
    pub(crate) async fn wait_active(&self, names: &[&str]) {
        let wanted: BTreeMap<String, String> =
            names.iter().map(|name| ((*name).to_owned(), "active".to_owned())).collect();
        self.eventually(&format!("{names:?} are active"), async || {
            let states = self.states().await;
            let known = names.iter().all(|name| self.instances.get(name).is_some());
            if states == wanted && known { Ok(()) } else { Err(format!("{states:?}, known: {known}")) }
        })
        .await;
    }

    pub(crate) async fn wait_for_state(&self, pod: &str, state: &str) {
        self.eventually(&format!("{pod} is {state}"), async || {
            let states = self.states().await;
            if states.get(pod).map(String::as_str) == Some(state) { Ok(()) } else { Err(format!("{states:?}")) }
        })
        .await;
    }

    pub(crate) async fn wait_deleted(&self, pod: &str) {
        self.eventually(&format!("{pod} is deleted"), async || match self.pods().get_opt(pod).await {
            Ok(None) => Ok(()),
            Ok(Some(pod)) => Err(format!("{:?} {:?}", pod.metadata.annotations, pod.status.and_then(|s| s.phase))),
            Err(error) => Err(error.to_string()),
        })
        .await;
    }

    /// Waits long enough for the controller to poll the load of every pod.
    pub(crate) async fn wait_for_poll(&self) {
        tokio::time::sleep(Duration::from_secs(22)).await;
    }

    /// Returns the notes of the events with this reason.
    pub(crate) async fn events(&self, reason: &str) -> Vec<String> {
        let all = self.0.events().await.into_iter();
        let wanted = all.filter(|event| event.reason.as_deref() == Some(reason));
        wanted.filter_map(|event| event.note).collect()
    }

    /// Asserts that no call was interrupted and that events with these reasons were emitted, then waits until nothing
    /// is draining.
    pub(crate) async fn assert_settled_cleanly(&self, reasons: &[&str]) {
        assert_eq!(self.instances.interrupted(), Vec::<String>::new());
        let seen = self.event_reasons().await;
        for reason in reasons {
            assert!(seen.iter().any(|one| one == reason), "no event {reason}: {seen:?}");
        }
        self.eventually("nothing is left draining", async || self.still_draining().await.is_empty()).await;
    }

    /// Returns the pods and processes that are still draining or shutting down.
    pub(crate) async fn still_draining(&self) -> Vec<String> {
        let mut left = Vec::new();
        for (name, pod) in self.members().await {
            for key in [DRAIN_SINCE, SHUTDOWN_SINCE] {
                if pod.annotations().contains_key(key) {
                    left.push(format!("{name}: {key}"));
                }
            }
        }
        for one in self.instances.all() {
            if one.drain || one.state != State::Running {
                left.push(format!("{}: {:?}, drain {}", one.name, one.state, one.drain));
            }
        }
        left
    }
}
