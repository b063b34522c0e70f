//! Rollouts whose calls outlast the drain deadline.

use std::{cell::Cell, time::Duration};

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{call::Call, concurrent::exposure, site::Site};

/// Time for moving the rooms and deleting the shard after its deadline.
const REMOVAL_TIME: Duration = Duration::from_secs(60);

async fn patch(site: &Site, object: &str, spec: Value) {
    site.kubectl(&format!("patch {object} --type=merge -p '{}'", json!({"spec": spec}))).await;
}

/// Asserts that each call moves exactly once during the `rollout`, and to a shard with the new image.
async fn assert_one_move(calls: Vec<Call<'_>>, rollout: impl Future<Output = ()>) {
    let is_over = Cell::new(false);
    let rollout = async {
        rollout.await;
        is_over.set(true);
    };

    let (rooms, ()) = tokio::join!(join_all(calls.into_iter().map(|call| call.follow_moves(&is_over))), rollout);
    for invites in rooms {
        assert!(invites.iter().map(|invite| &invite.tag).eq(["1", "2"]), "{invites:?}");
    }
}

async fn wait_until_replaced(site: &Site, shards: usize) {
    let is_new = |shard: &&Value| shard["spec"]["image"]["tag"] == "2";
    site.wait_until(&format!("only {shards} old shard(s) to remain"), async || {
        site.shards().await.iter().filter(|shard| !is_new(shard)).count() <= shards
    })
    .await;
}

#[tokio::test]
async fn surge_replaces_four_busy_shards_in_one_deadline() {
    const DEADLINE: Duration = Duration::from_secs(150);
    let site = Site::install("surge", exposure("nodePort", 10_000)).await;
    patch(&site, "jitsi/meet", json!({"shards": 4, "maxSurge": "100%", "drainDeadline": "150s"})).await;
    site.wait_until_ready(4).await;

    let mut calls = Vec::new();
    for ordinal in 0..4 {
        calls.push(Call::start_on(&site, &format!("meet-{ordinal}")).await);
    }

    assert_one_move(calls, async {
        let started = Instant::now();
        patch(&site, "jitsi/meet", json!({"image": {"tag": "2"}})).await;
        site.wait_until("all old shards to drain at the same time", async || {
            site.shards().await.iter().filter(|shard| shard["spec"]["drain"] == true).count() == 4
        })
        .await;
        let start_time = started.elapsed();

        wait_until_replaced(&site, 0).await;
        let total = started.elapsed();
        site.log(&format!("the rollout took {total:.0?}, of which the new shards took {start_time:.0?} to start"));
        assert!(total < start_time + DEADLINE + REMOVAL_TIME);
        site.wait_until_ready(4).await;
    })
    .await;
}

#[tokio::test]
async fn surge_of_one_moves_no_room_to_the_other_outdated_shard() {
    let site = Site::install("evacuation", exposure("nodePort", 10_000)).await;
    let calls = join_all([(); 8].map(|()| Call::start(&site))).await;
    patch(&site, "jitsi/meet", json!({"shards": 2, "drainDeadline": "20s"})).await;
    site.wait_until_ready(2).await;
    // The busy shard drains first, and the other outdated shard is as empty as the new one.
    patch(&site, "jsh/meet-0", json!({"retire": true})).await;

    assert_one_move(calls, async {
        patch(&site, "jitsi/meet", json!({"image": {"tag": "2"}})).await;
        wait_until_replaced(&site, 1).await;
        wait_until_replaced(&site, 0).await;
        site.wait_until_ready(2).await;
    })
    .await;
}
