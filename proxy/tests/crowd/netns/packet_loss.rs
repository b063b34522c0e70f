//! Packet loss and delay between replicas that all keep running.

use std::time::Duration;

use testkit::netns::netem::Impairment;

use super::fixture::{NetnsCluster, with_netns_cluster};
use crate::support::clients::Placements;

/// A lossy link between two sites.
const LOSSY_LINK: Impairment =
    Impairment { loss: 0.05, delay: Duration::from_millis(20), jitter: Duration::from_millis(10) };

/// Returns the test duration. Set `ROOMPIN_WEATHER` to a number of seconds to override it.
fn test_duration() -> Duration {
    let seconds = std::env::var("ROOMPIN_WEATHER").ok().and_then(|seconds| seconds.parse().ok());
    Duration::from_secs(seconds.unwrap_or(15))
}

/// Runs traffic over the lossy link and returns the number of unconfirmed placements per room.
async fn run_on_lossy_link(fixture: NetnsCluster, may_split: impl Fn(usize) -> usize) -> f64 {
    for station in 0..3 {
        fixture.network.set(station, LOSSY_LINK).unwrap();
    }
    println!("{LOSSY_LINK}");
    let placements = Placements::default();
    fixture.run_traffic("room", test_duration(), &placements).await;
    if let Some(counts) = fixture.network.counts() {
        assert!(counts.lost * 100 > counts.sent * 3, "too few packets were lost: {counts:?}");
    }
    assert!(placements.rooms() > 100, "{}", placements.rooms());
    fixture.assert_invariants(&placements, may_split(placements.rooms())).await;
    let unconfirmed = fixture.cluster.sum("roompin_claims_unconfirmed_total", "").await;
    unconfirmed / placements.rooms() as f64
}

/// A round trip takes 40 ms, and a lost packet adds 200 ms. Placements are still confirmed, and no replica is declared
/// dead.
#[test]
fn packet_loss_only_delays_claims() {
    with_netns_cluster(3, "", async |fixture| {
        let unconfirmed = run_on_lossy_link(fixture, |_| 0).await;
        println!("{unconfirmed:.2} unconfirmed placements per room");
        assert!(unconfirmed < 0.25, "{unconfirmed}");
    });
}

/// With a claim timeout that is too short for the link, nearly every placement is made by one replica alone, and two
/// replicas occasionally disagree.
#[test]
fn packet_loss_with_short_claim_timeout_splits_few_rooms() {
    with_netns_cluster(3, "claim_timeout: 150ms, ", async |fixture| {
        let unconfirmed = run_on_lossy_link(fixture, |rooms| rooms / 100).await;
        println!("{unconfirmed:.2} unconfirmed placements per room");
    });
}

/// Latency suddenly rises to intercontinental levels, as after a route change.
#[test]
fn high_latency_does_not_mark_replicas_dead() {
    with_netns_cluster(3, "claim_timeout: 5s, ", async |fixture| {
        let far = Impairment { loss: 0.0, delay: Duration::from_millis(200), jitter: Duration::from_millis(10) };
        for station in 0..3 {
            fixture.network.set(station, far).unwrap();
        }
        let placements = Placements::default();
        fixture.run_traffic("room", test_duration(), &placements).await;
        fixture.assert_invariants(&placements, 0).await;
    });
}
