//! Crashes the controller after each of its writes, and checks that a successor reaches the same final state. No call
//! is interrupted, no command is sent twice, and nothing is left half done.
//!
//! By default a few crash points of each scenario are tested. `ROOMPIN_CRASH_EVERY=n` tests every n-th point (1 for
//! all), and `ROOMPIN_CRASH_POINT=n` tests a single one.

use std::{
    collections::BTreeMap,
    ops::Deref,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use controller_api::{Jitsi, JitsiShard};
use controller_objects::build::Kinds;
use kube::api::ApiResource;
use serde_json::{Value, json};

use crate::{
    recorders::kit::RecorderFixture,
    support::{MINUTE, TestController, block_on, groups::ShardFixture},
};

type State = BTreeMap<String, String>;

/// A sequence of steps that one controller, or several in succession, must complete.
trait Scenario: Sync {
    type Fixture: Deref<Target = TestController>;

    /// Sets up the initial state, before writes are counted.
    async fn set_up(&self) -> Self::Fixture;

    /// Runs one step, and returns whether another follows.
    async fn step(&self, fixture: &Self::Fixture, number: u32) -> bool;

    /// Runs the remaining steps, starting with the unfinished one.
    async fn resume(&self, fixture: &Self::Fixture, done: &AtomicU32) {
        while self.step(fixture, done.load(Relaxed)).await {
            done.fetch_add(1, Relaxed);
        }
    }

    /// Returns the part of the final state that must be equal in all runs of the scenario.
    async fn final_state(&self, fixture: &Self::Fixture) -> State;
}

/// Runs the scenario without a crash, and returns the final state and the number of writes.
async fn run_without_crash<S: Scenario>(scenario: &S) -> (State, u32) {
    let fixture = scenario.set_up().await;
    fixture.clear_requests();
    let controller = fixture.run("one").await;
    scenario.resume(&fixture, &AtomicU32::new(0)).await;
    let writes = fixture.crash_point_count("one");
    let end = scenario.final_state(&fixture).await;
    controller.end().await;
    (end, writes)
}

/// Runs the scenario and crashes the controller once, after `writes` writes. The response to the last write is either
/// delivered or lost. Returns whether the crash happened, and the final state.
async fn run_with_crash<S: Scenario>(scenario: &S, writes: u32, deliver_response: bool) -> (bool, State) {
    let fixture = scenario.set_up().await;
    fixture.faults().crash_after_writes("crashing", writes, deliver_response);
    let crashing = fixture.run("crashing").await;
    let stage = AtomicU32::new(0);
    let crashed = tokio::select! {
        biased;
        () = fixture.faults().wait_for_crash("crashing") => true,
        () = scenario.resume(&fixture, &stage) => false,
    };
    crashing.kill();
    let next = fixture.run("next").await;
    scenario.resume(&fixture, &stage).await;
    let end = scenario.final_state(&fixture).await;
    next.end().await;
    (crashed, end)
}

/// Asserts that two final states are equal, and names the objects that differ.
fn assert_same(one: &State, other: &State, when: &str) {
    let names: Vec<_> = one.keys().chain(other.keys()).filter(|name| one.get(*name) != other.get(*name)).collect();
    let pair = names.first().map(|name| (one.get(*name), other.get(*name)));
    assert!(names.is_empty(), "{when}, these objects differ: {names:?}: {pair:#?}");
}

/// Crashes the controller at about `default_points` points, spread evenly over the scenario.
fn check_crash_points<S: Scenario>(scenario: &S, default_points: u32) {
    let number = |variable| std::env::var(variable).ok().and_then(|text| text.parse::<u32>().ok());
    let (end, writes) = block_on(run_without_crash(scenario));
    let every = number("ROOMPIN_CRASH_EVERY").unwrap_or(writes / default_points).max(1);
    let points: Vec<u32> = match number("ROOMPIN_CRASH_POINT") {
        Some(one) => vec![one],
        None => (0..writes).step_by(every as usize).collect(),
    };
    let crashes = testkit::each_crash_point(&points, |&after| {
        let deliver_response = after / every % 2 == 0;
        let (crashed, state) = block_on(run_with_crash(scenario, after, deliver_response));
        assert_same(&end, &state, &format!("crash after {after} writes, response delivered: {deliver_response}"));
        crashed
    });
    println!("{writes} writes without a crash; crashed at {crashes} of {points:?}");
    // Retries and timing vary the number of writes slightly, so the last crash point may not be reached.
    assert!(crashes > 0 && crashes + 1 >= points.len(), "{crashes} of {points:?}");
}

/// Scales from one shard to two, and back to one after the second shard's conference ends.
struct ShardScaling;

impl Scenario for ShardScaling {
    type Fixture = RecorderFixture;

    async fn set_up(&self) -> RecorderFixture {
        let fixture = RecorderFixture::start().await;
        fixture.apply_sample().await;
        fixture
    }

    async fn step(&self, fixture: &RecorderFixture, number: u32) -> bool {
        match number {
            0 => fixture.wait_ready(1).await,
            1 => {
                // The emptier shard drains.
                fixture.set_conferences("jitsi-sample-0", 2);
                tokio::time::sleep(MINUTE).await;
                fixture.scale(2).await;
                fixture.wait_ready(2).await;
            }
            2 => {
                fixture.set_conferences("jitsi-sample-1", 1);
                fixture.scale(1).await;
                tokio::time::sleep(Duration::from_secs(20)).await;
            }
            _ => {
                fixture.set_conferences("jitsi-sample-1", 0);
                fixture.wait_deleted("jitsi-sample-1").await;
                fixture.wait_ready(1).await;
            }
        }
        number < 3
    }

    async fn final_state(&self, fixture: &RecorderFixture) -> State {
        assert!(fixture.interrupted().is_empty(), "{:?}", fixture.interrupted());
        normalized_objects(fixture).await
    }
}

/// Returns all managed objects, without versions, timestamps, addresses and passwords.
async fn normalized_objects(kit: &TestController) -> State {
    tokio::time::sleep(MINUTE).await;
    kit.eventually("the garbage collector has deleted the second shard's objects", async || {
        !kit.versions().await.keys().any(|name| name.contains("jitsi-sample-1"))
    })
    .await;
    let kinds = controller_objects::kinds::owned_kinds(Kinds::default());
    let mut all = State::new();
    for name in kit.versions().await.into_keys() {
        let (kind, object) = name.split_once('/').unwrap();
        let resource = match kind {
            "Jitsi" => ApiResource::erase::<Jitsi>(&()),
            "JitsiShard" => ApiResource::erase::<JitsiShard>(&()),
            _ => ApiResource::from_gvk(kinds.iter().find(|gvk| gvk.kind == kind).unwrap()),
        };
        let path = format!("{}/{}/{object}", resource.api_version, resource.plural);
        let mut object = kit.api().get(&path).await.ok();
        strip(&mut object);
        if kind == "Secret" {
            let keys: Vec<_> = object["data"].as_object().unwrap().keys().cloned().collect();
            object["data"] = json!(keys);
        }
        all.insert(name, object.to_string().replace(kit.namespace(), "NAMESPACE"));
    }
    all
}

/// Removes the fields that differ between runs.
fn strip(value: &mut Value) {
    const VOLATILE_FIELDS: [&str; 13] = [
        "uid",
        "resourceVersion",
        "creationTimestamp",
        "managedFields",
        "generation",
        "status",
        "clusterIP",
        "clusterIPs",
        "nodePort",
        "healthCheckNodePort",
        "apps.jit.si/applied",
        "apps.jit.si/shard-created",
        "deployment.kubernetes.io/revision",
    ];
    match value {
        Value::Object(map) => {
            map.retain(|key, _| !VOLATILE_FIELDS.contains(&key.as_str()) && !key.ends_with("checksum"));
            map.values_mut().for_each(strip);
        }
        Value::Array(list) => list.iter_mut().for_each(strip),
        _ => {}
    }
}

#[test]
fn shard_scaling_survives_controller_crash() {
    check_crash_points(&ShardScaling, 5);
}

/// Every controller crashes after a few writes, and the final state is still reached.
#[test]
fn shard_scaling_survives_repeated_crashes() {
    const WRITES_PER_RUN: u32 = 8;
    let (end, _) = block_on(run_without_crash(&ShardScaling));
    let (restarts, state) = block_on(async {
        let fixture = ShardScaling.set_up().await;
        let (stage, mut restarts) = (AtomicU32::new(0), 0);
        let mut scenario = Box::pin(ShardScaling.resume(&fixture, &stage));
        loop {
            let user = format!("crashing-{restarts}");
            fixture.faults().crash_after_writes(&user, WRITES_PER_RUN, restarts % 2 == 0);
            let crashing = fixture.run(&user).await;
            let done = tokio::select! {
                biased;
                () = fixture.faults().wait_for_crash(&user) => false,
                () = &mut scenario => true,
            };
            crashing.kill();
            if done {
                break;
            }
            restarts += 1;
            assert!(restarts < 500, "no progress after 500 crashes");
        }
        drop(scenario);
        (restarts, ShardScaling.final_state(&fixture).await)
    });
    assert_same(&end, &state, &format!("after {restarts} crashes, each after {WRITES_PER_RUN} writes"));
    assert!(restarts > 10, "{restarts}");
}

/// One of two bridges drains while in use, is reactivated, drains again, and is deleted after its participants leave.
struct BridgeDrain;

impl Scenario for BridgeDrain {
    type Fixture = ShardFixture;

    async fn set_up(&self) -> ShardFixture {
        ShardFixture::start(json!({"jvb": {"strategy": {"replicas": 2}}})).await
    }

    async fn step(&self, fixture: &ShardFixture, number: u32) -> bool {
        let scale_to = |number: u32| fixture.patch_jvb(json!({"strategy": {"replicas": number}}));
        match number {
            0 => {
                fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;
                fixture.instances.set("alone-jvb-0", |one| one.participants = 9);
                fixture.instances.set("alone-jvb-1", |one| one.participants = 2);
                // Scale down only after the bridges have been polled, so that the current leader knows their load.
                fixture.wait_for_poll().await;
                scale_to(1).await;
            }
            1 => {
                fixture.wait_for_state("alone-jvb-1", "draining").await;
                scale_to(2).await;
            }
            2 => {
                fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;
                scale_to(1).await;
            }
            3 => {
                fixture.wait_for_state("alone-jvb-1", "draining").await;
                tokio::time::sleep(MINUTE).await;
                fixture.instances.set("alone-jvb-1", |one| one.participants = 0);
            }
            _ => {
                fixture.wait_deleted("alone-jvb-1").await;
                fixture.wait_active(&["alone-jvb-0"]).await;
            }
        }
        number < 4
    }

    async fn final_state(&self, fixture: &ShardFixture) -> State {
        // Let any remaining work finish.
        tokio::time::sleep(2 * MINUTE).await;
        assert!(fixture.interrupted().is_empty(), "{:?}", fixture.interrupted());
        assert_eq!(fixture.still_draining().await, Vec::<String>::new(), "still draining");
        // A command is not repeated even if its sender crashed before seeing the result, because the bridge's reported
        // state shows that the command was applied.
        let commands = ["alone-jvb-0", "alone-jvb-1"].map(|pod| fixture.instances.commands(pod).join(" "));
        assert_eq!(commands, ["", "drain undrain drain shutdown"], "the emptier bridge gets each command once");
        State::new()
    }
}

#[test]
fn bridge_drain_survives_controller_crash() {
    check_crash_points(&BridgeDrain, 5);
}

/// A recorder starts and begins a recording, a new spare replaces it, and it is deleted when the recording ends.
struct RecorderLifecycle {
    /// Whether the recorder's webhook reports are delivered to the controller.
    reports: bool,
}

impl Scenario for RecorderLifecycle {
    type Fixture = RecorderFixture;

    async fn set_up(&self) -> RecorderFixture {
        let fixture = RecorderFixture::start().await;
        if !self.reports {
            fixture.jibris.lose_reports();
        }
        // Create everything else first, so that only writes for recorders are counted.
        let first = fixture.run("first").await;
        fixture.apply_shard(json!({"enabled": true, "replicas": 0})).await;
        tokio::time::sleep(3 * MINUTE).await;
        first.end().await;
        fixture.apply_shard(json!({"enabled": true, "replicas": 1})).await;
        fixture
    }

    async fn step(&self, fixture: &RecorderFixture, number: u32) -> bool {
        match number {
            0 => {
                fixture.wait_for_states("idle").await;
                fixture.start_recording().await;
            }
            1 => {
                fixture.wait_for_states("busy idle").await;
                tokio::time::sleep(MINUTE).await;
                let labels = fixture.recorder_labels().await;
                fixture.finish_recording(labels.iter().find(|(_, label)| *label == "busy").unwrap().0);
            }
            _ => {
                fixture.wait_for_states("idle").await;
                tokio::time::sleep(MINUTE).await;
                fixture.wait_for_states("idle").await;
            }
        }
        number < 2
    }

    async fn final_state(&self, fixture: &RecorderFixture) -> State {
        assert!(fixture.interrupted().is_empty(), "{:?}", fixture.interrupted());
        fixture.recorder_labels().await
    }
}

#[test]
fn recorder_lifecycle_survives_controller_crash() {
    for reports in [true, false] {
        check_crash_points(&RecorderLifecycle { reports }, 3);
    }
}
