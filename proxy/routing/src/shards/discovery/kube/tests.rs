//! Tests of Kubernetes discovery against a real API server.

use std::sync::{Mutex, atomic::AtomicBool};

use k8s_openapi::serde_json::{Value, json};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use router_core::registry::ShardInput;
use testkit::{Cluster, Fault, eventually};
use tokio::sync::{mpsc, watch};

use super::*;
use crate::shards::discovery::{DiscoveryEvent, FirstReport};

/// Watch events arrive in real time, in which this is a few seconds. It is too short for a resync to hide a broken watch.
const WAIT_TIMEOUT: Duration = Duration::from_secs(RESYNC_INTERVAL.as_secs() / 2);

/// Returns a source with the default selector and settings.
pub(super) fn source() -> KubernetesSource {
    KubernetesSource::default()
}

/// A running source, with the lists and events that it has reported.
struct Fixture {
    cluster: Cluster,
    published: Arc<Mutex<Vec<Vec<String>>>>,
    reports: Arc<Mutex<Vec<DiscoveryEvent>>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Exactly the permissions of the proxy's Role.
const ROLE: &str = r#"{"kind": "Role", "rules": [
    {"apiGroups": [""], "resources": ["services"], "verbs": ["get", "list", "watch"]},
    {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["get", "list", "watch"]}]}"#;

impl Fixture {
    async fn start() -> Self {
        Self::with(ROLE, source()).await
    }

    async fn with(role: &str, source: KubernetesSource) -> Self {
        let cluster = Cluster::start(0).await;
        cluster.grant(role).await;
        let source = KubernetesSource { namespace: Some(cluster.namespace().to_owned()), ..source };
        let (sender, mut inputs) = mpsc::channel(64);
        let published = Arc::new(Mutex::new(Vec::new()));
        let list = published.clone();
        tokio::spawn(async move {
            while let Some(input) = inputs.recv().await {
                let ShardInput::Discovered { shards, .. } = input else { continue };
                let line = |shard: &ShardSpec| {
                    let ips: Vec<String> = shard.addresses.iter().map(ToString::to_string).collect();
                    format!("{} {} {}", shard.name, shard.state.as_str(), ips.join(","))
                };
                list.lock().unwrap().push(shards.iter().map(line).collect());
            }
        });
        let reports = Arc::new(Mutex::new(Vec::new()));
        let sink = reports.clone();
        let reporter = Reporter {
            source: "kubernetes".into(),
            inputs: sender,
            events: Arc::new(move |event| sink.lock().unwrap().push(event)),
            first: Arc::new(FirstReport { done: AtomicBool::new(false), unsettled: watch::Sender::new(1) }),
        };
        let client = cluster.client_as("proxy").await;
        let task = tokio::spawn(Watcher::new(source, client, reporter, ProblemLog::default()).run());
        Self { cluster, published, reports, task }
    }

    fn services(&self) -> Api<Service> {
        Api::namespaced(self.cluster.client(), self.cluster.namespace())
    }

    fn slices(&self) -> Api<EndpointSlice> {
        Api::namespaced(self.cluster.client(), self.cluster.namespace())
    }

    /// Creates a shard: an EndpointSlice, and a Service without a selector so that no controller manages its endpoints.
    async fn add(&self, shard: &str, state: &str, pods: &[&str]) {
        let service = json!({
            "metadata": {"name": format!("{shard}-web"), "labels": {
                "apps.jit.si/shard": shard, "apps.jit.si/shard-state": state,
            }},
            "spec": {"clusterIP": "None", "ports": [{"name": "http", "port": 80}]},
        });
        let slice = json!({
            "metadata": {"name": format!("{shard}-web-1"), "labels": {"kubernetes.io/service-name": format!("{shard}-web")}},
            "addressType": "IPv4",
            "endpoints": endpoints(pods, true),
            "ports": [{"name": "http", "port": 8000, "protocol": "TCP"}],
        });
        // Create the slice first, so that the Service always has an address.
        let slice = serde_json::from_value(slice).unwrap();
        self.slices().create(&PostParams::default(), &slice).await.unwrap();
        let service = serde_json::from_value(service).unwrap();
        self.services().create(&PostParams::default(), &service).await.unwrap();
    }

    async fn label(&self, shard: &str, state: &Value) {
        let patch = json!({"metadata": {"labels": {"apps.jit.si/shard-state": state}}});
        let name = format!("{shard}-web");
        self.services().patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    }

    async fn endpoints(&self, shard: &str, pods: &[&str], ready: bool) {
        let patch = json!({"endpoints": endpoints(pods, ready)});
        let name = format!("{shard}-web-1");
        self.slices().patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    }

    fn last(&self) -> Vec<String> {
        self.published.lock().unwrap().last().cloned().unwrap_or_default()
    }

    fn lists(&self) -> usize {
        self.published.lock().unwrap().len()
    }

    fn success_count(&self) -> usize {
        let reports = self.reports.lock().unwrap();
        reports.iter().filter(|report| matches!(report, DiscoveryEvent::Answered { .. })).count()
    }

    fn failures(&self) -> Vec<&'static str> {
        let reports = self.reports.lock().unwrap();
        let kind = |report: &DiscoveryEvent| match report {
            DiscoveryEvent::Failed { error, .. } => Some(error.kind()),
            _ => None,
        };
        reports.iter().filter_map(kind).collect()
    }

    async fn wait_for_list(&self, wanted: &[&str]) {
        let list_matches = async || if self.last() == wanted { Ok(()) } else { Err(format!("{:?}", self.last())) };
        eventually(&format!("shard list is {wanted:?}"), WAIT_TIMEOUT, list_matches).await;
    }

    /// Makes the API server unreachable for the given time.
    async fn without_api(&self, time: Duration) {
        let outage = self.cluster.faults().outage("proxy");
        tokio::time::sleep(time).await;
        self.cluster.faults().remove(outage);
    }
}

fn endpoints(pods: &[&str], ready: bool) -> Value {
    pods.iter().map(|ip| json!({"addresses": [ip], "conditions": {"ready": ready, "serving": ready}})).collect()
}

#[tokio::test]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn label_endpoint_and_service_changes_are_published() {
    let fixture = Fixture::start().await;
    fixture.add("x-0", "ready", &["10.9.0.1"]).await;
    fixture.add("x-1", "starting", &["10.9.1.1"]).await;
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000"]).await;
    fixture.label("x-1", &json!("ready")).await;
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000", "x-1 ready 10.9.1.1:8000"]).await;
    fixture.label("x-0", &json!("draining")).await;
    fixture.wait_for_list(&["x-0 draining 10.9.0.1:8000", "x-1 ready 10.9.1.1:8000"]).await;
    fixture.endpoints("x-1", &["10.9.1.2"], true).await;
    fixture.wait_for_list(&["x-0 draining 10.9.0.1:8000", "x-1 ready 10.9.1.2:8000"]).await;
    // A Service is removed when it stops matching the selector, and added when it matches again.
    fixture.label("x-0", &Value::Null).await;
    fixture.wait_for_list(&["x-1 ready 10.9.1.2:8000"]).await;
    fixture.label("x-0", &json!("ready")).await;
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000", "x-1 ready 10.9.1.2:8000"]).await;
    fixture.services().delete("x-1-web", &DeleteParams::default()).await.unwrap();
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000"]).await;
    assert!(fixture.failures().iter().all(|kind| *kind == "empty"), "{:?}", fixture.failures());
}

#[tokio::test]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn flapping_readiness_keeps_the_addresses() {
    let fixture = Fixture::start().await;
    fixture.add("x-0", "ready", &["10.9.0.1", "10.9.0.2"]).await;
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000,10.9.0.2:8000"]).await;
    let before = fixture.lists();
    for _ in 0..10 {
        fixture.endpoints("x-0", &["10.9.0.1", "10.9.0.2"], false).await;
        tokio::time::sleep(2 * DEBOUNCE_DELAY).await;
        fixture.endpoints("x-0", &["10.9.0.1", "10.9.0.2"], true).await;
        tokio::time::sleep(2 * DEBOUNCE_DELAY).await;
    }
    assert_eq!(fixture.lists(), before, "no list should be published: {:?}", fixture.published.lock().unwrap());
    // Without pods the addresses may be reassigned, so the shard is omitted and the registry's hold-down starts.
    fixture.endpoints("x-0", &[], true).await;
    fixture.wait_for_list(&[]).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn api_outage_keeps_shards_and_changes_arrive_afterwards() {
    let fixture = Fixture::start().await;
    fixture.add("x-0", "ready", &["10.9.0.1"]).await;
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000"]).await;
    let before = fixture.lists();
    let changes = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        fixture.label("x-0", &json!("draining")).await;
        fixture.add("x-1", "ready", &["10.9.1.1"]).await;
        tokio::time::sleep(Duration::from_secs(15)).await;
        let successes = fixture.success_count();
        tokio::time::sleep(Duration::from_secs(90)).await;
        assert_eq!(
            (fixture.lists(), fixture.success_count()),
            (before, successes),
            "nothing is reported during the outage"
        );
        successes
    };
    let ((), successes) = tokio::join!(fixture.without_api(Duration::from_secs(120)), changes);
    assert!(fixture.failures().contains(&"transport"), "{:?}", fixture.failures());
    fixture.wait_for_list(&["x-0 draining 10.9.0.1:8000", "x-1 ready 10.9.1.1:8000"]).await;
    assert!(fixture.success_count() > successes);
}

#[tokio::test(start_paused = true)]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn watches_recover_from_410_disconnects_and_hangs() {
    let fixture = Fixture::start().await;
    let faults = fixture.cluster.faults();
    fixture.add("x-0", "ready", &["10.9.0.1"]).await;
    fixture.wait_for_list(&["x-0 ready 10.9.0.1:8000"]).await;
    for (by_status, state) in [(false, "draining"), (true, "ready")] {
        // Break the watches, and expire their resource version before they reconnect.
        let outage = faults.outage("proxy");
        tokio::time::sleep(Duration::from_secs(1)).await;
        fixture.label("x-0", &json!(state)).await;
        let now = fixture.services().get("x-0-web").await.unwrap().metadata.resource_version.unwrap();
        faults.add(Fault::expired(now.parse().unwrap(), by_status).by("proxy"));
        faults.remove(outage);
        fixture.wait_for_list(&[&format!("x-0 {state} 10.9.0.1:8000")]).await;
    }
    // Make a watch request hang. The production client (`connect`) times out after a minute, but the test client does
    // not, so only the resync can recover.
    let hang = faults.add(Fault::hang().by("proxy").verbs(&["watch"]));
    faults.break_watches();
    tokio::time::sleep(Duration::from_secs(5)).await;
    faults.remove(hang);
    fixture.label("x-0", &json!("down")).await;
    let seen = async || {
        if fixture.last() == ["x-0 down 10.9.0.1:8000"] { Ok(()) } else { Err(format!("{:?}", fixture.last())) }
    };
    eventually("relisted", RESYNC_INTERVAL + Duration::from_secs(60), seen).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn missing_rbac_permission_is_reported() {
    let by_pod = KubernetesSource { pod_label: Some("shard".into()), ..source() };
    for (role, source) in [(ROLE.replace("endpointslices", "others"), source()), (ROLE.to_owned(), by_pod)] {
        let fixture = Fixture::with(&role, source).await;
        fixture.add("x-0", "ready", &["10.9.0.1"]).await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!((fixture.lists(), fixture.success_count()), (0, 0), "an incomplete view must not be published");
        assert!(fixture.failures().contains(&"response"), "{:?}", fixture.failures());
    }
}

#[tokio::test]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn selector_that_matches_nothing_stays_reported_until_it_does() {
    let fixture = Fixture::start().await;
    let last_report = || fixture.reports.lock().unwrap().last().map(|report| format!("{report:?}")).unwrap_or_default();
    let reports = async |start: &str| if last_report().starts_with(start) { Ok(()) } else { Err(last_report()) };

    eventually("the selector is reported", WAIT_TIMEOUT, async || reports("Unresolved").await).await;
    assert!(last_report().contains("NoService") && last_report().contains(fixture.cluster.namespace()));

    fixture.add("x-0", "ready", &["10.9.0.1"]).await;
    eventually("the report ends", WAIT_TIMEOUT, async || reports("Answered").await).await;
}
