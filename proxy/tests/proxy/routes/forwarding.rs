//! Requests and WebSockets that are forwarded to a route's service, and the headers that servers receive.

use std::net::SocketAddr;

use serde_json::Value;

use super::{PROTOCOLS, Protocol};
use crate::{
    support::{
        Port, RawShard, TestProxy, Tunnel,
        proxy::config_for_shards,
        stub, until,
        wire::{Wire, chunked, fields, get, upgrade},
    },
    tls::secure::TlsProxy,
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

#[tokio::test]
async fn first_reachable_server_receives_the_request() {
    let (closed, service) = (Port::reserve(), RawShard::mirror().await);
    let (closed, port) = (closed.address(), service.addr.port());
    let routes = format!("routes: [{{host: meet.example, path: /pad/, to: ['{closed}', '127.0.0.1:{port}']}}]\n");
    let (secure, _shard) = TlsProxy::with_stub("", &routes).await;
    for protocol in PROTOCOLS {
        let response = protocol.send(&secure, "//p%61d/p/Sekrit?room=a", &[]).await;
        let head = response.text();
        assert!(head.contains(" //p%61d/p/Sekrit?room=a HTTP/1.1\r\n"), "{protocol:?}: {head}");
        assert_eq!([fields(&head, "host"), fields(&head, "x-real-ip")], [["meet.example"], ["127.0.0.1"]]);
        assert_eq!(response.header("x-jitsi-shard"), None, "{protocol:?}");
    }
    let proxy = &secure.proxy;
    assert!(proxy.pins().await.is_empty());
    proxy.metric_reaches(r#"roompin_route_requests_total{outcome="2xx",route="0"}"#, 4.0).await;
    assert!(proxy.metric(r#"roompin_route_requests_total{outcome="connect_failed",route="0"}"#).await >= 1.0);
    assert_eq!(proxy.metric("roompin_requests_total").await, 0.0);
    proxy.until_logged(&["path=//p%61d/p/* status=200", "shard=\"-\"", "attempts=2", "route=0"]).await;
    assert_eq!(Protocol::Simple.send(&secure, "/http-bind?room=a", &[]).await.stub(), "s1");
}

/// The service is a second proxy, whose certificate is verified and whose address is a host name.
#[tokio::test]
async fn service_can_have_a_host_name_and_tls() {
    let (inner, _shard) = TlsProxy::with_stub("", "").await;
    let ca = inner.certificates.path().join("meet/tls.crt");
    // The configuration reader resolves `localhost` itself. The system's resolver accepts this form without DNS.
    let to = format!("0x7f000001:{}", inner.proxy.front().port());
    let routes = format!("routes: [{{to: '{to}', tls: {{ca: {}, name: meet.example}}}}]\n", ca.display());
    let (outer, _unused) = TestProxy::with_stub(&routes).await;
    assert_eq!(outer.visit("a").await, "s1");
    assert_eq!(outer.tunnel("b").await.shard_name().await, "s1");
    assert_eq!(inner.proxy.pins().await.len(), 2);
}

#[tokio::test]
async fn failing_service_gets_an_error_response() {
    let (silent, broken) = (RawShard::unresponsive().await, RawShard::responding_with("nonsense\r\n\r\n").await);
    // Only the silent service gets short timeouts, so that a slow machine cannot turn a 502 into a 504.
    let short = "upstream: {response_timeout: 1s}\ntunnels: {handshake_timeout: 1s}\n";
    for (service, timeouts, status) in [(silent.addr, short, 504), (broken.addr, "", 502)] {
        let (secure, _shard) = TlsProxy::with_stub("", &format!("routes: [{{to: '{service}'}}]\n{timeouts}")).await;
        let check = async |protocol: Protocol| {
            let response = protocol.send(&secure, "/a", &[]).await;
            assert!(
                response.status == status && response.text().starts_with("the service"),
                "{protocol:?}: {response:?}"
            );
        };
        futures_util::future::join_all(PROTOCOLS.map(check)).await;
        secure.proxy.metric_reaches(r#"roompin_front_refusals_total{reason="route_failed"}"#, 4.0).await;
    }
}

#[tokio::test]
async fn loop_through_a_route_is_detected() {
    let (first, shard) = TestProxy::with_stub("").await;
    let route = |to: SocketAddr| format!("routes: [{{to: '{to}'}}]\n");
    let second = TestProxy::for_shards(&[("s1", shard.addr)], &route(first.front())).await;
    assert!(first.reload(&config_for_shards(&[("s1", shard.addr)], &route(second.front()))).await);
    assert_eq!(first.get("/").await.status, 508);
}

#[tokio::test]
async fn routed_websocket_survives_reload_and_upgrade_and_closes_at_shutdown() {
    let (shard, service) = (stub("s1").await, stub("pad").await);
    let config = |routes: &str| {
        let more = format!("{UPGRADE_SOCKET}shutdown: {{drain_delay: 0, drain_window: 0}}\nroutes: [{routes}]\n");
        config_for_shards(&[("s1", shard.addr)], &more)
    };
    let proxy = TestProxy::start(&config(&format!("{{path: /pad/, to: '{}'}}", service.addr))).await;
    let mut tunnel = Tunnel::open(proxy.front(), "/pad/xmpp-websocket").await;
    assert_eq!(tunnel.shard_name().await, "pad");
    assert_eq!(proxy.metric(r#"roompin_route_requests_total{outcome="1xx",route="0"}"#).await, 1.0);
    assert!(proxy.reload(&config("")).await);
    assert_eq!(proxy.get("/pad/a").await.shard.as_deref(), Some("s1"));
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    assert_eq!(tunnel.echo("still open").await, "still open");
    proxy.process.signal("TERM");
    tunnel.closes_with(1012).await;
}

/// The server is a second proxy that requires the header, and that passes the address on in `X-Real-IP`.
#[tokio::test]
async fn proxy_header_names_each_client() {
    let mirror = RawShard::mirror().await;
    let inner = TestProxy::for_shards(
        &[("s1", mirror.addr)],
        "front: {accept_proxy: \"@LISTEN@\", trusted_proxies: 127.0.0.1}\nlog: {access: all}\n",
    )
    .await;
    let more = format!("routes: [{{path: /pad/, to: '{}', send_proxy: v1}}]\n", inner.front());
    let secure = TlsProxy::start(&[("s1", inner.front())], "", &more).await;
    let file = secure.proxy.file("roompin.yaml");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("shards:\n", "shards:\n  send_proxy: v2\n"))
        .unwrap();
    assert!(secure.proxy.send_sighup().await);
    for path in ["/http-bind?room=a", "/pad/"] {
        for protocol in PROTOCOLS {
            assert_eq!(protocol.send(&secure, path, &[]).await.status, 200, "{protocol:?} {path}");
        }
        let requests = [get(path), chunked(path, &[]), upgrade("a", "").replace("/xmpp-websocket?room=a", path)];
        for (last, request) in (2..).zip(requests.iter().flat_map(|request| [request, request])) {
            let head = Wire::connect_from(last, secure.plain).await.request(request).await.text();
            assert_eq!(fields(&head, "x-forwarded-for"), [format!("127.0.0.{last}")], "{request}");
        }
    }
}

#[tokio::test]
async fn access_log_and_shard_get_the_same_request_id() {
    let shard = RawShard::mirror().await;
    let secure = TlsProxy::start(&[("s1", shard.addr)], "", "").await;
    let (proxy, file) = (&secure.proxy, secure.proxy.file("roompin.yaml"));
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("access: all", "format: json")).unwrap();
    assert!(proxy.send_sighup().await);
    let agent = r#"Agent "1\" status=500"#;
    for protocol in PROTOCOLS {
        let own = format!("own-{protocol:?}");
        for sent in [own.as_str(), "not valid"] {
            let headers = [("X-Request-Id", sent), ("User-Agent", agent), ("X-Forwarded-For", "1.1.1.1, 198.51.100.7")];
            let head = protocol.send(&secure, "/http-bind?room=a", &headers).await.text();
            let [id] = fields(&head, "x-request-id")[..] else { panic!("{head}") };
            assert!(if sent == own { id == own } else { id.len() == 32 }, "{protocol:?}: {id}");
            let line: Value = serde_json::from_str(&proxy.until_logged(&["roompin_access", id]).await).unwrap();
            let logged = ["client_ip", "host", "user_agent", "request_id"].map(|name| line[name].as_str().unwrap());
            assert_eq!(logged, ["198.51.100.7", "meet.example", agent, id]);
        }
    }
    let count = async || proxy.metric("roompin_response_seconds_count").await;
    until("eight response times", async || count().await == 8.0).await;
}
