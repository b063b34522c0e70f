//! No path lets a client look more trusted than it is.

use std::fs;

use super::{Client, PATHS, PATHS_WITH_WEBSOCKET, ROOM};
use crate::{
    support::{
        RawShard, TestProxy,
        proxy::{WITH_TOKEN, config_for_shards},
        wire::{Wire, fields, get},
    },
    tls::{
        client::Tls,
        http2::{Http2, request},
        secure::TlsProxy,
    },
};

#[tokio::test]
async fn client_cannot_set_the_headers_of_a_proxy() {
    let shard = RawShard::mirror().await;
    let names = ["forwarded", "x-forwarded-prefix", "x_forwarded_for", "x-real_ip", "x-client-ip", "x-original-url"];
    for path in PATHS_WITH_WEBSOCKET {
        let mut client = Client::start(path, &[("s1", shard.addr)], "front: {trusted_proxies: []}\n").await;
        client.headers = names.map(|name| (name, "forged".to_owned())).into();
        client.headers.push(("x-other", "kept".into()));
        let (_, head) = client.get(ROOM).await;
        assert!(!head.contains("forged") && head.contains("kept"), "{path:?}: {head}");
    }
}

/// The trusted proxy is on loopback, like the first of two proxies on one machine.
#[tokio::test]
async fn server_sees_the_address_that_a_trusted_proxy_has_appended() {
    let shard = RawShard::mirror().await;
    for path in PATHS_WITH_WEBSOCKET {
        let mut client = Client::start(path, &[("s1", shard.addr)], "").await;
        for forged in [0, 200] {
            client.forward_for(&("10.0.0.1, ".repeat(forged) + "203.0.113.9"));
            client.headers.push(("x-real-ip", "10.0.0.1".into()));
            let (_, head) = client.get(ROOM).await;
            assert!(fields(&head, "x-forwarded-for")[0].ends_with("203.0.113.9"), "{path:?}: {head}");
            assert_eq!(fields(&head, "x-real-ip"), ["203.0.113.9"], "{path:?}");
        }
    }
}

/// Starts a server that responds with whether a request on the connection has had credentials.
async fn server_with_connection_login() -> RawShard {
    RawShard::start(|mut wire, head| async move {
        let (mut next, mut is_logged_in) = (Some(head), false);
        while let Some(head) = next {
            is_logged_in |= !fields(&head, "authorization").is_empty();
            wire.respond_ok(is_logged_in.to_string().as_bytes(), "").await;
            next = wire.head().await;
        }
    })
    .await
}

#[tokio::test]
async fn connection_with_a_login_serves_only_its_client() {
    let server = server_with_connection_login().await;
    let routes = format!("routes: [{{path: /mail, to: '{}'}}]\n", server.addr);
    for path in PATHS {
        let mut client = Client::start(path, &[("s1", server.addr)], &routes).await;
        for (target, credentials) in [("/mail", "NTLM YQ=="), ("/mail", "negotiate YQ=="), (ROOM, "NTLM YQ==")] {
            client.headers = vec![("authorization", credentials.into())];
            assert_eq!(client.get(target).await.1, "true");
            client.forward_for("203.0.113.9");
            assert_eq!(client.get(target).await.1, "false", "{path:?} {target} {credentials}");
        }
    }
    let proxy = TestProxy::for_shards(&[("s1", server.addr)], &format!("threads: 1\n{routes}")).await;
    let mut owner = proxy.connect().await;
    for header in ["Authorization: NTLM YQ==", "Accept: */*", "TE: trailers", "Accept: */*"] {
        assert_eq!(owner.request(format!("GET /mail HTTP/1.1\r\nHost: m\r\n{header}\r\n\r\n")).await.text(), "true");
        assert_eq!(proxy.send_raw(get("/mail")).await.text(), "false", "after {header}");
    }
}

#[tokio::test]
async fn request_for_a_passthrough_name_is_misdirected() {
    let (secure, _stub) =
        TlsProxy::with_stub(", passthrough: [{server_name: login.example, address: '127.0.0.1:1'}]", "").await;
    let mut head = request("GET", "/");
    *head.uri_mut() = "https://Login.example:443/".parse().unwrap();
    let http2 = Http2::connect(secure.proxy.front()).await;
    assert_eq!(http2.spawn_request(head, None).await.unwrap().unwrap().status(), 421);
    let http1 = "GET / HTTP/1.1\r\nHost: login.example.\r\n\r\n";
    assert_eq!(Tls::new().wire(secure.proxy.front()).await.request(http1).await.status, 421);
    assert_eq!(Wire::connect(secure.plain).await.request(http1).await.status, 200);
}

/// The port belongs to another process, so the configuration cannot show that it is an admin port.
#[tokio::test]
async fn admin_port_is_not_local_through_a_route_or_under_another_name() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    let (outer, _stub) = TestProxy::with_stub(&format!("routes: [{{to: '{}'}}]\n", proxy.admin())).await;
    let status = async |to, line: &str, host: &str| {
        Wire::connect(to).await.request(format!("{line} HTTP/1.1\r\nHost: {host}\r\n\r\n")).await.status
    };
    assert_eq!(status(outer.front(), "POST /v1/shards/s1/drain", "localhost").await, 403);

    fs::write(proxy.file("token"), "a-long-enough-token").unwrap();
    assert!(proxy.reload(&config_for_shards(&[("s1", stub.addr)], WITH_TOKEN)).await);
    for (to, host, expected) in [
        (proxy.admin(), "localhost", 200),
        (proxy.admin(), "rebound.example", 401),
        (outer.front(), "localhost", 401),
        (outer.front(), "meet.example\r\nAuthorization: Bearer a-long-enough-token", 200),
    ] {
        assert_eq!(status(to, "GET /v1/shards", host).await, expected, "{host}");
    }
}
