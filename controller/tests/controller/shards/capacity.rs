//! Capacity moves from a shard to its replacement, and goes to meetings first.

use controller_api::{GroupKind, Phase};
use kube::{ResourceExt, api::ListParams};
use serde_json::json;
use testkit::{ControlPlane, MERGE};

use crate::support::{MINUTE, TestController};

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

/// Starts a controller whose cluster has nodes of these sizes.
async fn start_with_nodes(sizes: &[&str]) -> TestController {
    let kit = TestController::with(ControlPlane::shared(), sizes.len().try_into().unwrap(), Default::default()).await;
    for (size, letter) in sizes.iter().zip('a'..) {
        resize(&kit, letter, size).await;
    }
    kit.with_leader().await
}

async fn resize(kit: &TestController, letter: char, size: &str) {
    let status = json!({"status": {"allocatable": {"memory": size}}});
    kit.api().patch(&format!("/api/v1/nodes/{}-{letter}/status", kit.namespace()), MERGE, &status).await.ok();
}

async fn pod_names(kit: &TestController, shard: &str) -> Vec<String> {
    let pods = kit.pods().list(&ListParams::default().labels(&format!("apps.jit.si/shard={shard}"))).await.unwrap();
    pods.iter().map(ResourceExt::name_any).collect()
}

async fn wait_for_upgrade(kit: &TestController, shards: i32) {
    kit.eventually("all shards are upgraded", async || {
        let all = kit.shards().list(&ListParams::default()).await.unwrap();
        all.iter().all(|shard| json!(shard.spec)["timezone"] == "Asia/Tokyo")
    })
    .await;
    kit.wait_ready(shards).await;
}

#[tokio::test(start_paused = true)]
async fn replacement_with_a_reused_name_ignores_the_pods_of_the_earlier_shard() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(
        json!({"shards": 2, "jvb": {"exposure": "podIP", "strategy": {"type": "autoscaled", "maxReplicas": 3}}}),
    )
    .await;
    kit.wait_ready(2).await;

    for shard in [OLD, NEW] {
        kit.instances.set(&format!("{shard}-jvb-0"), |bridge| (bridge.stress, bridge.participants) = (1.5, 150));
        wait_for_size(&kit, shard, GroupKind::Jvb, 3).await;
    }

    kit.nodes().stops_after("jvb", 5 * MINUTE);
    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    wait_for_upgrade(&kit, 2).await;
    wait_for_size(&kit, NEW, GroupKind::Jvb, 3).await;
}

#[tokio::test(start_paused = true)]
async fn replacement_of_a_lost_shard_gets_its_bridge_before_any_recorder() {
    let kit = start_with_nodes(&["16Gi", "1Mi"]).await;
    let jibri = json!({"enabled": true, "replicas": 3});
    kit.create_jitsi(json!({"jvb": {"exposure": "podIP"}, "jibri": jibri, "proxy": {"enabled": false}})).await;
    kit.wait_ready(1).await;
    wait_for_size(&kit, OLD, GroupKind::Jibri, 3).await;
    let before = pod_names(&kit, OLD).await;

    resize(&kit, 'b', "6Gi").await;
    let node = format!("/api/v1/nodes/{}-a", kit.namespace());
    let ready = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": kit.cluster.now()});
    resize(&kit, 'a', "1Mi").await;
    kit.api().patch(&format!("{node}/status"), MERGE, &json!({"status": {"conditions": [ready]}})).await.ok();
    kit.instances.set(&format!("{OLD}-jvb-0"), |bridge| bridge.unresponsive = true);
    kit.set_conferences(OLD, 1);
    kit.nodes().set_ready(&format!("{OLD}-prosody-0"), false);

    kit.wait_for_phase(NEW, Phase::Ready).await;
    wait_for_size(&kit, NEW, GroupKind::Jibri, 1).await;
    tokio::time::sleep(2 * MINUTE).await;
    assert_eq!(pod_names(&kit, OLD).await, before);
}

#[tokio::test(start_paused = true)]
async fn empty_shard_makes_room_for_an_upgrade() {
    let kit = start_with_nodes(&["8Gi"]).await;
    kit.create_jitsi(json!({"shards": 2, "jvb": {"exposure": "podIP"}})).await;
    kit.wait_ready(2).await;
    kit.set_conferences(NEW, 1);

    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    kit.wait_for_phase("jitsi-sample-2", Phase::Ready).await;
    tokio::time::sleep(3 * MINUTE).await;
    assert!(!kit.shards().get(NEW).await.unwrap().spec.drain);

    kit.set_conferences(NEW, 0);
    wait_for_upgrade(&kit, 2).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn surge_that_does_not_fit_takes_no_recorder_and_finishes() {
    // The node has room for three shards with their recorders.
    let kit = start_with_nodes(&["15500Mi"]).await;
    let jibri = json!({"enabled": true});
    kit.create_jitsi(json!({"shards": 2, "maxSurge": 2, "jvb": {"exposure": "podIP"}, "jibri": jibri})).await;
    kit.wait_ready(2).await;
    [OLD, NEW].iter().for_each(|shard| kit.set_conferences(shard, 1));

    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    kit.wait_for_phase("jitsi-sample-3", Phase::Starting).await;
    for _ in 0..12 {
        tokio::time::sleep(MINUTE / 2).await;
        assert!(pod_names(&kit, "jitsi-sample-2").await.iter().any(|pod| pod.contains("jibri")));
    }
    kit.wait_for_phase("jitsi-sample-3", Phase::Starting).await;

    [OLD, NEW].iter().for_each(|shard| kit.set_conferences(shard, 0));
    wait_for_upgrade(&kit, 2).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn replacement_that_cannot_start_makes_room_for_a_restarted_proxy() {
    const PROXY: &str = "jitsi-sample-proxy-1";
    let kit = start_with_nodes(&["14Gi"]).await;
    let [small, large] = ["1Gi", "6Gi"].map(|size| json!({"resources": {"requests": {"memory": size}}}));
    let jvb = json!({"exposure": "podIP", "resources": small["resources"]});
    kit.create_jitsi(json!({"jvb": jvb, "proxy": small, "prosody": small, "jicofo": large})).await;
    kit.wait_ready(1).await;
    kit.set_conferences(OLD, 1);

    let is_placed = async |name: &str| {
        let pod = kit.pods().get_opt(name).await.unwrap();
        pod.is_some_and(|pod| pod.metadata.deletion_timestamp.is_none() && pod.spec.unwrap().node_name.is_some())
    };
    let waits_for_proxy = async || {
        let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap();
        status.waiting_for.is_some_and(|text| text.contains("resources for a proxy"))
    };
    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    kit.eventually("the new Prosody has a node", async || is_placed(&format!("{NEW}-prosody-0")).await).await;

    resize(&kit, 'a', "9Gi").await;
    kit.pods().delete(PROXY, &Default::default()).await.unwrap();
    kit.eventually("the status names the proxy", waits_for_proxy).await;

    // This is enough only for the old shard and the proxies.
    resize(&kit, 'a', "10500Mi").await;
    kit.eventually("the proxy has a node", async || is_placed(PROXY).await).await;

    resize(&kit, 'a', "32Gi").await;
    kit.set_conferences(OLD, 0);
    wait_for_upgrade(&kit, 1).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn login_reaches_all_shards_without_room_for_an_extra_one() {
    let kit = start_with_nodes(&["8Gi"]).await;
    kit.create_jitsi(json!({"shards": 2, "jvb": {"exposure": "podIP"}})).await;
    kit.wait_ready(2).await;

    kit.api().post("v1/secrets", &json!({"metadata": {"name": "users"}, "stringData": {"host": "secret"}})).await.ok();
    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo", "accounts": {"secretName": "users"}}})).await;
    wait_for_upgrade(&kit, 2).await;
}

#[tokio::test(start_paused = true)]
async fn spare_of_another_shard_gives_way_to_a_bridge_within_a_quota() {
    let kit = TestController::start().await.with_leader().await;
    let jvb = json!({"exposure": "podIP", "strategy": {"type": "autoscaled", "maxReplicas": 3}});
    kit.create_jitsi(json!({"shards": 2, "jvb": jvb, "jibri": {"enabled": true}})).await;
    kit.wait_ready(2).await;
    for shard in [OLD, NEW] {
        wait_for_size(&kit, shard, GroupKind::Jibri, 1).await;
    }

    let pods = kit.pods().list(&ListParams::default()).await.unwrap().items.len();
    let quota = json!({"metadata": {"name": "all"}, "spec": {"hard": {"pods": pods}}});
    kit.api().post("v1/resourcequotas", &quota).await.ok();
    kit.eventually("the quota counts", async || {
        kit.api().get("v1/resourcequotas/all").await.ok()["status"]["used"].is_object()
    })
    .await;

    kit.set_conferences(OLD, 6);
    kit.instances.set(&format!("{OLD}-jvb-0"), |bridge| (bridge.stress, bridge.participants) = (2.5, 250));
    wait_for_size(&kit, OLD, GroupKind::Jvb, 3).await;
    wait_for_size(&kit, NEW, GroupKind::Jibri, 0).await;
    assert!(!kit.has_failed_reconcile(), "a full quota is no error");
}

#[tokio::test(start_paused = true)]
async fn new_login_restarts_no_shard_with_pods_that_fit_nowhere() {
    let kit = start_with_nodes(&["4Gi"]).await;
    kit.api().post("v1/secrets", &json!({"metadata": {"name": "jwt"}, "stringData": {"key": "new"}})).await.ok();
    kit.create_jitsi(json!({"shards": 1, "jvb": {"exposure": "podIP"}})).await;
    kit.wait_ready(1).await;
    kit.set_conferences(OLD, 1);
    tokio::time::sleep(MINUTE).await;

    let jwt = json!({"appId": "meet", "secret": {"name": "jwt", "key": "key"}});
    let prosody = json!({"resources": {"requests": {"memory": "400Gi"}}});
    kit.patch_sample(json!({"spec": {"jwt": jwt, "prosody": prosody}})).await;
    kit.wait_for_condition("OutdatedLogin", "True", "").await;
    tokio::time::sleep(2 * MINUTE).await;

    assert!(kit.shards().get(OLD).await.unwrap().spec.template.jwt.is_none());
}

#[tokio::test(start_paused = true)]
async fn new_login_does_not_wait_for_capacity() {
    for (shards, memory) in [(1, "4Gi"), (2, "8Gi")] {
        let kit = start_with_nodes(&[memory]).await;
        kit.api().post("v1/secrets", &json!({"metadata": {"name": "jwt"}, "stringData": {"key": "new"}})).await.ok();
        kit.create_jitsi(json!({"shards": shards, "jvb": {"exposure": "podIP"}})).await;
        kit.wait_ready(shards).await;
        kit.set_conferences(OLD, 1);
        if shards == 2 {
            kit.set_conferences(NEW, 3);
        }
        tokio::time::sleep(MINUTE).await;

        let jwt = json!({"appId": "meet", "secret": {"name": "jwt", "key": "key"}});
        kit.patch_sample(json!({"spec": {"jwt": jwt}})).await;
        kit.eventually("the emptiest shard has the login", async || {
            let prosody = kit.pods().get_opt(&format!("{OLD}-prosody-0")).await.unwrap();
            json!(prosody).to_string().contains("JWT_APP_SECRET")
        })
        .await;
        // The capacity that the restart frees goes to the restarted shard, or to the new one that was waiting for it.
        kit.eventually("a shard with the login is ready", async || {
            let all = kit.shards().list(&ListParams::default()).await.unwrap();
            let mut statuses = all.iter().filter(|shard| shard.spec.template.jwt.is_some()).flat_map(|it| &it.status);
            statuses.any(|status| status.phase == Some(Phase::Ready))
        })
        .await;

        if shards == 2 {
            kit.wait_for_phase(NEW, Phase::Draining).await;
            assert!(kit.shards().get(NEW).await.unwrap().spec.template.jwt.is_none(), "its meetings continue");
            kit.set_conferences(NEW, 0);
        }
        kit.wait_ready(shards).await;
    }
}
