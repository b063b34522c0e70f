//! Bridges and Jigasi are kept at the desired count, and none is removed while it has participants. `crash.rs` covers a
//! drain that is cancelled and started again.

mod deletion;
mod nodes;
mod ports;
mod routers;

use controller_api::DRAIN_REQUESTED;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::ListParams};
use serde_json::json;
use testkit::MERGE;

use crate::support::{MINUTE, TestController, groups::ShardFixture};

/// Starts two bridges with nine and four participants, then reduces the desired count to one.
async fn start_with_surplus_bridge(jvb: serde_json::Value) -> ShardFixture {
    let fixture = ShardFixture::bridges(2, jvb).await;
    fixture.instances.set("alone-jvb-0", |bridge| bridge.participants = 9);
    fixture.instances.set("alone-jvb-1", |bridge| bridge.participants = 4);
    fixture.wait_for_poll().await;
    fixture.patch_jvb(json!({"strategy": {"replicas": 1}})).await;
    fixture
}

/// The replacement becomes active before the old bridge drains, so one bridge always accepts new conferences.
#[tokio::test(start_paused = true)]
async fn bridge_is_replaced_without_interrupting_calls() {
    let fixture = ShardFixture::bridges(1, json!({})).await;
    let (zero, one) = ("alone-jvb-0", "alone-jvb-1");
    for (cause, old, new) in
        [("template change", zero, one), ("drain annotation", one, zero), ("node cordon", zero, one)]
    {
        fixture.instances.set(old, |one| one.participants = 3);
        let node = fixture.node_of(old).await;
        match cause {
            "template change" => fixture.patch_jvb(json!({"image": "registry.example.org/jvb:2"})).await,
            "drain annotation" => fixture.annotate(old, json!({"apps.jit.si/drain": "true"})).await,
            _ => fixture.cordon(&node).await,
        }
        fixture.wait_for_state(new, "active").await;
        fixture.wait_for_state(old, "draining").await;
        tokio::time::sleep(5 * MINUTE).await;
        assert_eq!(fixture.instances.commands(old).last(), Some(&"drain"), "{cause}: bridge is still in use");
        fixture.instances.set(old, |one| one.participants = 0);
        fixture.wait_deleted(old).await;
        fixture.wait_active(&[new]).await;
        assert_ne!((cause, fixture.node_of(new).await), ("node cordon", node));
    }
    let image = fixture.pod(one).await.spec.unwrap().containers[0].image.clone();
    assert_eq!(image.as_deref(), Some("registry.example.org/jvb:2"));
    fixture.assert_settled_cleanly(&[]).await;
}

#[tokio::test(start_paused = true)]
async fn participants_are_moved_at_the_drain_deadline() {
    let fixture = start_with_surplus_bridge(json!({"gracefulShutdownTimeout": "2m"})).await;
    fixture.wait_deleted("alone-jvb-1").await;
    assert_eq!(fixture.instances.get("alone-jvb-0").unwrap().participants, 13);
    fixture.assert_settled_cleanly(&[]).await;
}

/// With `never`, a bridge is deleted at the deadline despite its participants, and an event reports their number.
#[tokio::test(start_paused = true)]
async fn drain_deadline_disconnects_participants_and_emits_event() {
    let fixture = start_with_surplus_bridge(json!({"gracefulShutdownTimeout": "2m", "moveEndpoints": "never"})).await;
    fixture.wait_deleted("alone-jvb-1").await;
    fixture
        .eventually("an event reports the number of participants", async || {
            let events = fixture.events("DrainDeadlineExceeded").await;
            if events.iter().any(|text| text.contains('4')) { Ok(()) } else { Err(format!("{events:?}")) }
        })
        .await;
    fixture
        .eventually("the interruption is recorded", async || fixture.instances.interrupted() == ["alone-jvb-1"])
        .await;
}

/// With `moveEndpoints`, Jicofo moves participants off a draining bridge.
#[tokio::test(start_paused = true)]
async fn participants_are_moved_when_configured() {
    let fixture = start_with_surplus_bridge(json!({"moveEndpoints": "atOnce"})).await;
    fixture.wait_deleted("alone-jvb-1").await;
    let commands = fixture.instances.commands("alone-jvb-1");
    assert!(commands.contains(&"move"), "{commands:?}");
    assert_eq!(fixture.instances.get("alone-jvb-0").unwrap().participants, 13);
    fixture.assert_settled_cleanly(&[]).await;
}

#[tokio::test(start_paused = true)]
async fn every_jicofo_gets_move_request_for_shared_bridge() {
    let kit = TestController::start().await;
    kit.create_password_secret("all", "xx").await;
    kit.apply_sample().await;
    let jvb = json!({"shared": true, "moveEndpoints": "atOnce", "strategy": {"type": "static", "replicas": 1}});
    kit.patch_sample(json!({"spec": {"shards": 2, "existingSecret": "all", "jibri": null, "jvb": jvb}})).await;
    let kit = kit.with_leader().await;
    kit.wait_ready(2).await;
    let serves_both = |pod: &Pod| pod.annotations().contains_key("apps.jit.si/serves");
    let first_shard_bridges =
        ListParams::default().labels("app.kubernetes.io/component=jvb,apps.jit.si/shard=jitsi-sample-0");
    let shared = async || {
        let [pod] = <[_; 1]>::try_from(kit.pods().list(&first_shard_bridges).await.ok()?.items).ok()?;
        (serves_both(&pod) && kit.instances.get(&pod.name_any()).is_some()).then(|| pod.name_any())
    };
    let bridge = kit.eventually("the bridge serves both shards", shared).await;
    kit.instances.set(&bridge, |one| one.participants = 4);
    tokio::time::sleep(MINUTE).await;
    let drain = json!({"metadata": {"annotations": {DRAIN_REQUESTED: "true"}}});
    kit.api().patch(&format!("v1/pods/{bridge}"), MERGE, &drain).await.ok();
    kit.eventually("both Jicofos receive a move request", async || kit.instances.move_requests().len() == 2).await;
}

/// A label protects a bridge from eviction while the bridge has participants or its participant count is unknown.
#[tokio::test(start_paused = true)]
async fn eviction_protection_follows_participant_count() {
    let fixture = ShardFixture::bridges(1, json!({})).await;
    let wait_for_protection = async |what: &str, protected: bool| {
        let is_protected =
            async || fixture.pod("alone-jvb-0").await.metadata.labels.unwrap().contains_key("apps.jit.si/protected");
        fixture.eventually(what, async || is_protected().await == protected).await;
    };
    wait_for_protection("an empty bridge is protected until it has been replaced", true).await;
    fixture.patch_jvb(json!({"scaling": {"enableLaunch": false}})).await;
    wait_for_protection("an empty bridge that cannot be replaced is unprotected", false).await;
    fixture.instances.set("alone-jvb-0", |bridge| bridge.participants = 1);
    wait_for_protection("a bridge with one participant is protected", true).await;
    fixture.instances.set("alone-jvb-0", |bridge| bridge.participants = 0);
    wait_for_protection("the bridge is unprotected again", false).await;
    fixture.instances.set("alone-jvb-0", |bridge| bridge.unresponsive = true);
    wait_for_protection("an unresponsive bridge is protected", true).await;
    let annotations = fixture.pod("alone-jvb-0").await.metadata.annotations.unwrap();
    assert_eq!(annotations["cluster-autoscaler.kubernetes.io/safe-to-evict"], "false");
}

/// Jigasi receives one shutdown request, waits for its calls to end, and exits.
#[tokio::test(start_paused = true)]
async fn jigasi_gets_one_shutdown_request_and_exits_after_last_call() {
    let fixture = ShardFixture::with_leader(json!({"jigasi": {"enabled": true, "strategy": {"replicas": 2}}})).await;
    fixture.wait_active(&["alone-jigasi-0", "alone-jigasi-1", "alone-jvb-0"]).await;
    let instances = &fixture.instances;
    instances.set("alone-jigasi-0", |jigasi| jigasi.participants = 1);
    instances.set("alone-jigasi-1", |jigasi| jigasi.participants = 3);
    fixture.wait_for_poll().await;
    fixture.patch_spec(json!({"jigasi": {"strategy": {"replicas": 1}}})).await;
    fixture.wait_for_state("alone-jigasi-0", "stopping").await;
    tokio::time::sleep(3 * MINUTE).await;
    assert_eq!(
        (instances.commands("alone-jigasi-0"), instances.commands("alone-jigasi-1")),
        (vec!["shutdown"], vec![]),
        "one request"
    );
    instances.set("alone-jigasi-0", |jigasi| jigasi.participants = 0);
    fixture.wait_deleted("alone-jigasi-0").await;
    // Disabling Jigasi removes the last instance too.
    instances.set("alone-jigasi-1", |jigasi| jigasi.participants = 0);
    fixture.patch_spec(json!({"jigasi": {"enabled": false}})).await;
    fixture.wait_deleted("alone-jigasi-1").await;
    fixture.assert_settled_cleanly(&[]).await;
}

/// A bridge that serves all shards of a Jitsi is reconciled even if one of those shards cannot be parsed.
#[tokio::test(start_paused = true)]
async fn malformed_shard_does_not_block_shared_bridges() {
    let fixture = ShardFixture::start(json!({"existingSecret": "all", "jvb": {"shared": true}})).await;
    let api = fixture.api();
    fixture.create_password_secret("all", "xx").await;
    let labels = json!({"apps.jit.si/jitsi": "meet"});
    api.patch("apps.jit.si/v1alpha1/jitsishards/alone", MERGE, &json!({"metadata": {"labels": labels}})).await.ok();
    let broken = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard",
        "metadata": {"name": "broken", "labels": labels},
        "spec": {"domain": "meet.example.org", "web": {"volumes": [{"name": "x", "configMap": "my-map"}]}}});
    api.post("apps.jit.si/v1alpha1/jitsishards", &broken).await.ok();
    let _controller = fixture.run("one").await;
    fixture.wait_active(&["alone-jvb-0"]).await;
    assert_eq!(fixture.pod("alone-jvb-0").await.metadata.annotations.unwrap()["apps.jit.si/serves"], "broken");
}
