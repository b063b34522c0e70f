//! Requests that name their room or tenant elsewhere or not at all, and bridge WebSockets that name no shard.

use testkit::haproxy::send_command;

use crate::{
    support::{
        Port, RawShard, SWITCHING_PROTOCOLS, TestProxy,
        cluster::TestCluster,
        haproxy,
        proxy::config_for_shards,
        stub, until,
        wire::{chunked, post, upgrade},
    },
    upgrade::upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, run_upgrade},
};

#[tokio::test]
async fn api_requests_reach_the_shard_of_their_room_even_while_it_drains() {
    let (a, b) = (stub("a").await, stub("b").await);
    let rejoin = "tunnels: {rejoin: {muc_domains: [muc.xmpp.test]}}\n";
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr)], rejoin).await;
    for (room, shard) in [("standup", "a"), ("acme/standup", "b"), ("acme/retro", "a"), ("retro", "b")] {
        assert!(proxy.put(room, shard).await.status < 300);
    }
    assert!(proxy.admin_request("POST", "/v1/shards/a/drain").await.status < 300);

    let end_meeting = |jid: &str| {
        format!("POST /end-meeting?conference={jid} HTTP/1.1\r\nHost: meet.example.org\r\nContent-Length: 0\r\n\r\n")
    };
    for request in [
        end_meeting("standup@conference.meet.example.org"),
        end_meeting("retro@conference.acme.meet.example.org"),
        post("/kick-participant?room=retro&prefix=acme", "{}"),
        post("/invite-jigasi", r#"{"conference": "retro@muc.acme.xmpp.test", "phoneNo": "1"}"#),
        chunked("/send-system-chat-message", &[r#"{"room": "standup@muc.xmpp.test"}"#]),
    ] {
        assert_eq!(proxy.send_raw(&request).await.header("x-jitsi-shard"), Some("a"), "{request}");
    }
}

#[tokio::test]
async fn only_api_requests_that_enter_a_room_pin_it() {
    let (proxy, _shard) = TestProxy::with_stub("").await;

    proxy.get("/room-size?room=standup").await;
    proxy.send_raw(post("/end-meeting?conference=standup@muc.meet.jitsi", "")).await;
    assert_eq!(proxy.pins().await.len(), 0);

    proxy.send_raw(post("/conference-request/v1", r#"{"room": "standup@muc.meet.jitsi"}"#)).await;
    assert_eq!(proxy.pins().await.len(), 1);
}

#[tokio::test]
async fn room_below_a_path_keeps_its_shard_and_is_found_without_the_path() {
    let (a, b) = (stub("a").await, stub("b").await);
    let config = |path: &str| {
        let sections = format!("{NO_HEALTH_CHECKS}jitsi: {{domain: meet.test, path: {path}}}\n");
        config_for_shards(&[("a", a.addr), ("b", b.addr)], &sections)
    };
    let proxy = TestProxy::start(&config("/video")).await;

    for (room, shard) in [("x", "a"), ("meet/x", "b")] {
        assert_eq!(proxy.put(room, shard).await.status, 200);
    }
    assert_eq!(proxy.json("/v1/rooms/video/x").await["shard"], "a");

    assert!(proxy.reload(&config("/meet")).await);
    assert_eq!(proxy.json("/v1/rooms/x").await["shard"], "b");
    assert_eq!(proxy.json("/v1/rooms/meet/x").await["shard"], "b");
}

#[tokio::test]
async fn tenant_can_be_left_out_of_the_key_after_a_restart() {
    let (a, b) = (stub("a").await, stub("b").await);
    let config = |in_key: bool| {
        let rooms = format!("rooms: {{tenant_in_key: {in_key}, banned: acme/call}}\n");
        config_for_shards(
            &[("a", a.addr), ("b", b.addr)],
            &format!("{rooms}{UPGRADE_SOCKET}snapshot: {{path: pins, interval: 1s}}\n"),
        )
    };
    let mut proxy = TestProxy::start(&config(true)).await;
    let shards = async |proxy: &TestProxy| {
        let mut shards = String::new();
        for path in ["/sales/http-bind?room=call", "/room-size?room=call&subdomain=sales", "/http-bind?room=call"] {
            shards += &proxy.get(path).await.shard.unwrap();
        }
        shards
    };
    for (room, shard) in [("sales/call", "a"), ("call", "b")] {
        assert!(proxy.put(room, shard).await.status < 300);
    }
    assert_eq!(shards(&proxy).await, "aab");
    proxy.until_saved().await;

    // Both would change the shard of a running conference.
    assert!(!proxy.reload(&config(false)).await);
    let refused = String::from_utf8(run_upgrade(&proxy).await.stderr).unwrap() + &proxy.process.log();
    assert!(refused.contains("rooms.tenant_in_key differs"), "{refused}");

    proxy.restart().await;
    assert_eq!(proxy.metric("roompin_snapshot_restored_pins").await, 2.0);
    assert_eq!(shards(&proxy).await, "bbb");
    assert_eq!(proxy.json("/v1/rooms/other/call").await["shard"], "b");
    assert_eq!(proxy.get("/acme/http-bind?room=call").await.status, 403);
}

#[tokio::test]
async fn replica_with_another_kind_of_key_is_refused() {
    let mut cluster = TestCluster::of(1, 1).await;
    let mut config = cluster.replica_config(cluster.mesh_addresses());
    config.more = "rooms: {tenant_in_key: false}\n";
    cluster.launch(Port::reserve(), &config);
    cluster.replicas[1].until_refused("rooms.tenant_in_key").await;
}

#[tokio::test]
#[ignore = "needs HAProxy: make test-all"]
async fn haproxy_learns_the_rooms_of_tenants_if_keys_have_no_tenant() {
    let (shard, ports) = (stub("a").await, [(); 3].map(|()| Port::reserve()));
    let [front, theirs, ours] = ports.each_ref().map(Port::address);
    let process = haproxy("old", front, |directory| {
        format!(
            "global\n stats socket {}/socket\n\
             defaults\n mode http\n timeout connect 5s\n timeout client 50s\n timeout server 50s\n\
             peers all\n peer old {theirs}\n peer new {ours}\n\
             listen jitsi\n bind {front}\n stick-table type string len 128 size 1k expire 10m peers all\n\
             \x20stick on urlp(room)\n server a {}\n",
            directory.display(),
            shard.addr
        )
    })
    .await;
    let more = format!(
        "rooms: {{tenant_in_key: false}}\n\
         haproxy: {{listen: '{ours}', name: new, table: jitsi, peers: [{{name: old, address: '{theirs}'}}]}}\n"
    );
    let proxy = TestProxy::for_shards(&[("a", shard.addr)], &more).await;
    assert_eq!(proxy.get("/sales/http-bind?room=call").await.status, 200);
    let table =
        async || send_command(&process.directory().join("socket"), "show table jitsi").await.unwrap_or_default();
    until("HAProxy knows the room", async || table().await.contains("key=call ")).await;
}

#[tokio::test]
async fn websocket_whose_server_id_names_no_shard_finds_its_bridge() {
    // Like a bridge, each shard accepts only the conference that it hosts.
    let hosting = async |conference: &'static str| {
        RawShard::start(move |mut wire, head| async move {
            let rejection = "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n";
            wire.send(if head.contains(conference) { SWITCHING_PROTOCOLS } else { rejection }).await;
        })
        .await
    };
    let (a, b, c) = (hosting("/in-a/").await, hosting("/in-b/").await, hosting("/in-default/").await);
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr), ("default", c.addr)], "").await;
    let open = async |id: &str, conference: &str| {
        let target = format!("/colibri-ws/{id}/{conference}/endpoint?pwd=x");
        proxy.send_raw(upgrade("a", "").replace("/xmpp-websocket?room=a", &target)).await
    };
    assert_eq!(open("default-id", "unknown").await.status, 403);
    assert_eq!([&a, &b, &c].map(|shard| shard.heads().len()), [1; 3]);
    for id in ["default-id", "172.18.0.4", "jvb"] {
        for shard in ["a", "b", "default"] {
            let response = open(id, &format!("in-{shard}")).await;
            assert_eq!((response.status, response.header("x-jitsi-shard")), (101, Some(shard)), "{id}");
        }
    }
    proxy.until_logged(&["WARN", "videobridge.websockets.server-id"]).await;
    assert_eq!(proxy.process.log().matches("videobridge.websockets.server-id").count(), 1);
}
