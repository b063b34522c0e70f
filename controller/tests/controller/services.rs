//! The order in which the shared services and the shards that use them are created and removed, and Etherpad's pads.

use serde_json::{Value, json};
use testkit::{Fault, MERGE};

use crate::support::{MINUTE, TestController};

const ETHERPAD_OBJECTS: [&str; 3] = [
    "v1/services/jitsi-sample-etherpad",
    "apps/v1/deployments/jitsi-sample-etherpad",
    "networking.k8s.io/v1/networkpolicies/jitsi-sample-etherpad",
];

async fn has_address(kit: &TestController, shard: &str) -> bool {
    let shard = kit.shards().get_opt(shard).await.unwrap();
    shard.is_some_and(|shard| shard.spec.template.variables.contains_key("ETHERPAD_URL_BASE"))
}

async fn wait_for_status(kit: &TestController, text: &str) {
    kit.eventually(&format!("the Jitsi waits for {text}"), async || {
        let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap_or_default();
        let waiting_for = status.waiting_for.unwrap_or_default();
        if waiting_for.contains(text) { Ok(()) } else { Err(waiting_for) }
    })
    .await;
}

async fn count_etherpad_objects(kit: &TestController) -> usize {
    let mut count = 0;
    for path in ETHERPAD_OBJECTS {
        count += usize::from(kit.api().get(path).await.code == 200);
    }
    count
}

#[tokio::test(start_paused = true)]
async fn etherpad_exists_before_and_after_the_shards_that_use_it() {
    let kit = TestController::start().await;
    kit.apply_sample().await;
    kit.patch_sample(json!({"spec": {"jibri": null}})).await;
    let kit = kit.with_leader().await;
    kit.wait_ready(1).await;

    // Room names need no new shard, so only the missing Service keeps the address from the running shard.
    let refusal = kit.faults().add(Fault::status(403).by("one").on("services").named("jitsi-sample-etherpad"));
    kit.patch_sample(json!({"spec": {"etherpad": {"enabled": true, "names": "room"}}})).await;
    wait_for_status(&kit, "refuses to apply Service jitsi-sample-etherpad").await;
    assert!(!has_address(&kit, "jitsi-sample-0").await);

    // Random names need a new shard. Until that shard is ready, the outdated shard keeps accepting rooms.
    kit.set_conferences("jitsi-sample-0", 1);
    let blocked = kit.faults().add(Fault::status(403).by("one").on("statefulsets").named("jitsi-sample-1-prosody"));
    kit.patch_sample(json!({"spec": {"etherpad": {"names": null}}})).await;
    kit.eventually("the new shard exists", async || kit.shards().get_opt("jitsi-sample-1").await.unwrap().is_some())
        .await;
    kit.faults().remove(refusal);
    wait_for_status(&kit, "the outdated shards to drain before Etherpad is offered").await;
    assert!(!has_address(&kit, "jitsi-sample-1").await);
    kit.faults().remove(blocked);
    kit.eventually("the new shard has the address", async || has_address(&kit, "jitsi-sample-1").await).await;

    let pods = kit.api().get("v1/pods?labelSelector=app.kubernetes.io/component%3Detherpad").await.ok();
    let pod = pods["items"][0]["metadata"]["name"].as_str().unwrap();
    kit.nodes().set_ready(pod, false);
    kit.eventually("the Jitsi is available without Etherpad", async || {
        let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap();
        let is_available = status.conditions.iter().any(|one| one.type_ == "Available" && one.status == "True");
        is_available && status.waiting_for.unwrap_or_default().contains("Etherpad to be ready")
    })
    .await;

    kit.set_conferences("jitsi-sample-1", 1);
    kit.nodes().stops_after("web", MINUTE / 3);
    kit.patch_sample(json!({"spec": {"etherpad": null, "shards": 0}})).await;
    wait_for_status(&kit, "jitsi-sample-1 to finish draining").await;
    assert_eq!(count_etherpad_objects(&kit).await, 3, "the draining shard still uses Etherpad");
    kit.set_conferences("jitsi-sample-0", 0);
    kit.set_conferences("jitsi-sample-1", 0);
    kit.eventually("Etherpad is removed", async || count_etherpad_objects(&kit).await == 0).await;
    let old_pods = "v1/pods?labelSelector=app.kubernetes.io/component%3Dweb,apps.jit.si/shard%3Djitsi-sample-1";
    assert_eq!(kit.api().get(old_pods).await.ok()["items"], json!([]));
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

const CLAIM: &str = "v1/persistentvolumeclaims/jitsi-sample-pads";

async fn etherpad_pod(kit: &TestController) -> Value {
    kit.api().get(ETHERPAD_OBJECTS[1]).await.ok()["spec"]["template"]["spec"].clone()
}

async fn uses_claim(kit: &TestController) -> bool {
    etherpad_pod(kit).await["volumes"][0]["persistentVolumeClaim"]["claimName"] == "jitsi-sample-pads"
}

#[tokio::test(start_paused = true)]
async fn pads_are_on_a_claim_that_outlives_etherpad() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(json!({"etherpad": {"enabled": true, "names": "room"}})).await;
    kit.wait_ready(1).await;
    assert!(uses_claim(&kit).await);

    // This cluster has no StorageClass, so a real pod would not start.
    let pods = kit.api().get("v1/pods?labelSelector=app.kubernetes.io/component%3Detherpad").await.ok();
    kit.nodes().set_ready(pods["items"][0]["metadata"]["name"].as_str().unwrap(), false);
    wait_for_status(&kit, "a default StorageClass for the claim jitsi-sample-pads").await;

    kit.patch_sample(json!({"spec": {"etherpad": null}})).await;
    kit.eventually("Etherpad is removed", async || count_etherpad_objects(&kit).await == 0).await;
    let metadata = kit.api().get(CLAIM).await.ok()["metadata"].clone();
    assert!(metadata["ownerReferences"].is_null() && metadata["deletionTimestamp"].is_null(), "{metadata}");
}

#[tokio::test(start_paused = true)]
async fn pod_that_holds_pads_is_kept_and_gets_the_claim_when_it_is_replaced() {
    let kit = TestController::start().await.with_leader().await;
    let set_title = async |title: &str| {
        kit.patch_sample(json!({"spec": {"etherpad": {"env": [{"name": "TITLE", "value": title}]}}})).await;
    };
    let has_title = async |title: &str| etherpad_pod(&kit).await.to_string().contains(title);

    // With a database, the Deployment has an `emptyDir`. The patch makes it one that was created without a claim.
    let env = json!([{"name": "DB_TYPE", "value": "postgres"}]);
    kit.create_jitsi(json!({"etherpad": {"enabled": true, "names": "room", "env": env}})).await;
    kit.wait_ready(1).await;
    assert_eq!(kit.api().get(CLAIM).await.code, 404);
    kit.patch_sample(json!({"spec": {"paused": true}})).await;
    kit.wait_for_condition("Paused", "True", "").await;

    let pod = etherpad_pod(&kit).await.to_string().replace("postgres", "sqlite");
    let patch = json!({"spec": {"template": {"spec": serde_json::from_str::<Value>(&pod).unwrap()}}});
    kit.api().patch(ETHERPAD_OBJECTS[1], MERGE, &patch).await.ok();
    set_title("first-title").await;
    kit.patch_sample(json!({"spec": {"paused": null}})).await;
    kit.eventually("the change is applied", async || has_title("first-title").await).await;
    assert!(!uses_claim(&kit).await, "the claim has no StorageClass");
    kit.wait_ready(1).await;

    kit.api().patch(CLAIM, MERGE, &json!({"spec": {"storageClassName": "any"}})).await.ok();
    tokio::time::sleep(2 * MINUTE).await;
    assert!(!uses_claim(&kit).await, "the claim alone replaces no pod");

    kit.set_conferences("jitsi-sample-0", 1);
    tokio::time::sleep(MINUTE).await;
    set_title("second-title").await;
    wait_for_status(&kit, "replacing Etherpad's pod loses its pads").await;
    tokio::time::sleep(MINUTE).await;
    assert!(has_title("first-title").await);

    // Without the pod, nothing is left to lose.
    kit.api().patch(ETHERPAD_OBJECTS[1], MERGE, &json!({"spec": {"replicas": 0}})).await.ok();
    kit.eventually("the next pod has the claim", async || uses_claim(&kit).await).await;
    assert!(has_title("second-title").await);
}
