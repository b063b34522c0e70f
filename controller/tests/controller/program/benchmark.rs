//! Measures the controller's cost at rest, and its time to replace a dead bridge. It asserts no figure.
//!
//! `ROOMPIN_CONTROLLER` names the binary to measure, which should be a release build, and `ROOMPIN_SHARDS` the sizes.
//! With `ROOMPIN_WEBHOOK` set, an admission webhook changes every workload.

use std::{collections::BTreeSet, time::Duration};

use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::Request,
};
use controller_objects::validate::Defaults;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt, runtime::reflector::Store};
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

/// Serves the statistics of an empty bridge at the address of each bridge pod.
async fn serve_bridges(pods: Store<Pod>) {
    let router = Router::new().fallback(async || Json(json!({"stress_level": 0.0, "participants": 0, "drain": false})));
    let mut known = BTreeSet::new();
    loop {
        let bridges = pods.state().into_iter().filter(|pod| pod.name_any().contains("-jvb-"));
        for ip in bridges.filter_map(|pod| pod.status.as_ref()?.pod_ip.clone()).collect::<Vec<_>>() {
            if known.insert(ip.clone()) {
                tokio::spawn(axum::serve(TcpListener::bind((ip, 8080)).await.unwrap(), router.clone()).into_future());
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark that takes 12 minutes"]
async fn cost_at_rest() {
    let mut kit = TestController::with(ControlPlane::shared(), NODES, Defaults::default()).await;
    // The process polls HTTP stubs, so the simulated participants, bridges and recorders are not needed.
    kit.tasks.drain(..).for_each(|task| task.abort());
    kit.tasks.push(tokio::spawn(testkit::serve_stubs(kit.client(), kit.namespace().to_owned())));
    kit.tasks.push(tokio::spawn(serve_bridges(kit.cluster.pods())));
    if std::env::var_os("ROOMPIN_WEBHOOK").is_some() {
        crate::shards::drift::install_webhook(&kit).await;
    }

    let kubeconfig = forward(kit.cluster.client_as("measured").await, kit.namespace()).await;
    let replica = Replica::start_with("measured", &kubeconfig, kit.namespace());
    let pid = replica.process.id();
    kit.create_jitsi(json!({"jvb": {"exposure": "podIP", "strategy": {"replicas": 10}}})).await;
    for shards in std::env::var("ROOMPIN_SHARDS").unwrap_or("10 100".to_owned()).split(' ') {
        kit.scale(shards.parse().unwrap()).await;
        kit.wait_ready(shards.parse().unwrap()).await;
        sleep(MINUTE).await;
        kit.clear_requests();
        let cpu_before = cpu_seconds(pid);
        sleep(MEASURED_MINUTES * MINUTE).await;
        let cores = (cpu_seconds(pid) - cpu_before) / f64::from(60 * MEASURED_MINUTES);
        let requests = kit.requests_by("measured").len() / MEASURED_MINUTES as usize;
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap().trim();
        println!(
            "{shards} shards: {requests} requests per minute, {cores:.3} cores, {} MiB, peak {peak}",
            replica.process.rss() >> 20
        );

        let mut by_kind = std::collections::BTreeMap::<_, u32>::new();
        for request in kit.requests_by("measured") {
            *by_kind.entry(format!("{} {}", request.verb, request.resource)).or_default() += 1;
        }
        println!("requests in {MEASURED_MINUTES} minutes: {by_kind:?}");
        println!("a dead bridge is replaced after {:.2?}", replacement_time(&kit).await);
    }
}
