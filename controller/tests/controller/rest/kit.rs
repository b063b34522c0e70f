//! Test fixture: the REST API in front of a shard and its pods. No controller runs, so tests write the status and
//! annotations themselves.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::ConnectInfo,
    http::{Request, StatusCode, header},
};
use controller_api::JitsiShard;
use controller_kubernetes::{
    metrics::Metrics,
    rest::{Parts, Rest, Settings, router},
};
use controller_objects::{contains::contains, validate::Defaults};
use controller_rest::auth::Guard;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use testkit::{Cluster, eventually_in_real_time};
use tokio::task::JoinHandle;
use tower::ServiceExt;

use crate::support::grant;

/// A response of the REST API.
#[derive(Debug)]
pub(crate) struct RestResponse {
    pub(crate) status: StatusCode,
    pub(crate) text: String,
}

impl RestResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Asserts status 200 and returns the JSON body.
    pub(crate) fn ok(&self) -> Value {
        assert_eq!(self.status, 200, "{self:?}");
        self.json()
    }

    /// Asserts status 400 and returns the error messages.
    pub(crate) fn errors(&self) -> Vec<String> {
        assert_eq!(self.status, 400, "{self:?}");
        let errors = self.json()["errors"].as_array().unwrap().clone();
        let message =
            |error: &Value| error.as_str().map_or_else(|| error["msg"].as_str().unwrap().to_owned(), str::to_owned);
        errors.iter().map(message).collect()
    }
}

pub(crate) struct RestFixture {
    pub(crate) cluster: Cluster,
    pub(crate) rest: Arc<Rest>,
    pub(crate) metrics: Arc<Metrics>,
    router: Router,
    cache_task: JoinHandle<()>,
}

impl Drop for RestFixture {
    fn drop(&mut self) {
        self.cache_task.abort();
    }
}

pub(crate) const NODE_PEER: &str = "192.0.2.1:40000";

impl RestFixture {
    /// Starts the REST API with the shard `meet-0`. Authentication is disabled, and any client may send reports for any
    /// instance.
    pub(crate) async fn open() -> Self {
        let kit = Self::with(Guard::Open, Settings { ownership: false, ..Settings::default() }, false).await;
        kit.apply_shard().await;
        kit
    }

    pub(crate) async fn with(guard: Guard, settings: Settings, autoscaler: bool) -> Self {
        let cluster = Cluster::start(0).await;
        grant(&cluster).await;
        let metrics = Arc::new(Metrics::with(autoscaler));
        let (rest, cache_future) = Rest::new(Parts {
            client: cluster.client_as("rest").await,
            namespace: Some(cluster.namespace().to_owned()),
            metrics: metrics.clone(),
            defaults: Defaults::default(),
            guard,
            settings,
            clock: Box::new(cluster.clock()),
        });
        let weak_rest = Arc::downgrade(&rest);
        metrics.know_groups(move || weak_rest.upgrade().map(|rest| (rest.seen(), rest.load())).unwrap_or_default());
        let cache_task = tokio::spawn(cache_future);
        let router = router(&rest);
        let kit = Self { cluster, rest, metrics, router, cache_task };
        kit.rest.ready().await;
        kit
    }

    #[allow(dead_code, reason = "schemathesis.rs serves it over a socket")]
    pub(crate) fn router(&self) -> Router {
        self.router.clone()
    }

    pub(crate) fn client(&self) -> Client {
        self.cluster.client()
    }

    pub(crate) fn shards(&self) -> Api<JitsiShard> {
        Api::namespaced(self.client(), self.cluster.namespace())
    }

    pub(crate) fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client(), self.cluster.namespace())
    }

    /// Applies the shard `meet-0`, with autoscaled bridges, recorders and Jigasi.
    pub(crate) async fn apply_shard(&self) {
        self.apply_shard_named("meet-0").await;
    }

    pub(crate) async fn apply_shard_named(&self, name: &str) {
        let shard = json!({
            "apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": name},
            "spec": {
                "domain": "meet.example.org", "region": "eu",
                "jvb": {"strategy": {"type": "autoscaled", "replicas": 2, "maxReplicas": 10}},
                "jibri": {"enabled": true, "replicas": 1, "maxReplicas": 5},
                "jigasi": {"enabled": true, "strategy": {"type": "autoscaled", "replicas": 1, "maxReplicas": 4}},
            },
        });
        self.shards().patch(name, &PatchParams::apply("kubectl"), &Patch::Apply(shard)).await.unwrap();
        eventually_in_real_time("the shard is cached", Duration::from_secs(60), async || {
            self.rest.shard(self.cluster.namespace(), name).is_some()
        })
        .await;
    }

    /// Writes the status of groups, as the controller does.
    pub(crate) async fn set_group_status(&self, groups: Value) {
        let document = json!({
            "apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": "meet-0"},
            "status": {"groups": groups},
        });
        let params = PatchParams::apply("roompin-controller-fleet").force();
        self.shards().patch_status("meet-0", &params, &Patch::Apply(document)).await.unwrap();
    }

    /// Creates a running pod of `meet-0` with this address.
    pub(crate) async fn create_pod(&self, name: &str, component: &str, ip: &str) -> Pod {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": name, "labels": {
                "apps.jit.si/shard": "meet-0", "app.kubernetes.io/component": component,
                "app.kubernetes.io/managed-by": "roompin-controller",
            }},
            "spec": {"containers": [{"name": component, "image": "example.org/x"}]},
        }))
        .unwrap();
        self.pods().create(&PostParams::default(), &pod).await.unwrap();
        let status = json!({"status": {
            "phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}],
            "conditions": [{"type": "Ready", "status": "True"}],
        }});
        let pod = self.pods().patch_status(name, &PatchParams::default(), &Patch::Merge(status)).await.unwrap();
        self.wait_cached(&pod).await;
        pod
    }

    /// Waits until the REST API's cache has this version of the pod.
    pub(crate) async fn wait_cached(&self, pod: &Pod) {
        let (name, version) = (pod.name_any(), pod.resource_version());
        eventually_in_real_time(&format!("{name} is cached"), Duration::from_secs(60), async || {
            self.rest.pods.state().iter().any(|one| one.name_any() == name && one.resource_version() == version)
        })
        .await;
    }

    /// Writes annotations of a pod, as the controller does.
    pub(crate) async fn annotate(&self, name: &str, annotations: Value) {
        let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
        let pod = self.pods().patch(name, &PatchParams::default(), &patch).await.unwrap();
        self.wait_cached(&pod).await;
    }

    pub(crate) async fn annotation(&self, name: &str, key: &str) -> Option<String> {
        let pod = self.pods().get(name).await.unwrap();
        // Let the cache catch up, so that the next request sees the same value.
        self.wait_cached(&pod).await;
        pod.annotations().get(key).cloned()
    }

    pub(crate) async fn send(&self, peer: &str, request: Request<Body>) -> RestResponse {
        let mut request = request;
        request.extensions_mut().insert(ConnectInfo(peer.parse::<SocketAddr>().unwrap()));
        let response = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let text = String::from_utf8(to_bytes(response.into_body(), 1 << 22).await.unwrap().to_vec()).unwrap();
        RestResponse { status, text }
    }

    pub(crate) async fn get(&self, path: &str) -> RestResponse {
        self.send(NODE_PEER, Request::get(path).body(Body::empty()).unwrap()).await
    }

    pub(crate) async fn call(&self, method: &str, path: &str, body: &Value) -> RestResponse {
        self.call_from(NODE_PEER, method, path, body).await
    }

    pub(crate) async fn call_from(&self, peer: &str, method: &str, path: &str, body: &Value) -> RestResponse {
        let request = Request::builder().method(method).uri(path).header(header::CONTENT_TYPE, "application/json");
        self.send(peer, request.body(Body::from(body.to_string())).unwrap()).await
    }

    pub(crate) async fn put(&self, path: &str, body: &Value) -> RestResponse {
        self.call("PUT", path, body).await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> RestResponse {
        self.call("POST", path, body).await
    }

    pub(crate) async fn group(&self, name: &str) -> Value {
        self.get(&format!("/groups/{name}")).await.ok()["instanceGroup"].clone()
    }

    /// Asserts that `/metrics` contains this line.
    pub(crate) fn assert_metric(&self, line: &str) {
        let text = self.metrics.text();
        assert!(text.lines().any(|one| one == line), "{line} is not in\n{text}");
    }
}

/// Parses a JSON document in jitsi-autoscaler's format.
pub(crate) fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// Asserts that `value` contains all of `expected`. A null in `expected` means that the field is absent.
#[track_caller]
pub(crate) fn assert_contains(value: &Value, expected: &Value) {
    assert!(contains(value, expected), "{expected:#}\nis not all in\n{value:#}");
}

/// Asserts that two documents are equal. In `expected`, `"*"` matches any string and `"@"` any ISO 8601 time.
pub(crate) fn assert_json_matches(expected: &Value, actual: &Value, at: &str) {
    match (expected, actual) {
        (Value::String(star), Value::String(_)) if star == "*" => {}
        (Value::String(star), Value::String(time)) if star == "@" => {
            assert!(time.parse::<Timestamp>().is_ok() && time.ends_with('Z'), "{at}: {time}");
        }
        (Value::Object(expected), Value::Object(actual)) => {
            // The keys of both maps are sorted.
            assert!(expected.keys().eq(actual.keys()), "{at}: {actual:?}");
            for (key, value) in expected {
                assert_json_matches(value, &actual[key], &format!("{at}.{key}"));
            }
        }
        (Value::Array(expected), Value::Array(actual)) => {
            assert_eq!(expected.len(), actual.len(), "{at}: {actual:?}");
            for (index, value) in expected.iter().enumerate() {
                assert_json_matches(value, &actual[index], &format!("{at}[{index}]"));
            }
        }
        _ => assert_eq!(expected, actual, "{at}"),
    }
}
