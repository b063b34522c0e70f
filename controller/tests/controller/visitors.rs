//! The lifecycle of visitor nodes, and changes of Prosody's clients that wait for the last conference to end.

use controller_api::{Counts, JitsiShard, Phase, ShardState};
use controller_kubernetes::status::{false_since, holds, kinds};
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Service, networking::v1::NetworkPolicy};
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::support::{MINUTE, TestController};

#[tokio::test(start_paused = true)]
async fn nodes_delay_only_a_new_shard_and_are_removed_after_the_last_conference() {
    let kit = TestController::start().await.with_leader().await;
    let status = async || kit.shards().get("alone").await.unwrap().status.unwrap_or_default();
    let exists = async |name: &str| {
        let service = kit.namespaced::<Service>().get_opt(name).await.unwrap();
        [service.is_some(), kit.namespaced::<StatefulSet>().get_opt(name).await.unwrap().is_some()]
    };
    let patch_spec = async |spec: Value| {
        let patch = Patch::Merge(json!({"spec": spec}));
        kit.shards().patch("alone", &PatchParams::default(), &patch).await.unwrap();
    };
    let set_node_ready = |ready| kit.nodes().set_ready("alone-visitors-1-0", ready);

    set_node_ready(false);
    kit.create_password_secret("passwords", "secret").await;
    let outside = json!({"from": ["10.20.0.0/16"], "service": {"type": "ClusterIP"}});
    let spec = json!({"domain": "m.org", "visitors": {"nodes": 2}, "outside": outside, "existingSecret": "passwords"});
    let spec = serde_json::from_value(spec).unwrap();
    kit.shards().create(&PostParams::default(), &JitsiShard::new("alone", spec)).await.unwrap();
    kit.eventually("the shard waits only for a node", async || {
        let status = status().await;
        let waits = status.waiting_for.as_deref() == Some("every visitor node to have a ready pod");
        waits && (status.phase, status.state) == (Some(Phase::Starting), None)
    })
    .await;
    set_node_ready(true);
    kit.wait_for_phase("alone", Phase::Ready).await;
    assert!(holds(&status().await.conditions, kinds::VISITORS));

    kit.set_conferences("alone", 1);
    set_node_ready(false);
    kit.eventually("the lost node and the visitors are reported", async || {
        let status = status().await;
        false_since(&status.conditions, kinds::VISITORS).is_some() && status.visitors == Some(100)
    })
    .await;
    let degraded = status().await;
    assert_eq!((degraded.phase, degraded.state), (Some(Phase::Ready), Some(ShardState::Ready)));
    assert_eq!(
        (degraded.visitor_nodes, degraded.visitor_capacity),
        (Some(Counts { desired: 2, ready: 1 }), Some(2000))
    );

    let changes = [
        json!({"visitors": {"nodes": 3}}),
        json!({"visitors": null}),
        json!({"visitors": {"nodes": 1}, "outside": null}),
    ];
    for change in changes {
        patch_spec(change).await;
        kit.eventually("the change is deferred", async || {
            let shard = kit.shards().get("alone").await.unwrap();
            let status = shard.status.unwrap_or_default();
            status.observed_generation == shard.metadata.generation && status.waiting_for.is_some()
        })
        .await;
        // The objects are written after the status.
        tokio::time::sleep(MINUTE / 10).await;
        let service = json!(kit.namespaced::<Service>().get("alone-prosody").await.unwrap().spec).to_string();
        assert!(service.contains("5269") && service.contains("xmpp-0"), "{service}");
        let policy = json!(kit.namespaced::<NetworkPolicy>().get("alone-prosody").await.unwrap().spec).to_string();
        assert!(policy.contains("5269") && policy.contains("10.20.0.0/16"), "{policy}");
        assert_eq!(exists("alone-visitors-1").await, [true; 2]);
        assert!(!exists("alone-visitors-2").await[1]);
        assert_eq!(status().await.visitor_capacity, Some(2000));
    }
    kit.set_conferences("alone", 0);
    kit.eventually("the surplus node is deleted", async || exists("alone-visitors-1").await == [false; 2]).await;
    assert_eq!(exists("alone-visitors-0").await, [true; 2]);
    patch_spec(json!({"visitors": null})).await;
    kit.eventually("the last node is deleted", async || exists("alone-visitors-0").await == [false; 2]).await;
    assert!(status().await.conditions.iter().all(|condition| condition.type_ != kinds::VISITORS));
}
