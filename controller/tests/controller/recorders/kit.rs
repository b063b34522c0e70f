//! Test fixture: a shard with recorders, and a webhook receiver for their reports.

use std::{collections::BTreeMap, ops::Deref, time::Duration};

use controller_kubernetes::rest;
use controller_objects::{validate::Defaults, webhook::Webhook};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt,
    api::{ListParams, PartialObjectMeta, Patch, PatchParams},
};
use serde_json::json;
use testkit::ControlPlane;

use crate::support::{self, TestController};

pub(crate) struct RecorderFixture(TestController);

impl Deref for RecorderFixture {
    type Target = TestController;

    fn deref(&self) -> &TestController {
        &self.0
    }
}

fn sorted_states(labels: &BTreeMap<String, String>) -> String {
    let mut sorted_states: Vec<_> = labels.values().cloned().collect();
    sorted_states.sort();
    sorted_states.join(" ")
}

impl RecorderFixture {
    pub(crate) async fn start() -> Self {
        Self::with(Defaults::default()).await
    }

    /// Starts a cluster whose webhook reports are handled by a replica that is not the leader.
    pub(crate) async fn with(defaults: Defaults) -> Self {
        let webhook = Some(Webhook::new("http://roompin-controller.test.svc:9090", b"0123456789abcdef"));
        let mut kit = TestController::with(ControlPlane::shared(), 3, Defaults { webhook, ..defaults }).await;
        let client = kit.cluster.client_as("webhook").await;
        let (rest, task) = support::rest(
            client,
            kit.namespace(),
            kit.defaults.clone(),
            rest::Settings::default(),
            Box::new(kit.cluster.clock()),
        );
        kit.tasks.push(task);
        kit.jibris.route(rest::router(&rest));
        Self(kit)
    }

    /// Starts the cluster together with a controller that is the leader.
    pub(crate) async fn with_leader(defaults: Defaults) -> Self {
        Self(Self::with(defaults).await.0.with_leader().await)
    }

    /// Starts a controller and a shard with `number` idle recorders. The shard may have at most `max` recorders,
    /// including busy ones.
    pub(crate) async fn with_idle(number: usize, max: usize) -> Self {
        let kit = Self::with_leader(Defaults::default()).await;
        kit.set_spares(number, max).await;
        kit.wait_for_states(&vec!["idle"; number].join(" ")).await;
        kit
    }

    /// Sets the number of spares and the maximum number of recorders.
    pub(crate) async fn set_spares(&self, number: usize, max: usize) {
        self.apply_shard(json!({"enabled": true, "replicas": number, "maxReplicas": max})).await;
    }

    /// Applies a minimal shard `x-0` with this Jibri spec.
    pub(crate) async fn apply_shard(&self, jibri: serde_json::Value) {
        let shard = json!({
            "apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": "x-0"},
            "spec": {"domain": "meet.example.org", "jibri": jibri},
        });
        self.shards().patch("x-0", &PatchParams::apply("kubectl").force(), &Patch::Apply(&shard)).await.unwrap();
    }

    /// Returns each recorder's state label by pod name, with a `-` appended if the pod is terminating.
    pub(crate) async fn recorder_labels(&self) -> BTreeMap<String, String> {
        let all = ListParams::default().labels("app.kubernetes.io/component in (jibri,sip-jibri)");
        let pods = self.pods().list_metadata(&all).await.unwrap();
        let state = |pod: &PartialObjectMeta<Pod>| {
            let label = pod.labels().get("apps.jit.si/state").cloned().unwrap_or_default();
            if pod.metadata.deletion_timestamp.is_some() { format!("{label}-") } else { label }
        };
        pods.items.iter().map(|pod| (pod.name_any(), state(pod))).collect()
    }

    /// Waits until the sorted recorder states are exactly `expected`, such as `busy idle idle`.
    pub(crate) async fn wait_for_states(&self, expected: &str) {
        self.eventually(&format!("recorders are '{expected}'"), async || {
            let all = self.recorder_labels().await;
            if sorted_states(&all) == expected { Ok(()) } else { Err(format!("{all:?}")) }
        })
        .await;
    }

    /// Waits for these states and asserts that they hold for `time`. Checks only every 10 s, because each check lists
    /// the pods.
    pub(crate) async fn assert_states_hold(&self, expected: &str, time: Duration) {
        self.wait_for_states(expected).await;
        let end = tokio::time::Instant::now() + time;
        while tokio::time::Instant::now() < end {
            tokio::time::sleep(Duration::from_secs(10)).await;
            let all = self.recorder_labels().await;
            assert_eq!(sorted_states(&all), expected, "{all:?}");
        }
    }

    /// Starts a recording on an idle recorder, and returns its name.
    pub(crate) async fn start_recording(&self) -> String {
        let all = self.recorder_labels().await;
        let free = all.iter().find(|(name, label)| *label == "idle" && self.jibris.status(name) == Some("IDLE"));
        let name = free.unwrap_or_else(|| panic!("no idle recorder: {all:?}")).0.clone();
        self.jibris.set(&name, "BUSY", self.cluster.now());
        name
    }

    pub(crate) fn finish_recording(&self, name: &str) {
        self.jibris.set(name, "EXPIRED", self.cluster.now());
    }
}
