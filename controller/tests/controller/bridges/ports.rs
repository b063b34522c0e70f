//! Media ports: one bridge per node, several per node, and a Service per bridge.

use std::collections::BTreeSet;

use controller_api::Phase;
use controller_objects::validate::Defaults;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use testkit::ControlPlane;

use crate::support::{TestController, groups::ShardFixture};

async fn start_with_nodes(number: u8, jvb: Value) -> ShardFixture {
    let kit = TestController::with(ControlPlane::shared(), number, Defaults::default()).await.with_leader().await;
    ShardFixture::on(kit, json!({"jvb": jvb})).await
}

fn node_and_port(pod: &Pod) -> (String, i32) {
    let spec = pod.spec.clone().unwrap();
    let port = spec.containers[0].ports.as_ref().unwrap().iter().find(|port| port.name.as_deref() == Some("media"));
    (spec.node_name.unwrap_or_default(), port.unwrap().host_port.unwrap_or_default())
}

pub(super) fn env_var(pod: &Pod, name: &str) -> Option<String> {
    let env = pod.spec.as_ref()?.containers[0].env.as_ref()?;
    env.iter().find(|one| one.name == name)?.value.clone()
}

#[tokio::test(start_paused = true)]
async fn bridges_on_one_node_get_distinct_ports() {
    let fixture = start_with_nodes(2, json!({"strategy": {"replicas": 4}, "ports": {"perNode": 2}})).await;
    fixture.wait_active(&["alone-jvb-0", "alone-jvb-1", "alone-jvb-2", "alone-jvb-3"]).await;
    let pods = fixture.members().await;
    let placements: BTreeSet<_> = pods.values().map(node_and_port).collect();
    let expected = [("a", 10_000), ("a", 10_001), ("b", 10_000), ("b", 10_001)];
    assert_eq!(placements, expected.map(|(node, port)| (format!("{}-{node}", fixture.namespace()), port)).into());
    for pod in pods.values() {
        let listen_port = env_var(pod, "JVB_PORT").unwrap();
        assert_eq!(listen_port, node_and_port(pod).1.to_string(), "the bridge listens on its host port");
    }
}

async fn bridges(kit: &TestController) -> Vec<Pod> {
    kit.pods().list(&ListParams::default().labels("app.kubernetes.io/component=jvb")).await.unwrap().items
}

#[tokio::test(start_paused = true)]
async fn default_ports_fit_bridges_of_all_shards_on_one_node() {
    let fixture = start_with_nodes(1, json!({})).await;
    fixture.apply_sample().await;
    fixture.scale(2).await;
    fixture.wait_ready(2).await;
    fixture.wait_for_phase("alone", Phase::Ready).await;
    let ports: BTreeSet<_> = bridges(&fixture).await.iter().map(|pod| node_and_port(pod).1).collect();
    assert_eq!(ports, [10_000, 10_001, 10_002].into());
}

#[tokio::test(start_paused = true)]
async fn bridges_advertise_their_own_load_balancer_port() {
    let kit = TestController::start().await;
    let replicas = |number| json!({"exposure": "loadBalancer", "strategy": {"type": "static", "replicas": number}});
    kit.apply_sample().await;
    kit.patch_sample(json!({"spec": {"shards": 2, "jvb": replicas(1)}})).await;
    let kit = kit.with_leader().await;
    let services = kit.namespaced::<Service>();
    let status = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}]}}}));
    let assign_address =
        async || services.patch_status("jitsi-sample-jvb", &PatchParams::default(), &status).await.ok();
    kit.eventually("the load balancer has an address", assign_address).await;
    for number in [1, 2] {
        kit.patch_sample(json!({"spec": {"jvb": replicas(number)}})).await;
        let expected: Vec<_> = (10_000..10_000 + 2 * number).map(|port| format!("203.0.113.7#{port}")).collect();
        kit.eventually("each bridge advertises its own port of the Service", async || {
            let mut advertised: Vec<_> =
                bridges(&kit).await.iter().filter_map(|pod| env_var(pod, "JVB_ADVERTISE_IPS")).collect();
            let open = services.get("jitsi-sample-jvb").await.unwrap().spec.unwrap().ports.unwrap();
            let mut open: Vec<_> = open.iter().map(|port| format!("203.0.113.7#{}", port.port)).collect();
            advertised.sort();
            open.sort();
            if advertised == expected && open == expected {
                Ok(())
            } else {
                Err(format!("advertised {advertised:?}, open {open:?}"))
            }
        })
        .await;
    }

    kit.wait_for_condition("Available", "True", "").await;
    let lost = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": null}}}));
    services.patch_status("jitsi-sample-jvb", &PatchParams::default(), &lost).await.unwrap();
    kit.wait_for_condition("Available", "False", "an address for Service jitsi-sample-jvb").await;

    assign_address().await.unwrap();
    kit.wait_for_condition("Available", "True", "").await;
}

#[tokio::test(start_paused = true)]
async fn status_reports_unschedulable_bridge() {
    let fixture = start_with_nodes(1, json!({"strategy": {"replicas": 2}})).await;
    fixture
        .eventually("the status reports the unschedulable bridge", async || {
            let conditions = fixture.shard().await.status.unwrap_or_default().conditions;
            let has_condition = |kind, text| {
                conditions.iter().any(|one| one.type_ == kind && one.status == "True" && one.message.contains(text))
            };
            has_condition("ScalingLimited", "jvb: 1 of 2 pods are unschedulable")
                && has_condition("BridgesAvailable", "1 of 2 bridges")
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn node_port_service_is_created_and_deleted_with_its_bridge() {
    let fixture = ShardFixture::bridges(2, json!({"exposure": "nodePort"})).await;
    let services = fixture.namespaced::<Service>();
    let mut ports = BTreeSet::new();
    for (name, pod) in fixture.members().await {
        let service = services.get(&name).await.unwrap();
        let spec = service.spec.unwrap();
        assert_eq!(spec.external_traffic_policy.as_deref(), Some("Local"));
        let port = spec.ports.unwrap()[0].node_port.unwrap();
        assert_eq!(env_var(&pod, "JVB_ADVERTISE_IPS"), Some(format!("$(ROOMPIN_HOST_IP)#{port}")));
        assert_eq!(service.metadata.owner_references.unwrap()[0].name, name);
        let labels = pod.metadata.labels.unwrap();
        assert!(spec.selector.unwrap().iter().all(|(key, value)| labels.get(key) == Some(value)));
        ports.insert(port);
    }
    assert_eq!(ports.len(), 2, "each bridge has its own node port");

    let node_port = async || services.get("alone-jvb-1").await.ok()?.spec?.ports?[0].node_port;
    let before = node_port().await;
    services.delete("alone-jvb-1", &DeleteParams::default()).await.unwrap();
    fixture.eventually("the Service is recreated with the same node port", async || node_port().await == before).await;

    fixture.patch_jvb(json!({"strategy": {"replicas": 1}})).await;
    fixture
        .eventually("one Service is left", async || {
            let params = ListParams::default().labels("app.kubernetes.io/component=jvb");
            services.list(&params).await.unwrap().items.len() == 1 && fixture.members().await.len() == 1
        })
        .await;
    fixture.assert_settled_cleanly(&[]).await;
}
