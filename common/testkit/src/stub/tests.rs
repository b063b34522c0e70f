use futures_util::{SinkExt, StreamExt};
use reqwest::{Client, Response};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_tungstenite::{connect_async, tungstenite::Message};

use super::*;

fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

async fn get(stub: &StubShard, path: &str) -> Response {
    let http = Client::builder().no_proxy().build().unwrap();
    http.get(format!("http://{}{path}", stub.addr)).send().await.unwrap()
}

fn header<'r>(response: &'r Response, name: &str) -> Option<&'r str> {
    response.headers().get(name).map(|value| value.to_str().unwrap())
}

/// Sends a raw request, and reads until `end` appears or the connection closes.
async fn raw(stub: &StubShard, request: &str, end: &str) -> String {
    let mut stream = TcpStream::connect(stub.addr).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    while !String::from_utf8_lossy(&response).contains(end) {
        if stream.read_buf(&mut response).await.unwrap() == 0 {
            break;
        }
    }
    String::from_utf8(response).unwrap()
}

#[tokio::test]
async fn endpoints_name_shard_and_record_raw_rooms() {
    let stub = StubShard::start("a-1", any_port()).await.unwrap();
    for (path, content) in [
        ("/", "<h1>a-1</h1>"),
        ("/tenant/room", "<h1>a-1</h1>"),
        ("/config.js?room=x", "shard: 'a-1'"),
        ("/http-bind?token=t&room=caf%25c3%25a9&room=other", "a-1"),
        ("/tenant/conference-request/v1?room=x", r#""shard":"a-1""#),
        ("/about/health", "OK"),
        ("/_unlock?room=x", "OK"),
        ("/_unlock?bytes=7", "\0\0\0\0\0\0\0"),
        ("/_unlock?bytes=5000001", "OK"),
        ("/_head?room=Caf%C3%A9", "GET /_head?room=Caf%C3%A9\n"),
    ] {
        let response = get(&stub, path).await;
        assert_eq!(response.status(), 200, "{path}");
        assert_eq!([SHARD_HEADER, JITSI_HEADER].map(|name| header(&response, name)), [Some("a-1"); 2], "{path}");
        let text = response.text().await.unwrap();
        assert!(text.contains(content), "{path}: {text}");
    }
    assert_eq!(stub.hits(), 10);
    let rooms = [("Caf%C3%A9", 1), ("caf%25c3%25a9", 1), ("x", 3)].map(|(room, hits)| (room.to_owned(), hits));
    assert_eq!(stub.rooms_seen(), rooms.into());
}

#[tokio::test]
async fn application_has_headers_of_jitsis_nginx() {
    let stub = StubShard::start("a", any_port()).await.unwrap();
    stub.serve_application();
    let http = Client::builder().no_proxy().build().unwrap();
    let names = ["content-encoding", "content-length", "etag", "cache-control"];
    for (path, expected) in [
        ("libs/app.bundle.min.js?v=9000", [true, false, false, true]),
        ("css/all.css?v=9000", [true, false, true, true]),
        ("sounds/4.mp3", [false, true, true, false]),
    ] {
        let url = format!("http://{}/{path}", stub.addr);
        for request in [http.head(&url), http.get(&url)] {
            let response = request.header("accept-encoding", "gzip").send().await.unwrap();
            assert_eq!(names.map(|name| header(&response, name).is_some()), expected, "{response:?}");
        }
    }
    assert!(get(&stub, "/index.html").await.text().await.unwrap().contains("libs/app.bundle.min.js?v=9000"));
}

#[tokio::test]
async fn settings_change_at_runtime() {
    let stub = StubShard::start("a", any_port()).await.unwrap();
    let status = async |path| get(&stub, path).await.status().as_u16();
    stub.set_jitsi_header(false);
    stub.set_failure(Some(StatusCode::BAD_GATEWAY));
    let response = get(&stub, "/_unlock").await;
    assert_eq!((response.status().as_u16(), header(&response, JITSI_HEADER)), (502, None));
    assert_eq!(header(&response, SHARD_HEADER), Some("a"));
    stub.set_failure(None);
    stub.set_prosody(false);
    assert_eq!([status("/about/health").await, status("/_unlock").await, status("/http-bind").await], [200, 200, 502]);
    stub.set_delay(Duration::from_millis(80));
    let before = tokio::time::Instant::now();
    status("/").await;
    assert!(before.elapsed() >= Duration::from_millis(80));
}

#[tokio::test]
async fn handshake_follows_rfc_6455() {
    let stub = StubShard::start("a", any_port()).await.unwrap();
    // The key and the accept value are the example of RFC 6455 §1.3.
    let request = "GET /t/xmpp-websocket?room=x HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, Upgrade\r\n\
                   Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: foo, xmpp\r\n\
                   Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    let response = raw(&stub, request, "\r\n\r\n").await.to_ascii_lowercase();
    assert!(response.starts_with("http/1.1 101 "), "{response}");
    for line in [
        "sec-websocket-accept: s3pplmbitxaq9kygzzhzrbk+xoo=",
        "sec-websocket-protocol: xmpp",
        "upgrade: websocket",
        "connection: upgrade",
        "x-stub-shard: a",
        "x-jitsi-shard: a",
    ] {
        assert!(response.contains(&format!("\r\n{line}\r\n")), "{line} in {response}");
    }
    let no_protocol = raw(&stub, &request.replace("Sec-WebSocket-Protocol: foo, xmpp\r\n", ""), "\r\n\r\n").await;
    assert!(!no_protocol.to_ascii_lowercase().contains("sec-websocket-protocol"), "{no_protocol}");

    let keyless = raw(&stub, &request.replace("Key", "Kee"), "\r\n\r\n").await;
    assert!(keyless.starts_with("HTTP/1.1 400 "), "{keyless}");
    assert_eq!(get(&stub, "/xmpp-websocket?room=x").await.status(), 426);
}

#[tokio::test]
async fn tunnel_replies_to_first_who_and_echoes_other_messages() {
    let stub = StubShard::start("a", any_port()).await.unwrap();
    let (mut socket, _) = connect_async(format!("ws://{}/xmpp-websocket?room=x", stub.addr)).await.unwrap();
    for (sent, received) in [("who", "a"), ("who", "who"), ("<open/>", "<open/>")] {
        socket.send(Message::text(sent)).await.unwrap();
        assert_eq!(socket.next().await.unwrap().unwrap(), Message::text(received));
    }
    let binary = Message::binary(vec![7; 300_000]);
    socket.send(binary.clone()).await.unwrap();
    assert_eq!(socket.next().await.unwrap().unwrap(), binary);
    assert_eq!(stub.tunnels(), 1);
    socket.close(None).await.unwrap();
    assert!(matches!(socket.next().await, Some(Ok(Message::Close(_)))));
}

#[tokio::test]
async fn agent_sends_line_and_closes() {
    let options = StubOptions { agent: Some(any_port()), ..StubOptions::default() };
    let stub = StubShard::start_with("a", any_port(), options).await.unwrap();
    let query = async || {
        let mut line = String::new();
        let mut stream = TcpStream::connect(stub.agent_addr().unwrap()).await.unwrap();
        stream.read_to_string(&mut line).await.unwrap();
        line
    };
    assert_eq!(query().await, "up ready 100%\n");
    stub.set_agent("up drain 0%");
    assert_eq!(query().await, "up drain 0%\n");
}

#[tokio::test]
async fn stop_closes_connections_and_frees_port() {
    let stub = StubShard::start("a", any_port()).await.unwrap();
    let addr = stub.addr;
    let (mut socket, _) = connect_async(format!("ws://{addr}/xmpp-websocket")).await.unwrap();
    let mut idle = TcpStream::connect(addr).await.unwrap();
    stub.stop().await;

    assert!(!matches!(socket.next().await, Some(Ok(_))), "the tunnel ends without a Close frame");
    assert_eq!(idle.read(&mut [0]).await.unwrap_or(0), 0);
    assert!(TcpStream::connect(addr).await.is_err());
    let again = StubShard::start("a", addr).await.unwrap();
    assert_eq!(get(&again, "/").await.status(), 200);
}

#[tokio::test]
async fn invalid_shard_name_is_rejected() {
    for name in ["", "a b", "a\r\nx: y", "ä", "a'"] {
        assert!(StubShard::start(name, any_port()).await.is_err(), "{name:?}");
    }
}
