//! Test fixture: a Jitsi on a real control plane, with simulated participants, bridges and recorders, and controllers
//! that reconcile it.

pub(crate) mod conferences;
pub(crate) mod groups;
pub(crate) mod instances;
pub(crate) mod recorders;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use controller::server::lead;
use controller_api::{Jitsi, JitsiShard, JitsiStatus, Phase};
use controller_kubernetes::{
    apply::LiveObjects,
    events::Events,
    kube_client::reader::{Freshness, Reader},
    lease::{Elector, KubeLease, Leadership, Timing},
    metrics::{LoadSample, Metrics},
    reconcile::{Context, LeaderState},
    rest::{self, Rest},
};
use controller_objects::{build::Kinds, validate::Defaults};
use jiff::Timestamp;
use k8s_openapi::api::{coordination::v1::Lease, core::v1::Pod, events::v1::Event};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};
use testkit::{Cluster, ControlPlane, FaultLayer, Json, Nodes, PollResult, RequestInfo};
use tokio::{
    sync::{oneshot, watch},
    task::JoinHandle,
};

use self::{conferences::Conferences, instances::Instances, recorders::Jibris};

pub(crate) const MINUTE: Duration = Duration::from_secs(60);

/// A running controller, which stops when its test ends.
pub(crate) struct RunningController {
    pub(crate) metrics: Arc<Metrics>,
    end: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
    release: Option<oneshot::Sender<()>>,
}

impl Drop for RunningController {
    fn drop(&mut self) {
        let ended = self.tasks.iter().any(JoinHandle::is_finished);
        assert!(!ended || std::thread::panicking(), "the controller exited unexpectedly");
    }
}

impl RunningController {
    /// Shuts down gracefully, as on SIGTERM.
    pub(crate) async fn end(mut self) {
        let _ = self.end.send(true);
        let mut tasks = self.tasks.drain(..);
        tasks.next().unwrap().await.unwrap();
        if let Some(release) = self.release.take() {
            let _ = release.send(());
        }
        for task in tasks {
            task.await.unwrap();
        }
    }

    /// Stops immediately, as on SIGKILL.
    pub(crate) fn kill(mut self) {
        self.tasks.drain(..).for_each(|task| task.abort());
    }
}

/// Fake client for all pods that the controller polls: Jicofo, proxies, bridges, Jigasi and recorders.
pub(crate) struct FakePodClient {
    conferences: Conferences,
    instances: Instances,
    jibris: Jibris,
}

/// A test's cluster and simulated Jitsi components, with helpers to run controllers against them.
pub(crate) struct TestController {
    controllers: Vec<RunningController>,
    pub(crate) cluster: Cluster,
    pub(crate) conferences: Conferences,
    /// Simulated bridges and Jigasi instances.
    pub(crate) instances: Instances,
    pub(crate) jibris: Jibris,
    pub(crate) defaults: Defaults,
    pub(crate) tasks: Vec<JoinHandle<()>>,
    /// Timeout for conditions that do not depend on participants leaving.
    pub(crate) timeout: Duration,
    requests: Mutex<Vec<RequestInfo>>,
}

impl Drop for TestController {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl TestController {
    pub(crate) async fn start() -> Self {
        Self::with(ControlPlane::shared(), 3, Defaults::default()).await
    }

    /// Starts a controller that is the leader and has the user name `one`.
    pub(crate) async fn with_leader(mut self) -> Self {
        let controller = self.run("one").await;
        self.controllers.push(controller);
        self
    }

    /// Returns whether the first controller has counted a reconcile as failed.
    pub(crate) fn has_failed_reconcile(&self) -> bool {
        self.controllers[0]
            .metrics
            .text()
            .lines()
            .any(|line| line.contains("result=\"error\"") && !line.ends_with(" 0"))
    }

    /// Returns the metrics of the first controller for the given resources.
    pub(crate) fn metrics_with(&self, load: LoadSample) -> String {
        let metrics = &self.controllers[0].metrics;
        metrics.leads(true);
        metrics.know_groups(move || (Vec::new(), load.clone()));
        metrics.text()
    }

    /// Returns the value that the first controller exports for a shard.
    pub(crate) fn shard_metric(&self, shard: &str, name: &str) -> Option<f64> {
        let shards = vec![([self.namespace(), shard].map(str::to_owned), [None; 3])];
        let metrics = self.metrics_with(LoadSample { shards, ..LoadSample::default() });

        let family = format!("roompin_controller_shard_{name}{{");
        metrics.lines().find(|line| line.starts_with(&family))?.rsplit(' ').next()?.parse().ok()
    }

    /// Starts a controller, applies the published sample and waits until its shard is ready.
    pub(crate) async fn sample() -> Self {
        let kit = Self::start().await.with_leader().await;
        kit.apply_sample().await;
        kit.wait_ready(1).await;
        kit
    }

    pub(crate) async fn with(plane: &ControlPlane, nodes: u8, defaults: Defaults) -> Self {
        let cluster = Cluster::start_in(plane, nodes).await;
        grant(&cluster).await;
        let (conferences, instances, jibris) = (Conferences::default(), Instances::default(), Jibris::default());
        let tasks = vec![
            tokio::spawn(conferences.clone().watch_cluster(
                cluster.client(),
                cluster.namespace().to_owned(),
                cluster.pods(),
            )),
            tokio::spawn(instances.clone().run(cluster.pods(), cluster.nodes().clone())),
            tokio::spawn(jibris.clone().run(cluster.pods(), cluster.clock())),
        ];
        let (controllers, timeout, requests) = (Vec::new(), Duration::from_secs(900), Mutex::default());
        Self { controllers, cluster, conferences, instances, jibris, defaults, tasks, timeout, requests }
    }

    pub(crate) fn nodes(&self) -> &Nodes {
        self.cluster.nodes()
    }

    pub(crate) fn client(&self) -> Client {
        self.cluster.client()
    }

    pub(crate) fn reader(&self) -> Reader {
        Reader::new(self.client(), Arc::default(), Freshness::AllFresh)
    }

    pub(crate) fn namespace(&self) -> &str {
        self.cluster.namespace()
    }

    pub(crate) fn faults(&self) -> &FaultLayer {
        self.cluster.faults()
    }

    pub(crate) fn api(&self) -> Json {
        self.cluster.api()
    }

    pub(crate) fn namespaced<K>(&self) -> Api<K>
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client(), self.namespace())
    }

    pub(crate) fn jitsis(&self) -> Api<Jitsi> {
        self.namespaced()
    }

    pub(crate) fn shards(&self) -> Api<JitsiShard> {
        self.namespaced()
    }

    pub(crate) fn pods(&self) -> Api<Pod> {
        self.namespaced()
    }

    pub(crate) async fn context(&self, user: &str, leadership: Leadership) -> Arc<Context> {
        let client = self.cluster.client_as(user).await;
        let metrics = Arc::new(Metrics::new());
        Arc::new(Context {
            events: Events::new(client.clone(), Some(user.to_owned()), leadership.clone(), metrics.clone()),
            client,
            leadership,
            pod_client: Box::new(self.pod_client()),
            metrics,
            defaults: self.defaults.clone(),
            clock: Box::new(self.cluster.clock()),
            failures: Mutex::default(),
            state: LeaderState::default(),
        })
    }

    fn pod_client(&self) -> FakePodClient {
        FakePodClient {
            conferences: self.conferences.clone(),
            instances: self.instances.clone(),
            jibris: self.jibris.clone(),
        }
    }

    /// Starts a controller that leads without an election.
    pub(crate) async fn run(&self, user: &str) -> RunningController {
        let (end, ended) = watch::channel(false);
        let context = self.context(user, Leadership::always()).await;
        let metrics = context.metrics.clone();
        let tasks = vec![tokio::spawn(lead(context, Some(self.namespace().to_owned()), ended))];
        RunningController { metrics, end, tasks, release: None }
    }

    /// Starts a controller that takes part in leader election.
    pub(crate) async fn run_elected(&self, user: &str) -> RunningController {
        let client = self.cluster.client_as(user).await;
        let lease = KubeLease::new(client, self.namespace(), "roompin-controller");
        let (elector, leadership) = Elector::new(lease, user.to_owned(), Timing::default(), self.cluster.clock());
        let (release, released) = oneshot::channel();
        let (end, ended) = watch::channel(false);
        let context = self.context(user, leadership).await;
        let metrics = context.metrics.clone();
        let tasks = vec![
            tokio::spawn(lead(context, Some(self.namespace().to_owned()), ended)),
            tokio::spawn(elector.run(async {
                let _ = released.await;
            })),
        ];
        RunningController { metrics, end, tasks, release: Some(release) }
    }

    /// Returns the holder of the leader election Lease.
    pub(crate) async fn leader(&self) -> Option<String> {
        self.namespaced::<Lease>().get_opt("roompin-controller").await.unwrap()?.spec?.holder_identity
    }

    pub(crate) async fn eventually<A: PollResult>(&self, what: &str, check: impl AsyncFnMut() -> A) -> A::Value {
        testkit::eventually(what, self.timeout, check).await
    }

    pub(crate) async fn apply_sample(&self) {
        let sample: Value = serde_saphyr::from_str(include_str!("../data/sample.yaml")).unwrap();
        self.jitsis().patch("jitsi-sample", &PatchParams::apply("kubectl"), &Patch::Apply(&sample)).await.unwrap();
    }

    /// Creates a Jitsi with the sample's name and this spec.
    pub(crate) async fn create_jitsi(&self, mut spec: Value) {
        spec["domain"] = json!("meet.example.org");
        let jitsi = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": {"name": "jitsi-sample"}, "spec": spec});
        self.api().post("apps.jit.si/v1alpha1/jitsis", &jitsi).await.ok();
    }

    /// Creates a Secret for `existingSecret`, with the given password for the bridges.
    pub(crate) async fn create_password_secret(&self, name: &str, bridge_password: &str) {
        let passwords = json!({"JICOFO_AUTH_PASSWORD": "xx", "JVB_AUTH_PASSWORD": bridge_password});
        self.api().post("v1/secrets", &json!({"metadata": {"name": name}, "stringData": passwords})).await.ok();
    }

    /// Applies a merge patch to the sample.
    pub(crate) async fn patch_sample(&self, patch: Value) {
        self.jitsis().patch("jitsi-sample", &PatchParams::default(), &Patch::Merge(&patch)).await.unwrap();
    }

    pub(crate) async fn scale(&self, shards: i32) {
        let patch = json!({"spec": {"replicas": shards}});
        self.jitsis().patch_scale("jitsi-sample", &PatchParams::default(), &Patch::Merge(&patch)).await.unwrap();
    }

    /// Waits until exactly `shards` shards exist, all are ready, and the latest spec is reconciled.
    pub(crate) async fn wait_ready(&self, shards: i32) {
        self.eventually(&format!("{shards} shards are ready"), async || {
            let jitsi = self.jitsis().get("jitsi-sample").await.map_err(|error| error.to_string())?;
            let generation = jitsi.metadata.generation;
            let status: JitsiStatus = jitsi.status.unwrap_or_default();
            let done = status.phase == Some(Phase::Ready)
                && (status.ready_shards, status.shards) == (shards, shards)
                && status.observed_generation == generation;
            if done { Ok(()) } else { Err(serde_json::to_string(&status).unwrap()) }
        })
        .await;
    }

    pub(crate) async fn wait_for_phase(&self, shard: &str, phase: Phase) {
        self.eventually(&format!("{shard} is {phase:?}"), async || {
            let found = self.shards().get(shard).await.map_err(|error| error.to_string())?;
            let status = found.status.unwrap_or_default();
            if status.phase == Some(phase) { Ok(()) } else { Err(serde_json::to_string(&status).unwrap()) }
        })
        .await;
    }

    pub(crate) async fn wait_deleted(&self, shard: &str) {
        self.eventually(&format!("{shard} is deleted"), async || match self.shards().get_opt(shard).await {
            Ok(None) => Ok(()),
            Ok(Some(found)) => Err(serde_json::to_string(&found.status).unwrap()),
            Err(error) => Err(error.to_string()),
        })
        .await;
    }

    /// Waits until the sample has a condition with this status, and with `text` in its message.
    pub(crate) async fn wait_for_condition(&self, kind: &str, status: &str, text: &str) -> JitsiStatus {
        self.eventually(&format!("{kind} is {status}: {text}"), async || {
            let found = self.jitsis().get("jitsi-sample").await.unwrap().status.unwrap_or_default();
            let mut conditions = found.conditions.iter();

            let matches = conditions.any(|one| one.type_ == kind && one.status == status && one.message.contains(text));
            if matches { Ok(found) } else { Err(format!("{found:#?}")) }
        })
        .await
    }

    pub(crate) fn set_conferences(&self, shard: &str, number: u64) {
        self.conferences.set(self.cluster.now(), shard, Ok(number));
    }

    /// Returns the version of every object that the controller manages.
    pub(crate) async fn versions(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        let kinds = controller_objects::kinds::owned_kinds(Kinds::default());
        let live = LiveObjects::list(&self.reader(), self.namespace(), &kinds, "app.kubernetes.io/part-of=jitsi")
            .await
            .unwrap();
        for kind in kinds.iter().map(|kind| kind.kind.as_str()) {
            for object in live.of_kind(kind) {
                // Kubernetes updates the status of these kinds constantly. The generation counts only changes to the
                // spec.
                let workload = matches!(kind, "Deployment" | "StatefulSet" | "DaemonSet" | "PodDisruptionBudget");
                let version = match object.metadata.generation {
                    Some(generation) if workload => format!("generation {generation}"),
                    _ => object.resource_version().unwrap(),
                };
                all.insert(format!("{kind}/{}", object.name_any()), version);
            }
        }
        for shard in self.shards().list(&ListParams::default()).await.unwrap() {
            all.insert(format!("JitsiShard/{}", shard.name_any()), shard.resource_version().unwrap());
        }
        for jitsi in self.jitsis().list(&ListParams::default()).await.unwrap() {
            all.insert(format!("Jitsi/{}", jitsi.name_any()), jitsi.resource_version().unwrap());
        }
        all
    }

    /// Waits for a steady state and returns the versions of all managed objects. The load values in the status are the
    /// last fields to stop changing.
    pub(crate) async fn settled_versions(&self) -> BTreeMap<String, String> {
        tokio::time::sleep(5 * MINUTE).await;
        self.versions().await
    }

    /// Returns the events emitted so far.
    pub(crate) async fn events(&self) -> Vec<Event> {
        self.namespaced::<Event>().list(&ListParams::default()).await.unwrap().items
    }

    pub(crate) async fn event_reasons(&self) -> Vec<String> {
        self.events().await.into_iter().filter_map(|event| event.reason).collect()
    }

    /// Collects new requests from the fault layer, and checks whether a deletion interrupted participants.
    fn collect_requests(&self) {
        let mut requests = self.requests.lock().unwrap();
        for (at, request) in self.faults().take_requests() {
            // Skip deletions that the test requests. The finalizer delays them, so they are checked when the object
            // disappears.
            let name = request.name.as_deref().unwrap_or_default();
            match (request.verb, request.resource.as_str()) {
                _ if request.user == "test" => {}
                ("delete", "jitsishards") => self.conferences.record_deletion(at, name),
                ("delete", "pods") => self.jibris.record_deletion(at, name),
                _ => {}
            }
            requests.push(request);
        }
    }

    /// Returns the shards, recorders and bridges that were removed while in use.
    pub(crate) fn interrupted(&self) -> Vec<String> {
        self.collect_requests();
        let (shards, recorders) = (self.conferences.interrupted(), self.jibris.interrupted());
        shards.into_iter().chain(recorders).chain(self.instances.interrupted()).collect()
    }

    pub(crate) fn clear_requests(&self) {
        self.collect_requests();
        self.requests.lock().unwrap().clear();
    }

    /// Returns all requests of this user.
    pub(crate) fn requests_by(&self, user: &str) -> Vec<RequestInfo> {
        self.collect_requests();
        self.requests.lock().unwrap().iter().filter(|request| request.user == user).cloned().collect()
    }

    /// Returns the verb and path of each write by this user.
    pub(crate) fn writes_by(&self, user: &str) -> Vec<String> {
        let writes = self.requests_by(user).into_iter().filter(RequestInfo::is_write);
        writes.map(|request| format!("{} {}", request.verb, request.path)).collect()
    }

    /// Returns the number of this user's writes that count as crash points: all except Events and Leases.
    pub(crate) fn crash_point_count(&self, user: &str) -> u32 {
        let all = self.writes_by(user);
        let count = all.iter().filter(|what| !what.contains("/events") && !what.contains("/leases")).count();
        count.try_into().unwrap()
    }
}

/// Grants the shipped RBAC roles, so that controllers in tests have only the permissions they have in production.
pub(crate) async fn grant(cluster: &Cluster) {
    cluster.grant(include_str!("../../../deploy/kustomize/base/role.yaml")).await;
    cluster.grant(include_str!("../../../deploy/kustomize/components/nodes/cluster-role.yaml")).await;
}

/// Starts the REST state that webhooks read, and the watch that keeps it up to date.
pub(crate) fn rest(
    client: Client,
    namespace: &str,
    defaults: Defaults,
    settings: rest::Settings,
    clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
) -> (Arc<Rest>, JoinHandle<()>) {
    let (rest, cache_future) = Rest::new(rest::Parts {
        client,
        namespace: Some(namespace.to_owned()),
        metrics: Arc::new(Metrics::new()),
        defaults,
        guard: controller_rest::auth::Guard::Open,
        settings,
        clock,
    });
    (rest, tokio::spawn(cache_future))
}

/// Runs a scenario on a new single-threaded runtime with paused time.
pub(crate) fn block_on<F: Future>(scenario: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap().block_on(scenario)
}

/// Returns the CPU time of a process in seconds. Linux reports it in hundredths.
pub(crate) fn cpu_seconds(pid: u32) -> f64 {
    testkit::cpu_time(pid).unwrap().as_secs_f64()
}
