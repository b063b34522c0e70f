//! Tests of bridges whose pods an operator deletes, and of the update that adds a preStop hook to bridge pods.

use controller_api::{Phase, ShardState};
use controller_kubernetes::apply::CHECKSUM;
use controller_objects::{
    build::{self, Object},
    validate::{self, Defaults},
};
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::api::{DeleteParams, Patch, PatchParams};
use rand::{SeedableRng, rngs::StdRng};
use serde_json::json;

use crate::support::{MINUTE, TestController, groups::ShardFixture};

#[tokio::test(start_paused = true)]
async fn shard_keeps_its_rooms_and_gets_no_new_ones_while_its_only_bridge_terminates() {
    let (shard, bridge, replacement) = ("jitsi-sample-0", "jitsi-sample-0-jvb-0", "jitsi-sample-0-jvb-1");
    let kit = TestController::sample().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    kit.set_conferences(shard, 1);
    kit.conferences.set_bridges(shard, 1);
    kit.instances.set(bridge, |bridge| bridge.participants = 2);
    kit.nodes().stops_after("jvb", 60 * MINUTE);
    kit.nodes().set_ready(replacement, false);
    kit.pods().delete(bridge, &DeleteParams::default()).await.unwrap();

    kit.wait_for_phase(shard, Phase::Degraded).await;
    tokio::time::sleep(3 * MINUTE).await;
    let status = kit.shards().get(shard).await.unwrap().status.unwrap();
    assert_eq!(status.state, Some(ShardState::Draining));
    assert_eq!(status.waiting_for.unwrap(), "a bridge to be ready (1 bridge shutting down; no pod is ready yet)");
    kit.nodes().set_ready(replacement, true);
    kit.conferences.set_bridges(shard, 2);
    kit.wait_for_phase(shard, Phase::Ready).await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn daemon_set_without_a_hook_gets_one_only_when_its_pods_restart_anyway() {
    let fixture = ShardFixture::start(json!({"jvb": {"strategy": {"type": "daemonset"}}})).await;
    let model = validate::shard(&fixture.shard().await, &Defaults::default(), None).unwrap();
    let secrets = build::Secrets::generate(&mut StdRng::seed_from_u64(1));
    let kinds = build::Kinds::default();
    let input = build::ShardInput { model: &model, secrets: &secrets, state: None, in_use: true, running: None, kinds };
    let Some(Object::DaemonSet(mut released)) = build::shard(input).bridges else { panic!("no DaemonSet") };
    let pod = released.spec.as_mut().unwrap().template.spec.as_mut().unwrap();
    (pod.termination_grace_period_seconds, pod.containers[0].lifecycle) = (None, None);
    let released = controller_kubernetes::apply::stamped(&released.into());
    let api = fixture.namespaced::<DaemonSet>();
    api.patch("alone-jvb", &PatchParams::apply(controller_kubernetes::apply::MANAGER), &Patch::Apply(&released))
        .await
        .unwrap();

    let _controller = fixture.run("one").await;
    fixture.wait_for_phase("alone", Phase::Ready).await;
    let kept = api.get("alone-jvb").await.unwrap().metadata;
    assert_eq!(kept.generation, Some(1));
    assert_eq!(kept.annotations.unwrap()[CHECKSUM], released["metadata"]["annotations"][CHECKSUM]);

    fixture.patch_jvb(json!({"image": "registry.example.org/jvb:2"})).await;
    fixture
        .eventually("the pods have the hook", async || {
            api.get("alone-jvb").await.unwrap().spec?.template.spec?.containers.remove(0).lifecycle
        })
        .await;
}
