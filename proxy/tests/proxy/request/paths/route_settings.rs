//! The settings of a single route, for each protocol.

use std::time::Duration;

use tokio::time::sleep;

use super::{Body, Client, PATHS_WITH_WEBSOCKET, Path, ROOM};
use crate::support::{
    Port, RawShard,
    wire::{Wire, fields, text},
};

const PROTOCOLS: [Path; 3] = [Path::Http1, Path::Http2, Path::WebSocket];

/// Starts a proxy whose shard, and `SERVER` in the settings, is `server`.
async fn start(path: Path, server: &RawShard, settings: &str) -> Client {
    Client::start(path, &[("s1", server.addr)], &settings.replace("SERVER", &format!("'{}'", server.addr))).await
}

#[tokio::test]
async fn server_receives_the_new_prefix_and_headers() {
    let server = RawShard::mirror().await;
    let routes = "routes:
      - path: /pad/
        to: SERVER
        replace_prefix: /
        request_headers: {Host: pad.internal, X-Forwarded-Prefix: /pad, X-User: ''}\n";
    for path in PROTOCOLS {
        let mut client = start(path, &server, routes).await;
        client.headers =
            ["x-user", "x-user", "x_user", "x-forwarded-prefix"].map(|name| (name, "forged".into())).into();
        client.headers.extend((!path.is_http2()).then(|| ("connection", "forged".into())));
        let (_, head) = client.get("/pad/p/a%2Fb?c=/pad/").await;
        assert!(head.starts_with("GET /p/a%2Fb?c=/pad/ HTTP/1.1\r\n") && !head.contains("forged"), "{path:?}: {head}");
        let values = ["host", "x-forwarded-host", "x-forwarded-prefix"].map(|name| fields(&head, name).concat());
        assert_eq!(values, ["pad.internal", "meet.example", "/pad"], "{path:?}");
    }
}

#[tokio::test]
async fn headers_for_shards_replace_those_of_the_client_and_do_not_reach_routes() {
    let server = RawShard::mirror().await;
    let settings = "front: {request_headers: {X-Proxy-Region: asia, X-User: ''}}\nroutes: [{path: /pad, to: SERVER}]\n";

    for path in PATHS_WITH_WEBSOCKET {
        let mut client = start(path, &server, settings).await;
        assert!(!client.get("/pad").await.1.contains("asia"), "{path:?}");

        client.headers = ["x-proxy-region", "x_proxy_region", "x-user"].map(|name| (name, "forged".into())).into();
        let (_, head) = client.get(ROOM).await;
        assert!(fields(&head, "x-proxy-region") == ["asia"] && !head.contains("forged"), "{path:?}: {head}");
    }
}

#[tokio::test]
async fn configured_header_values_may_have_characters_outside_ascii() {
    let server = RawShard::mirror().await;
    let settings = "front: {request_headers: {X-A: Zürich}, response_headers: {X-B: 東京}}
routes:
  - {path: /pad, to: SERVER, request_headers: {X-A: Київ}, response_headers: {X-B: 5 €}}
  - {path: /gone, respond: 410, content_type: 'text/plain; name=\"é\"'}\n";

    for path in PATHS_WITH_WEBSOCKET {
        let client = start(path, &server, settings).await;
        for (target, request, response) in [(ROOM, "Zürich", "東京"), ("/pad", "Київ", "5 €")] {
            assert_eq!(fields(&client.get(target).await.1, "x-a"), [request], "{path:?} {target}");
            assert_eq!(client.response_headers(target, ["x-b"]).await, [response], "{path:?} {target}");
        }

        let own = client.response_headers("/gone", ["x-b", "content-type"]).await;
        assert_eq!(own, ["東京", "text/plain; name=\"é\""], "{path:?}");
    }
}

#[tokio::test]
async fn response_headers_apply_to_every_response_of_the_route() {
    let server = RawShard::responding_with("HTTP/1.1 200 OK\r\nX-A: server\r\nX-B: server\r\n\r\n").await;
    let closed = Port::reserve();
    let actions = ["to: SERVER", &format!("to: '{}'", closed.address()), "redirect: /new", "respond: 410"];
    let route = |(index, action)| format!("- {{path: /{index}, {action}, response_headers: {{X-A: own, X-B: ''}}}}\n");
    let routes: String = actions.iter().enumerate().map(route).collect();
    let settings = format!("front: {{response_headers: {{X-A: all, X-B: all, X-C: all}}}}\nroutes:\n{routes}");
    for path in PROTOCOLS {
        let (client, names) = (start(path, &server, &settings).await, ["x-a", "x-b", "x-c"]);
        for (index, action) in actions.iter().enumerate() {
            assert_eq!(
                client.response_headers(&format!("/{index}"), names).await,
                ["own", "", "all"],
                "{path:?} {action}"
            );
        }
        assert_eq!(client.response_headers(ROOM, names).await, ["all"; 3], "{path:?}");
    }
}

#[tokio::test]
async fn own_timeout_replaces_that_of_the_shards() {
    let hung = RawShard::unresponsive().await;
    let slow = RawShard::start(|mut wire, _| async move {
        for part in ["HTTP/1.1 200 OK\r\n\r\none", " two"] {
            sleep(Duration::from_millis(400)).await;
            wire.send(part).await;
        }
    })
    .await;
    for path in [Path::Http1, Path::Http2] {
        let longer = "upstream: {response_timeout: 100ms}\nroutes: [{path: /a, to: SERVER, timeout: 3610s}]\n";
        assert_eq!(start(path, &slow, longer).await.send("MOVE", "/a", Body::None).await, (200, "one two".into()));
        let shorter = "upstream: {response_timeout: 1h}\nroutes: [{path: /a, to: SERVER, timeout: 100ms}]\n";
        assert_eq!(start(path, &hung, shorter).await.get("/a").await.0, 504);
    }
}

#[tokio::test]
async fn body_beyond_the_limit_gets_413() {
    let server = RawShard::echo_bodies().await;
    for path in [Path::Http1, Path::Http2] {
        let client = start(path, &server, "routes: [{path: /a, to: SERVER, max_body: 40KiB}]\n").await;
        for (sent, status) in [(text(40_960), 200), (text(40_961), 413)] {
            for body in [Body::WithLength(&sent), Body::Chunked(&sent)] {
                assert_eq!(client.send("POST", "/a", body).await.0, status, "{path:?}");
            }
        }
        client.secure.proxy.metric_reaches(r#"roompin_front_refusals_total{reason="body_too_large"}"#, 2.0).await;
    }
}

#[tokio::test]
async fn idle_connections_of_a_route_do_not_displace_those_of_shards() {
    let server = RawShard::echo_bodies().await;
    let client = start(Path::Http1, &server, "upstream: {pool_size: 1}\nroutes: [{path: /a, to: SERVER}]\n").await;
    for target in ["/a", ROOM, "/a", ROOM] {
        assert_eq!(client.get(target).await.0, 200);
    }
    assert_eq!(server.heads().len(), 2);
}

#[tokio::test]
async fn error_of_the_proxy_is_not_cacheable_and_logs_no_query() {
    let (server, closed) = (RawShard::mirror().await, Port::reserve());
    let routes =
        format!("routes: [{{path: /a, to: '{}', response_headers: {{Cache-Control: public}}}}]\n", closed.address());
    for path in PROTOCOLS {
        let client = start(path, &server, &routes).await;
        assert_eq!(client.response_headers("/a?jwt=secret", ["cache-control"]).await, ["no-store"], "{path:?}");
        client.secure.proxy.until_logged(&["status=503"]).await;
        assert!(!client.secure.proxy.process.log().contains("secret"), "{path:?}");
    }
}

#[tokio::test]
async fn pause_of_the_client_does_not_count_towards_the_timeout() {
    let server = RawShard::echo_bodies().await;
    let client = start(Path::Http1, &server, "routes: [{path: /a, to: SERVER, timeout: 3s}]\n").await;
    let mut wire = Wire::connect(client.secure.plain).await;
    wire.send(format!("POST /a HTTP/1.0\r\nContent-Length: 30001\r\n\r\n{}", text(30_000))).await;
    sleep(Duration::from_secs(4)).await;
    assert_eq!(wire.request("x").await.status, 200);
    assert_eq!(fields(&server.heads()[0], "host"), [server.addr.to_string()], "HTTP/1.0 needs no Host");
}
