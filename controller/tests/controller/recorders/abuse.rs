//! Any pod in the cluster can reach the webhooks. These tests check authentication over real connections from distinct
//! loopback addresses.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use controller_kubernetes::rest::{self, Rest};
use controller_objects::{validate::Defaults, webhook::Webhook};
use controller_rest::jwt::{self, PublicKey};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use serde_json::json;
use testkit::{Cluster, MERGE, eventually};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    task::JoinHandle,
};

use crate::{rest::tokens::sign, support};

pub(super) const FIRST_RECORDER_IP: &str = "127.77.0.1";
pub(super) const SECOND_RECORDER_IP: &str = "127.77.0.2";
const OTHER_POD_IP: &str = "127.77.0.3";
const UNKNOWN_IP: &str = "127.77.0.9";

pub(super) struct WebhookFixture {
    pub(super) cluster: Cluster,
    rest: Arc<Rest>,
    webhook: Webhook,
    address: SocketAddr,
    tasks: [JoinHandle<()>; 2],
}

impl Drop for WebhookFixture {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

pub(super) fn body(status: &str) -> String {
    json!({"jibriId": "x", "status": {"busyStatus": status, "health": {"healthStatus": "HEALTHY", "details": {}}}})
        .to_string()
}

impl WebhookFixture {
    /// Creates two recorder pods and one other pod, each with its own address.
    pub(super) async fn start() -> Self {
        let cluster = Cluster::start(0).await;
        support::grant(&cluster).await;
        let webhook = Webhook::new("http://here", b"0123456789abcdef");
        let key = include_str!("../../data/jwt/signer.pub.pem");
        let rules = jwt::Rules { audiences: vec!["roompin".to_owned()], issuers: vec!["jibri".to_owned()] };
        let webhook_tokens = Some(rest::TokenRules { keys: PublicKey::all_of(key).unwrap(), rules });
        let settings = rest::Settings { webhook_tokens, ..rest::Settings::default() };
        let defaults = Defaults { webhook: Some(webhook.clone()), ..Defaults::default() };
        let client = cluster.client_as("webhook").await;
        // The clock is frozen, so that a stored report never becomes stale, however slow the machine is.
        let start = Timestamp::now();
        let (rest, cache_task) =
            support::rest(client, cluster.namespace(), defaults, settings, Box::new(move || start));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(rest::serve_all(listener, rest.clone(), std::future::pending()));
        let fixture = Self { cluster, rest, webhook, address, tasks: [cache_task, serving] };
        let api = fixture.cluster.api();
        let shard = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": "x-0"},
            "spec": {"domain": "meet.example.org"}});
        let shard = api.post("apps.jit.si/v1alpha1/jitsishards", &shard).await.ok();
        let labels = json!({"apps.jit.si/shard": "x-0", "app.kubernetes.io/component": "jibri",
            "app.kubernetes.io/managed-by": "roompin-controller"});
        let owners = json!([{"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "name": "x-0",
            "uid": shard["metadata"]["uid"], "controller": true}]);
        let recorder = |name: &str| json!({"name": name, "labels": labels, "ownerReferences": owners});
        for (meta, ip) in [
            (recorder("x-0-jibri-0"), FIRST_RECORDER_IP),
            (recorder("x-0-jibri-1"), SECOND_RECORDER_IP),
            (json!({"name": "plain"}), OTHER_POD_IP),
        ] {
            let pod = json!({"metadata": meta, "spec": {"containers": [{"name": "c", "image": "c:1"}]}});
            api.post("v1/pods", &pod).await.ok();
            let status = json!({"status": {"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}]}});
            let path = format!("v1/pods/{}/status", meta["name"].as_str().unwrap());
            api.patch(&path, MERGE, &status).await.ok();
        }
        eventually("the recorders' addresses are cached", Duration::from_secs(20), async || {
            let cached = fixture.rest.pods.state();
            cached.iter().filter_map(|pod| pod.status.as_ref()?.pod_ip.as_ref()).count() >= 2
        })
        .await;
        fixture
    }

    pub(super) fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.cluster.client(), self.cluster.namespace())
    }

    /// Waits until the webhook's watch cache has a recorder with this state label.
    pub(super) async fn wait_for_cached_state(&self, state: &str) {
        eventually("the label change is cached", Duration::from_secs(20), async || {
            let cached = self.rest.pods.state();
            cached.iter().any(|pod| pod.labels().get("apps.jit.si/state").map(String::as_str) == Some(state))
        })
        .await;
    }

    pub(super) async fn connect(&self, from: &str) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::new(from.parse::<IpAddr>().unwrap(), 0)).unwrap();
        socket.connect(self.address).await.unwrap()
    }

    /// Sends one request from the given address, and returns the response status.
    async fn send(&self, from: &str, head: &str, body: &str) -> u16 {
        let mut stream = self.connect(from).await;
        let text = format!("{head}host: x\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        // The server may reject the request before all of it is sent.
        let _ = stream.write_all(text.as_bytes()).await;
        let mut response = Vec::new();
        let _ = stream.read_to_end(&mut response).await;
        let response = String::from_utf8_lossy(&response).into_owned();
        response.split(' ').nth(1).unwrap_or_else(|| panic!("no response: {response}")).parse().unwrap()
    }

    pub(super) async fn post(&self, from: &str, path: &str, status: &str) -> u16 {
        self.send(from, &format!("POST {path} HTTP/1.1\r\n"), &body(status)).await
    }

    async fn bearer(&self, from: &str, path: &str, token: &str, status: &str) -> u16 {
        self.send(from, &format!("POST {path} HTTP/1.1\r\nauthorization: Bearer {token}\r\n"), &body(status)).await
    }

    pub(super) fn path(&self, pod: &str) -> String {
        let namespace = self.cluster.namespace();
        format!("/webhook/{namespace}/{pod}/{}/v1/status", self.webhook.secret(namespace, pod))
    }

    /// Returns the webhook counters by result.
    pub(super) fn counters(&self) -> BTreeMap<String, u64> {
        let text = self.rest.metrics.text();
        let lines = text.lines().filter_map(|line| line.strip_prefix("roompin_controller_webhooks_total{result=\""));
        lines
            .map(|line| line.split_once("\"} ").unwrap())
            .map(|(result, n)| (result.to_owned(), n.parse().unwrap()))
            .collect()
    }

    /// Returns each pod's name, resource version and deletion flag, to detect any change.
    pub(super) async fn state(&self) -> Vec<(String, Option<String>, bool)> {
        let pods = self.pods().list(&ListParams::default()).await.unwrap();
        pods.into_iter()
            .map(|pod| (pod.name_any(), pod.resource_version(), pod.metadata.deletion_timestamp.is_some()))
            .collect()
    }
}

#[tokio::test]
async fn unauthorized_reports_are_rejected_and_change_nothing() {
    let fixture = WebhookFixture::start().await;
    let before = fixture.state().await;
    let (namespace, valid_path) = (fixture.cluster.namespace().to_owned(), fixture.path("x-0-jibri-0"));
    let mut expected = BTreeMap::new();
    let mut expect = |result: &str, got: u16, status: u16| {
        assert_eq!(got, status, "{result}");
        *expected.entry(result.to_owned()).or_insert(0) += 1;
    };
    // Send a valid request from the wrong address. Send it twice, because the first request caches the pod lookup.
    expect("address", fixture.post(UNKNOWN_IP, &valid_path, "EXPIRED").await, 403);
    expect("address", fixture.post(UNKNOWN_IP, &valid_path, "EXPIRED").await, 403);
    expect("address", fixture.post(SECOND_RECORDER_IP, &valid_path, "EXPIRED").await, 403);
    // Send requests from the correct address, with another recorder's secret or without a secret.
    let secret = fixture.webhook.secret(&namespace, "x-0-jibri-1");
    let others = format!("/webhook/{namespace}/x-0-jibri-0/{secret}/v1/status");
    expect("secret", fixture.post(FIRST_RECORDER_IP, &others, "EXPIRED").await, 403);
    let bare = format!("/webhook/{namespace}/x-0-jibri-0/v1/status");
    expect("unauthenticated", fixture.post(FIRST_RECORDER_IP, &bare, "EXPIRED").await, 401);
    expect("unauthenticated", fixture.post(FIRST_RECORDER_IP, "/webhook/x-0-jibri-0/v1/status", "EXPIRED").await, 401);
    // Send reports for another namespace, for a pod that is not a recorder, and for a pod that does not exist.
    let elsewhere = valid_path.replace(&format!("/webhook/{namespace}/"), "/webhook/kube-system/");
    expect("namespace", fixture.post(FIRST_RECORDER_IP, &elsewhere, "EXPIRED").await, 403);
    expect("not_recorder", fixture.post(OTHER_POD_IP, &fixture.path("plain"), "EXPIRED").await, 403);
    expect("no_pod", fixture.post(UNKNOWN_IP, &fixture.path("nobody"), "EXPIRED").await, 404);
    // Send requests to an invalid path and to the session status path, which the controller does not handle.
    expect("path", fixture.post(FIRST_RECORDER_IP, "/webhook/../v1/status", "EXPIRED").await, 404);
    expect(
        "path",
        fixture.post(FIRST_RECORDER_IP, &valid_path.replace("/v1/status", "/v1/session/status"), "EXPIRED").await,
        404,
    );
    // Requests that Jibri would never send.
    let post = format!("POST {valid_path} HTTP/1.1\r\n");
    expect("malformed", fixture.send(FIRST_RECORDER_IP, &post, "{}").await, 400);
    expect("malformed", fixture.send(FIRST_RECORDER_IP, &post, "\u{0}\u{1}").await, 400);
    expect("too_long", fixture.send(FIRST_RECORDER_IP, &post, &"x".repeat(20_000)).await, 413);
    let mut slow = fixture.connect(FIRST_RECORDER_IP).await;
    slow.write_all(format!("{post}host: x\r\ncontent-length: 100\r\n\r\n{{").as_bytes()).await.unwrap();
    let mut response = [0; 12];
    slow.read_exact(&mut response).await.unwrap();
    expect("too_slow", std::str::from_utf8(&response[9..]).unwrap().parse().unwrap(), 408);
    for (method, status) in [("GET", 405), ("DELETE", 405)] {
        assert_eq!(fixture.send(FIRST_RECORDER_IP, &format!("{method} {valid_path} HTTP/1.1\r\n"), "").await, status);
    }
    for method in ["GET", "HEAD", "OPTIONS"] {
        assert_eq!(fixture.send(UNKNOWN_IP, &format!("{method} / HTTP/1.1\r\n"), "").await, 200, "{method}");
    }
    assert_eq!(fixture.counters(), expected, "each rejection is counted by its reason");
    assert_eq!(fixture.state().await, before, "no pod is modified");

    // The recorder's own report is accepted.
    assert_eq!(fixture.post(FIRST_RECORDER_IP, &valid_path, "BUSY").await, 200);
    let pod = fixture.pods().get("x-0-jibri-0").await.unwrap();
    assert_eq!(pod.labels()["apps.jit.si/state"], "busy");
    fixture.wait_for_cached_state("busy").await;
    // A delayed IDLE report does not mark a busy recorder as idle.
    assert_eq!(fixture.post(FIRST_RECORDER_IP, &valid_path, "IDLE").await, 200);
    assert_eq!(fixture.pods().get("x-0-jibri-0").await.unwrap().labels()["apps.jit.si/state"], "busy");
    assert_eq!(fixture.post(FIRST_RECORDER_IP, &valid_path, "EXPIRED").await, 200);
    let left = fixture.pods().get_opt("x-0-jibri-0").await.unwrap();
    assert!(left.is_none_or(|pod| pod.metadata.deletion_timestamp.is_some()));
    let counters = fixture.counters();
    assert_eq!((counters["busy"], counters["held"], counters["expired"]), (1, 1, 1));
}

#[tokio::test]
async fn token_is_bound_to_one_pod_and_expires() {
    let fixture = WebhookFixture::start().await;
    let now = Timestamp::now().as_second();
    let (first, second) = ("/webhook/x-0-jibri-0/v1/status", "/webhook/x-0-jibri-1/v1/status");
    let claims = |exp: i64| json!({"iss": "jibri", "aud": "roompin", "exp": exp});
    let token = |key: &str, exp: i64| sign(key, "jibri", &claims(exp));
    let good = token("signer", now + 3600);
    assert_eq!(fixture.bearer(FIRST_RECORDER_IP, first, &good, "IDLE").await, 200);
    assert_eq!(
        fixture.bearer(FIRST_RECORDER_IP, first, &good, "IDLE").await,
        200,
        "Jibri reuses a token until it nearly expires"
    );
    let before = fixture.state().await;
    // The second recorder replays the first recorder's token, once in its own name and once in the first recorder's
    // name. Invalid tokens are tested after that.
    assert_eq!(fixture.bearer(SECOND_RECORDER_IP, second, &good, "EXPIRED").await, 401);
    assert_eq!(fixture.bearer(SECOND_RECORDER_IP, first, &good, "EXPIRED").await, 403);
    for bad in [
        token("signer", now - 60),
        token("signer", now + 30 * 3600),
        token("other", now + 3600),
        sign("signer", "jibri", &json!({"iss": "jibri", "aud": "roompin"})),
        sign("signer", "jibri", &json!({"iss": "jibri", "aud": "other", "exp": now + 3600})),
        "a.b.c".to_owned(),
    ] {
        assert_eq!(fixture.bearer(SECOND_RECORDER_IP, second, &bad, "EXPIRED").await, 401);
    }
    // A valid token does not compensate for a wrong secret.
    let wrong = fixture.path("x-0-jibri-0").replace("x-0-jibri-0", "x-0-jibri-1");
    assert_eq!(fixture.bearer(SECOND_RECORDER_IP, &wrong, &token("signer", now + 3601), "EXPIRED").await, 403);
    assert_eq!(fixture.state().await, before);
    let counters = fixture.counters();
    for result in ["token_replayed", "token_expired", "token_lasting", "token_signature", "token", "address", "secret"]
    {
        assert!(counters.get(result).is_some_and(|n| *n > 0), "{result} is not in {counters:?}");
    }
}
