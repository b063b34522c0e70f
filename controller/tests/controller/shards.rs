//! The lifecycle of shards, from creation to deletion.

mod access;
mod api_faults;
mod availability;
mod capacity;
mod cordon;
mod defaults;
mod dial_in;
pub(crate) mod drift;
mod images;
mod keys;
mod load;
mod login;
mod module;
mod ownership;
mod permissions;
mod platform;
mod repair;
mod rollout;
mod route;
mod shard;
mod status;
mod verdict;
mod web_scaling;

use std::time::Duration;

use controller_api::Phase;
use kube::api::DeleteParams;
use serde_json::json;

use crate::support::{MINUTE, TestController};

/// Applies the published sample, checks that further reconciles write nothing, and deletes it.
#[tokio::test(start_paused = true)]
async fn sample_becomes_ready_stays_stable_and_is_fully_deleted() {
    let kit = TestController::start().await;
    let controller = kit.run("one").await;
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    kit.eventually("the shard's status has a conference count", async || {
        kit.shards().get("jitsi-sample-0").await.unwrap().status?.conferences
    })
    .await;
    kit.instances.set("jitsi-sample-0-jvb-0", |bridge| bridge.participants = 3);

    let before = kit.settled_versions().await;
    assert!(before.len() > 15, "{before:#?}");
    kit.clear_requests();
    tokio::time::sleep(20 * MINUTE).await;
    assert_eq!(kit.writes_by("one"), Vec::<String>::new(), "a steady state needs no writes");
    assert_eq!(kit.versions().await, before);
    // A restarted controller reconciles everything. It writes only the shard's status, because it has no load data yet.
    controller.end().await;
    let controller = kit.run("two").await;
    tokio::time::sleep(MINUTE).await;
    let mut writes = kit.writes_by("two");
    writes.retain(|write| !write.ends_with("/jitsishards/jitsi-sample-0/status"));
    assert_eq!(writes, Vec::<String>::new(), "a restart causes no other writes");

    kit.instances.set("jitsi-sample-0-jvb-0", |bridge| bridge.participants = 0);
    kit.jitsis().delete("jitsi-sample", &DeleteParams::foreground()).await.unwrap();
    kit.eventually("all objects are deleted", async || {
        let left = kit.versions().await;
        if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
    })
    .await;
    controller.end().await;
}

/// Scales `shards` from 1 to 3 to 2 while conferences are running.
#[tokio::test(start_paused = true)]
async fn shard_is_deleted_only_after_last_conference_ends() {
    let kit = TestController::sample().await;
    kit.scale(3).await;
    kit.wait_ready(3).await;

    // The emptiest shard drains.
    (0..3).for_each(|n| kit.set_conferences(&format!("jitsi-sample-{n}"), 4 - n));
    tokio::time::sleep(MINUTE).await;
    kit.scale(2).await;
    kit.wait_for_phase("jitsi-sample-2", Phase::Draining).await;
    tokio::time::sleep(10 * MINUTE).await;
    let shard = kit.shards().get("jitsi-sample-2").await.unwrap();
    let status = shard.status.unwrap();
    assert!(shard.metadata.deletion_timestamp.is_none());
    assert!(status.waiting_for.as_ref().unwrap().contains("2 conferences to end"), "{status:?}");
    // A shard whose Jicofo does not respond must not be treated as empty.
    kit.conferences.set(kit.cluster.now(), "jitsi-sample-2", Err("request timed out".to_owned()));
    tokio::time::sleep(3 * MINUTE).await;
    assert!(kit.shards().get("jitsi-sample-2").await.is_ok());
    // Cancel the drain, then start it again.
    kit.set_conferences("jitsi-sample-2", 1);
    kit.scale(3).await;
    kit.wait_ready(3).await;
    kit.scale(2).await;
    kit.wait_for_phase("jitsi-sample-2", Phase::Draining).await;
    kit.set_conferences("jitsi-sample-2", 0);
    kit.wait_deleted("jitsi-sample-2").await;
    kit.wait_ready(2).await;
    assert!(!kit.event_reasons().await.contains(&"DrainDeadlineExceeded".to_owned()));
    assert_eq!(kit.interrupted(), Vec::<String>::new(), "no shard was deleted while in use");
}

/// After the drain deadline the shard is deleted, and an event reports the interrupted conferences.
#[tokio::test(start_paused = true)]
async fn drain_deadline_deletes_shard_and_emits_event() {
    let kit = TestController::sample().await;
    kit.patch_sample(json!({"spec": {"drainDeadline": "12m", "shards": 2}})).await;
    kit.wait_ready(2).await;
    kit.set_conferences("jitsi-sample-1", 5);
    kit.shards().delete("jitsi-sample-1", &DeleteParams::default()).await.unwrap();
    tokio::time::sleep(11 * MINUTE).await;
    let status = kit.shards().get("jitsi-sample-1").await.unwrap().status.unwrap();
    assert_eq!(status.phase, Some(Phase::Draining));
    kit.eventually("an event names the conferences", async || {
        kit.events().await.into_iter().any(|event| {
            event.reason.as_deref() == Some("DrainDeadlineExceeded")
                && event.note.is_some_and(|note| note.contains("5 conferences"))
        })
    })
    .await;
    // The Jitsi still needs two shards, so a replacement is created.
    kit.wait_ready(2).await;
    assert_eq!(kit.interrupted(), ["jitsi-sample-1"], "only the shard in the event was interrupted");
}

#[tokio::test(start_paused = true)]
async fn overdue_shard_is_kept_for_a_limited_time_while_its_rooms_move() {
    let kit = TestController::sample().await;
    kit.patch_sample(json!({"spec": {"drainDeadline": "1m", "shards": 3}})).await;
    kit.wait_ready(3).await;
    for n in 0..3 {
        kit.set_conferences(&format!("jitsi-sample-{n}"), 5 - n);
    }
    tokio::time::sleep(MINUTE).await;
    kit.conferences.set_evacuation_response(Err("no connection".into()));
    kit.scale(1).await;
    kit.eventually("the evacuation starts", async || kit.event_reasons().await.contains(&"Evacuating".to_owned()))
        .await;
    kit.conferences.set_evacuation_response(Ok(true));
    tokio::time::sleep(MINUTE).await;
    kit.set_conferences("jitsi-sample-2", 0);
    kit.wait_deleted("jitsi-sample-2").await;
    kit.wait_deleted("jitsi-sample-1").await;
    assert_eq!(kit.interrupted(), ["jitsi-sample-1"], "only the shard whose rooms never moved");

    let mut events = kit.events().await;
    events.retain(|event| event.reason.as_deref() == Some("Evacuating"));
    assert!(events.iter().all(|event| event.series.is_none()), "the event is not repeated: {events:?}");
}

#[tokio::test(start_paused = true)]
async fn shortened_deadline_applies_to_a_shard_that_is_being_replaced() {
    let kit = TestController::sample().await;
    kit.set_conferences("jitsi-sample-0", 1);
    kit.patch_sample(json!({"spec": {"image": {"tag": "stable-99999"}}})).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Draining).await;
    kit.patch_sample(json!({"spec": {"drainDeadline": "1m"}})).await;
    kit.wait_deleted("jitsi-sample-0").await;
    kit.wait_ready(1).await;
}

#[tokio::test(start_paused = true)]
async fn empty_shard_does_not_wait_for_its_pins_to_expire() {
    let kit = TestController::sample().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    kit.conferences.set_idle_pins(3);
    tokio::time::sleep(MINUTE).await;
    kit.scale(1).await;
    kit.wait_deleted("jitsi-sample-1").await;
    assert!(!kit.event_reasons().await.contains(&"DrainDeadlineExceeded".to_owned()));
}

/// Of two replicas, only the leader writes. The standby takes over when the leader crashes.
#[tokio::test(start_paused = true)]
async fn standby_replica_writes_nothing() {
    let kit = TestController::start().await;
    let (first, second) = (kit.run_elected("first").await, kit.run_elected("second").await);
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    let writers = |kit: &TestController| {
        ["first", "second"].map(|user| kit.writes_by(user).iter().filter(|what| !what.contains("leases")).count() > 0)
    };
    let leader = kit.leader().await.unwrap();
    let leads = ["first", "second"].map(|user| user == leader);
    assert!(leads[0] != leads[1], "{leader}");
    assert_eq!(writers(&kit), leads, "{leader} leads");
    let (dying, other) = if leads[0] { (first, second) } else { (second, first) };
    dying.kill();
    tokio::time::sleep(Duration::from_secs(20)).await;
    // Clear the log only now, because a request that the leader had queued is still sent after it is killed.
    kit.clear_requests();
    kit.scale(2).await;
    kit.wait_ready(2).await;
    assert_eq!(kit.leader().await.unwrap(), if leads[0] { "second" } else { "first" });
    assert_eq!(writers(&kit), [!leads[0], !leads[1]]);
    other.end().await;
}

/// Regions are assigned in the order of `shardRegions`, even when all shards are created at once.
#[tokio::test(start_paused = true)]
async fn new_shards_are_assigned_to_regions_in_order() {
    let kit = TestController::start().await;
    kit.apply_sample().await;
    // With `podIP`, several shards fit on one node.
    let spec = json!({"shardRegions": ["eu", "us"], "shards": 4, "jvb": {"exposure": "podIP"}});
    kit.patch_sample(json!({"spec": spec})).await;
    let _controller = kit.run("one").await;
    kit.wait_ready(4).await;
    for (number, region) in ["eu", "us", "eu", "us"].into_iter().enumerate() {
        let shard = kit.shards().get(&format!("jitsi-sample-{number}")).await.unwrap();
        assert_eq!(shard.spec.template.region.as_deref(), Some(region), "{number}");
    }
}
