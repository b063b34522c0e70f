//! HTTP/2: routing of each stream by its own room, and per-connection limits.

mod browser;
mod forwarding;
mod frames;
mod limits;

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use bytes::Bytes;
use h2::{
    SendStream,
    client::{self, ResponseFuture, SendRequest},
};
use http::{Request, Response};
use testkit::stub::StubShard;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

use super::{
    client::Tls,
    secure::{TlsProxy, echoed_header},
};
use crate::support::{
    Port, RawShard, stub, until,
    wire::{STEP_TIMEOUT, get},
};

/// An HTTP/2 client connection, with the task that drives it until it closes.
pub(crate) struct Http2 {
    send: SendRequest<Bytes>,
    connection: JoinHandle<Result<(), h2::Error>>,
}

#[derive(Debug)]
pub(crate) struct Http2Response {
    pub(crate) head: Response<()>,
    pub(crate) body: String,
}

impl Http2Response {
    pub(crate) fn status(&self) -> u16 {
        self.head.status().as_u16()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.headers().get(name).map(|value| str::from_utf8(value.as_bytes()).unwrap())
    }
}

impl Http2 {
    pub(crate) async fn connect(addr: SocketAddr) -> Self {
        let tls = Tls::new().alpn(&["h2", "http/1.1"]).connect(addr).await;
        let (send, connection) = client::handshake(tls).await.unwrap();
        Self { send, connection: tokio::spawn(connection) }
    }

    pub(crate) fn spawn_request(
        &self,
        request: Request<()>,
        body: Option<Bytes>,
    ) -> JoinHandle<Result<Http2Response, h2::Error>> {
        let send = self.send.clone();
        tokio::spawn(async move {
            let mut send = timeout(STEP_TIMEOUT, send.ready()).await.expect("timed out waiting for a free stream")?;
            let (response, mut stream) = send.send_request(request, body.is_none())?;
            if let Some(body) = body {
                stream.send_data(body, true)?;
            }
            read_response(response).await
        })
    }

    /// Sends a request head and leaves the stream open for the body.
    async fn open(&self, request: Request<()>) -> (ResponseFuture, SendStream<Bytes>) {
        self.send.clone().ready().await.unwrap().send_request(request, false).unwrap()
    }

    async fn get(&self, target: &str) -> Http2Response {
        self.spawn_request(request("GET", target), None).await.unwrap().unwrap()
    }

    /// Waits for the proxy to close the connection, which the client keeps open, and returns the result.
    async fn end(self) -> Result<(), h2::Error> {
        let ended = timeout(STEP_TIMEOUT, self.connection).await.expect("the connection did not close").unwrap();
        drop(self.send);
        match ended {
            // The client replies to GOAWAY with its own, and the socket may already be closed by then.
            Err(error) if error.get_io().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe) => Ok(()),
            ended => ended,
        }
    }
}

async fn read_response(response: ResponseFuture) -> Result<Http2Response, h2::Error> {
    let (parts, mut incoming) =
        timeout(STEP_TIMEOUT, response).await.expect("timed out waiting for the response")?.into_parts();
    let mut body = Vec::new();
    while let Some(data) = timeout(STEP_TIMEOUT, incoming.data()).await.expect("timed out waiting for the body") {
        let data = data?;
        incoming.flow_control().release_capacity(data.len())?;
        body.extend_from_slice(&data);
    }
    Ok(Http2Response { head: Response::from_parts(parts, ()), body: String::from_utf8(body).unwrap() })
}

pub(crate) fn request(method: &str, target: &str) -> Request<()> {
    Request::builder().method(method).uri(format!("https://meet.example{target}")).body(()).unwrap()
}

#[tokio::test]
async fn http_2_streams_and_http_1_requests_reach_their_rooms_shard() {
    let (a, b) = (stub("a").await, stub("b").await);
    let secure = TlsProxy::start(&[("a", a.addr), ("b", b.addr)], "", "").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let mut tasks = JoinSet::new();
    for turn in 0..60 {
        let room = format!("room-{}", turn % 20);
        let target = format!("/http-bind?room={room}");
        if turn % 3 == 0 {
            let addr = secure.proxy.front();
            tasks.spawn(async move {
                let response = Tls::new().wire(addr).await.request(get(&target)).await;
                assert_eq!(response.status, 200);
                (room, response.stub().to_owned())
            });
        } else {
            let response = connection.spawn_request(request("GET", &target), None);
            tasks.spawn(async move {
                let response = response.await.unwrap().unwrap();
                assert_eq!(response.status(), 200, "{response:?}");
                (room, response.header("x-stub-shard").unwrap().to_owned())
            });
        }
    }
    let mut placements = BTreeMap::new();
    while let Some(result) = tasks.join_next().await {
        let (room, shard) = result.unwrap();
        assert_eq!(placements.entry(room).or_insert_with(|| shard.clone()), &shard, "a room on two shards");
    }
    assert_eq!(placements.len(), 20);
    assert!(
        placements.values().any(|shard| shard == "a") && placements.values().any(|shard| shard == "b"),
        "{placements:?}"
    );
    assert!(secure.proxy.metric("roompin_http2_requests_total").await >= 40.0);
    assert_eq!(secure.proxy.metric("roompin_http2_connections_open").await, 1.0);
    secure.proxy.until_logged(&["roompin_access", "path=/http-bind"]).await;
    drop(connection);
    until("the connection is closed", async || secure.proxy.metric("roompin_http2_connections_open").await == 0.0)
        .await;
}

#[tokio::test]
async fn shard_receives_an_ordinary_http_1_request() {
    let stub = stub("s1").await;
    let more = "front: {trusted_proxies: []}\n";
    let secure = TlsProxy::start(&[("ours", stub.addr)], "", more).await;
    stub.set_jitsi_header(false);
    let connection = Http2::connect(secure.proxy.front()).await;
    let mut outgoing = request("GET", "/%7Ea/_head?x=%2f&room=Caf%25c3%25a9");
    for (name, value) in
        [("cookie", "a=b"), ("cookie", "c=d"), ("x-forwarded-for", "6.6.6.6"), ("x-forwarded-proto", "http")]
    {
        outgoing.headers_mut().append(name, value.parse().unwrap());
    }
    let response = connection.spawn_request(outgoing, None).await.unwrap().unwrap();
    let head = &response.body;
    assert!(head.starts_with("GET /%7Ea/_head?x=%2f&room=Caf%25c3%25a9\n"), "{head}");
    for (name, value) in [
        ("host", "meet.example"),
        ("cookie", "a=b; c=d"),
        ("x-forwarded-for", "127.0.0.1"),
        ("x-forwarded-proto", "https"),
        ("x-forwarded-host", "meet.example"),
        ("x-real-ip", "127.0.0.1"),
    ] {
        assert_eq!(echoed_header(head, name), [value], "{name} in {head}");
    }
    assert_eq!(response.header("x-jitsi-shard"), Some("ours"));
    assert_eq!(response.header("connection"), None);

    // BOSH: both the request and the response have a body.
    let body = Bytes::from_static(b"<body rid='1' xmlns='http://jabber.org/protocol/httpbind'/>");
    let response = connection.spawn_request(request("POST", "/http-bind?room=a"), Some(body)).await.unwrap().unwrap();
    assert_eq!(response.status(), 200);
    assert!(response.body.contains("sid="), "{}", response.body);
}

#[tokio::test]
async fn rejected_stream_does_not_affect_the_connection() {
    // The reservation keeps other tests from listening on the port after the shard has stopped.
    let port = Port::reserve();
    let stub = StubShard::start("s1", port.address()).await.unwrap();
    let secure = TlsProxy::start(&[("s1", stub.addr)], "", "front: {head_max_bytes: 8KiB}\n").await;
    let connection = Http2::connect(secure.proxy.front()).await;
    let long_name = format!("/http-bind?room={}", "x".repeat(3000));
    assert_eq!(connection.get(&long_name).await.status(), 414);
    let mut large = request("GET", "/");
    for turn in 0..101 {
        large.headers_mut().append("x-many", format!("{turn}").parse().unwrap());
    }
    let many = connection.spawn_request(large, None).await.unwrap().unwrap();
    assert_eq!((many.status(), many.body.as_str()), (431, "more than 100 header fields\n"));
    let mut large = request("GET", "/");
    large.headers_mut().append("x-large", "x".repeat(10_000).parse().unwrap());
    assert_eq!(connection.spawn_request(large, None).await.unwrap().unwrap().status(), 431);
    let connect = Request::builder().method("CONNECT").uri("meet.example:443").body(()).unwrap();
    assert_eq!(connection.spawn_request(connect, None).await.unwrap().unwrap().status(), 405);
    assert_eq!(connection.get("/http-bind?room=a").await.status(), 200);
    for reason in ["name_too_long", "bad_request"] {
        let series = format!("roompin_front_refusals_total{{reason=\"{reason}\"}}");
        assert!(secure.proxy.metric(&series).await >= 1.0, "{reason}");
    }
    // With no shard left, each request gets 503, but the connection stays open.
    stub.stop().await;
    let refused = connection.get("/http-bind?room=b").await;
    assert_eq!((refused.status(), refused.header("retry-after")), (503, Some("2")));
    assert_eq!(connection.get("/http-bind?room=c").await.status(), 503);
}

/// A client may have 100 concurrent streams. Further streams wait.
#[tokio::test]
async fn streams_are_bounded_and_idle_connections_end() {
    let (secure, stub) = TlsProxy::with_stub("", "front: {keepalive: 1s}\n").await;
    stub.set_delay(Duration::from_millis(2500));
    let connection = Http2::connect(secure.proxy.front()).await;
    let pending: Vec<_> =
        (0..150).map(|_| connection.spawn_request(request("GET", "/http-bind?room=a"), None)).collect();
    until("many requests are in flight", async || stub.hits() >= 50).await;
    sleep(Duration::from_millis(300)).await;
    assert!(stub.hits() <= 100, "{} at once", stub.hits());
    let mut served = 0;
    for response in pending {
        // The responses take longer than `keepalive`, but the connection is not idle.
        match response.await.unwrap() {
            Ok(response) => {
                assert_eq!(response.status(), 200);
                served += 1;
            }
            // A new stream can briefly exceed the limit while another is closing. The client may retry it (RFC 9113
            // §8.7).
            Err(error) => assert_eq!(error.reason(), Some(h2::Reason::REFUSED_STREAM), "{error}"),
        }
    }
    assert!(served >= 100, "{served} served");
    // The idle connection gets GOAWAY and is closed.
    connection.end().await.unwrap();
    secure.proxy.until_no_connections().await;
}

#[tokio::test]
async fn idle_connection_ends_early_unless_a_longer_time_is_configured() {
    let stays_open = async |front: &str| {
        let (secure, _stub) = TlsProxy::with_stub("", &format!("front: {{{front}}}\n")).await;
        let connection = Http2::connect(secure.proxy.front()).await;
        assert_eq!(connection.get("/http-bind?room=a").await.status(), 200);

        sleep(Duration::from_secs(14)).await;
        secure.proxy.metric("roompin_http2_connections_open").await > 0.0
    };

    let cases = ["", "keepalive: 1m", "http2_keepalive: 1m", "keepalive: 1m, http2_keepalive: 1s"];
    assert_eq!(futures_util::future::join_all(cases.map(stays_open)).await, [false, false, true, false]);
}

#[tokio::test]
async fn shutdown_sends_goaway_and_completes_in_flight_requests() {
    let shard = RawShard::start(|mut wire, _| async move {
        sleep(Duration::from_millis(1500)).await;
        wire.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlate").await;
        sleep(STEP_TIMEOUT).await;
    })
    .await;
    let more = "shutdown: {drain_delay: 0s, drain_window: 10s}\n";
    let mut secure = TlsProxy::start(&[("s1", shard.addr)], "", more).await;
    let (busy, idle) = (Http2::connect(secure.proxy.front()).await, Http2::connect(secure.proxy.front()).await);
    let response = busy.spawn_request(request("GET", "/http-bind?room=a"), None);
    until("the request is in flight", async || shard.open() == 1).await;
    secure.proxy.process.signal("TERM");
    // The client sees a GOAWAY without an error code, and no reset.
    idle.end().await.unwrap();
    let response = response.await.unwrap().unwrap();
    assert_eq!((response.status(), response.body.as_str()), (200, "late"));
    busy.end().await.unwrap();
    assert!(secure.proxy.process.wait(STEP_TIMEOUT).await.success());
}

#[tokio::test]
async fn goaway_is_sent_during_the_drain_delay_but_not_before_the_first_request() {
    let (secure, _stub) = TlsProxy::with_stub("", "front: {keepalive: 1h}\nshutdown: {drain_delay: 10m}\n").await;
    let existing = Http2::connect(secure.proxy.front()).await;
    assert_eq!(existing.get("/http-bind?room=a").await.status(), 200);
    secure.proxy.process.signal("TERM");
    existing.end().await.unwrap();

    let new = Http2::connect(secure.proxy.front()).await;
    // Time for a premature GOAWAY to arrive.
    sleep(Duration::from_millis(100)).await;
    assert_eq!(new.get("/http-bind?room=a").await.status(), 200);
    new.end().await.unwrap();
}

/// The client negotiates HTTP/2, but then sends HTTP/1.1 or nothing.
#[tokio::test]
async fn client_without_an_http_2_preface_is_disconnected() {
    let (secure, stub) = TlsProxy::with_stub("", "front: {head_timeout: 1s}\n").await;
    let tls = Tls::new().alpn(&["h2"]);
    for sent in ["GET / HTTP/1.1\r\nHost: meet.example\r\n\r\n", ""] {
        let mut stream = tls.connect(secure.proxy.front()).await;
        stream.write_all(sent.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        let _ = timeout(STEP_TIMEOUT, stream.read_to_end(&mut response)).await.expect("the connection did not close");
        assert!(!response.starts_with(b"HTTP/1.1"));
    }
    secure.proxy.until_no_connections().await;
    assert_eq!(stub.hits(), 0);
}
