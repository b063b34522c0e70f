//! A response that a shard did not complete must not look complete to the client (RFC 9112 §8 and §9.8).

use std::io::ErrorKind;

use rustls::version::TLS13;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use super::{
    certificates::Certificates,
    client::{Endpoint, Tls},
    http2::{Http2, request},
    scripted_shard::{BODY, P256, ScriptedShard, issue_version_1},
};
use crate::support::{
    Port, TestProxy,
    wire::{STEP_TIMEOUT, fields, get, upgrade},
};

struct Fixture {
    proxy: TestProxy,
    plain: Port,
    _shard: ScriptedShard,
    _certificates: Certificates,
}

impl Fixture {
    async fn start() -> Self {
        let (certificates, plain) = (Certificates::new(), Port::reserve());
        certificates.issue("meet", "meet.example");
        issue_version_1(certificates.path(), "shard", P256);
        let shard = ScriptedShard::start(certificates.path(), "shard", "shard", &TLS13).await;
        let (shards, at) = (shard.section("{verify: false}"), certificates.path().display());
        let proxy = TestProxy::start(&format!(
            "{shards}listen: [\"@LISTEN@\", \"{}\"]\nprobes: {{tcp: off}}\n\
             tls: {{listen: \"@LISTEN@\", certificates: [{{chain: {at}/meet/tls.crt, key: {at}/meet/tls.key}}]}}\n",
            plain.address()
        ))
        .await;
        Self { proxy, plain, _shard: shard, _certificates: certificates }
    }

    /// Asserts for each kind of client that the response for `target` looks complete if `expected`, and truncated
    /// otherwise.
    async fn assert_complete(&self, target: &str, expected: bool) {
        let close = "Host: meet.example\r\nConnection: close\r\n";
        let requests = [
            get(target).replace("Host: meet.example\r\n", close),
            // The shard declines the upgrade.
            upgrade("a", "").replace("/xmpp-websocket", target),
            // The next two requests are forwarded by pingora.
            format!("POST {target} HTTP/1.1\r\n{close}Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
            format!("GET {target} HTTP/1.0\r\n{close}\r\n"),
        ];
        for endpoint in [Endpoint(self.plain.address(), None), Endpoint(self.proxy.front(), Some(Tls::new()))] {
            for request in &requests {
                assert_eq!(is_complete(&endpoint, request).await, expected, "TLS: {}, {request}", endpoint.1.is_some());
            }
        }
        let response =
            Http2::connect(self.proxy.front()).await.spawn_request(request("GET", target), None).await.unwrap();
        match response {
            Ok(response) => assert!(expected && response.body == BODY, "HTTP/2 {target}: {response:?}"),
            Err(error) => assert!(!expected && error.is_reset(), "HTTP/2 {target}: {error}"),
        }
    }
}

/// Sends the request and returns whether an HTTP/1 client would accept the response as complete. Like a browser, this
/// function tolerates a missing `close_notify`.
async fn is_complete(endpoint: &Endpoint, request: &str) -> bool {
    let mut stream = endpoint.connect().await;
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut received = Vec::new();
    let end = timeout(STEP_TIMEOUT, stream.read_to_end(&mut received)).await.expect("the end of the connection");
    let received = String::from_utf8(received).unwrap();
    assert!(received.contains(" 200 OK\r\n") && received.contains(BODY), "{request}{received}");
    if !fields(&received, "transfer-encoding").is_empty() {
        return received.ends_with("\r\n0\r\n\r\n");
    }
    !end.is_err_and(|error| error.kind() == ErrorKind::ConnectionReset)
}

#[tokio::test]
async fn response_with_close_notify_or_complete_framing_is_complete() {
    let fixture = Fixture::start().await;
    for target in ["/close-notify", "/length/fin", "/chunks/fin"] {
        fixture.assert_complete(target, true).await;
    }
}

#[tokio::test]
async fn response_without_a_length_is_aborted_if_the_shard_resets() {
    Fixture::start().await.assert_complete("/reset", false).await;
}

#[tokio::test]
async fn response_without_a_length_is_aborted_without_close_notify() {
    Fixture::start().await.assert_complete("/fin", false).await;
}

#[tokio::test]
async fn tunnel_without_close_notify_counts_as_closed_by_the_shard() {
    let fixture = Fixture::start().await;
    let mut tunnel = Tls::new().wire(fixture.proxy.front()).await;
    assert_eq!(tunnel.request(upgrade("fin", "")).await.status, 101);
    assert!(tunnel.read_to_eof().await.starts_with(BODY.as_bytes()));
    drop(tunnel);
    fixture.proxy.metric_reaches(r#"roompin_tunnels_closed_total{reason="shard",shard="s1"}"#, 1.0).await;
}
