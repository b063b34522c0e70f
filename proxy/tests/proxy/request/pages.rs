//! A room's page and its session use the same shard. Jitsi's client disconnects if they do not.

use testkit::stub::StubShard;

use crate::support::{Port, TestProxy, stub, wire::get};

#[tokio::test]
async fn session_follows_the_page_when_the_previous_shard_returns() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr)], "").await;
    proxy.put("standup", "a").await;
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/down").await.status, 200);
    assert_eq!(proxy.send_raw(get("/standup")).await.stub(), "b");
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/ready").await.status, 200);
    assert_eq!(proxy.visit("standup").await, "b");
}

#[tokio::test]
async fn page_fails_over_only_if_the_session_will_follow() {
    let (port, b) = (Port::reserve(), stub("b").await);
    let settings = "upstream: {connect_timeout: 200ms}\n";
    let proxy = TestProxy::for_shards(&[("a", port.address()), ("b", b.addr)], settings).await;
    proxy.put("pinned", "a").await;
    assert_eq!(proxy.send_raw(get("/pinned")).await.status, 503);
    // For about half of these page requests, the proxy tries shard `a` first.
    for n in 0..30 {
        assert_eq!(proxy.send_raw(get(&format!("/new{n}"))).await.stub(), "b");
    }
    let _a = StubShard::start("a", port.address()).await.unwrap();
    for n in 0..30 {
        assert_eq!(proxy.visit(&format!("new{n}")).await, "b");
    }
}
