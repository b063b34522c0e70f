//! Changes take effect, and the status shows when they do not.

use controller_api::{JitsiStatus, Phase};
use controller_kubernetes::status::holds;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, PostParams},
};
use serde_json::{Value, json};
use testkit::{
    MERGE,
    repository::{read, released},
};

use crate::support::{MINUTE, TestController};

const JITSI: &str = "apps.jit.si/v1alpha1/jitsis/jitsi-sample";

/// Returns the result of the shipped health check for Argo CD.
async fn health(kit: &TestController) -> String {
    fn lua(value: &Value) -> String {
        let table = |entries: Vec<String>| format!("{{{}}}", entries.join(","));
        match value {
            Value::Object(fields) => {
                table(fields.iter().map(|(key, field)| format!("[{key:?}]={}", lua(field))).collect())
            }
            Value::Array(items) => table(items.iter().map(lua).collect()),
            _ => value.to_string(),
        }
    }
    let patch: Value = serde_saphyr::from_str(include_str!("../../../../deploy/argocd/health.yaml")).unwrap();
    let check = patch["data"]["resource.customizations.health.apps.jit.si_Jitsi"].as_str().unwrap();
    let object = lua(&kit.api().get(JITSI).await.ok());
    let script = format!("obj = {object} local health = (function() {check} end)() io.write(health.status)");
    let output = std::process::Command::new("lua5.4").args(["-e", &script]).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Waits until the latest generation is stalled with this text in the message. Returns the status.
pub(super) async fn wait_stalled(kit: &TestController, text: &str) -> JitsiStatus {
    kit.eventually(text, async || {
        let jitsi = kit.api().get(JITSI).await.ok();
        let status: JitsiStatus = serde_json::from_value(jitsi["status"].clone()).unwrap();
        let is_current = status.observed_generation == jitsi["metadata"]["generation"].as_i64();
        assert!(!(is_current && holds(&status.conditions, "Ready")), "{status:#?}");
        let is_stalled = status.conditions.iter().any(|one| one.type_ == "Stalled" && one.message.contains(text));
        if is_current && is_stalled { Ok(status) } else { Err(format!("{status:#?}")) }
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn image_that_cannot_be_pulled_stalls_the_rollout_until_it_is_corrected() {
    let kit = TestController::start().await;
    kit.create_jitsi(json!({"jibri": {"enabled": true}})).await;
    assert_eq!(health(&kit).await, "Progressing");
    let kit = kit.with_leader().await;
    kit.wait_ready(1).await;
    for component in ["web", "jvb", "jibri", "proxy", "prosody"] {
        kit.patch_sample(json!({"spec": {component: {"image": format!("{component}:missing")}}})).await;
        let status = wait_stalled(&kit, &format!("{component}:missing cannot be pulled")).await;
        assert!(holds(&status.conditions, "Available"), "the old pods still serve: {status:#?}");
        assert_eq!(health(&kit).await, "Degraded");
        kit.patch_sample(json!({"spec": {component: {"image": format!("{component}:2")}}})).await;
        kit.wait_ready(1).await;
        assert_eq!(health(&kit).await, "Healthy");
    }
}

/// Starts a Jitsi whose shards each have a conference.
async fn busy_site(shards: i32, mut spec: Value) -> TestController {
    let kit = TestController::start().await.with_leader().await;
    kit.create_password_secret("keys", "any").await;
    spec["shards"] = json!(shards);
    kit.create_jitsi(spec).await;
    kit.wait_ready(shards).await;
    (0..shards).for_each(|ordinal| kit.set_conferences(&format!("jitsi-sample-{ordinal}"), 1));
    kit
}

/// Returns the number of shards, and of those that drain.
async fn shard_counts(kit: &TestController) -> (usize, usize) {
    let all = kit.shards().list(&ListParams::default()).await.unwrap().items;
    (all.len(), all.iter().filter(|shard| shard.spec.drain).count())
}

async fn wait_for_counts(kit: &TestController, expected: (usize, usize)) {
    kit.eventually(&format!("the shards and drains are {expected:?}"), async || shard_counts(kit).await == expected)
        .await;
}

#[tokio::test(start_paused = true)]
async fn surge_replaces_four_busy_shards_in_one_deadline() {
    let kit = busy_site(4, json!({"drainDeadline": "2m", "jvb": {"exposure": "podIP"}})).await;
    let generations = async || {
        let shards = kit.shards().list(&ListParams::default()).await.unwrap();
        let mut all = kit.versions().await;
        all.retain(|name, _| !name.starts_with("Jitsi"));
        (all, shards.iter().map(|shard| shard.metadata.generation).collect::<Vec<_>>())
    };

    tokio::time::sleep(MINUTE).await;
    let before = generations().await;
    kit.patch_sample(json!({"spec": {"maxSurge": "100%"}})).await;
    kit.wait_ready(4).await;
    let mut after = generations().await;
    // This Secret stores the last valid spec.
    after.0.extend(before.0.clone().into_iter().filter(|(name, _)| name.ends_with("jitsi-state")));
    assert_eq!(after, before);

    let started = tokio::time::Instant::now();
    kit.patch_sample(json!({"spec": {"image": {"tag": "new"}}})).await;
    wait_for_counts(&kit, (8, 4)).await;
    kit.wait_ready(4).await;
    assert!(started.elapsed() < 4 * MINUTE, "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn surge_with_a_bad_image_takes_at_most_one_shard_out_of_service() {
    let kit = busy_site(3, json!({"maxSurge": 3, "jvb": {"exposure": "podIP"}})).await;

    kit.patch_sample(json!({"spec": {"prosody": {"image": "prosody:missing"}}})).await;
    wait_stalled(&kit, "cannot be pulled").await;
    assert_eq!(shard_counts(&kit).await, (4, 0));

    kit.patch_sample(json!({"spec": {"prosody": null, "image": {"tag": "fails-later"}}})).await;
    wait_for_counts(&kit, (6, 3)).await;
    (3..6).for_each(|ordinal| kit.conferences.set_fault(&format!("jitsi-sample-{ordinal}"), Some("no bridge")));
    kit.eventually("two old shards return", async || {
        let all = kit.shards().list(&ListParams::default()).await.unwrap();
        all.iter().filter(|shard| shard.name_any().as_str() < "jitsi-sample-3" && !shard.spec.drain).count() >= 2
    })
    .await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn surge_keeps_to_the_open_ports_and_the_proxies_learn_which_shards_await_replacement() {
    let outside = json!({"from": ["192.0.2.0/24"], "ports": 3, "service": {"type": "ClusterIP"}});
    let kit = busy_site(2, json!({"maxSurge": 2, "existingSecret": "keys", "outside": outside})).await;
    let awaits_replacement = async |ordinal: u32| {
        let service = kit.namespaced::<Service>().get(&format!("jitsi-sample-{ordinal}-web")).await.unwrap();
        service.annotations().get("apps.jit.si/awaits-replacement").is_some_and(|value| value == "true")
    };

    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    wait_for_counts(&kit, (3, 1)).await;
    tokio::time::sleep(MINUTE).await;
    assert_eq!(shard_counts(&kit).await, (3, 1));
    assert!(awaits_replacement(0).await && !awaits_replacement(2).await);

    kit.patch_sample(json!({"spec": {"timezone": null}})).await;
    kit.eventually("a rollback removes the annotation", async || !awaits_replacement(0).await).await;
}

#[tokio::test(start_paused = true)]
async fn last_valid_spec_stays_in_force() {
    let kit = TestController::start().await;
    let first = kit.run("first").await;
    kit.create_jitsi(json!({"shards": 3, "existingSecret": "absent"})).await;
    assert_eq!(wait_stalled(&kit, "no Secret 'absent'").await.desired_shards, Some(3));
    kit.patch_sample(json!({"spec": {"shards": 1, "existingSecret": null}})).await;
    kit.wait_ready(1).await;
    first.end().await;

    let typo = json!({"spec": {"containers": [{"name": "web", "readynessProbe": {"periodSeconds": 5}}]}});
    kit.patch_sample(json!({"spec": {"web": {"image": "web:2", "podTemplate": typo}}})).await;
    let kit = kit.with_leader().await;
    assert_eq!(wait_stalled(&kit, "readynessProbe").await.phase, Some(Phase::Invalid));
    kit.shards().delete("jitsi-sample-0", &DeleteParams::default()).await.unwrap();
    kit.wait_for_phase("jitsi-sample-1", Phase::Ready).await;
    assert_eq!(kit.shards().get("jitsi-sample-1").await.unwrap().spec.template.web, None);

    let malformed = json!({"spec": {"paused": true, "web": {"volumes": [{"name": "a", "secret": "b"}]}}});
    kit.api().patch(JITSI, MERGE, &malformed).await.ok();
    wait_stalled(&kit, "failed to parse").await;
    kit.wait_for_phase("jitsi-sample-1", Phase::Paused).await;
}

#[tokio::test(start_paused = true)]
async fn last_valid_spec_of_an_earlier_release_stays_in_force() {
    let state = |secret: Secret| -> Value { serde_json::from_slice(&secret.data.unwrap()["state.json"].0).unwrap() };

    for path in released("jitsi-state.json") {
        let kit = TestController::start().await;
        let secrets = kit.namespaced::<Secret>();
        let stored: Secret = serde_json::from_str(&read(&path)).unwrap();
        let before = state(secrets.create(&PostParams::default(), &stored).await.unwrap());
        kit.create_password_secret("keys", "fresh").await;
        kit.create_jitsi(json!({"existingSecret": "absent"})).await;

        let kit = kit.with_leader().await;
        wait_stalled(&kit, "no Secret 'absent'").await;
        kit.wait_for_phase("jitsi-sample-0", Phase::Ready).await;
        assert_eq!(bridge_password(&kit, "jitsi-sample-0").await, "fresh");

        // Another checksum or revision would replace the shards of every user who updates.
        let after = state(secrets.get("jitsi-sample-jitsi-state").await.unwrap());
        assert_eq!(after["references"], before["references"], "{}", path.display());
        assert_eq!(after["spec"], before["spec"], "{}", path.display());
    }
}

/// Returns the password that a bridge gets when its container starts.
async fn bridge_password(kit: &TestController, shard: &str) -> String {
    let selector = format!("apps.jit.si/shard={shard},app.kubernetes.io/component=jvb");
    let pod = kit.pods().list(&ListParams::default().labels(&selector)).await.unwrap().items.remove(0);
    let env = pod.spec.unwrap().containers.remove(0).env.unwrap();
    let source = env
        .into_iter()
        .find(|one| one.name == "JVB_AUTH_PASSWORD")
        .unwrap()
        .value_from
        .unwrap()
        .secret_key_ref
        .unwrap();
    let secret = kit.namespaced::<Secret>().get(&source.name).await.unwrap();
    String::from_utf8(secret.data.unwrap()[&source.key].0.clone()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn changed_secrets_and_config_maps_are_rolled_out_without_dropping_a_call() {
    let kit = TestController::start().await.with_leader().await;
    let api = kit.api();
    kit.create_password_secret("keys", "leaked").await;
    api.post("v1/configmaps", &json!({"metadata": {"name": "look"}, "data": {"custom-config.js": "1"}})).await.ok();
    kit.create_jitsi(json!({"existingSecret": "keys", "web": {"customConfigCM": {"name": "look"}}})).await;
    kit.wait_ready(1).await;
    kit.set_conferences("jitsi-sample-0", 1);

    api.patch("v1/secrets/keys", MERGE, &json!({"stringData": {"unused": "x"}})).await.ok();
    api.patch("v1/configmaps/look", MERGE, &json!({"data": {"custom-config.js": "2"}})).await.ok();
    kit.eventually("the web servers restart", async || {
        api.get("apps/v1/deployments/jitsi-sample-0-web").await.ok()["metadata"]["generation"] == 2
    })
    .await;
    kit.wait_ready(1).await;

    api.patch("v1/secrets/keys", MERGE, &json!({"stringData": {"JVB_AUTH_PASSWORD": "fresh"}})).await.ok();
    kit.wait_for_phase("jitsi-sample-0", Phase::Draining).await;
    tokio::time::sleep(MINUTE).await;
    assert_eq!(health(&kit).await, "Progressing");
    assert_eq!(api.get("apps/v1/statefulsets/jitsi-sample-0-prosody").await.ok()["metadata"]["generation"], 1);
    assert_eq!(bridge_password(&kit, "jitsi-sample-0").await, "leaked", "the old Prosody knows no other");
    assert_eq!(bridge_password(&kit, "jitsi-sample-1").await, "fresh");
    kit.set_conferences("jitsi-sample-0", 0);
    kit.wait_ready(1).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn shards_advertise_a_new_turn_server_only_once_it_runs() {
    let kit = TestController::sample().await;
    kit.api()
        .post("v1/secrets", &json!({"metadata": {"name": "tls"}, "stringData": {"tls.crt": "c", "tls.key": "k"}}))
        .await
        .ok();
    let server = json!({"tlsSecretName": "tls", "image": "coturn:missing", "service": {"type": "ClusterIP"}});
    kit.patch_sample(json!({"spec": {"turn": {"host": "turn.example.org", "server": server}}})).await;
    assert_eq!(
        wait_stalled(&kit, "cannot be pulled").await.shard_statuses.iter().map(|shard| &shard.name).collect::<Vec<_>>(),
        ["jitsi-sample-0"]
    );
    kit.patch_sample(json!({"spec": {"turn": {"server": {"image": null}}}})).await;
    kit.wait_for_phase("jitsi-sample-1", Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn old_shard_keeps_its_passwords_and_its_turn_secret_during_a_rotation() {
    let kit = TestController::start().await.with_leader().await;
    let api = kit.api();
    let secret = |value| json!({"stringData": {"TURN_CREDENTIALS": value, "tls.crt": "c", "tls.key": "k"}});
    let uses_copy = async |workload| {
        api.get(&format!("apps/v1/{workload}")).await.ok()["spec"].to_string().contains("sample-0-active-passwords")
    };

    kit.create_password_secret("keys", "any").await;
    api.patch("v1/secrets/keys", MERGE, &secret("old")).await.ok();
    let turn =
        json!({"host": "turn.example.org", "server": {"tlsSecretName": "keys", "service": {"type": "ClusterIP"}}});
    kit.create_jitsi(json!({"existingSecret": "keys", "turn": turn})).await;
    kit.wait_ready(1).await;
    assert!(uses_copy("deployments/jitsi-sample-0-jicofo").await);

    kit.set_conferences("jitsi-sample-0", 1);
    api.patch("v1/secrets/keys", MERGE, &secret("new")).await.ok();
    kit.wait_for_phase("jitsi-sample-0", Phase::Draining).await;
    let copy = kit.namespaced::<Secret>().get("jitsi-sample-0-active-passwords").await.unwrap();
    assert_eq!(copy.data.unwrap()["TURN_CREDENTIALS"].0, b"old");
    assert!(uses_copy("deployments/jitsi-sample-media").await);

    kit.set_conferences("jitsi-sample-0", 0);
    kit.eventually("the old secret is revoked", async || !uses_copy("deployments/jitsi-sample-media").await).await;
}

#[tokio::test(start_paused = true)]
async fn daemon_set_reads_the_copy_of_its_passwords_and_its_next_port_is_reported() {
    let kit = TestController::start().await.with_leader().await;
    let api = kit.api();
    let own_nodes = json!({"roompin-test": kit.namespace()});
    let bridges = json!({"strategy": {"type": "daemonset"}, "ports": {"perNode": 2}, "nodeSelector": own_nodes});
    kit.create_password_secret("keys", "any").await;
    kit.create_jitsi(json!({"existingSecret": "keys", "jvb": bridges})).await;
    kit.wait_ready(1).await;

    let daemon_set = api.get("apps/v1/daemonsets/jitsi-sample-0-jvb").await.ok();
    assert!(daemon_set["spec"].to_string().contains("sample-0-active-passwords"));

    api.patch("v1/secrets/keys", MERGE, &json!({"stringData": {"JVB_AUTH_PASSWORD": "new"}})).await.ok();
    kit.eventually("the status names the new bridges' port", async || {
        api.get(JITSI).await.ok()["status"]["conditions"].to_string().contains("must allow UDP 10001")
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn refusal_of_prosodys_pod_is_quoted() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(json!({"prosody": {"podTemplate": {"spec": {"priorityClassName": "absent"}}}})).await;

    let started = tokio::time::Instant::now();
    wait_stalled(&kit, "no PriorityClass with name absent").await;
    assert!(started.elapsed() < 4 * MINUTE, "the timeout for unready pods must not apply");
}

#[tokio::test(start_paused = true)]
async fn second_change_of_the_proxies_waits_until_the_first_is_rolled_out() {
    let kit = TestController::sample().await;
    kit.nodes().stops_after("proxy", MINUTE / 3);
    let is_stopping = async |ordinal: u32| {
        let pod = kit.pods().get_opt(&format!("jitsi-sample-proxy-{ordinal}")).await.unwrap();
        pod.is_none_or(|pod| pod.metadata.deletion_timestamp.is_some())
    };

    kit.patch_sample(json!({"spec": {"proxy": {"drainWindow": "21s"}}})).await;
    kit.eventually("the second proxy to restart stops", async || is_stopping(0).await).await;
    kit.patch_sample(json!({"spec": {"proxy": {"drainWindow": "22s"}}})).await;

    kit.eventually("the next rollout begins", async || is_stopping(1).await).await;
    assert!(!is_stopping(0).await, "both proxies are down");
    kit.wait_ready(1).await;
}

#[tokio::test(start_paused = true)]
async fn only_proxy_is_relieved_by_a_second_while_it_is_replaced() {
    let kit = TestController::sample().await;
    kit.nodes().stops_after("proxy", MINUTE / 3);
    let pod = async |ordinal: u32| kit.pods().get_opt(&format!("jitsi-sample-proxy-{ordinal}")).await.unwrap();
    let is_stopping = async |ordinal| pod(ordinal).await.is_none_or(|pod| pod.metadata.deletion_timestamp.is_some());
    let is_alone = async || !is_stopping(0).await && pod(1).await.is_none();

    kit.patch_sample(json!({"spec": {"proxy": {"replicas": 1}}})).await;
    kit.eventually("one proxy is left", is_alone).await;

    kit.patch_sample(json!({"spec": {"proxy": {"drainWindow": "21s"}}})).await;
    kit.eventually("the only proxy stops", async || is_stopping(0).await).await;
    assert!(!is_stopping(1).await, "no other proxy has the pins");
    kit.eventually("the second proxy is removed after the rollout", is_alone).await;
    kit.wait_ready(1).await;

    kit.pods().delete("jitsi-sample-proxy-0", &Default::default()).await.unwrap();
    kit.eventually("a second proxy starts", async || !is_stopping(1).await).await;
    assert!(pod(0).await.is_some_and(|pod| pod.metadata.deletion_timestamp.is_some()), "the pins are gone");
    kit.eventually("the second proxy is removed after the deletion", is_alone).await;
}
