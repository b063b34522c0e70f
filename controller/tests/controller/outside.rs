//! The Service for machines outside the cluster, while shards are replaced.

use controller_api::Phase;
use controller_kubernetes::status::kinds;
use k8s_openapi::api::core::v1::Service;
use serde_json::json;

use crate::support::TestController;

#[tokio::test(start_paused = true)]
async fn shard_with_only_outside_bridges_becomes_ready_and_keeps_its_port_until_deleted() {
    let kit = TestController::sample().await;
    let status = async || kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap_or_default();
    let ports = async || {
        let service = kit.namespaced::<Service>().get_opt("jitsi-sample-xmpp").await.unwrap();
        service.and_then(|service| service.spec?.ports).map_or(0, |ports| ports.len())
    };
    let set_ports = async |ports: i32| kit.patch_sample(json!({"spec": {"outside": {"ports": ports}}})).await;
    let lacks_port = async || {
        let mut warnings = status().await.conditions.into_iter().filter(|one| one.type_ == kinds::WARNINGS);
        warnings.any(|warning| warning.message.contains("shard jitsi-sample-1, which has no port"))
    };

    kit.create_password_secret("passwords", "secret").await;
    kit.conferences.set_bridges("jitsi-sample-1", 0);
    let spec = json!({
        "existingSecret": "passwords", "jibri": null, "jvb": {"strategy": {"type": "static", "replicas": 0}},
        "outside": {"from": ["10.20.0.0/16"], "ports": 1, "service": {"type": "ClusterIP"}},
    });
    kit.patch_sample(json!({"spec": spec})).await;
    kit.eventually("the new shard waits for a machine and has no port", async || {
        let waiting_for = status().await.waiting_for.unwrap_or_default();
        waiting_for.contains("none has connected from outside") && lacks_port().await
    })
    .await;
    set_ports(2).await;
    kit.eventually("the status has both ports", async || {
        let server = status().await.outside.and_then(|outside| outside.xmpp_server).unwrap_or_default();
        server.contains(":5222,") && server.ends_with(":5223") && !lacks_port().await
    })
    .await;
    kit.conferences.set_bridges("jitsi-sample-1", 1);
    kit.wait_deleted("jitsi-sample-0").await;
    kit.wait_ready(1).await;

    set_ports(1).await;
    kit.wait_ready(1).await;
    assert_eq!(status().await.shard_statuses[0].name, "jitsi-sample-1", "the shard was replaced only once");
    assert_eq!(ports().await, 2, "the port of an existing shard stays open");

    kit.set_conferences("jitsi-sample-1", 1);
    kit.patch_sample(json!({"spec": {"outside": null, "shards": 0}})).await;
    kit.wait_for_phase("jitsi-sample-1", Phase::Draining).await;
    kit.eventually("the Jitsi waits for the drain", async || status().await.draining_shards == 1).await;
    assert_eq!(ports().await, 2, "a draining shard keeps its bridges");
    kit.set_conferences("jitsi-sample-1", 0);
    kit.eventually("the Service is deleted", async || ports().await == 0).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_service_that_has_had_node_ports_gets_them() {
    let kit = TestController::start().await.with_leader().await;
    let node_ports = async |expected: usize| {
        kit.eventually(&format!("the Service has {expected} ports"), async || {
            let ports = kit.namespaced::<Service>().get_opt("jitsi-sample-xmpp").await.unwrap()?.spec?.ports?;
            (ports.len() == expected).then(|| ports.iter().filter(|port| port.node_port.is_some()).count())
        })
        .await
    };
    let set = async |ports: i32, allocate: Option<bool>| {
        let outside = json!({"ports": ports, "service": {"allocateLoadBalancerNodePorts": allocate}});
        kit.patch_sample(json!({"spec": {"outside": outside}})).await;
    };

    kit.create_password_secret("passwords", "secret").await;
    kit.create_jitsi(json!({"existingSecret": "passwords", "outside": {"from": ["10.20.0.0/16"]}})).await;
    assert_eq!(node_ports(2).await, 0);

    set(3, Some(true)).await;
    assert_eq!(node_ports(3).await, 3);
    set(4, None).await;
    assert_eq!(node_ports(4).await, 4);
}
