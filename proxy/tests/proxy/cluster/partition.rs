//! Invariant 2: recovery from a network partition with participants on both sides.

use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use tokio::time::{Instant, sleep_until};

use crate::support::{Tunnel, cluster::TestCluster, poll_until, relay::RelayState, until, with_scheduling_delay};

/// Number of rooms that participants join on both sides of the partition.
const ROOMS: usize = 24;
/// Number of participants on the larger side of a room.
const MAJORITY_SIZE: usize = 3;
/// Maximum time from the end of the partition until all pin tables agree. `REUNION_TIMEOUT` is the maximum time until
/// all tunnels are on the agreed shard.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(2);
const REUNION_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the duration of a partition. Set `ROOMPIN_CUT` to a number of seconds to override it.
fn cut_for(default: Duration) -> Duration {
    let seconds = std::env::var("ROOMPIN_CUT").ok().and_then(|seconds| seconds.parse().ok());
    seconds.map_or(default, Duration::from_secs)
}

fn after(healed: Timestamp, times: &[Timestamp]) -> Duration {
    let last = times.iter().max().expect("something was logged");
    Duration::try_from(last.duration_since(healed)).expect("the event is logged after the partition heals")
}

/// Joins participants to the same rooms on both sides, spread over the time until `until`. Each side has the majority
/// in half of the rooms.
async fn join_on_both_sides(cluster: &TestCluster, until: Instant) -> Vec<[Vec<Tunnel>; 2]> {
    let mut tunnels_by_room: Vec<[Vec<Tunnel>; 2]> = (0..ROOMS).map(|_| [Vec::new(), Vec::new()]).collect();
    let started = Instant::now();
    let joins = (ROOMS * MAJORITY_SIZE) as f64;
    let between = until.saturating_duration_since(started).mul_f64(0.9 / joins);
    for turn in 0..ROOMS * MAJORITY_SIZE {
        sleep_until(started + between.mul_f64(turn as f64)).await;
        let (room, round) = (turn % ROOMS, turn / ROOMS);
        for (n, side) in tunnels_by_room[room].iter_mut().enumerate() {
            if round == 0 || room % 2 == n {
                let mut tunnel = cluster.proxy(n).tunnel(&format!("room{room}")).await;
                assert_eq!(tunnel.shard_name().await, format!("s{n}"), "each side places the room on its own shard");
                side.push(tunnel);
            }
        }
    }
    tunnels_by_room
}

async fn assert_partition_heals(cut: RelayState, cut_for: Duration) {
    let mut cluster = TestCluster::new(2).await;
    let relays = cluster.start_pair_with_relays(|_, _| {}).await;
    let before = cluster.proxy(0).visit("before").await;
    let mut kept = cluster.proxy(1).tunnel("before").await;
    relays.iter().for_each(|relay| relay.set(cut));
    let started = Instant::now();
    for replica in &cluster.replicas {
        replica.until_fully_meshed(1).await;
    }
    // Drain a different shard on each side to force conflicting placements. With the same shards and similar load, both
    // sides would otherwise choose the same shard, and the test would check nothing.
    assert_eq!(cluster.proxy(0).admin_request("POST", "/v1/shards/s1/drain").await.status, 200);
    assert_eq!(cluster.proxy(1).admin_request("POST", "/v1/shards/s0/drain").await.status, 200);
    let mut tunnels_by_room = join_on_both_sides(&cluster, started + cut_for).await;
    sleep_until(started + cut_for).await;
    for n in 0..2 {
        let pins = cluster.proxy(n).pins().await;
        let split = pins.values().filter(|shard| **shard == format!("s{n}")).count();
        assert!(split >= ROOMS, "all rooms are split: {pins:?}");
    }

    let (healed, at) = (Timestamp::now(), Instant::now());
    relays.iter().for_each(|relay| relay.set(RelayState::Up));
    // Participants on the smaller side are disconnected, reconnect immediately, and reach the larger side's shard.
    let mut reconnects = Vec::new();
    for (room, sides) in tunnels_by_room.iter_mut().enumerate() {
        let (larger, smaller, cluster) = (room % 2, 1 - room % 2, &cluster);
        for mut tunnel in std::mem::take(&mut sides[smaller]) {
            reconnects.push(async move {
                let name = format!("room{room}");
                assert_eq!(tunnel.closed().await.0, Some(1012), "a tunnel of the smaller side of {name}");
                let mut reconnected = cluster.proxy(smaller).tunnel(&name).await;
                assert_eq!(reconnected.shard_name().await, format!("s{larger}"), "{name}");
                reconnected
            });
        }
    }
    let together = async {
        let reconnected = join_all(reconnects).await;
        (reconnected, at.elapsed())
    };
    let agreed = async {
        until("both agree", async || {
            let (one, two) = tokio::join!(cluster.proxy(0).pins(), cluster.proxy(1).pins());
            one == two && one.len() == ROOMS + 1
        })
        .await;
        at.elapsed()
    };
    let (((mut reconnected, together), reunion_delay), (agreed, agreement_delay)) =
        tokio::join!(with_scheduling_delay(together), with_scheduling_delay(agreed));

    // Do not count delays of a busy test machine against the replicas: use the timestamps in their logs, and allow for
    // the measured scheduling delay.
    let logged = async || {
        ["room pinned to two shards", "contested room settled", "closing tunnels to the room's previous shard"].map(
            |message| {
                let replicas = cluster.replicas.iter();
                replicas.flat_map(|replica| replica.proxy.process.logged_at(&[message])).collect::<Vec<_>>()
            },
        )
    };
    let all_were_split = |logged: &[Vec<Timestamp>; 3]| logged.iter().all(|times| times.len() >= ROOMS);
    let logged = poll_until("log lines for all rooms", logged, all_were_split).await;
    let [merged, settled, closed] = logged.map(|times| after(healed, &times));
    println!(
        "{cut:?} for {cut_for:?}: per the replicas' logs: conflicts detected {merged:?}, settled {settled:?}, \
         tunnels closed {closed:?} after healing; per the test: tables equal {agreed:?}, \
         participants reunited {together:?}, scheduling delays {agreement_delay:?} and {reunion_delay:?}"
    );
    assert!(merged.max(settled) <= AGREEMENT_TIMEOUT + agreement_delay, "{merged:?} {settled:?}");
    assert!(closed.max(together) <= REUNION_TIMEOUT + reunion_delay, "{closed:?} {together:?}");

    for (room, sides) in tunnels_by_room.iter_mut().enumerate() {
        let (larger, name) = (room % 2, format!("room{room}"));
        assert_eq!(sides[larger].len(), MAJORITY_SIZE);
        for tunnel in &mut sides[larger] {
            assert!(tunnel.is_open().await, "the larger side of {name} stays connected");
        }
        for n in 0..2 {
            assert_eq!(cluster.proxy(n).visit(&name).await, format!("s{larger}"), "{name}");
        }
    }
    for tunnel in &mut reconnected {
        assert!(tunnel.is_open().await, "no participant is disconnected twice");
    }
    assert!(kept.is_open().await, "a room pinned before the partition is unaffected");
    for n in 0..2 {
        assert_eq!(cluster.proxy(n).visit("before").await, before);
        for shard in ["s0", "s1"] {
            let both = |shard: &serde_json::Value| shard["operator"] == "draining";
            cluster.proxy(n).until_shard(shard, "drained on the other side", both).await;
        }
    }
    assert!(cluster.sum("roompin_conflicts_total", "").await >= ROOMS as f64);
}

/// Packets are silently dropped for 30 s.
#[tokio::test]
async fn partition_with_dropped_packets_heals() {
    assert_partition_heals(RelayState::Silent, cut_for(Duration::from_secs(30))).await;
}

/// The partition lasts long enough for the replicas to declare each other down and for redials to back off.
#[tokio::test]
async fn partition_with_closed_connections_heals() {
    assert_partition_heals(RelayState::Broken, cut_for(Duration::from_secs(7))).await;
}
