//! Measures the controller's cost, and its time to replace a dead bridge. It asserts no figure.
//!
//! `ROOMPIN_CONTROLLER` names the binary to measure, which should be a release build. `ROOMPIN_SHARDS` and
//! `ROOMPIN_JITSIS` set the sizes. With `ROOMPIN_WEBHOOK` set, an admission webhook changes every workload.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::Request,
};
use controller_api::Phase;
use controller_objects::validate::Defaults;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt, api::ListParams, runtime::reflector::Store};
use serde_json::json;
use testkit::ControlPlane;
use tokio::{
    net::TcpListener,
    time::{Instant, sleep},
};

use super::Replica;
use crate::support::{MINUTE, TestController, cpu_seconds};

const NODES: u8 = 25;
const MEASURED_MINUTES: u32 = 2;

/// Forwards requests through a client that records them, and returns a kubeconfig for the forwarder.
async fn forward(client: Client, namespace: &str) -> String {
    let handler = move |request: Request| async move {
        let (mut head, body) = request.into_parts();
        head.headers.remove("host");
        let request = Request::from_parts(head, to_bytes(body, usize::MAX).await.unwrap().into());
        let mut response = client.send(request).await.unwrap().map(Body::new);
        // The client has collected the body, so its framing no longer applies.
        response.headers_mut().remove("transfer-encoding");
        response.headers_mut().remove("content-length");
        response
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(handler)).into_future());
    let context = json!({"name": "a", "context": {"cluster": "a", "namespace": namespace}});
    json!({"current-context": "a", "clusters": [{"name": "a", "cluster": {"server": server}}], "contexts": [context]})
        .to_string()
}

/// Returns a bridge's participants after this many seconds.
type Load = fn(f64) -> f64;

/// Serves the statistics of a bridge at the address of each bridge pod. Each bridge is at another point of the load.
async fn serve_bridges(pods: Store<Pod>, load: Load) {
    let start = Instant::now();
    let mut known = BTreeSet::new();
    loop {
        let bridges = pods.state().into_iter().filter(|pod| pod.name_any().contains("-jvb-"));
        for ip in bridges.filter_map(|pod| pod.status.as_ref()?.pod_ip.clone()).collect::<Vec<_>>() {
            if known.insert(ip.clone()) {
                let offset = known.len() as f64 * 37.0;
                let router = Router::new().fallback(async move || {
                    let participants = load(offset + start.elapsed().as_secs_f64());
                    let whole = format!("{participants:.0}").parse::<u64>().unwrap();
                    Json(json!({"stress_level": participants / 100.0, "participants": whole, "drain": false}))
                });
                tokio::spawn(axum::serve(TcpListener::bind((ip, 8080)).await.unwrap(), router).into_future());
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Returns the median time from the exit of a bridge until a new pod exists.
async fn replacement_time(kit: &TestController) -> Duration {
    let uids = || kit.cluster.pods().state().iter().map(|pod| pod.uid()).collect::<BTreeSet<_>>();
    let mut times = Vec::new();
    for shard in 0..5 {
        let (before, start) = (uids(), Instant::now());
        kit.nodes().exit(&format!("jitsi-sample-{shard}-jvb-0"), 0);
        kit.eventually("the bridge is replaced", async || !uids().is_subset(&before)).await;
        times.push(start.elapsed());
        sleep(Duration::from_secs(2)).await;
    }
    times.sort();
    times[2]
}

async fn start(load: Load) -> (TestController, Replica) {
    let mut kit = TestController::with(ControlPlane::shared(), NODES, Defaults::default()).await;
    // The process polls HTTP stubs, so the simulated participants, bridges and recorders are not needed.
    kit.tasks.drain(..).for_each(|task| task.abort());
    kit.tasks.push(tokio::spawn(testkit::serve_stubs(kit.client(), kit.namespace().to_owned())));
    kit.tasks.push(tokio::spawn(serve_bridges(kit.cluster.pods(), load)));
    if std::env::var_os("ROOMPIN_WEBHOOK").is_some() {
        crate::shards::drift::install_webhook(&kit).await;
    }

    let kubeconfig = forward(kit.cluster.client_as("measured").await, kit.namespace()).await;
    let replica = Replica::start_with("measured", &kubeconfig, kit.namespace());
    (kit, replica)
}

fn sizes(variable: &str, default: &str) -> Vec<i32> {
    std::env::var(variable).unwrap_or(default.to_owned()).split(' ').map(|size| size.parse().unwrap()).collect()
}

/// Prints the cost of the current state, after a minute in which it settles.
async fn measure(kit: &TestController, replica: &Replica, label: &str) {
    let pid = replica.process.id();
    sleep(MINUTE).await;

    kit.clear_requests();
    let cpu_before = cpu_seconds(pid);
    sleep(MEASURED_MINUTES * MINUTE).await;
    let cores = (cpu_seconds(pid) - cpu_before) / f64::from(60 * MEASURED_MINUTES);

    let requests = kit.requests_by("measured");
    let per_minute = requests.len() / MEASURED_MINUTES as usize;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap().trim();
    let memory = replica.process.rss() >> 20;
    println!("{label}: {per_minute} requests per minute, {cores:.3} cores, {memory} MiB, peak {peak}");

    let mut by_kind = BTreeMap::<_, u32>::new();
    for request in requests {
        *by_kind.entry(format!("{} {}", request.verb, request.resource)).or_default() += 1;
    }
    println!("requests in {MEASURED_MINUTES} minutes: {by_kind:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark that takes 12 minutes"]
async fn cost_at_rest() {
    let (kit, replica) = start(|_| 0.0).await;
    kit.create_jitsi(json!({"jvb": {"exposure": "podIP", "strategy": {"replicas": 10}}})).await;

    for shards in sizes("ROOMPIN_SHARDS", "10 100") {
        kit.scale(shards).await;
        kit.wait_ready(shards).await;
        measure(&kit, &replica, &format!("{shards} shards")).await;
        println!("a dead bridge is replaced after {:.2?}", replacement_time(&kit).await);
    }
}

/// Each Jitsi has one shard of 20 bridges. A bridge's participants go from 10 to 50 and back within an hour.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark that takes 15 minutes"]
async fn cost_under_changing_load() {
    let (kit, replica) = start(|seconds| 30.0 + 20.0 * (seconds * std::f64::consts::TAU / 3600.0).sin()).await;
    let spec = json!({"domain": "meet.example.org", "jvb": {"exposure": "podIP", "strategy": {"replicas": 20}}});

    let mut created = 0;
    for jitsis in sizes("ROOMPIN_JITSIS", "1 10 50") {
        kit.clear_requests();
        let start = Instant::now();
        for number in created..jitsis {
            let metadata = json!({"name": format!("site{number}")});
            let jitsi =
                json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": metadata, "spec": spec});
            kit.api().post("apps.jit.si/v1alpha1/jitsis", &jitsi).await.ok();
        }

        while kit
            .jitsis()
            .list(&ListParams::default())
            .await
            .unwrap()
            .iter()
            .any(|jitsi| jitsi.status.as_ref().is_none_or(|status| status.phase != Some(Phase::Ready)))
        {
            assert!(start.elapsed() < kit.timeout, "the Jitsis did not become ready");
            sleep(Duration::from_secs(3)).await;
        }
        let requests = kit.requests_by("measured").len();
        println!("{} new Jitsis: ready after {:.0?} and {requests} requests", jitsis - created, start.elapsed());

        created = jitsis;
        measure(&kit, &replica, &format!("{jitsis} Jitsis")).await;
    }
}
