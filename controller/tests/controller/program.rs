//! Tests of the controller binary as a cluster runs it: real processes, in real time.

mod benchmark;
mod monitoring;

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use controller_kubernetes::crds;
use k8s_openapi::api::core::v1::Service;
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams},
};
use serde_json::json;
use testkit::{Cluster, Metrics, Port, Process, eventually};

use crate::support::TestController;

/// Timeout for every wait in this module. These tests share the API server with tests in simulated time, which keep it
/// fully loaded, and a wait can include the controller's longest retry delay of 64 s.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

/// A controller process, which is killed when the test ends.
struct Replica {
    process: Process,
    http: SocketAddr,
    rest: SocketAddr,
    _ports: [Port; 2],
}

fn program() -> Command {
    let mut command = Command::new(
        std::env::var("ROOMPIN_CONTROLLER").unwrap_or(env!("CARGO_BIN_EXE_roompin-controller").to_owned()),
    );
    // Do not inherit this machine's settings, or those of a cluster that it runs in.
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let ours = ["KUBE", "ROOMPIN_", "ASAP_"].iter().any(|start| name.starts_with(start));
        if ours || name.ends_with("_proxy") || ["POD_NAME", "PORT", "PROTECTED_API"].contains(&&*name) {
            command.env_remove(&*name);
        }
    }
    command.stdin(Stdio::null());
    command
}

impl Replica {
    /// Starts the controller with the shipped RBAC permissions.
    fn start(name: &str, cluster: &Cluster) -> Self {
        Self::start_with(name, &serde_json::to_string(&cluster.credentials(Some(name))).unwrap(), cluster.namespace())
    }

    fn start_with(name: &str, kubeconfig: &str, namespace: &str) -> Self {
        let (ports, directory) = ([Port::reserve(), Port::reserve()], tempfile::tempdir().unwrap());
        let [http, rest] = ports.each_ref().map(Port::address);
        let path = directory.path().join("kubeconfig");
        fs::write(&path, kubeconfig).unwrap();
        let mut command = program();
        command
            .args(["run", "--namespace", namespace, "--log-format", "json", "--identity", name])
            .args(["--listen", &http.to_string(), "--rest-listen", &rest.to_string()])
            .env("KUBECONFIG", path);
        Self { process: Process::start(name, directory, command), http, rest, _ports: ports }
    }

    async fn get(&self, path: &str) -> Result<(u16, String), String> {
        self.get_at(self.http, path).await
    }

    async fn get_at(&self, address: SocketAddr, path: &str) -> Result<(u16, String), String> {
        let response = reqwest::Client::builder().no_proxy().timeout(WAIT_TIMEOUT).build().unwrap();
        let response =
            response.get(format!("http://{address}{path}")).send().await.map_err(|error| error.to_string())?;
        let status = response.status().as_u16();
        Ok((status, response.text().await.map_err(|error| error.to_string())?))
    }

    /// Opens the status page's event stream and reads until all page fragments have arrived. The stream stays open.
    async fn open_stream(&self, fragments: &[&str]) -> reqwest::Response {
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let mut stream = client.get(format!("http://{}/v1/stream", self.http)).send().await.unwrap();
        assert_eq!(
            (stream.status().as_u16(), &stream.headers()["content-type"]),
            (200, &"text/event-stream".parse().unwrap())
        );
        let mut received = String::new();
        while !fragments.iter().all(|fragment| received.contains(fragment)) {
            let chunk = tokio::time::timeout(WAIT_TIMEOUT, stream.chunk()).await;
            let chunk = chunk.unwrap_or_else(|_| panic!("timed out waiting for {fragments:?}:\n{received}"));
            received += std::str::from_utf8(&chunk.unwrap().expect("the stream stays open")).unwrap();
        }
        stream
    }

    async fn wait_for_leadership(&self, leads: bool) {
        wait_until(&format!("ready, leading: {leads}"), async || match self.get("/readyz").await? {
            (200, body) if body.contains("leading") == leads => Ok(()),
            (status, body) => Err(format!("{status} {body}")),
        })
        .await;
    }
}

async fn wait_until<T>(what: &str, check: impl AsyncFnMut() -> Result<T, String>) -> T {
    eventually(what, WAIT_TIMEOUT, check).await
}

/// Asserts that a step takes less than 10 s, apart from the delay that a busy machine causes.
async fn assert_prompt(what: &str, step: impl Future<Output = ()>) {
    let started = Instant::now();
    let ((), delay) = testkit::with_scheduling_delay(step).await;
    assert!(started.elapsed() < Duration::from_secs(10) + delay, "{what} took {:?}", started.elapsed());
}

/// Starts a cluster with HTTP stubs for Jicofo and the proxies.
async fn cluster() -> TestController {
    let mut kit = TestController::start().await;
    kit.timeout = WAIT_TIMEOUT;
    kit.tasks.push(tokio::spawn(testkit::serve_stubs(kit.client(), kit.namespace().to_owned())));
    kit
}

/// Sets the number of conferences on both shards of the sample.
async fn set_conferences(kit: &TestController, number: &str) {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {"conferences": number}}}));
    let annotate = async |shard: &str| {
        let jicofo =
            ListParams::default().labels(&format!("apps.jit.si/shard={shard},app.kubernetes.io/component=jicofo"));
        let jicofo = kit.pods().list(&jicofo).await.unwrap().items.remove(0).name_any();
        kit.pods().patch(&jicofo, &PatchParams::default(), &patch).await.unwrap();
    };

    // The first shard must be as full, because the emptier one drains.
    annotate("jitsi-sample-0").await;
    wait_until("the first shard reports its conferences", async || {
        let reported = kit.shards().get("jitsi-sample-0").await.unwrap().status.unwrap().conferences;
        if reported == number.parse().ok() { Ok(()) } else { Err(format!("{reported:?}")) }
    })
    .await;
    annotate("jitsi-sample-1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replicas_scale_shards_up_and_down_across_failover() {
    let kit = cluster().await;
    let mut first = Replica::start("first", &kit.cluster);
    first.wait_for_leadership(true).await;
    let mut second = Replica::start("second", &kit.cluster);
    second.wait_for_leadership(false).await;
    assert_eq!(first.get("/healthz").await.unwrap().0, 200);
    // Both replicas serve the REST API. Without keys, it rejects every request that needs a token.
    for replica in [&first, &second] {
        assert_eq!(replica.get_at(replica.rest, "/health?deep=1").await.unwrap(), (200, "deeply healthy".to_owned()));
        assert_eq!(replica.get_at(replica.rest, "/groups").await.unwrap(), (401, "invalid token...".to_owned()));
    }
    assert!(kit.leader().await.unwrap().starts_with("first_"));

    // Create the Jitsi and scale it to two shards.
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    let notes: Vec<String> = kit.events().await.into_iter().filter_map(|one| one.note).collect();
    for note in ["Created shard 0.", "Created shard 1."] {
        assert!(notes.iter().any(|one| one == note), "{notes:?}");
    }

    // Scale down while the second shard has a conference.
    set_conferences(&kit, "1").await;
    kit.scale(1).await;
    wait_until("the drain waits for the conference", async || {
        let status =
            kit.shards().get("jitsi-sample-1").await.map_err(|error| error.to_string())?.status.unwrap_or_default();
        let waiting = status.waiting_for.unwrap_or_default();
        let all = ["1 conference to end", "3 tunnels at the proxies"].iter().all(|part| waiting.contains(part));
        if all { Ok(()) } else { Err(waiting) }
    })
    .await;
    let web = kit.namespaced::<Service>().get("jitsi-sample-1-web").await.unwrap();
    assert_eq!(web.labels()["apps.jit.si/shard-state"], "draining");

    // The status page shows the drain on both the leader and the standby.
    let shard = format!("{}/jitsi-sample-1", kit.namespace());
    let fragments = [
        &shard,
        r#""phase":"draining""#,
        "1 conference to end",
        r#""kind":"bridge""#,
        r#""people":3"#,
        "set by spec.shards",
    ];
    let mut streams = Vec::new();
    for replica in [&first, &second] {
        let (status, page) = replica.get("/").await.unwrap();
        assert_eq!(status, 200);
        for part in page.split('"').filter(|part| part.starts_with("page/")) {
            assert_eq!(replica.get(&format!("/{part}")).await.unwrap().0, 200, "{part}");
        }
        streams.push(replica.open_stream(&fragments).await);
    }

    // The leader exits during the drain despite an open status stream. It releases the lease, so the standby takes over
    // at once.
    let metrics = first.get("/metrics").await.unwrap().1;
    assert_prompt("the shutdown", first.process.terminate()).await;
    assert_prompt("the takeover", second.wait_for_leadership(true)).await;
    assert!(kit.leader().await.unwrap().starts_with("second_"));
    assert!(kit.shards().get("jitsi-sample-1").await.is_ok(), "failover keeps the shard");
    set_conferences(&kit, "0").await;
    kit.wait_deleted("jitsi-sample-1").await;
    kit.wait_ready(1).await;

    for text in [metrics.clone(), second.get("/metrics").await.unwrap().1] {
        assert_eq!(Metrics(text).promtool_problems(), "");
    }
    assert!(metrics.contains("\nroompin_controller_leader 1"), "{metrics}");

    kit.jitsis().delete("jitsi-sample", &DeleteParams::default()).await.unwrap();
    wait_until("all shards and pods are deleted", async || {
        let left = kit.shards().list(&ListParams::default()).await.unwrap().items.len()
            + kit.pods().list(&ListParams::default()).await.unwrap().items.len();
        if left == 0 { Ok(()) } else { Err(format!("{left} shards and pods")) }
    })
    .await;
    second.process.terminate().await;
    for line in first.process.log().lines().chain(second.process.log().lines()) {
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        // The recorders have no stub, which the controller reports if the test lasts three minutes.
        let is_expected = line["reason"] == "RecordersUnreachable";
        assert!(is_expected || line["level"] != "ERROR" && line["level"] != "WARN", "{line}");
    }
    drop(streams);
}

/// A kubeconfig whose API server is unreachable.
const UNREACHABLE_KUBECONFIG: &str = "apiVersion: v1\nkind: Config\ncurrent-context: x\n\
    clusters: [{name: x, cluster: {server: 'http://127.0.0.1:1'}}]\n\
    users: [{name: x, user: {}}]\ncontexts: [{name: x, context: {cluster: x, user: x}}]\n";

#[tokio::test]
async fn replica_is_not_ready_before_initial_sync() {
    let replica = Replica::start_with("alone", UNREACHABLE_KUBECONFIG, "jitsi");
    wait_until("the health port responds", async || replica.get("/healthz").await).await;
    let not_ready_body = "the initial sync with the API server is not complete\n".to_owned();
    wait_until("readiness reports the pending initial sync", async || {
        let response = replica.get("/readyz").await?;
        if response == (503, not_ready_body.clone()) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

#[tokio::test]
async fn unusable_key_file_causes_a_warning_at_startup() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("kubeconfig"), UNREACHABLE_KUBECONFIG).unwrap();
    fs::write(directory.path().join("keys.pem"), "not a key").unwrap();
    let ports = [Port::reserve(), Port::reserve()];
    let [http, rest] = ports.each_ref().map(|port| port.address().to_string());

    let mut command = program();
    command
        .args(["run", "--listen", &http, "--rest-listen", &rest, "--asap-pub-key-file", "keys.pem"])
        .args(["--asap-jwt-aud", "roompin", "--asap-jwt-iss", "operator"])
        .env("KUBECONFIG", "kubeconfig")
        .current_dir(directory.path());
    let process = Process::start("keys", directory, command);

    let is_warning = |line: &str| line.contains("WARN") && line.contains("--asap-pub-key-file: ");
    eventually("the warning is logged", WAIT_TIMEOUT, async || process.log().lines().any(is_warning)).await;
}

#[tokio::test]
async fn refused_certificate_is_logged_once_with_address_and_cause() {
    let mut config = testkit::ControlPlane::shared().credentials();
    let cluster = config.clusters[0].cluster.as_mut().unwrap();
    (cluster.tls_server_name, cluster.insecure_skip_tls_verify) = (Some("other.invalid".to_owned()), None);
    let server: http::Uri = cluster.server.as_ref().unwrap().parse().unwrap();
    let mut replica = Replica::start_with("refused", &serde_json::to_string(&config).unwrap(), "jitsi");
    let logged = async || {
        replica.process.log().contains("failed to read the lease") && replica.process.log().contains("watch failed")
    };
    eventually("the failures are logged", WAIT_TIMEOUT, logged).await;
    assert_eq!(replica.get("/healthz").await.unwrap().0, 200);
    replica.process.terminate().await;

    let log = replica.process.log();
    let address = server.authority().unwrap().as_str();
    for line in log.lines().filter(|line| line.contains("(Connect)")) {
        assert!(line.contains(address) && line.contains("invalid peer certificate"), "{line}");
    }
    let about_key: Vec<_> = log.lines().filter(|line| line.contains("webhook key") && line.contains(address)).collect();
    let is_summary = |line: &&str| line.contains("repeated: ");
    assert!(about_key.len() > 1 && !is_summary(&about_key[0]), "{log}");
    assert!(about_key.iter().skip(1).step_by(2).all(is_summary), "each warning is followed by its count: {log}");
}

#[test]
fn exit_codes_identify_the_error() {
    let directory = tempfile::tempdir().unwrap();
    let unreachable_kubeconfig = directory.path().join("kubeconfig");
    fs::write(&unreachable_kubeconfig, UNREACHABLE_KUBECONFIG).unwrap();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let (taken, free) = (listener.local_addr().unwrap(), Port::reserve());
    for (args, kubeconfig, code, message) in [
        ("run --shards 3", None, 64, "--shards"),
        ("run --log-level controller=loud", None, 64, "controller=loud"),
        ("run --adopt-recorders app=a=b --busy-labels busy=1", None, 64, "--adopt-recorders app=a=b"),
        ("run --adopt-recorders app=a --busy-labels busy", None, 64, "--busy-labels busy"),
        ("run --webhook-jwt-key missing.pem", None, 64, "--webhook-jwt-key missing.pem"),
        ("run", None, 69, "neither a kubeconfig nor a service account"),
        ("run --asap-pub-key-file /keys.pem", Some(&unreachable_kubeconfig), 64, "--asap-jwt-aud"),
        (&format!("run --listen {taken}"), Some(&unreachable_kubeconfig), 69, &taken.to_string()),
        (
            &format!("run --listen {} --rest-listen {taken}", free.address()),
            Some(&unreachable_kubeconfig),
            69,
            &taken.to_string(),
        ),
        ("crds", None, 0, ""),
    ] {
        let mut command = program();
        command.args(args.split(' ')).env("HOME", directory.path());
        let output = command.envs(kubeconfig.map(|path| ("KUBECONFIG", path))).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(code) && errors.contains(message), "{args}: {errors}");
        let printed = if args == "crds" { crds::yaml().unwrap() } else { String::new() };
        assert_eq!(String::from_utf8(output.stdout).unwrap(), printed, "{args}");
    }
}
