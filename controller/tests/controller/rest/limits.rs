//! Limits of the REST API on body size, request time, concurrency and metric cardinality.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Router, body::Body, http::Request, routing::get};
use controller_kubernetes::rest::Settings;
use controller_rest::{auth::Guard, body, serve};
use futures_util::future::join_all;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{Notify, oneshot},
};

use super::kit::{NODE_PEER, RestFixture};

#[tokio::test(start_paused = true)]
async fn oversized_and_malformed_bodies_are_rejected() {
    let kit = RestFixture::open().await;
    let post = |body: String| Request::post("/sidecar/poll").body(Body::from(body)).unwrap();
    let long = json!({"instanceId": "x", "more": "x".repeat(body::LIMIT)}).to_string();
    assert_eq!(kit.send(NODE_PEER, post(long)).await.status, 413);
    let fits = json!({"instanceId": "x", "more": "x".repeat(body::LIMIT - 100)}).to_string();
    assert_eq!(kit.send(NODE_PEER, post(fits)).await.status, 200);
    for junk in ["{", "nonsense", "\u{0}", "[[[[", &"[".repeat(100_000)] {
        let response = kit.send(NODE_PEER, post(junk.to_owned())).await;
        assert_eq!(response.status, 400, "{response:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_requests_time_out_and_excess_requests_are_shed() {
    let kit = RestFixture::open().await;
    let hangs = kit.cluster.faults().add(testkit::Fault::hang().by("rest").verbs(&["list"]).on("jitsishards"));
    let start = tokio::time::Instant::now();
    let response = kit.get("/groups").await;
    assert_eq!(response.status, 503, "{response:?}");
    assert!(start.elapsed() <= Duration::from_secs(20), "{:?}", start.elapsed());
    let many = join_all((0..300).map(|_| kit.get("/groups"))).await;
    let shed = many.iter().filter(|response| response.text.contains("too many concurrent requests")).count();
    assert_eq!(shed, 300 - 256);
    assert!(many.iter().all(|response| response.status == 503));
    // The API recovers once the fault is removed.
    kit.cluster.faults().remove(hangs);
    assert_eq!(kit.get("/groups").await.status, 200);
    kit.assert_metric("roompin_controller_rest_requests_in_flight 0");
}

#[tokio::test(start_paused = true)]
async fn client_supplied_names_create_no_metric_series() {
    let kit = RestFixture::with(Guard::Open, Settings::default(), true).await;
    kit.apply_shard().await;
    for n in 0..50 {
        kit.get(&format!("/groups/meet-{n}-jvb")).await;
        kit.get(&format!("/nowhere/{n}")).await;
    }
    let text = kit.metrics.text();
    assert!(!text.contains("meet-7-jvb") && !text.contains("nowhere"), "{text}");
    kit.assert_metric(r#"roompin_controller_rest_requests_total{code="404",route="/groups/{name}"} 49"#);
    kit.assert_metric(r#"roompin_controller_rest_requests_total{code="404",route="none"} 50"#);
    kit.assert_metric(r#"http_server_requests_total{code="404",method="get",uri="/groups/{name}"} 49"#);
}

#[tokio::test(start_paused = true)]
async fn only_leader_exports_group_metrics() {
    let kit = RestFixture::with(Guard::Open, Settings::default(), true).await;
    kit.apply_shard().await;
    kit.set_group_status(json!([
        {"kind": "jvb", "desired": 3, "count": 2, "ready": 1, "starting": 1, "draining": 1, "stress": "0.42"},
        {"kind": "jibri", "desired": 2, "count": 2, "ready": 2, "idle": 1, "busy": 1},
    ]))
    .await;
    testkit::eventually_in_real_time("the status is cached", Duration::from_secs(60), async || {
        let shard = kit.rest.shard(kit.cluster.namespace(), "meet-0");
        shard.is_some_and(|shard| shard.status.as_ref().is_some_and(|status| !status.groups.is_empty()))
    })
    .await;
    assert!(!kit.metrics.text().contains("roompin_controller_group_desired{"), "only the leader exports groups");
    kit.metrics.leads(true);
    let namespace = kit.cluster.namespace();
    let bridges = "desired 3, instances 2, ready 1, starting 1, draining 1, min 2, max 10, stress 0.42";
    for (kind, numbers) in [("jvb", bridges), ("jibri", "idle 1, busy 1")] {
        for (name, value) in numbers.split(", ").map(|one| one.split_once(' ').unwrap()) {
            let labels = format!(r#"kind="{kind}",namespace="{namespace}",shard="meet-0""#);
            kit.assert_metric(&format!("roompin_controller_group_{name}{{{labels}}} {value}"));
        }
    }
    kit.assert_metric("autoscaling_groups_managed 3");
    let autoscaler_metrics = "desired_count 3, maximum_count 10, minimum_count 2, instance_count 2, instance_running 1, cloud_instance_count 3";
    for (name, value) in autoscaler_metrics.split(", ").map(|one| one.split_once(' ').unwrap()) {
        kit.assert_metric(&format!(r#"autoscaling_{name}{{group="meet-0-jvb"}} {value}"#));
    }
    kit.metrics.leads(false);
    assert!(!kit.metrics.text().contains("autoscaling_desired_count{"), "a standby must not add to sums");
}

/// Uses a real socket and real time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_finishes_requests_in_flight_and_closes_listener() {
    let begun = Arc::new(Notify::new());
    let notify = begun.clone();
    let slow = Router::new()
        .route(
            "/slow",
            get(async move || {
                notify.notify_one();
                tokio::time::sleep(Duration::from_millis(1500)).await;
            }),
        )
        .route("/fast", get(async || "fast"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (end, ended) = oneshot::channel::<()>();
    let serving = tokio::spawn(serve::serve(listener, slow, async {
        let _ = ended.await;
    }));
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    assert_eq!(client.get(format!("http://{address}/fast")).send().await.unwrap().text().await.unwrap(), "fast");
    // One idle connection, and one request in flight.
    let idle = TcpStream::connect(address).await.unwrap();
    let in_flight = tokio::spawn(client.get(format!("http://{address}/slow")).send());
    begun.notified().await;
    let start = Instant::now();
    end.send(()).unwrap();
    assert_eq!(in_flight.await.unwrap().unwrap().status(), 200);
    serving.await.unwrap();
    assert!(start.elapsed() < Duration::from_secs(8), "{:?}", start.elapsed());
    assert!(TcpStream::connect(address).await.is_err(), "the listener is closed");
    drop(idle);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_limit_is_enforced_and_slots_are_released() {
    // This process holds both ends of each connection, and the files of the other tests.
    testkit::raise_file_limit(4_000);

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let routes = Router::new().route("/", get(async || "here"));
    let serving = tokio::spawn(serve::serve(listener, routes, std::future::pending()));
    let request_succeeds = async |timeout| {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.unwrap();
        let mut text = String::new();
        let read = tokio::time::timeout(timeout, stream.read_to_string(&mut text)).await;
        read.is_ok() && text.ends_with("here")
    };
    let (long, short) = (Duration::from_secs(60), Duration::from_millis(500));
    assert!(request_succeeds(long).await);
    let mut held = Vec::new();
    for _ in 0..serve::MAX_CONNECTIONS {
        held.push(TcpStream::connect(address).await.unwrap());
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!request_succeeds(short).await, "all connection slots are in use");
    held.truncate(10);
    assert!(request_succeeds(long).await, "slots are available again");
    serving.abort();
}
