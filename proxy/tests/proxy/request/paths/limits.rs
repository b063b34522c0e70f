//! The limits and timeouts of the configuration, on every path to a shard and to a route's server.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::{io::AsyncWriteExt, time::sleep};

use super::{Body, Client, PATHS, PATHS_WITH_WEBSOCKET, Path, ROOM};
use crate::support::{
    Port, RawShard, TestProxy, until,
    wire::{get, text},
};

const TARGETS: [&str; 2] = [ROOM, "/pad"];

/// Starts a proxy whose shard and route lead to the same server.
async fn start(path: Path, server: &RawShard, settings: &str) -> Client {
    let more = format!("{settings}\nroutes: [{{path: /pad, to: '{}'}}]\n", server.addr);
    Client::start(path, &[("s1", server.addr)], &more).await
}

#[tokio::test]
async fn limits_on_a_request_head_apply() {
    let server = RawShard::mirror().await;
    for path in PATHS_WITH_WEBSOCKET {
        let mut client =
            start(path, &server, "front: {head_max_bytes: 8KiB, deny: 203.0.113.1, source_requests: 1}").await;
        for target in TARGETS {
            for (headers, status) in [
                (vec![("x-a", "a".repeat(7000))], 200),
                (vec![("x-a", "a".repeat(8200))], 431),
                (vec![("x-a", "a".into()); 101], 431),
                (vec![("x-forwarded-for", "203.0.113.1".into())], 403),
            ] {
                client.headers = headers;
                assert_eq!(client.get(target).await.0, status, "{path:?} {target}");
            }
        }
        for (target, source) in TARGETS.into_iter().zip(["203.0.113.2", "malformed"]) {
            client.forward_for(source);
            let responses = join_all((0..30).map(|_| client.get(target))).await;
            assert!(responses.iter().any(|(_, body)| body.contains("too many requests")), "{path:?} {target}");
        }
    }
}

#[tokio::test]
async fn silent_server_times_out() {
    for path in PATHS_WITH_WEBSOCKET {
        let server = RawShard::unresponsive().await;
        let (response, handshake) = if path == Path::WebSocket { ("1h", "300ms") } else { ("300ms", "5m") };
        let settings =
            format!("upstream: {{response_timeout: {response}}}\ntunnels: {{handshake_timeout: {handshake}}}");
        let client = start(path, &server, &settings).await;

        for target in TARGETS {
            let (status, body) = client.get(target).await;
            assert_eq!(status, 504, "{path:?} {target}");
            client.secure.proxy.until_logged(&["status=504", &format!("bytes={}", body.len())]).await;
        }
        if path != Path::WebSocket {
            assert_eq!(client.get("/").await.0, 504, "{path:?}");
            assert_eq!(client.send("POST", ROOM, Body::WithLength("hi")).await.0, 504, "{path:?}");
            let timeouts = r#"roompin_requests_total{outcome="shard_timeout",shard="s1"}"#;
            until("three timeouts to be counted", async || client.secure.proxy.metric(timeouts).await == 3.0).await;
        }

        // Each request is sent once: a request that the server may have processed is not retried.
        let sent = if path == Path::WebSocket { 2 } else { 4 };
        until("each connection to close", async || server.heads().len() == sent && server.open() == 0).await;
    }
}

#[tokio::test]
async fn shard_queue_applies() {
    for path in PATHS_WITH_WEBSOCKET {
        let server = RawShard::unresponsive().await;
        let client = start(path, &server, "upstream: {shard_connections: 1, queue_timeout: 50ms}").await;
        let _first = client.send_http1("GET", ROOM, Body::None).await;
        until("the first request to arrive", async || server.open() == 1).await;
        assert_eq!(client.get(ROOM).await, (503, "the shard is full; try again\n".into()), "{path:?}");
    }
}

#[tokio::test]
async fn number_of_connection_attempts_applies() {
    let closed = Port::reserve();
    for path in PATHS_WITH_WEBSOCKET {
        let client =
            Client::start(path, &[("s1", closed.address())], "upstream: {connect_attempts: 5, connect_timeout: 1s}\n")
                .await;
        assert_eq!(client.get("/").await.0, 503);
        client.secure.proxy.until_logged(&["status=503", "attempts=5"]).await;
    }
}

#[tokio::test]
async fn client_that_does_not_read_releases_the_server() {
    for path in [Path::Http1, Path::Pingora] {
        let server = RawShard::start(|mut wire, _| async move {
            wire.send("HTTP/1.1 200 OK\r\n\r\n").await;
            while wire.tcp.write_all(&[b'x'; 65_536]).await.is_ok() {}
        })
        .await;
        let client = start(path, &server, "front: {write_timeout: 1s}").await;
        let _unread = join_all(TARGETS.map(|target| client.send_http1("GET", target, Body::None))).await;
        until("both responses to be abandoned", async || server.heads().len() == 2 && server.open() == 0).await;
        client.secure.proxy.metric_reaches(r#"roompin_front_refusals_total{reason="write_timeout"}"#, 2.0).await;
    }
}

/// The bytes that have arrived extend the total time by hours, but not the pause.
#[tokio::test]
async fn pause_in_a_body_times_out_after_any_progress() {
    let server = RawShard::unresponsive().await;
    let proxy = TestProxy::for_shards(&[("s1", server.addr)], "front: {body_timeout: 1s, body_rate: 1}\n").await;
    for sent in [10_000, 30_000] {
        let mut wire = proxy.connect().await;
        wire.send(get(ROOM).replace("GET", "POST").replace("\r\n\r\n", "\r\nContent-Length: 50000\r\n\r\n")).await;
        sleep(Duration::from_millis(100)).await;
        assert_eq!(wire.request(text(sent)).await.status, 503);
    }
}

/// The pause is longer than a typical `TCP_USER_TIMEOUT`, which also applies to a closed receive window.
#[tokio::test]
async fn server_may_pause_an_upload_for_the_response_timeout() {
    let server = RawShard::start(|mut wire, head| async move {
        sleep(Duration::from_secs(35)).await;
        let length = wire.body(&head).await.len();
        wire.respond_ok(length.to_string().as_bytes(), "").await;
    })
    .await;
    let body = text(2_000_000);
    join_all(PATHS.map(async |path| {
        let client = start(path, &server, "upstream: {response_timeout: 5m}").await;
        assert_eq!(client.send("PUT", "/pad", Body::WithLength(&body)).await, (200, "2000000".into()), "{path:?}");
    }))
    .await;
}
