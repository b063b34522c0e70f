//! Translation between HTTP/2 and HTTP/1.1: uploads, interim responses and trailers.

use bytes::Bytes;
use http::Request;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    time::timeout,
};

use super::{Http2, read_response, request};
use crate::{
    support::{
        RawShard, until,
        wire::{STEP_TIMEOUT, fields, text},
    },
    tls::secure::TlsProxy,
};

pub(super) fn post(target: &str, length: Option<usize>) -> Request<()> {
    let mut request = request("POST", target);
    request.headers_mut().extend(length.map(|length| (http::header::CONTENT_LENGTH, length.into())));
    request
}

#[tokio::test]
async fn shard_may_respond_before_the_upload_ends() {
    const SIZE: usize = 300_000;
    let shard = RawShard::start(|mut wire, head| async move {
        if head.starts_with("POST /refuse") {
            wire.send("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n").await;
            return drop(wire.read_to_eof().await);
        }
        wire.send(format!("HTTP/1.1 200 OK\r\nContent-Length: {SIZE}\r\n\r\n")).await;
        let (mut tcp, early) = wire.into_parts();
        let (mut from, mut to) = tcp.split();
        to.write_all(&early).await.unwrap();
        let _ = tokio::io::copy(&mut from, &mut to).await;
    })
    .await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let (response, mut upload) = connection.open(post("/refuse", Some(SIZE))).await;
    upload.send_data(text(20_000).into(), false).unwrap();
    assert_eq!(read_response(response).await.unwrap().status(), 413);
    // If the connection were reused, the shard would read the next request as the rest of this body.
    until("the upstream connection to close", async || shard.open() == 0).await;

    let echoed = connection.spawn_request(post("/echo", Some(SIZE)), Some(text(SIZE).into())).await.unwrap().unwrap();
    assert!(echoed.body == text(SIZE));
}

#[tokio::test]
async fn upload_continues_after_a_complete_successful_response() {
    const SIZE: usize = 50_000;
    let (sender, mut bodies) = mpsc::unbounded_channel();
    let shard = RawShard::start(move |mut wire, _| {
        let sender = sender.clone();
        async move {
            wire.send("HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
            let (mut tcp, mut body) = wire.into_parts();
            tcp.read_to_end(&mut body).await.unwrap();
            sender.send(body).unwrap();
        }
    })
    .await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let (response, mut upload) = connection.open(post("/upload", Some(SIZE))).await;
    let mut body = Bytes::from(text(SIZE));
    upload.send_data(body.split_to(20_000), false).unwrap();
    assert_eq!(read_response(response).await.unwrap().status(), 202);
    upload.send_data(body, true).unwrap();
    assert!(timeout(STEP_TIMEOUT, bodies.recv()).await.unwrap().unwrap() == text(SIZE).as_bytes());
}

#[tokio::test]
async fn proxy_sends_100_continue_and_discards_trailers() {
    let shard = RawShard::echo_bodies().await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "").await;
    let mut outgoing = post("/http-bind?room=a", None);
    for (name, value) in [("expect", "100-continue"), ("te", "trailers"), ("trailer", "x-sum")] {
        outgoing.headers_mut().insert(name, value.parse().unwrap());
    }
    let trailers = outgoing.headers().clone();
    let connection = Http2::connect(secure.proxy.front()).await;
    let (mut response, mut upload) = connection.open(outgoing).await;
    let interim = std::future::poll_fn(|cx| response.poll_informational(cx)).await;
    assert_eq!(interim.unwrap().unwrap().status(), 100);
    upload.send_data(Bytes::from_static(b"hello"), false).unwrap();
    upload.send_trailers(trailers).unwrap();
    assert_eq!(read_response(response).await.unwrap().body, "hello");
    let head = &shard.heads()[0];
    assert!(["expect", "te", "trailer"].iter().all(|name| fields(head, name).is_empty()), "{head}");
}

#[tokio::test]
async fn body_that_contradicts_its_length_reaches_no_shard() {
    let (secure, stub) = TlsProxy::with_stub("", "").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let smuggled = "GET /http-bind?room=smuggled HTTP/1.1\r\nHost: meet.example\r\n\r\n";
    for length in [0, 5, 500] {
        let response = connection.spawn_request(post("/http-bind?room=a", Some(length)), Some(smuggled.into()));
        assert_eq!(response.await.unwrap().unwrap_err().reason(), Some(h2::Reason::PROTOCOL_ERROR), "{length}");
    }
    assert_eq!(connection.get("/http-bind?room=a").await.status(), 200);
    assert_eq!(stub.hits(), 1);
}
