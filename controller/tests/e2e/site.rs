//! One installation of Roompin with one Jitsi, in a namespace of its own.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

use crate::{cluster, ingress::Ingress};

/// Timeout of every wait and command. Only a failing scenario reaches it.
const TIMEOUT: Duration = Duration::from_secs(200);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which calls are observed to show that nothing disrupts them. It exceeds the 15 s after which the controller
/// removes an empty shard or bridge.
const OBSERVATION_TIME: Duration = Duration::from_secs(20);

/// The first fault that a participant has detected. Whichever wait is in progress then fails the scenario.
pub(crate) type Fault = Arc<OnceLock<String>>;

pub(crate) struct Site {
    pub(crate) namespace: String,
    pub(crate) fault: Fault,
    domain: String,
    /// The working directory of commands, with a link to `deploy/`.
    directory: TempDir,
    client: kube::Client,
    started: Instant,
}

pub(crate) fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// The commands after `<!-- cluster: NAME -->` in the installation guide.
pub(crate) fn quick_start(name: &str) -> String {
    let read = |path: &str| fs::read_to_string(repository().join(path)).unwrap();
    let page = read("docs/install-kubernetes.md") + &read("docs/kubernetes-options.md");
    let (_, rest) = page.split_once(&format!("<!-- cluster: {name} -->\n```sh\n")).expect(name);
    rest.split_once("\n```").unwrap().0.to_owned()
}

/// The name of a Kubernetes object.
pub(crate) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

/// The resources of a stub's container. A pod without a CPU request can take over a minute to start on a busy node.
pub(crate) fn resources() -> Value {
    json!({ "requests": { "cpu": "50m", "memory": "32Mi" } })
}

impl Site {
    /// Prepares a site without installing anything.
    pub(crate) async fn new(namespace: &str, domain: &str, tree: &Path) -> Self {
        let client = cluster::client().await;
        let directory = tempfile::tempdir().unwrap();
        symlink(tree.join("deploy"), directory.path().join("deploy")).unwrap();
        let (namespace, domain) = (namespace.to_owned(), domain.to_owned());
        Self { namespace, fault: Fault::default(), domain, directory, client, started: Instant::now() }
    }

    /// Installs the current chart and a Jitsi with one shard, and waits until it is ready.
    pub(crate) async fn install(scenario: &str, spec: Value) -> Self {
        Self::install_from(repository(), "", scenario, spec).await
    }

    /// Installs with the installation guide's commands, changed only in namespace and domain so that scenarios can share a
    /// cluster.
    pub(crate) async fn install_from(tree: &Path, helm_flags: &str, scenario: &str, mut spec: Value) -> Self {
        // Only an installation that finds no CRDs applies them, because that costs the API server seconds of CPU time.
        static INSTALLING: Mutex<()> = Mutex::const_new(());
        let site = Self::new(&format!("roompin-e2e-{scenario}"), &format!("{scenario}.example.org"), tree).await;
        let commands = |name| {
            let namespace = format!(" {} ", site.namespace);
            quick_start(name).replace(" jitsi ", &namespace).replace("meet.example.org", &site.domain)
        };
        let installing = INSTALLING.lock().await;
        let has_crds = site.kubectl("get crd/jitsis.apps.jit.si --ignore-not-found -o name").await.contains("jitsis");
        site.run(&format!("{} --skip-crds={has_crds} {helm_flags}", commands("helm"))).await;
        drop(installing);
        site.run(&commands("certificate")).await;

        spec["domain"] = json!(site.domain);
        spec["ingress"] = json!({ "enabled": true, "tls": true });
        spec["image"] = json!({ "registry": "stubs.invalid", "tag": "1" });
        let routers = (spec["jvb"]["exposure"] == "router").then_some("media");
        for component in ["web", "prosody", "jicofo", "jvb", "proxy"].into_iter().chain(routers) {
            spec[component]["resources"] = resources();
        }
        let jitsi = json!({ "apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": { "name": "meet" }, "spec": spec });
        site.kubectl(&format!("apply -f - <<<'{jitsi}'")).await;
        site.wait_until_ready(1).await;
        site
    }

    pub(crate) fn log(&self, text: &str) {
        println!("[{} {:>3} s] {text}", self.namespace, self.started.elapsed().as_secs());
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = cluster::command("timeout");
        shell.arg(TIMEOUT.as_secs().to_string()).args(["bash", "-euo", "pipefail", "-c", script]);
        shell.current_dir(self.directory.path());
        shell
    }

    /// Runs a shell script, which must succeed, and returns its output.
    pub(crate) async fn run(&self, script: &str) -> String {
        self.log(&format!("$ {}", script.lines().next().unwrap().chars().take(140).collect::<String>()));
        let output = tokio::process::Command::from(self.shell(script)).output().await.unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(
            output.status.success(),
            "{script}\nfailed with {} (124 is a timeout):\n{stdout}{stderr}",
            output.status
        );
        stdout
    }

    pub(crate) async fn kubectl(&self, arguments: &str) -> String {
        self.run(&format!("kubectl -n {} {arguments}", self.namespace)).await
    }

    /// Lists objects in the namespace. `resource` may include a query string.
    pub(crate) async fn list(&self, api: &str, resource: &str) -> Vec<Value> {
        let request = http::Request::get(format!("/{api}/namespaces/{}/{resource}", self.namespace));
        let list: Value = self.client.request(request.body(Vec::new()).unwrap()).await.unwrap();
        list["items"].as_array().unwrap().clone()
    }

    /// The pods that match a label selector, including terminating ones.
    pub(crate) async fn pods(&self, selector: &str) -> Vec<Value> {
        self.list("api/v1", &format!("pods?labelSelector={selector}")).await
    }

    pub(crate) async fn pod(&self, wanted: &str) -> Option<Value> {
        self.list("api/v1", &format!("pods?fieldSelector=metadata.name={wanted}")).await.pop()
    }

    /// Requests an eviction, which a disruption budget may refuse.
    pub(crate) async fn try_to_evict(&self, pod: &str) {
        let pods = kube::Api::<k8s_openapi::api::core::v1::Pod>::namespaced(self.client.clone(), &self.namespace);
        let result = pods.evict(pod, &kube::api::EvictParams::default()).await;
        assert!(matches!(&result, Ok(_) | Err(kube::Error::Api(_))), "{result:?}");
    }

    pub(crate) async fn shards(&self) -> Vec<Value> {
        self.list("apis/apps.jit.si/v1alpha1", "jitsishards").await
    }

    /// The status of a JitsiShard, or null if there is none.
    async fn shard_status(&self, shard: &str) -> Value {
        let shards = self.shards().await;
        shards.iter().find(|object| name(object) == shard).map_or(Value::Null, |object| object["status"].clone())
    }

    /// Polls `condition` until it returns a value.
    pub(crate) async fn wait_for<T>(&self, what: &str, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
        self.log(&format!("waiting for {what}"));
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(fault) = self.fault.get() {
                panic!("{fault} (while waiting for {what})");
            }
            if let Some(value) = condition().await {
                return value;
            }
            assert!(Instant::now() < deadline, "timed out waiting for {what}");
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn wait_until(&self, what: &str, mut condition: impl AsyncFnMut() -> bool) {
        self.wait_for(what, async || condition().await.then_some(())).await;
    }

    /// Waits for a fixed time, to show that nothing disrupts the calls. No event can signal that something will not
    /// happen.
    pub(crate) async fn observe(&self) {
        let end = Instant::now() + OBSERVATION_TIME;
        self.wait_until("the end of the observation", async || Instant::now() >= end).await;
    }

    /// Waits until the Jitsi has applied its spec and has exactly this many shards, all of them ready.
    pub(crate) async fn wait_until_ready(&self, shards: u64) {
        self.wait_until(&format!("the Jitsi to be ready with {shards} shard(s)"), async || {
            let jitsi = self.list("apis/apps.jit.si/v1alpha1", "jitsis").await.remove(0);
            let status = &jitsi["status"];
            status["observedGeneration"] == jitsi["metadata"]["generation"]
                && status["phase"] == "Ready"
                && status["shards"] == shards
                && status["readyShards"] == shards
        })
        .await;
    }

    /// Waits until every proxy reports that it is connected to the module of every shard.
    pub(crate) async fn wait_for_shard_modules(&self) {
        for proxy in self.pods("app.kubernetes.io/component=proxy").await {
            let ctl = "roompin-proxy ctl --config /etc/roompin/config/roompin.yaml --json shards";
            let command = format!("exec {} -- {ctl}", name(&proxy));

            self.wait_until("the shard modules to be connected", async || {
                let response: Value = serde_json::from_str(&self.kubectl(&command).await).unwrap();
                let shards = response["shards"].as_array().unwrap();
                !shards.is_empty() && shards.iter().all(|shard| shard["module"] == "connected")
            })
            .await;
        }
    }

    /// Waits until a shard is draining and its status reports that a conference is still running.
    pub(crate) async fn wait_until_draining(&self, shard: &str) {
        self.wait_until(&format!("{shard} to wait for its conference"), async || {
            let status = self.shard_status(shard).await;
            let reason = status["waitingFor"].as_str().unwrap_or_default();
            status["phase"] == "Draining" && status["state"] == "draining" && reason.contains("conference")
        })
        .await;
    }

    /// Waits until a pod is deleted. Compares UIDs, because a new pod may have the same name.
    pub(crate) async fn wait_until_deleted(&self, pod: &Value) {
        let exists =
            async || self.pod(name(pod)).await.is_some_and(|now| now["metadata"]["uid"] == pod["metadata"]["uid"]);
        self.wait_until(&format!("the pod {} to be deleted", name(pod)), async || !exists().await).await;
    }

    /// Runs a `kubectl delete` command that includes the namespace, and waits for it. Calls are expected to end.
    pub(crate) async fn delete_namespace_with(&self, command: &str) {
        self.run(&format!("{command} --wait=false")).await;
        self.run(&format!("while [[ $(kubectl -n {} get pods -o name) ]]; do sleep 2; done", self.namespace)).await;
        // If a terminating namespace has pods with long grace periods, Kubernetes checks it again only after 5 minutes
        // or when it changes. The annotation triggers that check.
        self.run(&format!("kubectl annotate namespace {} e2e=recheck || true", self.namespace)).await;
        self.run(&format!("{command} --ignore-not-found")).await;
    }

    pub(crate) async fn ingress(&self) -> Ingress {
        let address = async || {
            let ingress = self.list("apis/networking.k8s.io/v1", "ingresses").await.pop()?;
            let address = &ingress["status"]["loadBalancer"]["ingress"][0];
            address["ip"].as_str().or(address["hostname"].as_str()).map(str::to_owned)
        };
        let address = self.wait_for("the address of the Ingress", address).await;
        Ingress::new(address, &self.domain, &self.directory.path().join("tls.crt"))
    }

    /// Writes the namespace's state and logs to a file.
    fn save_diagnostics(&self) -> PathBuf {
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.log", self.namespace));
        let (namespace, path) = (&self.namespace, file.display());
        let script = format!(
            "set +e; exec >'{path}' 2>&1
            kubectl -n {namespace} get jitsi,jsh,pods,services,pdb -o wide
            kubectl -n {namespace} get events --sort-by .lastTimestamp
            kubectl -n {namespace} logs -l app.kubernetes.io/name --prefix --timestamps --tail 200 --ignore-errors"
        );
        let _ = self.shell(&script).status();
        file
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if thread::panicking() {
            self.log(&format!("state and logs are in {}", self.save_diagnostics().display()));
        }
        let script = format!("'{}/deploy/e2e/clean' {}", repository().display(), self.namespace);
        let output = self.shell(&script).output().unwrap();
        self.log("cleaned up");
        assert!(output.status.success() || thread::panicking(), "the clean-up failed: {output:?}");
    }
}
