//! Shards on nodes that are being drained.

use controller_api::Phase;
use k8s_openapi::api::{core::v1::Pod, policy::v1::PodDisruptionBudget};
use kube::{
    ResourceExt,
    api::{DeleteParams, EvictParams, ListParams, PostParams},
};
use serde_json::json;
use testkit::{ControlPlane, Fault, MERGE};

use crate::support::{MINUTE, TestController, groups::ShardFixture};

const KARPENTER: Option<&str> = Some("karpenter.sh/disrupted");
const OLD: &str = "jitsi-sample-0";

async fn pods(kit: &TestController, component: &str) -> Vec<Pod> {
    let selector = format!("apps.jit.si/shard={OLD},app.kubernetes.io/component={component}");
    kit.pods().list(&ListParams::default().labels(&selector)).await.unwrap().items
}

fn node(pod: &Pod) -> String {
    pod.spec.as_ref().unwrap().node_name.clone().unwrap()
}

async fn cordon(kit: &TestController, node: &str) {
    kit.api().patch(&format!("/api/v1/nodes/{node}"), MERGE, &json!({"spec": {"unschedulable": true}})).await.ok();
}

async fn taint(kit: &TestController, node: &str, key: Option<&str>) {
    let taints = key.map(|key| json!([{"key": key, "effect": "NoSchedule"}]));
    kit.api().patch(&format!("/api/v1/nodes/{node}"), MERGE, &json!({"spec": {"taints": taints}})).await.ok();
}

/// Returns whether the API server would allow the pod's eviction, once Kubernetes has evaluated the pod's current
/// PodDisruptionBudget.
async fn may_evict(kit: &TestController, pod: &Pod) -> bool {
    let name = format!("{OLD}-{}", pod.labels()["app.kubernetes.io/component"]);
    kit.eventually("the budget is evaluated", async || {
        let budget = kit.namespaced::<PodDisruptionBudget>().get(&name).await.unwrap();
        budget.status.is_some_and(|status| status.observed_generation == budget.metadata.generation)
    })
    .await;
    let params = EvictParams { post_options: PostParams { dry_run: true, ..Default::default() }, ..Default::default() };
    match kit.pods().evict(&pod.name_any(), &params).await {
        Ok(_) => true,
        Err(kube::Error::Api(status)) if status.code == 429 => false,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn shard_on_a_cordoned_node_is_replaced_and_keeps_its_conferences() {
    let kit = TestController::sample().await;
    tokio::time::sleep(2 * MINUTE).await;
    let prosody = pods(&kit, "prosody").await.remove(0);
    assert!(!may_evict(&kit, &prosody).await, "a conference could be starting");
    kit.set_conferences(OLD, 1);
    cordon(&kit, &node(&prosody)).await;

    kit.wait_for_phase("jitsi-sample-1", Phase::Ready).await;
    kit.wait_for_phase(OLD, Phase::Draining).await;
    tokio::time::sleep(6 * MINUTE).await;
    assert!(!may_evict(&kit, &prosody).await);
    let shard = kit.shards().get(OLD).await.unwrap().status.unwrap().waiting_for.unwrap();
    assert!(shard.starts_with("1 conference to end") && shard.contains(&node(&prosody)), "{shard}");
    let jitsi = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().waiting_for.unwrap();
    assert_eq!(jitsi, format!("{OLD} to finish draining (on a cordoned node: {OLD})"));

    kit.set_conferences(OLD, 0);
    kit.wait_deleted(OLD).await;
    kit.wait_ready(1).await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn only_web_pod_may_be_evicted_when_another_is_ready() {
    let kit = TestController::start().await;
    kit.apply_sample().await;
    let apart = json!({"nodeSelector": {"kubernetes.io/hostname": format!("{}-a", kit.namespace())}});
    let elsewhere = json!({"nodeSelector": {"web": "true"}});
    for name in ["b", "c"] {
        let label = json!({"metadata": {"labels": {"web": "true"}}});
        kit.api().patch(&format!("/api/v1/nodes/{}-{name}", kit.namespace()), MERGE, &label).await.ok();
    }
    kit.patch_sample(json!({"spec": {"prosody": apart, "jicofo": apart, "web": elsewhere}})).await;
    let kit = kit.with_leader().await;
    kit.wait_ready(1).await;
    kit.set_conferences(OLD, 1);
    tokio::time::sleep(2 * MINUTE).await;
    let [old] = <[_; 1]>::try_from(pods(&kit, "web").await).unwrap();
    assert!(!may_evict(&kit, &old).await);

    cordon(&kit, &node(&old)).await;
    kit.eventually("the old pod may be evicted", async || may_evict(&kit, &old).await).await;
    let new = pods(&kit, "web").await.into_iter().find(|pod| pod.uid() != old.uid()).unwrap();
    // The ReplicaSet replaces the evicted pod before the controller scales down. That third pod must stay pending: in
    // simulated time it can be ready by then, and the ReplicaSet may then delete either pod.
    let unlabelled = json!({"metadata": {"labels": {"web": null}}});
    kit.api().patch(&format!("/api/v1/nodes/{}", node(&new)), MERGE, &unlabelled).await.ok();
    tokio::time::sleep(MINUTE).await;
    kit.pods().evict(&old.name_any(), &EvictParams::default()).await.unwrap();
    kit.eventually("only the new pod is left", async || {
        pods(&kit, "web").await.iter().map(ResourceExt::uid).eq([new.uid()])
    })
    .await;
    assert!(kit.shards().get_opt("jitsi-sample-1").await.unwrap().is_none(), "the shard stays");
}

#[tokio::test(start_paused = true)]
async fn without_access_to_nodes_an_empty_shard_is_evictable_and_the_status_names_the_permission() {
    let kit = TestController::start().await;
    kit.faults().add(Fault::status(403).on("nodes").by("one"));
    let kit = kit.with_leader().await;
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    let prosody = pods(&kit, "prosody").await.remove(0);
    kit.eventually("Prosody may be evicted", async || may_evict(&kit, &prosody).await).await;
    let conditions = kit.shards().get(OLD).await.unwrap().status.unwrap().conditions;
    let condition = conditions.iter().find(|condition| condition.type_ == "OnCordonedNode").unwrap();
    assert!(condition.status == "Unknown" && condition.message.contains("components/nodes"), "{condition:?}");
}

#[tokio::test(start_paused = true)]
async fn rooms_and_participants_move_before_the_deadline_of_their_node() {
    for (key, deadline) in [(KARPENTER, Some("3m")), (Some("aws-node-termination-handler/spot-itn"), None)] {
        let kit = TestController::sample().await;
        kit.patch_sample(json!({"spec": {"nodeDrainDeadline": deadline}})).await;
        kit.wait_ready(1).await;
        kit.set_conferences(OLD, 1);
        kit.conferences.set_evacuation_response(Ok(true));
        taint(&kit, &node(&pods(&kit, "prosody").await[0]), key).await;
        kit.eventually("the rooms move", async || kit.event_reasons().await.contains(&"Evacuating".to_owned())).await;
        let status = kit.shards().get(OLD).await.unwrap().status.unwrap();
        let cordon = status.conditions.iter().find(|condition| condition.type_ == "OnCordonedNode").unwrap();
        let at = status.drain_deadline_at.unwrap().0.as_second();
        let of_node = cordon.last_transition_time.0.as_second() + if deadline.is_some() { 180 } else { 10 };
        assert!(at.abs_diff(of_node.max(status.drain_started_at.unwrap().0.as_second() + 10)) <= 1);

        kit.conferences.set_evacuation_response(Err("timed out".to_owned()));
        kit.eventually("the failure is an event", async || kit.event_reasons().await.contains(&"MoveFailed".into()))
            .await;
    }
    let kit = ShardFixture::bridges(1, json!({})).await;
    kit.patch_spec(json!({"nodeDrainDeadline": "1m"})).await;
    kit.instances.set("alone-jvb-0", |bridge| bridge.participants = 5);
    taint(&kit, &kit.node_of("alone-jvb-0").await, KARPENTER).await;
    kit.eventually("the participants move", async || !kit.instances.move_requests().is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn pods_that_cannot_be_replaced_are_left_to_karpenter_once_they_are_empty() {
    let kit = ShardFixture::with_leader(json!({"jvb": {"strategy": {"type": "daemonset"}}})).await;
    kit.wait_for_phase("alone", Phase::Ready).await;
    kit.eventually("all bridges run", async || kit.instances.all().len() == 3).await;
    let (prosody, node) = ("alone-prosody-0", kit.node_of("alone-prosody-0").await);
    let on_node =
        ListParams::default().labels("app.kubernetes.io/component=jvb").fields(&format!("spec.nodeName={node}"));
    let bridge = kit.pods().list(&on_node).await.unwrap().items[0].name_any();
    let is_protected = async |name: &str| kit.pod(name).await.annotations().contains_key("karpenter.sh/do-not-disrupt");
    for (participants, key, expected) in [(5, KARPENTER, true), (0, KARPENTER, false), (0, None, true)] {
        kit.set_conferences("alone", participants);
        kit.instances.set(&bridge, |bridge| bridge.participants = participants);
        taint(&kit, &node, key).await;
        tokio::time::sleep(MINUTE).await;
        kit.eventually("the pods follow the node", async || {
            let drains = kit.instances.get(&bridge).unwrap().drain;
            (is_protected(prosody).await, is_protected(&bridge).await, drains) == (expected, expected, key.is_some())
        })
        .await;
    }
    assert!(kit.instances.move_requests().is_empty());
    kit.patch_spec(json!({"nodeDrainDeadline": "1m"})).await;
    kit.instances.set(&bridge, |bridge| bridge.participants = 5);
    taint(&kit, &node, KARPENTER).await;
    kit.eventually("the participants move", async || !kit.instances.move_requests().is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn participants_leave_a_bridge_that_karpenter_has_deleted_early() {
    for (deadline, grace) in [(Some("1m"), 7200), (None, 300)] {
        let kit = ShardFixture::bridges(2, json!({})).await;
        kit.patch_spec(json!({"nodeDrainDeadline": deadline})).await;
        kit.instances.set("alone-jvb-0", |bridge| bridge.participants = 5);
        kit.nodes().stops_after("jvb", 120 * MINUTE);

        kit.pods().delete("alone-jvb-0", &DeleteParams::default().grace_period(grace)).await.unwrap();
        taint(&kit, &kit.node_of("alone-jvb-0").await, KARPENTER).await;
        kit.eventually("the participants move", async || !kit.instances.move_requests().is_empty()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn evicted_router_is_stopped_at_the_deadline_of_its_node() {
    let kit = TestController::with(ControlPlane::shared(), 3, Default::default()).await.with_leader().await;
    let jvb = json!({"exposure": "router", "advertiseIPs": ["203.0.113.7"]});
    kit.create_jitsi(json!({"jvb": jvb, "nodeDrainDeadline": "5m"})).await;
    kit.wait_ready(1).await;
    kit.nodes().stops_after("media", 120 * MINUTE);

    let routers = ListParams::default().labels("app.kubernetes.io/component=media");
    let router = kit.pods().list(&routers).await.unwrap().items.remove(0);
    let grace = async || kit.pods().get_opt(&router.name_any()).await.unwrap()?.metadata.deletion_grace_period_seconds;
    cordon(&kit, &node(&router)).await;
    kit.pods().delete(&router.name_any(), &DeleteParams::default()).await.unwrap();

    tokio::time::sleep(4 * MINUTE).await;
    assert_eq!(grace().await, Some(4 * 3600 + 15));
    tokio::time::sleep(MINUTE).await;
    kit.eventually("the router is stopped", async || grace().await <= Some(1)).await;
}

#[tokio::test(start_paused = true)]
async fn drain_of_the_only_node_leaves_the_site_running() {
    let kit = TestController::with(ControlPlane::shared(), 1, Default::default()).await.with_leader().await;
    kit.create_jitsi(json!({})).await;
    kit.wait_ready(1).await;

    let prosody = pods(&kit, "prosody").await.remove(0);
    cordon(&kit, &node(&prosody)).await;
    tokio::time::sleep(12 * MINUTE).await;

    assert!(!may_evict(&kit, &prosody).await);
    assert!(pods(&kit, "jvb").await[0].labels().contains_key("apps.jit.si/protected"));
}
