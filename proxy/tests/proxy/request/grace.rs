//! Requests wait while their room's shard is in its grace period.

use tokio::task::JoinSet;

use testkit::stub::StubShard;

use crate::support::{
    Port, TestProxy, stub,
    wire::{chunked, get, post, upgrade},
};

/// Starts a proxy with the room `standup` on shard `a`, and stops that shard. Returns the proxy, the stopped shard's
/// port and the other shard.
async fn failing_shard(grace: &str) -> (TestProxy, Port, StubShard) {
    let port = Port::reserve();
    let (a, b) = (StubShard::start("a", port.address()).await.unwrap(), stub("b").await);
    let settings = format!("probes: {{grace: {grace}, tcp: {{interval: 200ms, rise: 1, fall: 2}}}}\n");
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr)], &settings).await;
    assert_eq!(proxy.put("standup", "a").await.status, 200);
    a.stop().await;
    (proxy, port, b)
}

/// Sends one request for each forwarding path, and one for the room's page. Each task returns the responding shard.
async fn send_requests(proxy: &TestProxy) -> JoinSet<Option<String>> {
    let bosh = "/http-bind?room=standup";
    let mut responses = JoinSet::new();
    for request in [post(bosh, "<body/>"), chunked(bosh, &["<body/>"]), upgrade("standup", ""), get("/standup")] {
        let mut connection = proxy.connect().await;
        responses.spawn(async move { connection.request(request).await.header("x-jitsi-shard").map(str::to_owned) });
    }
    responses
}

async fn assert_served_by(responses: JoinSet<Option<String>>, shard: &str) {
    assert_eq!(responses.join_all().await, vec![Some(shard.to_owned()); 4]);
}

#[tokio::test]
async fn waiting_requests_reach_the_shard_when_it_returns() {
    let (proxy, port, _b) = failing_shard("60s").await;
    let responses = send_requests(&proxy).await;
    proxy.metric_reaches("roompin_requests_waiting", 4.0).await;
    assert_eq!(proxy.visit("another").await, "b", "new rooms do not wait");
    let explanation = proxy.json("/v1/explain?room=standup").await;
    assert!(explanation["why"].as_str().unwrap().starts_with("pinned to a, which is down: the room waits"));
    let _a = StubShard::start("a", port.address()).await.unwrap();
    assert_served_by(responses, "a").await;
    assert_eq!(proxy.metric("roompin_requests_waiting").await, 0.0);
}

/// The requests start before the failure is detected, and the grace period outlasts their connection attempts.
#[tokio::test]
async fn waiting_requests_follow_the_room_when_the_grace_period_ends() {
    let (proxy, _port, _b) = failing_shard("6s").await;
    assert_served_by(send_requests(&proxy).await, "b").await;
}

#[tokio::test]
async fn operator_can_end_the_grace_period() {
    let (proxy, _port, _b) = failing_shard("60s").await;
    let responses = send_requests(&proxy).await;
    proxy.metric_reaches("roompin_requests_waiting", 4.0).await;
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/down").await.status, 200);
    assert_served_by(responses, "b").await;
}
