//! Changes that other programs make to workloads restart no call.

use std::sync::Arc;

use axum::{Json, routing::post};
use controller_api::Phase;
use k8s_openapi::ByteString;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use serde_json::{Value, json};
use testkit::{JSON_PATCH, MERGE};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::sleep,
};
use tokio_rustls::TlsAcceptor;

use crate::support::{MINUTE, TestController};

const PROSODY: &str = "apps/v1/statefulsets/jitsi-sample-0-prosody";
const WEB: &str = "apps/v1/deployments/jitsi-sample-0-web";
const IMAGE: &str = "/spec/template/spec/containers/0/image";
const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
const CHANGED: &str = "mirror.example.org/changed:1";

async fn image(kit: &TestController, workload: &str) -> Value {
    kit.api().get(workload).await.ok().pointer(IMAGE).unwrap().clone()
}

async fn change_image(Json(mut review): Json<Value>) -> Json<Value> {
    let patch = ByteString(json!([{"op": "replace", "path": IMAGE, "value": CHANGED}]).to_string().into());

    review["response"] =
        json!({"uid": review["request"]["uid"], "allowed": true, "patchType": "JSONPatch", "patch": patch});
    Json(review)
}

/// Serves [`change_image`] over TLS, and returns the webhook's `clientConfig`.
async fn start_webhook() -> Value {
    let plain = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let backend = plain.local_addr().unwrap();
    tokio::spawn(axum::serve(plain, axum::Router::new().route("/", post(change_image))).into_future());

    let [certificate, key] = testkit::tls::pem_for_host("127.0.0.1", 2099);
    let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
    let config = rustls::ServerConfig::builder_with_provider(testkit::tls::provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap());
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let handshake = acceptor.accept(client);
            tokio::spawn(async move {
                copy_bidirectional(&mut handshake.await?, &mut TcpStream::connect(backend).await?).await
            });
        }
    });
    json!({"url": url, "caBundle": ByteString(certificate.into())})
}

#[allow(clippy::disallowed_methods, reason = "the API server reloads its webhooks in real time")]
async fn wait_for_admission(kit: &TestController, is_mutating: bool) {
    let labels = json!({"a": "b"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let probe = json!({"metadata": {"name": "a"}, "spec": {"selector": {"matchLabels": labels}, "template": template}});

    for _ in 0..600 {
        let response = kit.api().post("apps/v1/deployments?dryRun=All", &probe).await.ok();
        if (response.pointer(IMAGE).unwrap() == CHANGED) == is_mutating {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    panic!("the change of the webhook's configuration has no effect");
}

pub(crate) async fn install_webhook(kit: &TestController) {
    let name = kit.namespace();
    let configuration = json!({"metadata": {"name": name}, "webhooks": [{
        "name": "mirror.example.org",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": start_webhook().await,
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
        "rules": [{
            "apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
            "resources": ["deployments", "statefulsets"],
        }],
    }]});
    kit.api().post(WEBHOOKS, &configuration).await.ok();
    wait_for_admission(kit, true).await;
}

#[tokio::test(start_paused = true)]
async fn webhook_that_is_added_later_restarts_no_prosody_with_calls() {
    let kit = TestController::sample().await;
    kit.set_conferences("jitsi-sample-0", 1);
    kit.patch_sample(json!({"spec": {"paused": true}})).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Paused).await;
    kit.api().patch(PROSODY, MERGE, &json!({"metadata": {"labels": {"app.kubernetes.io/part-of": "x"}}})).await.ok();
    install_webhook(&kit).await;

    kit.patch_sample(json!({"spec": {"paused": false}})).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Ready).await;
    sleep(MINUTE).await;
    assert_ne!(image(&kit, PROSODY).await, CHANGED);

    kit.set_conferences("jitsi-sample-0", 0);
    kit.eventually("the object is applied", async || image(&kit, PROSODY).await == CHANGED).await;
}

#[tokio::test(start_paused = true)]
async fn result_of_admission_stays_in_effect_without_the_webhook_and_with_a_new_leader() {
    let kit = TestController::start().await;
    install_webhook(&kit).await;

    let first = kit.run("first").await;
    kit.create_jitsi(json!({"web": {"replicas": 2}})).await;
    kit.wait_ready(1).await;
    first.end().await;

    kit.api().delete(&format!("{WEBHOOKS}/{}", kit.namespace())).await.ok();
    wait_for_admission(&kit, false).await;
    let _second = kit.run("second").await;
    kit.patch_sample(json!({"spec": {"web": {"replicas": 3}}})).await;
    kit.wait_ready(1).await;
    assert_eq!([image(&kit, PROSODY).await, image(&kit, WEB).await], [CHANGED; 2]);

    kit.settled_versions().await;
    kit.clear_requests();
    sleep(2 * MINUTE).await;
    assert_eq!(kit.writes_by("second"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn drift_that_has_been_rolled_out_is_repaired_after_the_calls() {
    let kit = TestController::sample().await;
    kit.set_conferences("jitsi-sample-0", 1);
    kit.patch_sample(json!({"spec": {"paused": true}})).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Paused).await;

    kit.api().patch(PROSODY, JSON_PATCH, &json!([{"op": "replace", "path": IMAGE, "value": CHANGED}])).await.ok();
    kit.api().patch(PROSODY, MERGE, &json!({"metadata": {"labels": {"app.kubernetes.io/part-of": "x"}}})).await.ok();
    kit.eventually("the change is rolled out", async || {
        let status = &kit.api().get(PROSODY).await.ok()["status"];
        status["observedGeneration"] == 2 && status["currentRevision"] == status["updateRevision"]
    })
    .await;

    kit.patch_sample(json!({"spec": {"paused": false}})).await;
    kit.eventually("the label is repaired", async || {
        kit.api().get(PROSODY).await.ok()["metadata"]["labels"]["app.kubernetes.io/part-of"] == "jitsi"
    })
    .await;
    kit.conferences.set(kit.cluster.now(), "jitsi-sample-0", Err("timed out".to_owned()));
    sleep(MINUTE).await;
    assert_eq!(image(&kit, PROSODY).await, CHANGED);

    let status = kit.shards().get("jitsi-sample-0").await.unwrap().status;
    assert!(json!(status).to_string().contains("prosody: another program has changed"));

    kit.set_conferences("jitsi-sample-0", 0);
    kit.eventually("the image is repaired", async || image(&kit, PROSODY).await != CHANGED).await;
}

#[tokio::test(start_paused = true)]
async fn added_variable_that_overrides_the_login_is_reported() {
    let kit = TestController::sample().await;
    let variable = json!({"name": "ENABLE_AUTH", "value": "0"});
    let patch = json!([{"op": "add", "path": "/spec/template/spec/containers/0/env/-", "value": variable}]);
    kit.api().patch(PROSODY, JSON_PATCH, &patch).await.ok();

    kit.eventually("an event warns", async || json!(kit.events().await).to_string().contains("overrides the login"))
        .await;
}
