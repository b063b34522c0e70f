//! The defaults work beside a cluster's own policies and workloads, and the status says where they do not.

use controller_api::GroupKind;
use controller_kubernetes::metrics::LoadSample;
use serde_json::json;
use testkit::{ControlPlane, Fault};
use tokio::time::{Instant, sleep};

use crate::support::{MINUTE, TestController, groups::ShardFixture};

const BRIDGE: &str = "alone-jvb-0";

fn autoscaled() -> serde_json::Value {
    json!({"exposure": "podIP", "strategy": {"type": "autoscaled", "maxReplicas": 9}})
}

async fn desired_bridges(kit: &ShardFixture) -> i32 {
    kit.group(GroupKind::Jvb).await.unwrap().desired
}

#[tokio::test(start_paused = true)]
async fn bridges_follow_the_load_until_another_rule_is_named() {
    let kit = ShardFixture::with_leader(json!({"jvb": autoscaled()})).await;
    let groups = json!([{"kind": "jvb", "scaling": {"scaleUpQuantity": 1}}]);
    let scaling = json!({"gracePeriod": "1m", "scaleUpThreshold": 0.7});
    kit.patch_spec(json!({"jvb": {"scaling": scaling}, "groups": groups})).await;
    kit.wait_active(&[BRIDGE]).await;

    // Only jitsi-autoscaler's rule believes the stress of a bridge without participants.
    kit.instances.set(BRIDGE, |bridge| bridge.stress = 50.0);
    sleep(5 * MINUTE).await;
    assert_eq!(desired_bridges(&kit).await, 1);

    kit.patch_jvb(json!({"scalingRule": "fixedSteps"})).await;
    kit.eventually("the reported stress counts", async || desired_bridges(&kit).await > 1).await;
}

#[tokio::test(start_paused = true)]
async fn refused_recorder_does_not_delay_the_bridges() {
    let jibri = json!({"enabled": true, "priorityClassName": "missing"});
    let kit = ShardFixture::with_leader(json!({"jvb": autoscaled(), "jibri": jibri})).await;
    kit.wait_active(&[BRIDGE]).await;
    sleep(5 * MINUTE).await;
    assert!(kit.group(GroupKind::Jibri).await.unwrap().limited.unwrap().contains("PriorityClass"));

    let start = Instant::now();
    kit.instances.set(BRIDGE, |bridge| (bridge.stress, bridge.participants) = (1.5, 150));
    kit.eventually("the bridges scale up", async || desired_bridges(&kit).await > 1).await;
    assert!(start.elapsed() < MINUTE, "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn conflict_with_the_group_reconciler_repeats_only_the_write() {
    let kit = ShardFixture::bridges(1, json!({})).await;
    sleep(3 * MINUTE).await;
    kit.clear_requests();

    kit.faults().add(Fault::status(409).by("one").on("jitsishards/status").verbs(&["patch"]).times(1));
    kit.set_conferences("alone", 1);
    kit.eventually("the status is written", async || kit.shard().await.status.unwrap().conferences == Some(1)).await;

    // The refused write is not recorded. A new reconcile would have read the shard's objects after the shard.
    let requests = kit.requests_by("one");
    let before_write = requests.iter().take_while(|one| one.verb != "patch").last().unwrap();
    assert_eq!((before_write.verb, before_write.resource.as_str()), ("get", "jitsishards"));
    assert!(!kit.has_failed_reconcile(), "a conflict is no error");
}

#[tokio::test(start_paused = true)]
async fn node_of_all_shards_is_reported_if_there_is_another() {
    let kit = TestController::with(ControlPlane::shared(), 2, Default::default()).await.with_leader().await;
    let [first, second] = ['a', 'b'].map(|letter| format!("{}-{letter}", kit.namespace()));
    let on = |node: &str| json!({"nodeSelector": {"kubernetes.io/hostname": node}});

    let mut spec = json!({"shards": 2, "proxy": {"enabled": false}});
    for component in ["web", "prosody", "jicofo", "jvb"] {
        spec[component] = on(&first);
    }
    spec["jvb"]["exposure"] = json!("podIP");
    kit.create_jitsi(spec).await;
    kit.wait_ready(2).await;
    let conditions = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().conditions;
    assert!(conditions.iter().all(|condition| condition.type_ != "ShardsShareNode"));

    kit.patch_sample(json!({"spec": {"jvb": on(&second)}})).await;
    let status = kit.wait_for_condition("ShardsShareNode", "True", &first).await;

    let load = LoadSample { jitsis: vec![(["a", "b"].map(str::to_owned), status)], ..LoadSample::default() };
    let series = r#"roompin_controller_jitsi_condition{condition="ShardsShareNode",jitsi="b",namespace="a"} 1"#;
    assert!(kit.metrics_with(load).contains(series));
}

#[tokio::test(start_paused = true)]
async fn limit_range_stops_no_bridge_and_its_low_memory_limit_is_reported() {
    let kit = TestController::start().await.with_leader().await;
    let limits = json!({"type": "Container", "default": {"memory": "2Gi", "ephemeral-storage": "100Mi"}});
    kit.api().post("v1/limitranges", &json!({"metadata": {"name": "all"}, "spec": {"limits": [limits]}})).await.ok();

    kit.create_jitsi(json!({"jvb": {"exposure": "podIP"}, "jibri": {"enabled": true}})).await;
    kit.wait_ready(1).await;
    for path in ["spec.jicofo.resources", "spec.jibri.resources"] {
        kit.wait_for_condition("HasWarnings", "True", path).await;
    }
}

#[tokio::test(start_paused = true)]
async fn bridge_starts_on_a_node_that_offers_no_disk_space() {
    let kit = TestController::with(ControlPlane::shared(), 1, Default::default()).await.with_leader().await;
    let status = json!({"status": {"allocatable": {"ephemeral-storage": "0"}}});
    kit.api().patch(&format!("/api/v1/nodes/{}-a/status", kit.namespace()), testkit::MERGE, &status).await.ok();

    let jvb = json!({"exposure": "podIP", "strategy": {"type": "autoscaled", "maxReplicas": 1}});
    ShardFixture::on(kit, json!({"jvb": jvb})).await.wait_active(&[BRIDGE]).await;
}
