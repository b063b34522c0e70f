//! Runs the nginx file that the controller generates for visitor nodes in a real nginx behind the proxy.

use std::net::SocketAddr;

use crate::support::{
    Port, Process, RawShard, SWITCHING_PROTOCOLS, TestProxy,
    nginx::nginx_with_sites,
    wire::{fields, post, upgrade},
};

const TEMPLATE: &str = include_str!("../../../controller/objects/src/components/visitors/visitors.conf");

/// Starts a stand-in for Prosody that reports its name, the request line and the host in a response header.
async fn prosody(name: &'static str) -> RawShard {
    RawShard::start(move |mut wire, head| async move {
        let target = head.split(' ').nth(1).unwrap();
        let received = format!("X-Received: {name} {} {target}\r\n", fields(&head, "host").join(","));
        if fields(&head, "upgrade") == ["websocket"] && fields(&head, "connection") == ["upgrade"] {
            wire.send(SWITCHING_PROTOCOLS.replacen("\r\n", &format!("\r\n{received}"), 1)).await;
        } else {
            wire.respond_ok(b"", &format!("{received}Connection: close\r\n")).await;
        }
        wire.read_to_eof().await;
    })
    .await
}

/// Starts nginx with the generated file. As in the web image, the file precedes the other locations of the server.
async fn web(listen: SocketAddr, [main, first, second]: [SocketAddr; 3]) -> Process {
    // nginx looks for an upstream with the name before it queries DNS.
    let visitors = TEMPLATE.replace("@NODES@", "0|1").replace("@ADDRESS@", "node-${roompin_node}");
    let sites = format!(
        "map $http_upgrade $connection_upgrade {{ default upgrade; '' close; }}
        upstream node-0 {{ server {first}; }}
        upstream node-1 {{ server {second}; }}
        server {{
            listen {listen};
            {visitors}
            location ~ . {{ proxy_set_header Host m.org; proxy_pass http://{main}; }}
        }}"
    );
    nginx_with_sites(tempfile::tempdir().unwrap(), listen, &sites).await
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn visitors_reach_their_node_and_count_as_tunnels_of_the_room() {
    let servers = [prosody("main").await, prosody("first").await, prosody("second").await];
    let port = Port::reserve();
    let _web = web(port.address(), servers.each_ref().map(|server| server.addr)).await;
    let proxy = TestProxy::for_shards(&[("s1", port.address())], "").await;

    let received =
        async |target: &str| proxy.send_raw(post(target, "")).await.header("x-received").unwrap_or_default().to_owned();
    for (path, query, server, prefix) in [
        ("/http-bind", "room=a&vnode=v0", "first v0", ""),
        ("/acme/http-bind", "vnode=v1&room=a", "second v1", "acme"),
        ("/subdir/acme/http-bind", "room=a&vnode=v1", "second v1", "acme"),
        ("/a%20b/http-bind", "room=a&vnode=v0", "first v0", ""),
    ] {
        let expected = format!("{server}.meet.jitsi /http-bind?prefix={prefix}&{query}");
        assert_eq!(received(&format!("{path}?{query}")).await, expected);
    }
    for target in ["/http-bind?room=a", "/http-bind?room=a&vnode=v2", "/http-bind?vnode=v10", "/config.js?vnode=v0"] {
        assert_eq!(received(target).await, format!("main m.org {target}"));
    }
    assert_eq!(proxy.get("/_visitors").await.status, 404);

    let mut tunnels = Vec::new();
    for (path, prefix) in [("/xmpp", ""), ("/acme/xmpp", "acme")] {
        let mut wire = proxy.connect().await;
        wire.send(upgrade("a&vnode=v1", "").replacen("/xmpp", path, 1)).await;
        let head = wire.head().await.unwrap();
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        let expected = format!("second v1.meet.jitsi /xmpp-websocket?prefix={prefix}&room=a&vnode=v1");
        assert_eq!(fields(&head, "x-received"), [expected]);
        tunnels.push(wire);
    }
    // The controller waits for this count before it deletes a draining shard.
    proxy.until_shard("s1", "both visitors are counted", |shard| shard["tunnels"] == 2).await;
}
