//! Settings and costs that matter to the tools around the controller.

use std::time::Duration;

use controller_api::{Phase, REPORT};
use kube::{ResourceExt, api::DeleteParams};
use serde_json::json;
use testkit::Fault;

use crate::support::{MINUTE, TestController, groups::ShardFixture};

#[tokio::test(start_paused = true)]
async fn controller_at_rest_reads_no_objects() {
    let kit = TestController::sample().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    kit.set_conferences("jitsi-sample-0", 3);
    kit.eventually("two minutes pass without a read", async || {
        kit.clear_requests();
        tokio::time::sleep(2 * MINUTE).await;
        let mut reads = kit.requests_by("one");
        reads.retain(|one| one.verb != "watch" && (one.path.contains("/namespaces/") || one.resource == "nodes"));
        if reads.is_empty() { Ok(()) } else { Err(format!("{reads:?}")) }
    })
    .await;
}

/// The number depends a little on how the changes of the pods coincide, so the limit has a margin.
#[tokio::test(start_paused = true)]
async fn creating_a_shard_takes_few_requests() {
    let kit = TestController::sample().await;
    tokio::time::sleep(MINUTE).await;
    kit.clear_requests();

    kit.scale(2).await;
    kit.wait_ready(2).await;

    let requests = kit.requests_by("one").into_iter().filter(|one| one.verb != "watch");
    let requests: Vec<_> = requests.map(|one| format!("{} {} {:?}", one.verb, one.resource, one.name)).collect();
    println!("{} requests", requests.len());
    assert!(requests.len() <= 300, "{requests:#?}");
}

#[tokio::test(start_paused = true)]
async fn running_meetings_cause_no_steady_writes_to_pods() {
    const BRIDGE: &str = "alone-jvb-0";
    let kit = ShardFixture::bridges(1, json!({})).await;
    let wait_for_report = async |participants: u64| {
        let text = format!("\"endpoints\":{participants},");
        kit.eventually(&text, async || {
            kit.pod(BRIDGE).await.annotations().get(REPORT).is_some_and(|it| it.contains(&text))
        })
        .await;
    };
    kit.instances.set(BRIDGE, |bridge| (bridge.stress, bridge.participants) = (0.3, 40));
    wait_for_report(40).await;

    kit.clear_requests();
    for round in 0..20_u32 {
        let load = (0.3 + f64::from(round) / 1000.0, u64::from(39 + round % 3));
        kit.instances.set(BRIDGE, |bridge| (bridge.stress, bridge.participants) = load);
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    let mut writes = kit.writes_by("one");
    writes.retain(|write| write.contains("/pods"));
    assert_eq!(writes, Vec::<String>::new());

    let start = tokio::time::Instant::now();
    kit.instances.set(BRIDGE, |bridge| bridge.participants = 46);
    wait_for_report(46).await;
    assert!(start.elapsed() < 3 * MINUTE, "a larger change is written soon");
}

#[tokio::test(start_paused = true)]
async fn stale_cache_causes_no_write() {
    let kit = ShardFixture::start(json!({})).await;
    // The cache keeps the empty results of its first lists.
    for resource in ["pods", "secrets", "services", "statefulsets"] {
        kit.faults().add(Fault::hang().by("one").on(resource).verbs(&["watch"]));
    }
    let _controller = kit.run("one").await;
    kit.wait_active(&["alone-jvb-0"]).await;
    kit.wait_for_phase("alone", Phase::Ready).await;
    tokio::time::sleep(3 * MINUTE).await;

    kit.clear_requests();
    tokio::time::sleep(2 * MINUTE).await;
    assert_eq!(kit.writes_by("one"), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn common_metadata_and_disabled_budgets_restart_nothing() {
    let kit = TestController::sample().await;
    let pods =
        async || kit.pods().list(&Default::default()).await.unwrap().iter().map(ResourceExt::uid).collect::<Vec<_>>();
    let before = pods().await;
    let spec =
        json!({"commonLabels": {"team": "a"}, "commonAnnotations": {"note": "b c"}, "disableDisruptionBudgets": true});
    kit.patch_sample(json!({"spec": spec})).await;
    for kind in [
        "v1/secrets",
        "v1/configmaps",
        "v1/services",
        "apps/v1/statefulsets",
        "networking.k8s.io/v1/networkpolicies",
        "apps.jit.si/v1alpha1/jitsishards",
    ] {
        kit.eventually(kind, async || {
            let list = kit.api().get(&format!("{kind}?labelSelector=app.kubernetes.io/part-of")).await.ok();
            let mut all = list["items"].as_array().unwrap().iter().map(|object| &object["metadata"]);
            all.len() > 0 && all.all(|meta| meta["labels"]["team"] == "a" && meta["annotations"]["note"] == "b c")
        })
        .await;
    }
    kit.eventually("the budgets are gone", async || {
        kit.api().get("policy/v1/poddisruptionbudgets").await.ok()["items"] == json!([])
    })
    .await;
    kit.wait_ready(1).await;
    assert_eq!(pods().await, before);
}

#[tokio::test(start_paused = true)]
async fn foreground_deletion_is_reported_and_recreates_nothing() {
    let kit = ShardFixture::bridges(1, json!({})).await;
    kit.wait_for_phase("alone", Phase::Ready).await;
    kit.set_conferences("alone", 1);
    tokio::time::sleep(2 * MINUTE).await;
    kit.clear_requests();
    kit.shards().delete("alone", &DeleteParams::foreground()).await.unwrap();
    TestController::wait_deleted(&kit, "alone").await;
    assert!(!kit.events("NotDrained").await.is_empty());
    assert!(kit.writes_by("one").iter().all(|write| !write.contains("/statefulsets")));
}
