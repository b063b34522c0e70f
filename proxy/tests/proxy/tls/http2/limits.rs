//! Protection against HTTP/2 clients that are slow or that cancel requests.

use bytes::Bytes;
use h2::client;
use tokio::{io::AsyncWriteExt, time::timeout};

use super::{Http2, forwarding::post, read_response, request};
use crate::{
    support::{RawShard, until, wire::STEP_TIMEOUT},
    tls::{client::Tls, secure::TlsProxy},
};

/// The first body is still being buffered when it stalls, and the second is already being forwarded.
#[tokio::test]
async fn stalled_body_gets_503() {
    let shard = RawShard::unresponsive().await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "front: {body_timeout: 1s}\n").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let stall = async |size: usize| {
        let (response, mut upload) = connection.open(post("/http-bind?room=a", Some(100_000))).await;
        upload.send_data(vec![b' '; size].into(), false).unwrap();
        let response = read_response(response).await.unwrap();
        assert_eq!((response.status(), response.body.as_str()), (503, "timed out reading the request body\n"));
    };
    tokio::join!(stall(10), stall(20_000));
    secure.proxy.metric_reaches(r#"roompin_requests_total{outcome="refused",shard="s1"}"#, 2.0).await;
    until("the upstream connection to close", async || shard.open() == 0).await;
}

#[tokio::test]
async fn stream_that_is_not_read_is_reset_and_releases_the_shard() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send("HTTP/1.1 200 OK\r\n\r\n").await;
        while wire.tcp.write_all(&[b'x'; 65_536]).await.is_ok() {}
    })
    .await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "front: {write_timeout: 1s}\n").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let (_response, mut stream) = connection.send.clone().send_request(request("GET", "/endless"), true).unwrap();
    let reset = timeout(STEP_TIMEOUT, std::future::poll_fn(|cx| stream.poll_reset(cx))).await;
    assert_eq!(reset.expect("the stream was not reset").unwrap(), h2::Reason::INTERNAL_ERROR);
    until("the upstream connection to close", async || shard.open() == 0).await;
    let line = secure.proxy.until_logged(&["path=/", "status=200", "bytes="]).await;
    let bytes: usize = line.split("bytes=").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    assert!(bytes <= 256 * 1024, "the proxy queued {bytes} bytes for a window of 64 KiB");
}

#[tokio::test]
async fn write_timeout_applies_to_a_response_that_arrives_in_one_part() {
    let shard = RawShard::start(|mut wire, _| async move { wire.respond_ok(&[b'x'; 100], "").await }).await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "front: {write_timeout: 1s}\n").await;
    let tls = Tls::new().alpn(&["h2"]).connect(secure.proxy.front()).await;
    let (mut send, connection) =
        client::Builder::new().initial_window_size(0).handshake::<_, Bytes>(tls).await.unwrap();
    tokio::spawn(connection);
    let (response, _) = send.send_request(request("GET", "/small"), true).unwrap();
    assert_eq!(read_response(response).await.unwrap_err().reason(), Some(h2::Reason::INTERNAL_ERROR));
    secure.proxy.until_logged(&["status=200", "front.write_timeout"]).await;
}

/// The first request holds the only connection to the shard until its body is complete, so the upload waits in the
/// queue with a full stream window.
#[tokio::test]
async fn waiting_upload_does_not_block_other_bodies() {
    let shard = RawShard::echo_bodies().await;
    let secure =
        TlsProxy::start(&[("s1", shard.addr)], "", "upstream: {shard_connections: 1, queue_timeout: 1m}\n").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let (first, mut upload) = connection.open(post("/http-bind?room=a", Some(120_000))).await;
    upload.send_data(vec![b' '; 20_000].into(), false).unwrap();
    until("the first request to arrive", async || shard.open() == 1).await;
    let waiting = connection.spawn_request(post("/http-bind?room=a", Some(200_000)), Some(vec![b' '; 200_000].into()));
    secure.proxy.metric_reaches(r#"roompin_shard_queue{shard="s1"}"#, 1.0).await;
    upload.send_data(vec![b' '; 100_000].into(), true).unwrap();
    assert_eq!(read_response(first).await.unwrap().body.len(), 120_000);
    assert_eq!(waiting.await.unwrap().unwrap().body.len(), 200_000);
}

/// Each request is cancelled after it has reached the shard, which the limit of `h2` on resets does not cover.
#[tokio::test]
async fn cancelling_most_requests_closes_the_connection() {
    let shard = RawShard::unresponsive().await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "front: {keepalive: 1h}\n").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    for _ in 0..9 {
        let send = |_| connection.send.clone().send_request(request("GET", "/waiting"), true).unwrap().0;
        let requests: Vec<_> = (0..50).map(send).collect();
        until("the requests to arrive", async || shard.open() == 50).await;
        drop(requests);
        until("the requests to be cancelled", async || shard.open() == 0).await;
    }
    secure.proxy.until_no_connections().await;
}

#[tokio::test]
async fn reset_stream_or_closed_connection_releases_the_shard() {
    let shard = RawShard::start(|mut wire, head| async move {
        if head.starts_with("GET /started") {
            wire.send("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\npart").await;
        }
        wire.read_to_eof().await;
    })
    .await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let send = |target| connection.send.clone().send_request(request("GET", target), true).unwrap().0;
    let (waiting, started, _left_open) = (send("/waiting"), send("/started").await.unwrap(), send("/waiting"));
    until("the requests to arrive", async || shard.open() == 3).await;
    drop((waiting, started));
    until("the reset streams to release the shard", async || shard.open() == 1).await;
    connection.connection.abort();
    secure.proxy.metric_reaches(r#"roompin_requests_total{outcome="client_gone",shard="s1"}"#, 3.0).await;
    until("the closed connection to release the shard", async || shard.open() == 0).await;
}

#[tokio::test]
async fn connection_ends_after_keepalive_requests() {
    let (secure, _stub) = TlsProxy::with_stub("", "front: {keepalive: 1h, keepalive_requests: 2}\n").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    for _ in 0..2 {
        assert_eq!(connection.get("/http-bind?room=a").await.status(), 200);
    }
    connection.end().await.unwrap();
}
