//! Any replica knows where a room is, who is in it, and when and why it has moved.

use std::{fs, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::ctl::ctl_text;
use crate::{
    support::{
        Port, TestProxy,
        cluster::{ReplicaConfig, TestCluster},
        fixed, poll_until,
        proxy::rooms,
        relay::RelayState,
        stub, until,
    },
    upgrade::upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, Upgrades},
};

async fn explain(proxy: &TestProxy, room: &str) -> Value {
    proxy.json(&format!("/v1/explain?room={room}")).await
}

/// Waits until the room has exactly these moves, each written as `FROM TO CAUSE`.
async fn until_moves(proxy: &TestProxy, room: &str, expected: &[&str]) {
    let describe = |moved: &Value| ["from", "to", "cause"].map(|field| moved[field].as_str().unwrap()).join(" ");
    let moves = async || {
        let explanation = explain(proxy, room).await;
        explanation["moves"].as_array().expect("a history").iter().map(describe).collect::<Vec<_>>()
    };
    poll_until(&format!("{room} has the moves {expected:?}"), moves, |moves| moves == expected).await;
}

async fn until_event(proxy: &TestProxy, start: &str) -> Value {
    let find = |list: &Value| {
        let mut events = list["events"].as_array().unwrap().iter();
        events.find(|event| event["text"].as_str().unwrap().starts_with(start)).cloned()
    };
    find(&poll_until(start, async || proxy.json("/v1/events").await, |list| find(list).is_some()).await).unwrap()
}

async fn moves_counted(cluster: &TestCluster, cause: &str) -> f64 {
    cluster.sum("roompin_pins_moved_total", &format!("cause=\"{cause}\"")).await
}

async fn order(cluster: &TestCluster, shard: &str, order: &str, state: &str) {
    assert_eq!(cluster.proxy(0).admin_request("POST", &format!("/v1/shards/{shard}/{order}")).await.status, 200);
    for replica in &cluster.replicas {
        replica.proxy.until_state(shard, state).await;
    }
}

async fn until_pins(cluster: &TestCluster, count: usize) {
    for replica in &cluster.replicas {
        until(&format!("{count} pins"), async || replica.proxy.pins().await.len() == count).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_replica_knows_each_cause_and_one_counts_it() {
    let cluster = TestCluster::of(2, 3).await;
    let [first, second, third] = [0, 1, 2].map(|n| cluster.proxy(n));
    let mut expected = Vec::new();
    let mut until_known = async |moved| {
        expected.push(moved);
        for replica in &cluster.replicas {
            until_moves(&replica.proxy, "standup", &expected).await;
        }
    };

    first.put("standup", "s0").await;
    let before = Timestamp::now().as_millisecond();
    first.put("standup", "s1").await;
    let during = before - 1_000..Timestamp::now().as_millisecond() + 1_000;
    until_known("s0 s1 operator").await;

    let explanation = explain(second, "standup").await;
    assert!(during.contains(&explanation["moves"][0]["at_ms"].as_i64().unwrap()), "{explanation}");
    let key = explanation["key"].as_str().unwrap();
    let event = until_event(second, &format!("room {} moved from s0 to s1 (moved by an operator)", &key[..8])).await;
    assert_eq!((&event["about"], &event["room"]), (&json!("move"), &json!(key)));

    order(&cluster, "s1", "down", "down").await;
    assert_eq!(second.visit("standup").await, "s0");
    until_known("s1 s0 taken_down").await;

    order(&cluster, "s1", "ready", "ready").await;
    order(&cluster, "s0", "evacuate", "draining").await;
    until_pins(&cluster, 0).await;
    assert_eq!(third.visit("standup").await, "s1");
    until_known("s0 s1 evacuated").await;

    for cause in ["operator", "taken_down", "evacuated"] {
        assert_eq!(moves_counted(&cluster, cause).await, 1.0, "{cause}");
    }
    assert_eq!(cluster.sum("roompin_pins_moved_total", "").await, 3.0);

    let text = ctl_text(third.admin(), &["explain", "https://meet.example/Standup#config"]);
    assert!(text.contains("Z from s1 to s0 (an operator took the shard down)\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_of_a_failure_survives_the_replacement_of_all_replicas() {
    let mut cluster = TestCluster::of(2, 2).await;
    let names = rooms("room", 600);
    let mut placed = cluster.proxy(0).visit_all(&names).await;
    placed.retain(|_, shard| shard == "s1");
    let lost: Vec<_> = placed.into_keys().collect();
    until_pins(&cluster, names.len()).await;

    cluster.shards.pop().unwrap().stop().await;
    for replica in &cluster.replicas {
        replica.proxy.until_state("s1", "down").await;
    }
    let has_moved = async || cluster.proxy(0).get(&format!("/http-bind?room={}", lost[0])).await.status == 200;
    until("the grace period has ended", has_moved).await;
    tokio::join!(cluster.proxy(0).visit_all(&lost), cluster.proxy(1).visit_all(&lost));
    assert_eq!(moves_counted(&cluster, "shard_down").await, lost.len() as f64);

    for _ in 0..2 {
        let config = cluster.replica_config(cluster.mesh_addresses());
        cluster.launch(Port::reserve(), &config);
        cluster.replicas.last_mut().unwrap().proxy.ready().await;
        cluster.replicas.remove(0).proxy.process.terminate().await;
    }

    for room in &lost {
        until_moves(cluster.proxy(1), room, &["s1 s0 shard_down"]).await;
    }
    assert_eq!(cluster.sum("roompin_pins_moved_total", "").await, 0.0, "the new replicas have moved no room");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_outlasts_the_pin_and_a_crash_and_holds_no_name() {
    let (a, b) = (stub("a").await, stub("b").await);
    let more = "snapshot: {path: pins, interval: 1s}\nadmin: {address: \"@ADMIN@\", room_names: true}\n";
    let mut proxy = TestProxy::start(&format!("{}{NO_HEALTH_CHECKS}{more}", fixed([&a, &b]))).await;
    proxy.put("standup", "a").await;
    let _call = proxy.tunnel("standup").await;
    proxy.put("standup", "b").await;
    proxy.admin_request("DELETE", "/v1/rooms/standup").await;
    proxy.until_saved().await;

    proxy.restart().await;
    let explanation = explain(&proxy, "standup").await;
    assert!(explanation["pin"].is_null(), "{explanation}");
    let key = explanation["key"].as_str().unwrap();
    for room in ["standup", key, &key[..8]] {
        until_moves(&proxy, room, &["a b operator"]).await;
    }
    let stored = fs::read_to_string(proxy.file("pins.moves")).unwrap();
    assert!(stored.contains(key) && !stored.contains("standup"), "{stored}");

    proxy.process.kill();
    fs::write(proxy.file("pins.moves"), &stored[..stored.len() / 2]).unwrap();
    proxy.restart().await;
    until_moves(&proxy, "standup", &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_survives_an_upgrade_without_a_snapshot() {
    let (a, b) = (stub("a").await, stub("b").await);
    let config = format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}snapshot: off\n", fixed([&a, &b]));
    let proxy = TestProxy::start(&config).await;
    proxy.put("standup", "a").await;
    proxy.put("standup", "b").await;

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    until("the new process has the admin port", async || proxy.metric("roompin_pins_moved_total").await == 0.0).await;
    until_moves(&proxy, "standup", &["a b operator"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn participants_are_summed_over_the_replicas_and_a_reunion_is_a_move() {
    let mut cluster = TestCluster::new(2).await;
    let relays = cluster.start_pair_with_relays(|_, _| {}).await;
    let people = async |expected: Value| {
        let counts = async || {
            let explanation = explain(cluster.proxy(0), "retro").await;
            json!([explanation["participants"], explanation["silent_replicas"]])
        };
        poll_until("the participants and the silent replicas", counts, |counts| *counts == expected).await;
    };

    let mut calls = Vec::new();
    for n in [0, 1, 1] {
        calls.push(cluster.proxy(n).tunnel("retro").await);
    }
    people(json!([3, 0])).await;

    relays.iter().for_each(|relay| relay.set(RelayState::Broken));
    for replica in &cluster.replicas {
        replica.until_fully_meshed(1).await;
    }
    people(json!([1, 1])).await;
    let text = ctl_text(cluster.proxy(0).admin(), &["explain", "retro"]);
    assert!(text.contains("at least 1 participant; no count from 1 replica\n"), "{text}");

    for (n, other) in [(0, "s1"), (1, "s0")] {
        cluster.proxy(n).admin_request("POST", &format!("/v1/shards/{other}/drain")).await;
    }
    for n in [0, 1, 1] {
        calls.push(cluster.proxy(n).tunnel("standup").await);
    }

    relays.iter().for_each(|relay| relay.set(RelayState::Up));
    for replica in &cluster.replicas {
        until_moves(&replica.proxy, "standup", &["s0 s1 split"]).await;
        until_moves(&replica.proxy, "retro", &[]).await;
    }
    assert_eq!(moves_counted(&cluster, "split").await, 1.0);
}

/// The shard is ready until the second replica has noticed its failure too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn death_of_a_slow_shard_is_no_good_event() {
    let mut cluster = TestCluster::new(2).await;
    let probes = [
        "probes: {tcp: off, http: {path: /http-bind, interval: 2s, timeout: 2s, rise: 1, fall: 2}}\n",
        "probes: {http: off, tcp: {interval: 1s, timeout: 1s, rise: 1, fall: 30}}\n",
    ];
    cluster.start_replicas(2, |n, config: &mut ReplicaConfig| config.probes = probes[n]).await;

    let slow = cluster.shards.pop().unwrap();
    slow.set_delay(Duration::from_secs(3));
    cluster.proxy(0).until_state("s1", "draining").await;
    slow.stop().await;

    let event = until_event(cluster.proxy(0), "s1 changed from draining to ready: outvoted").await;
    assert_eq!(event["weight"], "warn");

    order(&cluster, "s0", "drain", "draining").await;
    order(&cluster, "s0", "ready", "ready").await;
    assert_eq!(until_event(cluster.proxy(0), "s0 changed from draining to ready").await["weight"], "good");
}
