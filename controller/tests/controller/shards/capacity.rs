//! Capacity moves from a shard to its replacement.

use controller::api::{GroupKind, Phase};
use serde_json::json;
use testkit::MERGE;

use crate::support::TestController;

const OLD: &str = "jitsi-sample-0";
const NEW: &str = "jitsi-sample-1";

async fn wait_for_size(kit: &TestController, shard: &str, kind: GroupKind, size: i32) {
    kit.eventually(&format!("{shard} has {size} of {kind:?}"), async || {
        let groups =
            kit.shards().get_opt(shard).await.unwrap().and_then(|shard| shard.status).unwrap_or_default().groups;
        let has_size = groups.iter().any(|group| group.kind == kind && (group.ready, group.draining) == (size, 0));
        if has_size { Ok(()) } else { Err(format!("{groups:#?}")) }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn replacement_starts_with_the_size_of_the_old_shard_whose_bridges_go_as_they_empty() {
    let kit = TestController::start().await.with_leader().await;
    let scaling = json!({"gracePeriod": "4h"});
    let jvb = json!({"exposure": "podIP", "strategy": {"type": "autoscaled", "maxReplicas": 5}, "scaling": scaling});
    kit.create_jitsi(json!({"jvb": jvb, "jibri": {"enabled": true, "maxReplicas": 5, "scaling": scaling}})).await;
    kit.wait_ready(1).await;

    let grown = |kind, count| json!({"kind": kind, "desired": {"count": count, "saidAt": kit.cluster.now()}});
    let groups = json!({"spec": {"groups": [grown("jvb", 4), grown("jibri", 2)]}});
    kit.api().patch(&format!("apps.jit.si/v1alpha1/jitsishards/{OLD}"), MERGE, &groups).await.ok();
    wait_for_size(&kit, OLD, GroupKind::Jvb, 4).await;
    kit.set_conferences(OLD, 2);
    for bridge in [1, 3] {
        kit.instances.set(&format!("{OLD}-jvb-{bridge}"), |bridge| bridge.participants = 3);
    }

    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    wait_for_size(&kit, NEW, GroupKind::Jvb, 4).await;
    wait_for_size(&kit, NEW, GroupKind::Jibri, 2).await;
    wait_for_size(&kit, OLD, GroupKind::Jvb, 2).await;

    kit.instances.set(&format!("{OLD}-jvb-1"), |bridge| bridge.participants = 0);
    wait_for_size(&kit, OLD, GroupKind::Jvb, 1).await;

    // The old shard gets its bridges back if it has to take all rooms again.
    kit.conferences.set_fault(NEW, Some("no bridge is connected"));
    kit.wait_for_phase(OLD, Phase::Ready).await;
    wait_for_size(&kit, OLD, GroupKind::Jvb, 4).await;

    assert_eq!(kit.interrupted(), [""; 0]);
    assert!(!kit.event_reasons().await.contains(&"Refused".to_owned()));
}
