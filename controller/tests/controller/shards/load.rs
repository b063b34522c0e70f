//! Autoscaling of shards by load.

use controller_api::{Phase, ShardState};
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::time::sleep;

use crate::support::{MINUTE, TestController};

/// Sets the number of conferences on the first shards. Each conference has three participants.
fn set_load(kit: &TestController, conferences: &[u64]) {
    for (ordinal, &number) in conferences.iter().enumerate() {
        kit.set_conferences(&format!("jitsi-sample-{ordinal}"), number);
    }
}

async fn shard_state(kit: &TestController, shard: &str) -> Option<ShardState> {
    kit.shards().get(shard).await.unwrap().status?.state
}

#[tokio::test(start_paused = true)]
async fn shards_scale_to_three_and_back_without_ending_conferences() {
    let kit = TestController::start().await;
    let first = kit.run("one").await;
    kit.apply_sample().await;
    let scaling = json!({"scalePeriod": "20s", "gracePeriod": "1m"});
    let autoscaling = json!({"maxShards": 4, "peoplePerShard": 30, "scaling": scaling});
    kit.patch_sample(json!({"spec": {"autoscaling": autoscaling, "drainDeadline": "1m", "jibri": null}})).await;
    kit.wait_ready(1).await;
    set_load(&kit, &[11]);
    kit.wait_ready(2).await;
    set_load(&kit, &[12, 11]);
    kit.wait_ready(3).await;

    let scale = Patch::Merge(json!({"spec": {"replicas": 2}}));
    let refused = kit.jitsis().patch_scale("jitsi-sample", &PatchParams::default(), &scale).await.unwrap_err();
    assert!(refused.to_string().contains("'autoscaling' decides the number of shards"), "{refused}");

    // The emptiest shard drains, and is reactivated when the load rises.
    set_load(&kit, &[2, 7, 6]);
    kit.wait_for_phase("jitsi-sample-0", Phase::Draining).await;
    first.kill();
    let _second = kit.run("two").await;
    set_load(&kit, &[2, 10, 10]);
    kit.wait_for_phase("jitsi-sample-0", Phase::Ready).await;
    kit.wait_ready(3).await;

    set_load(&kit, &[1, 3, 2]);
    kit.wait_for_phase("jitsi-sample-2", Phase::Draining).await;
    sleep(3 * MINUTE).await;
    for shard in ["jitsi-sample-0", "jitsi-sample-2"] {
        assert_eq!(shard_state(&kit, shard).await, Some(ShardState::Draining), "{shard} outlasts drainDeadline");
    }
    set_load(&kit, &[0, 3, 0]);
    kit.wait_ready(1).await;
    assert_eq!((shard_state(&kit, "jitsi-sample-1").await, kit.interrupted()), (Some(ShardState::Ready), vec![]));
    let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().autoscaling.unwrap();
    assert!(status.last_change.unwrap().ends_with("stress 0.300 < 0.9 for 4 periods: from 2 to 1"));

    kit.patch_sample(json!({"spec": {"autoscaling": null, "shards": 2}})).await;
    kit.wait_ready(2).await;
}

#[tokio::test(start_paused = true)]
async fn spare_shard_absorbs_burst_and_replaces_failed_shard() {
    let kit = TestController::sample().await;
    let never = json!({"scalePeriod": "1h"});
    let autoscaling = json!({"maxShards": 4, "spareShards": 1, "conferencesPerShard": 10, "scaling": never});
    kit.patch_sample(json!({"spec": {"autoscaling": autoscaling}})).await;
    kit.wait_for_phase("jitsi-sample-1", Phase::Spare).await;
    assert_eq!(shard_state(&kit, "jitsi-sample-1").await, Some(ShardState::Draining));

    set_load(&kit, &[13]);
    kit.wait_for_phase("jitsi-sample-1", Phase::Ready).await;
    kit.wait_for_phase("jitsi-sample-2", Phase::Spare).await;

    kit.conferences.set(kit.cluster.now(), "jitsi-sample-0", Err("no connection".to_owned()));
    kit.wait_for_phase("jitsi-sample-2", Phase::Ready).await;
    kit.eventually("the failed shard is marked down", async || {
        shard_state(&kit, "jitsi-sample-0").await == Some(ShardState::Down)
    })
    .await;
    set_load(&kit, &[0, 6, 7]);
    kit.wait_for_phase("jitsi-sample-0", Phase::Spare).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}
