//! End-to-end autoscaling of a bridge group: participants change the bridges' reported load, and the controller creates
//! or deletes pods in response.

use controller_api::{GroupKind, GroupStatus, Phase};
use controller_rest::{
    audit::{Entry, Item},
    metrics::GroupSample,
};
use jiff::Timestamp;
use serde_json::json;

use crate::support::{MINUTE, RunningController, groups::ShardFixture};

async fn wait_for_desired(fixture: &ShardFixture, number: i32) -> GroupStatus {
    fixture
        .eventually(&format!("the desired count is {number}"), async || {
            let group = fixture.group(GroupKind::Jvb).await.ok_or("the status has no group yet")?;
            if group.desired == number { Ok(group) } else { Err(format!("{group:?}")) }
        })
        .await
}

/// A sustained high stress level adds a bridge. When the level drops, the bridge with fewer participants is drained,
/// and is deleted once it is empty.
#[tokio::test(start_paused = true)]
async fn bridges_scale_up_under_load_and_down_afterwards() {
    let scaling = json!({"scalePeriod": "20s", "scaleUpThreshold": 0.6, "scaleDownThreshold": 0.3, "scaleUpPeriodsCount": 2,
        "scaleDownPeriodsCount": 3, "gracePeriod": "1m"});
    let strategy = json!({"type": "autoscaled", "replicas": 1, "maxReplicas": 3});
    let jvb = json!({"strategy": strategy, "scalingRule": "fixedSteps", "scaling": scaling});
    let fixture = ShardFixture::start(json!({"jvb": jvb})).await;
    let controller = fixture.run("one").await;
    fixture.wait_active(&["alone-jvb-0"]).await;
    let bridges = &fixture.instances;

    // Participants join and raise the stress level.
    bridges.set("alone-jvb-0", |instance| (instance.participants, instance.stress) = (70, 0.7));
    let up = wait_for_desired(&fixture, 2).await;
    assert!(up.grace_until.is_some(), "{up:?}");
    fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;
    // The load is spread over both bridges and stays between the thresholds, so nothing changes.
    bridges.set("alone-jvb-0", |instance| (instance.participants, instance.stress) = (40, 0.4));
    bridges.set("alone-jvb-1", |instance| (instance.participants, instance.stress) = (30, 0.4));
    tokio::time::sleep(5 * MINUTE).await;
    fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;
    // Most participants leave. The rest fit easily on one bridge.
    bridges.set("alone-jvb-0", |instance| (instance.participants, instance.stress) = (2, 0.05));
    bridges.set("alone-jvb-1", |instance| (instance.participants, instance.stress) = (8, 0.1));
    wait_for_desired(&fixture, 1).await;
    fixture.wait_for_state("alone-jvb-0", "draining").await;
    tokio::time::sleep(MINUTE).await;
    assert_eq!(
        (bridges.commands("alone-jvb-0"), bridges.commands("alone-jvb-1")),
        (vec!["drain"], vec![]),
        "a bridge with participants must not be shut down"
    );
    bridges.set("alone-jvb-0", |instance| instance.participants = 0);
    fixture.wait_deleted("alone-jvb-0").await;
    assert_eq!(bridges.commands("alone-jvb-0"), ["drain", "shutdown"]);
    fixture.wait_active(&["alone-jvb-1"]).await;
    fixture
        .assert_settled_cleanly(&["ScaledUp", "BridgeCreated", "ScaledDown", "BridgeDraining", "BridgeDrained"])
        .await;

    // Every step appears in the audit log and in the leader's metrics.
    let summaries = fixture
        .eventually("the deletion is in the audit log", async || {
            let items = controller_kubernetes::audit::items(&fixture.client(), &fixture.shard().await, GroupKind::Jvb)
                .await
                .unwrap();
            let has_ended = items.iter().any(|item| matches!(item.entry, Entry::Ended { .. }));
            let summaries: Vec<_> = items.into_iter().map(|item| summarize(item.entry)).collect();
            if has_ended { Ok(summaries) } else { Err(format!("{summaries:?}")) }
        })
        .await;
    let expected =
        ["+alone-jvb-0", "up 1-2: stress", "+alone-jvb-1", "down 2-1: stress", "!alone-jvb-0", "-alone-jvb-0"];
    assert!(
        summaries.len() == 6
            && summaries.iter().zip(expected).all(|(summaries, expected)| summaries.starts_with(expected)),
        "{summaries:?}"
    );
    let counter = ["launched", "retired"].map(|name| counter(&fixture, &controller, name));
    assert_eq!(counter, [Some(2), Some(1)]);
}

/// A period of the scaling schedule starts and is then removed from the spec. Each transition is counted once.
#[tokio::test(start_paused = true)]
async fn schedule_transition_is_counted_once() {
    let period = json!({"name": "always", "dayOfWeek": [0, 1, 2, 3, 4, 5, 6], "startHour": 0, "endHour": 0,
        "scalingOptions": {"minDesired": 2}});
    let scaling = json!({"scheduledScaling": {"enabled": true, "periods": [period]}});
    let strategy = json!({"type": "autoscaled", "replicas": 1, "maxReplicas": 3});
    let fixture = ShardFixture::start(json!({"jvb": {"strategy": strategy, "scaling": scaling}})).await;
    let controller = fixture.run("one").await;
    fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;
    tokio::time::sleep(3 * MINUTE).await;
    assert_eq!(fixture.group(GroupKind::Jvb).await.unwrap().period.as_deref(), Some("always"));
    assert_eq!(counter(&fixture, &controller, "schedule_edges"), Some(1));
    fixture.patch_jvb(json!({"scaling": {"scheduledScaling": null}})).await;
    fixture
        .eventually("the period is over", async || {
            fixture.group(GroupKind::Jvb).await.is_some_and(|group| group.period.is_none())
        })
        .await;
    tokio::time::sleep(MINUTE).await;
    assert_eq!(counter(&fixture, &controller, "schedule_edges"), Some(2));
}

/// Returns the value of one of the controller's counters for the bridge group.
fn counter(fixture: &ShardFixture, controller: &RunningController, name: &str) -> Option<u64> {
    let group = GroupSample {
        namespace: fixture.namespace().to_owned(),
        shard: "alone".to_owned(),
        kind: GroupKind::Jvb,
        name: "alone-jvb".to_owned(),
        min: 1,
        max: 3,
        status: GroupStatus::default(),
        periods: Vec::new(),
    };
    controller.metrics.know_groups(move || (vec![group.clone()], Default::default()));
    let (text, family) = (controller.metrics.text(), format!("roompin_controller_group_{name}_total{{"));
    text.lines().find(|line| line.starts_with(&family))?.rsplit(' ').next()?.parse().ok()
}

/// Summarises an audit entry: the direction and reason of a scaling step, or `+` for launched, `!` for retired and `-`
/// for ended instances.
pub(crate) fn summarize(entry: Entry) -> String {
    match entry {
        Entry::Scaled { by, from, to, why, .. } => format!("{by} {from}-{to}: {why}"),
        Entry::Launched { instances, .. } => format!("+{}", instances.join(" ")),
        Entry::Retired { instances, .. } => format!("!{}", instances.join(" ")),
        Entry::Ended { instances } => format!("-{}", instances.join(" ")),
        other => format!("{other:?}"),
    }
}

/// A suspended shard keeps its existing objects unchanged and gets no new ones.
#[tokio::test(start_paused = true)]
async fn suspended_shard_is_not_modified() {
    let fixture = ShardFixture::with_leader(json!({"suspend": true, "jvb": {"strategy": {"replicas": 1}}})).await;
    fixture.wait_for_phase("alone", Phase::Paused).await;
    tokio::time::sleep(3 * MINUTE).await;
    assert!(fixture.members().await.is_empty(), "no pod is created");
    assert!(fixture.versions().await.keys().all(|name| name.starts_with("JitsiShard/")));

    fixture.patch_spec(json!({"suspend": false})).await;
    fixture.wait_active(&["alone-jvb-0"]).await;
    fixture.instances.set("alone-jvb-0", |instance| instance.participants = 3);
    fixture
        .patch_spec(
            json!({"suspend": true, "jvb": {"strategy": {"replicas": 3}, "image": "registry.example.org/jvb:2"}}),
        )
        .await;
    fixture.wait_for_phase("alone", Phase::Paused).await;
    let before = fixture.settled_versions().await;
    let pods = fixture.uids().await;
    fixture.clear_requests();
    tokio::time::sleep(10 * MINUTE).await;
    assert_eq!(fixture.uids().await, pods);
    assert_eq!(fixture.versions().await, before);
    assert_eq!(fixture.writes_by("one"), Vec::<String>::new());
    assert_eq!(fixture.instances.commands("alone-jvb-0"), Vec::<&str>::new());

    fixture.instances.set("alone-jvb-0", |instance| instance.participants = 0);
    fixture.patch_spec(json!({"suspend": false})).await;
    fixture
        .eventually("three bridges run the new image", async || {
            let members = fixture.members().await;
            let image = |pod: &k8s_openapi::api::core::v1::Pod| pod.spec.as_ref().unwrap().containers[0].image.clone();
            members.len() == 3
                && members.values().all(|pod| image(pod).as_deref() == Some("registry.example.org/jvb:2"))
        })
        .await;
}

/// Concurrent writers race to create the audit log, and no entry is lost.
#[tokio::test(start_paused = true)]
async fn concurrent_audit_appends_are_all_kept() {
    let fixture = ShardFixture::start(json!({})).await;
    let (client, shard) = (fixture.client(), fixture.shard().await);
    let entries: Vec<_> = (0..3)
        .map(|number| {
            let entry = Entry::Ended { instances: vec![format!("x-{number}")] };
            vec![Item { at: Timestamp::from_second(1_800_000_000 + number).unwrap(), entry }]
        })
        .collect();
    let write = |item| controller_kubernetes::audit::append(&client, None, &shard, GroupKind::Jvb, item);
    let (first, second, third) = tokio::join!(write(&entries[0]), write(&entries[1]), write(&entries[2]));
    for written in [first, second, third] {
        written.unwrap();
    }
    let kept = controller_kubernetes::audit::items(&client, &shard, GroupKind::Jvb).await.unwrap();
    assert_eq!(kept, entries.concat());
}
