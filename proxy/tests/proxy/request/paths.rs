//! Behaviour that is the same on every forwarding path.

mod files;
mod guards;
mod limits;
mod resources;
mod route_settings;
mod slow_clients;
mod uploads;

use std::net::SocketAddr;

use crate::{
    support::{
        Port, RawShard, stub,
        wire::{Wire, fields, text},
    },
    tls::{
        http2::{Http2, Http2Response, request},
        secure::TlsProxy,
    },
};

const ROOM: &str = "/http-bind?room=a";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Path {
    /// HTTP/1.1, on the fast path unless the body is large or chunked.
    Http1,
    /// HTTP/1.1 with `upstream.fast_path: false`.
    Pingora,
    Http2,
    /// HTTP/2 with `upstream.fast_path: false`.
    PingoraHttp2,
    /// A WebSocket handshake, which must be a `GET` request without a body.
    WebSocket,
}

impl Path {
    fn is_http2(self) -> bool {
        matches!(self, Self::Http2 | Self::PingoraHttp2)
    }

    fn is_pingora(self) -> bool {
        matches!(self, Self::Pingora | Self::PingoraHttp2)
    }
}

const PATHS: [Path; 4] = [Path::Http1, Path::Pingora, Path::Http2, Path::PingoraHttp2];
const PATHS_WITH_WEBSOCKET: [Path; 5] = [Path::Http1, Path::Pingora, Path::Http2, Path::PingoraHttp2, Path::WebSocket];

#[derive(Clone, Copy)]
enum Body<'a> {
    None,
    WithLength(&'a str),
    Chunked(&'a str),
}

/// A proxy, and a client whose requests take one of its paths.
struct Client {
    path: Path,
    secure: TlsProxy,
    http2: Http2,
    /// Additional headers of every request.
    headers: Vec<(&'static str, String)>,
}

impl Client {
    async fn start(path: Path, shards: &[(&str, SocketAddr)], more: &str) -> Self {
        let more = if more.contains("upstream: {") { more.to_owned() } else { format!("upstream: {{}}\n{more}") };
        let more = more.replace("upstream: {", &format!("upstream: {{fast_path: {}, ", !path.is_pingora()));
        // With one thread, the number of pooled connections is predictable.
        let secure = TlsProxy::start(shards, "", &format!("threads: 1\n{more}")).await;
        Self { path, http2: Http2::connect(secure.proxy.front()).await, secure, headers: Vec::new() }
    }

    async fn get(&self, target: &str) -> (u16, String) {
        self.send("GET", target, Body::None).await
    }

    /// Makes further requests come from this client, through a trusted proxy.
    fn forward_for(&mut self, client: &str) {
        self.headers = vec![("x-forwarded-for", client.to_owned())];
    }

    /// Returns the status and the body of the response.
    async fn send(&self, method: &str, target: &str, body: Body<'_>) -> (u16, String) {
        if self.path.is_http2() {
            return self.send_http2(method, target, body).await.unwrap();
        }
        let response = self.send_http1(method, target, body).await.try_read_response(method == "HEAD").await.unwrap();
        (response.status, response.text())
    }

    async fn send_http1(&self, method: &str, target: &str, body: Body<'_>) -> Wire {
        let hop_by_hop =
            if self.path == Path::WebSocket { "Connection: upgrade\r\nUpgrade: websocket\r\n" } else { "" };
        let rest = match body {
            Body::None => "\r\n".to_owned(),
            Body::WithLength(text) => format!("Content-Length: {}\r\n\r\n{text}", text.len()),
            Body::Chunked("") => "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n".to_owned(),
            Body::Chunked(text) => format!("Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{text}\r\n0\r\n\r\n", text.len()),
        };
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let mut wire = Wire::connect(self.secure.plain).await;
        wire.send(format!("{method} {target} HTTP/1.1\r\nHost: meet.example\r\n{hop_by_hop}{headers}{rest}")).await;
        wire
    }

    async fn send_http2(&self, method: &str, target: &str, body: Body<'_>) -> Result<(u16, String), h2::Error> {
        self.exchange_http2(method, target, body).await.map(|response| (response.status(), response.body))
    }

    /// Returns the values of these headers in the first response head that the client receives.
    async fn response_headers<const N: usize>(&self, target: &str, names: [&str; N]) -> [String; N] {
        if self.path.is_http2() {
            let response = self.exchange_http2("GET", target, Body::None).await.unwrap();
            return names.map(|name| response.header(name).unwrap_or_default().to_owned());
        }
        let head = self.send_http1("GET", target, Body::None).await.head().await.unwrap();
        names.map(|name| fields(&head, name).concat())
    }

    async fn exchange_http2(&self, method: &str, target: &str, body: Body<'_>) -> Result<Http2Response, h2::Error> {
        let mut head = request(method, target);
        for (name, value) in &self.headers {
            head.headers_mut().append(*name, value.as_bytes().try_into().unwrap());
        }
        if let Body::WithLength(text) = body {
            head.headers_mut().insert("content-length", text.len().into());
        }
        let data = match body {
            Body::None => None,
            Body::WithLength(text) | Body::Chunked(text) => Some(text.to_owned().into()),
        };
        self.http2.spawn_request(head, data).await.unwrap()
    }
}

/// A body without a length is forwarded in chunks, and the shard then responds in chunks too.
#[tokio::test]
async fn bodies_of_any_size_are_echoed_on_one_upstream_connection() {
    for path in PATHS {
        let (shard, service) = (RawShard::echo_bodies().await, RawShard::echo_bodies().await);
        let routes = format!("routes: [{{path: /pad, to: '{}'}}]\n", service.addr);
        let client = Client::start(path, &[("s1", shard.addr)], &routes).await;
        for sent in [0, 700, 16_384, 16_385, 300_000].map(text) {
            for body in [Body::WithLength(&sent), Body::Chunked(&sent)] {
                for target in [ROOM, "/pad"] {
                    assert!(client.send("POST", target, body).await.1 == sent, "{path:?} {target}: {}", sent.len());
                }
            }
        }
        assert_eq!((shard.heads().len(), service.heads().len()), (1, 1), "{path:?}");
    }
}

#[tokio::test]
async fn every_kind_of_response_is_forwarded() {
    const INVALID: &str = "the shard's response is invalid or incomplete\n";
    const CASES: [(&str, &str, u16, &str); 13] = [
        ("GET", "103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", 200, "ok"),
        ("GET", "204 No Content\r\nContent-Length: 5\r\n\r\n", 204, ""),
        ("GET", "304 Not Modified\r\nContent-Length: 5\r\n\r\n", 304, ""),
        ("HEAD", "200 OK\r\nContent-Length: 100\r\n\r\nonly this", 200, ""),
        ("GET", "200 OK\r\nKeep-Alive: timeout=5\r\n\r\nok", 200, "ok"),
        ("GET", "200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\nX-Trailer: a\r\n\r\n", 200, "ok"),
        ("GET", "200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2 \t\r\nok\r\n0\r\n\r\n", 200, "ok"),
        ("GET", "200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 200, "ok"),
        ("GET", "200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok", 200, "ok"),
        ("GET", "200 OK\r\nContent-Length: 2\r\nContent-Length: 1\r\n\r\nok", 502, INVALID),
        ("GET", "200 OK\r\nContent-Length: 2, 2\r\n\r\nok", 502, INVALID),
        ("GET", "200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502, INVALID),
        ("GET", "101 Switching Protocols\r\n\r\n", 502, INVALID),
    ];
    let shard = RawShard::start(|mut wire, head| async move {
        let index: usize = head.split([' ', '/']).nth(2).unwrap().parse().unwrap();
        wire.send(format!("HTTP/1.1 {}", CASES[index].1)).await;
    })
    .await;
    for path in PATHS_WITH_WEBSOCKET {
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        for (index, (method, sent, status, body)) in CASES.into_iter().enumerate() {
            if path == Path::WebSocket && method != "GET" {
                continue;
            }
            let response = client.send(method, &format!("/{index}"), Body::None).await;
            assert_eq!(response, (status, body.to_owned()), "{path:?}: {sent}");
        }
    }
}

#[tokio::test]
async fn response_head_is_repaired_and_interim_responses_are_dropped() {
    let shard = RawShard::responding_with(
        "HTTP/1.1 103 Early Hints\r\n\r\n\
         HTTP/1.0 200 OK\r\nX-Folded: a\r\n\tb\r\nX-Space : c\r\nKeep-Alive: timeout=5\r\nContent-Length: 0\r\n\r\n",
    )
    .await;
    for path in PATHS_WITH_WEBSOCKET {
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        let names = ["date", "x-folded", "x-space", "keep-alive", "x-jitsi-shard"];
        assert_eq!(client.response_headers(ROOM, names).await, ["", "a b", "c", "", "s1"], "{path:?}");
    }
}

#[tokio::test]
async fn header_values_outside_ascii_are_forwarded_in_both_directions() {
    let shard = RawShard::start(|mut wire, head| async move {
        let received = fields(&head, "cookie").concat();
        // The second value is in Latin-1.
        let response = format!("HTTP/1.1 200 OK\r\nSet-Cookie: {received}\r\nConnection: close\r\nX-A: caf");
        wire.send([response.as_bytes(), b"\xe9\r\nContent-Length: 0\r\n\r\n"].concat()).await;
    })
    .await;

    for path in PATHS_WITH_WEBSOCKET {
        let mut client = Client::start(path, &[("s1", shard.addr)], "").await;
        client.headers = ["cookie", "user-agent", "referer"].map(|name| (name, "à=Åsa東京".to_owned())).into();
        assert_eq!(client.response_headers(ROOM, ["set-cookie"]).await, ["à=Åsa東京"], "{path:?}");

        if path.is_http2() {
            let response = client.exchange_http2("GET", ROOM, Body::None).await.unwrap();
            assert_eq!(response.head.headers()["x-a"].as_bytes(), b"caf\xe9", "{path:?}");
        } else {
            // `Wire` shows the byte as U+FFFD.
            assert_eq!(client.response_headers(ROOM, ["x-a"]).await, ["caf\u{fffd}"], "{path:?}");
        }
    }
}

#[tokio::test]
async fn response_head_may_have_64_kib() {
    let shard = RawShard::start(|mut wire, head| async move {
        let size: usize = head.split([' ', '/']).nth(2).unwrap().parse().unwrap();
        let fields = format!("X-A: {}\r\n", text(993)).repeat(size);
        wire.send(format!("HTTP/1.1 200 OK\r\n{fields}Content-Length: 0\r\n\r\n")).await;
    })
    .await;
    for path in PATHS_WITH_WEBSOCKET {
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        assert_eq!([client.get("/65").await.0, client.get("/66").await.0], [200, 502], "{path:?}");
    }
}

/// Jitsi's client leaves its call if this response has another name than the shard's `config.js`.
#[tokio::test]
async fn shard_is_not_named_in_the_response_to_a_keep_alive_request() {
    let shard = RawShard::responding_with("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
    for path in PATHS {
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        for (target, name) in [("/xmpp-websocket?room=a", ""), ("/acme/xmpp-websocket?room=a", ""), (ROOM, "s1")] {
            assert_eq!(client.response_headers(target, ["x-jitsi-shard"]).await, [name], "{path:?} {target}");
        }
    }
}

/// Only pingora escapes some characters, which shows that the setting selects the transport.
#[tokio::test]
async fn target_is_forwarded_as_sent() {
    let shard = RawShard::mirror().await;
    for path in PATHS_WITH_WEBSOCKET {
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        let forwarded = async |target| client.get(target).await.1.split(' ').nth(1).unwrap().to_owned();
        for target in ["//a/%7e%zz;b?", "/[a]|^?b={c}|`^[]\\", "/é?é"] {
            assert_eq!(forwarded(target).await, target, "{path:?}");
        }
        if !path.is_http2() {
            let sent = "/<a>`?b=\"c\"";
            assert_eq!(forwarded(sent).await, if path.is_pingora() { "/%3Ca%3E%60?b=%22c%22" } else { sent });
        }
    }
}

#[tokio::test]
async fn truncated_response_is_not_completed() {
    for response in [
        "HTTP/1.1 200 OK\r\nContent-Length: 101\r\n\r\nonly this",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n9\r\nonly this\r\n",
    ] {
        let shard = RawShard::responding_with(response).await;
        for path in PATHS {
            let client = Client::start(path, &[("s1", shard.addr)], "").await;
            if path.is_http2() {
                let error = client.send_http2("GET", "/", Body::None).await.unwrap_err();
                assert_eq!(error.reason(), Some(h2::Reason::INTERNAL_ERROR), "{response}");
            } else {
                let all =
                    String::from_utf8(client.send_http1("GET", "/", Body::None).await.read_to_eof().await).unwrap();
                assert!(all.starts_with("HTTP/1.1 200") && all.trim_end().ends_with("only this"), "{path:?}: {all}");
            }
        }
    }
}

/// The shard closes a pooled connection on receiving the second request. An idempotent request is retried. A `POST` is
/// not, because the shard may have processed it, unless it belongs to a BOSH session.
#[tokio::test]
async fn request_on_a_closing_connection_is_retried_only_if_safe() {
    for (method, body, part, second_status, connections) in [
        ("GET", Body::None, "", 200, 3),
        ("DELETE", Body::None, "", 200, 3),
        ("POST", Body::WithLength("hi"), "", 502, 2),
        ("POST", Body::WithLength("<body rid='2' sid='a'/>"), "", 200, 3),
        ("GET", Body::None, "HTTP/1.1 2", 502, 2),
    ] {
        for path in PATHS {
            let shard = RawShard::start(move |mut wire, head| async move {
                if method == "POST" {
                    wire.body(&head).await;
                }
                wire.respond_ok(b"ok", "").await;
                wire.head().await;
                wire.send(part).await;
            })
            .await;
            let client = Client::start(path, &[("s1", shard.addr)], "").await;
            for status in [200, second_status, 200] {
                assert_eq!(client.send(method, ROOM, body).await.0, status, "{path:?} {method} {part}");
            }
            assert_eq!(shard.heads().len(), connections, "{path:?} {method} {part}");
        }
    }
}

/// Bytes beyond the declared length must not become the response to the next client.
#[tokio::test]
async fn connection_with_excess_response_bytes_is_not_reused() {
    for path in PATHS {
        let shard = RawShard::start(|mut wire, _| async move {
            wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nbad")
                .await;
            wire.read_to_eof().await;
        })
        .await;
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        for _ in 0..3 {
            assert_eq!(client.send("GET", ROOM, Body::None).await.1, "ok", "{path:?}");
        }
        assert_eq!(shard.heads().len(), 3, "{path:?}");
    }
}

/// The session ID that determines the shard is in the body, which arrives after the request head.
#[tokio::test]
async fn bosh_session_without_a_room_stays_on_its_shard() {
    let (a, b) = (stub("a").await, stub("b").await);
    for path in PATHS {
        let client = Client::start(path, &[("a", a.addr), ("b", b.addr)], "").await;
        let post = async |body: &str| client.send("POST", "/http-bind", Body::WithLength(body)).await;
        for _ in 0..12 {
            let (_, opened) = post("<body rid='1'/>").await;
            let sid = opened.split("sid='").nth(1).and_then(|rest| rest.split('\'').next()).unwrap();
            for rid in 2..4 {
                let (status, body) = post(&format!("<body rid='{rid}' sid='{sid}'/>")).await;
                assert!(status == 200 && !body.contains("item-not-found"), "{path:?}: {status} {body}");
            }
        }
    }
}

#[tokio::test]
async fn bosh_session_is_found_late_in_a_chunked_response() {
    let shard = |name: &'static str| {
        RawShard::start(move |mut wire, head| async move {
            let is_new = !String::from_utf8(wire.body(&head).await).unwrap().contains("sid");
            wire.send("HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n").await;
            let id = format!("{name}{}", fields(&head, "x-request-id")[0]);
            for part in [" ".repeat(9000), "<body s".into(), format!("id='{}'/>", if is_new { &id } else { name })] {
                wire.send(format!("{:x}\r\n{part}\r\n", part.len())).await;
            }
            wire.send("0\r\n\r\n").await;
        })
    };
    let (a, b) = (shard("a").await, shard("b").await);
    for path in PATHS {
        let client = Client::start(path, &[("a", a.addr), ("b", b.addr)], "").await;
        let post = async |body: &str| {
            let (_, response) = client.send("POST", "/http-bind", Body::WithLength(body)).await;
            response.split('\'').nth(1).unwrap().to_owned()
        };
        for _ in 0..12 {
            let id = post("<body/>").await;
            assert_eq!(post(&format!("<body sid='{id}'/>")).await, id[..1], "{path:?}");
        }
    }
}

#[tokio::test]
async fn client_that_leaves_during_a_response_releases_the_server() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").await;
        std::future::pending::<()>().await;
    })
    .await;
    for path in [Path::Http1, Path::Pingora] {
        let client = Client::start(path, &[("s1", shard.addr)], "upstream: {response_timeout: 1h}\n").await;
        client.send_http1("GET", ROOM, Body::None).await.head().await.unwrap();
        client.secure.proxy.metric_reaches(r#"roompin_requests_total{outcome="client_gone""#, 1.0).await;
    }
}

#[tokio::test]
async fn only_a_browser_gets_a_page_when_no_shard_responds() {
    let closed = Port::reserve();

    for path in PATHS {
        let mut client = Client::start(path, &[("s1", closed.address())], "upstream: {connect_attempts: 1}\n").await;
        for (accept, is_page) in [("*/*", false), ("text/html,*/*;q=0.8", true)] {
            client.headers = vec![("accept", accept.into())];
            let (status, body) = client.get("/board").await;
            assert_eq!((status, body.starts_with("<!DOCTYPE html>")), (503, is_page), "{path:?}: {body}");
        }
    }
}
