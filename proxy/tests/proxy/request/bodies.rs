//! Request and response bodies, responses without a body, and the forms of the request target.

use crate::support::{
    RawShard, TestProxy, stub, until,
    wire::{get, pattern, post},
};

#[tokio::test]
async fn large_body_is_echoed_with_content_length_and_chunked() {
    let shard = RawShard::echo_bodies().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let body = pattern(1 << 20);
    let mut wire = proxy.connect().await;
    for round in 0..2 {
        wire.send(format!("POST /b?room=a HTTP/1.1\r\nHost: m\r\nContent-Length: {}\r\n\r\n", body.len())).await;
        wire.send(&body).await;
        assert!(wire.read_response().await.body == body, "round {round}, by length");

        wire.send("POST /b?room=a HTTP/1.1\r\nHost: m\r\nTransfer-Encoding: chunked\r\n\r\n").await;
        for part in body.chunks(33_333) {
            wire.send([format!("{:X};x=y\r\n", part.len()).as_bytes(), part, b"\r\n"].concat()).await;
        }
        wire.send("0\r\nTrailer: dropped-or-not\r\n\r\n").await;
        assert!(wire.read_response().await.body == body, "round {round}, chunked");
    }
}

/// Imitates BOSH: consecutive bodies, sent in fragments, each directly followed by the next request.
#[tokio::test]
async fn fragmented_bodies_followed_by_a_pipelined_request_are_forwarded() {
    let shard = RawShard::echo_bodies().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let mut wire = proxy.connect().await;
    for size in [0, 1, 700, 16_384, 16_385, 40_000] {
        let body = "x".repeat(size);
        let both = post("/http-bind?room=a", &body) + &get("/behind");
        for piece in both.as_bytes().chunks(both.len() / 3) {
            wire.send(piece).await;
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        assert!(wire.read_response().await.text() == body, "{size} bytes");
        assert_eq!(wire.read_response().await.text(), "", "after {size} bytes");
    }
    // A request is counted only after its response is sent, so poll the metric.
    proxy.metric_reaches("roompin_requests_total{outcome=\"2xx\"", 12.0).await;
}

#[tokio::test]
async fn expect_100_continue_is_answered_before_the_body() {
    let shard = RawShard::start(|mut wire, head| async move {
        if head.to_ascii_lowercase().contains("expect:") {
            wire.send("HTTP/1.1 100 Continue\r\n\r\n").await;
        }
        let body = wire.body(&head).await;
        wire.respond_ok(&body, "Connection: close\r\n").await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let mut wire = proxy.connect().await;
    wire.send("POST /b?room=a HTTP/1.1\r\nHost: m\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n").await;
    let interim = wire.head().await.expect("an interim response");
    assert!(interim.starts_with("HTTP/1.1 100"), "{interim}");
    wire.send("hello").await;
    assert_eq!(wire.read_response().await.text(), "hello");
}

#[tokio::test]
async fn responses_without_a_body_keep_the_connection_open() {
    let shard = RawShard::start(|mut wire, mut head| async move {
        loop {
            let response = match head.split(' ').nth(1).unwrap_or_default() {
                "/204" => "204 No Content\r\n\r\n",
                "/304" => "304 Not Modified\r\nETag: \"x\"\r\nContent-Length: 1000\r\n\r\n",
                "/head" => "200 OK\r\nContent-Length: 1000\r\n\r\n",
                _ => "200 OK\r\nContent-Length: 2\r\n\r\nok",
            };
            wire.send(format!("HTTP/1.1 {response}")).await;
            let Some(next) = wire.head().await else { return };
            head = next;
        }
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let mut wire = proxy.connect().await;
    let head = get("/head").replace("GET", "HEAD");
    for _ in 0..3 {
        for (request, status) in [(get("/204"), 204), (get("/304"), 304), (head.clone(), 200)] {
            wire.send(&request).await;
            assert_eq!(wire.try_read_response(true).await.expect("a response").status, status, "{request}");
        }
        assert_eq!(wire.request(get("/").replace("GET", "OPTIONS")).await.text(), "ok");
    }
}

/// The room is extracted from every form of request target, and the shard receives the target unchanged.
#[tokio::test]
async fn every_request_target_form_is_routed() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    // Some clients send raw UTF-8, which names the same room as its percent-encoded form. The last target is in
    // absolute form (RFC 9112 §3.2.2).
    let absolute = "http://meet.example/http-bind?room=absolute";
    for target in
        ["/http-bind?room=caf\u{e9}", "/http-bind?room=caf%C3%A9", "/caf\u{e9}/http-bind?x=\u{fc}&room=b", absolute]
    {
        assert_eq!(proxy.send_raw(get(target)).await.status, 200, "{target}");
    }
    assert_eq!(stub.rooms_seen().get("absolute"), Some(&1));
    for room in ["caf%C3%A9", "absolute"] {
        assert_eq!(proxy.admin_request("GET", &format!("/v1/rooms/{room}")).await.status, 200, "{room}");
    }
    // `*` has no room and goes to any shard. The status of the stub's response does not matter.
    let hits = stub.hits();
    assert_eq!(proxy.send_raw("OPTIONS * HTTP/1.1\r\nHost: meet.example\r\n\r\n").await.stub(), "s1");
    until("the request to arrive", async || stub.hits() == hits + 1).await;
}

/// A response without a length ends when the shard closes the connection. The client must receive all of it.
#[tokio::test]
async fn close_delimited_response_is_complete() {
    let shard = RawShard::start(move |mut wire, _| async move {
        wire.send("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n\r\n").await;
        wire.send(pattern(300_000)).await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    assert!(proxy.send_raw(get("/")).await.body == pattern(300_000));
    let response = proxy.send_raw("GET / HTTP/1.0\r\n\r\n").await;
    assert!(
        response.body == pattern(300_000) && response.header_values("transfer-encoding").is_empty(),
        "{}",
        response.head
    );
}

#[tokio::test]
async fn body_timeout_after_100_continue_results_in_503() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send("HTTP/1.1 100 Continue\r\n\r\n").await;
        wire.read_to_eof().await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "front: {body_timeout: 500ms}\n").await;
    for target in ["/http-bind?room=a", "/http-bind"] {
        let head = format!("POST {target} HTTP/1.1\r\nHost: m\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n");
        assert_eq!(proxy.send_raw(head).await.status, 503, "{target}");
    }
}

#[tokio::test]
async fn bosh_session_without_a_room_stays_on_its_shard_with_expect() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr)], "").await;
    let opened = proxy.send_raw(post("/http-bind", "<body rid='1'/>")).await;
    let text = opened.text();
    let sid = text.split("sid='").nth(1).and_then(|rest| rest.split('\'').next()).unwrap();
    for rid in 2..20 {
        let (mut wire, body) = (proxy.connect().await, format!("<body rid='{rid}' sid='{sid}'/>"));
        wire.send(post("/http-bind", &body).replace(&body, "").replace("Host:", "Expect: 100-continue\r\nHost:")).await;
        assert!(wire.head().await.unwrap().starts_with("HTTP/1.1 100"));
        assert_eq!(wire.request(body).await.stub(), opened.stub());
    }
}
