//! Reuse of connections and TLS sessions to shards, as counted by a TLS shard.

use std::{
    fs,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use rustls::{DEFAULT_VERSIONS, HandshakeKind};
use tokio::sync::Notify;

use super::{
    certificates::Certificates,
    http2::{Http2, request},
    server::{Accepted, TlsServer, server_config},
};
use crate::support::{
    Port, SWITCHING_PROTOCOLS, TestProxy, until,
    wire::{chunked, get, post, upgrade},
};

/// A TLS shard that accepts upgrades, and responds to other requests with the server name of the connection. A request
/// for `/hold` waits until `release` is notified.
struct CountingShard {
    address: SocketAddr,
    state: Arc<State>,
    _server: TlsServer,
}

#[derive(Default)]
struct State {
    /// The kind of handshake of each connection that has carried a client's request.
    handshakes: Mutex<Vec<HandshakeKind>>,
    release: Notify,
}

impl CountingShard {
    /// Starts a shard that presents the certificate `meet`.
    async fn start(certificates: &Certificates) -> Self {
        let files = certificates.path().join("meet");
        let config = server_config(&files.join("tls.crt"), &files.join("tls.key"), DEFAULT_VERSIONS);

        let state = Arc::<State>::default();
        let shared = Arc::clone(&state);
        let server = TlsServer::start(config, move |wire| serve(wire, Arc::clone(&shared))).await;
        Self { address: server.address, state, _server: server }
    }

    fn handshakes(&self) -> Vec<HandshakeKind> {
        self.state.handshakes.lock().unwrap().clone()
    }

    fn config(&self, tls: &str, more: &str) -> String {
        let shards = format!("shards: {{static: [{{name: s1, address: '{}'}}], tls: {tls}}}", self.address);
        format!("{shards}\nthreads: 1\nprobes: {{tcp: off}}\n{more}")
    }
}

async fn serve(mut wire: Accepted, state: Arc<State>) {
    let name = wire.tcp.get_ref().1.server_name().unwrap_or("none").to_owned();
    let mut handshake = wire.tcp.get_ref().1.handshake_kind();
    while let Some(head) = wire.head().await {
        // Health checks have no request ID.
        if head.contains("x-request-id") {
            state.handshakes.lock().unwrap().extend(handshake.take());
        }
        if head.starts_with("POST") {
            wire.body(&head).await;
        }
        if head.contains("/hold") {
            state.release.notified().await;
        }
        if head.contains("xmpp-websocket") {
            wire.send(SWITCHING_PROTOCOLS).await;
        } else {
            wire.respond_ok(name.as_bytes(), "").await;
        }
    }
}

fn certificates() -> Certificates {
    let certificates = Certificates::new();
    certificates.issue("meet", "meet.example");
    certificates
}

/// Returns a request for the fast path and a request for pingora.
fn both_paths(target: &str) -> [String; 2] {
    [get(target), chunked(target, &["<body/>"])]
}

#[tokio::test]
async fn all_paths_share_one_connection_to_a_tls_shard() {
    let (certificates, secure) = (certificates(), Port::reserve());
    let shard = CountingShard::start(&certificates).await;
    let (secure, at) = (secure.address(), certificates.path().display());
    let listeners = format!(
        "listen: ['@LISTEN@', '{secure}']\n\
         tls: {{listen: '{secure}', certificates: [{{chain: {at}/meet/tls.crt, key: {at}/meet/tls.key}}]}}\n"
    );
    let proxy = TestProxy::start(&shard.config("{verify: false}", &listeners)).await;
    let (target, large) = ("/http-bind?room=a", "x".repeat(100_000));
    let hop_by_hop = get(target).replace("Host:", "TE: trailers\r\nHost:");
    let (mut wire, http2, mut finished) = (proxy.connect().await, Http2::connect(secure).await, 0.0);
    for _ in 0..3 {
        for request in [get(target), chunked(target, &["a", "b"]), post(target, &large), hop_by_hop.clone()] {
            assert_eq!(wire.request(request).await.status, 200);
            finished += 1.0;
        }
        for (method, body) in [("GET", None), ("POST", Some(Bytes::from(large.clone())))] {
            // A request is counted after its connection has returned to the pool.
            proxy.metric_reaches("roompin_requests_total{outcome=\"2xx\"", finished).await;
            assert_eq!(http2.spawn_request(request(method, target), body).await.unwrap().unwrap().status(), 200);
            finished += 1.0;
        }
        proxy.metric_reaches("roompin_requests_total{outcome=\"2xx\"", finished).await;
    }
    assert_eq!(shard.handshakes().len(), 1);
}

#[tokio::test]
async fn routes_to_one_address_reuse_only_their_own_connections() {
    let shard = CountingShard::start(&certificates()).await;
    let route =
        |name| format!("{{path: /{name}/, to: '{}', tls: {{verify: false, sni: {name}.example}}}}", shard.address);
    let routes = format!("routes: [{}, {}]\n", route("a"), route("b"));
    let proxy = TestProxy::start(&shard.config("{verify: false}", &routes)).await;
    let mut wire = proxy.connect().await;
    for (target, name) in [("/a/", "a.example"), ("/b/", "b.example"), ("/http-bind?room=c", "none")].repeat(2) {
        for request in both_paths(target) {
            assert_eq!(wire.request(request).await.text(), name);
        }
    }
    assert_eq!(shard.handshakes().len(), 3);
}

#[tokio::test]
async fn connection_in_use_during_a_reload_is_not_reused() {
    for (held, next) in both_paths("/hold?room=a").into_iter().zip(both_paths("/http-bind?room=a")) {
        let shard = CountingShard::start(&certificates()).await;
        let proxy = TestProxy::start(&shard.config("{verify: false, sni: old.example}", "")).await;
        let mut wire = proxy.connect().await;
        wire.send(held).await;
        until("the request to reach the shard", async || shard.handshakes().len() == 1).await;
        assert!(proxy.reload(&shard.config("{verify: false, sni: new.example}", "")).await);
        shard.state.release.notify_one();
        assert_eq!(wire.read_response().await.text(), "old.example");
        assert_eq!(wire.request(next).await.text(), "new.example");
    }
}

/// The configuration is unchanged, but neither a pooled connection nor a resumed session may bypass the new CA file.
#[tokio::test]
async fn reload_applies_a_changed_ca_file_to_the_next_request() {
    let certificates = certificates();
    certificates.issue("other", "other.example");
    let (shard, ca) = (CountingShard::start(&certificates).await, certificates.path().join("ca.pem"));
    let config = shard.config(&format!("{{ca: {}}}", ca.display()), "upstream: {connect_attempts: 1}\n");
    for request in both_paths("/http-bind?room=a") {
        fs::copy(certificates.path().join("meet/tls.crt"), &ca).unwrap();
        let proxy = TestProxy::start(&config).await;
        assert_eq!(proxy.send_raw(&request).await.status, 200);
        fs::copy(certificates.path().join("other/tls.crt"), &ca).unwrap();
        assert!(proxy.reload(&config).await);
        assert_eq!(proxy.send_raw(&request).await.status, 503, "{request}");
    }
}

/// The shards have one server name but separate session caches, and health checks connect to them too.
#[tokio::test]
async fn tunnels_resume_the_tls_session_of_their_own_shard() {
    let certificates = certificates();
    let shards = [CountingShard::start(&certificates).await, CountingShard::start(&certificates).await];
    let proxy = TestProxy::start(&format!(
        "shards: {{static: [{{name: s0, address: '{}'}}, {{name: s1, address: '{}'}}], \
         tls: {{verify: false, sni: meet.example}}}}\n",
        shards[0].address, shards[1].address
    ))
    .await;
    let mut tunnels = Vec::new();
    for name in ["s0", "s1"] {
        proxy.until_state(name, "ready").await;
        assert_eq!(proxy.put(name, name).await.status, 200);
    }
    for room in ["s0", "s1"].repeat(4) {
        let mut wire = proxy.connect().await;
        wire.send(upgrade(room, "")).await;
        assert!(wire.head().await.unwrap().starts_with("HTTP/1.1 101"));
        tunnels.push(wire);
    }
    for shard in shards {
        use HandshakeKind::{Full, Resumed};
        assert_eq!(shard.handshakes(), [Full, Resumed, Resumed, Resumed]);
    }
}
