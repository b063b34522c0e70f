//! Clients that keep reading lose nothing to a budget, an upgrade or a stop.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::{io::AsyncWriteExt, time::sleep};

use super::{Body, Client, PATHS, Path, ROOM};
use crate::{
    media::namespace::{isolated, shell},
    page::browser::Browser,
    support::{RawShard, proxy::TEST_TIMEOUT, shards::SWITCHING_PROTOCOLS, until, wire::Wire},
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

const FILE_BYTES: usize = 400_000;
const ETHERNET: &str = "link set lo mtu 1500 gso_max_segs 1";

/// Responds to a request for [`ROOM`] with a large file, or with as many bytes in a WebSocket.
async fn file_server() -> RawShard {
    RawShard::start(|mut wire, head| async move {
        let file = vec![b'x'; if head.contains(ROOM) { FILE_BYTES } else { 0 }];
        if head.contains("websocket") {
            wire.send([SWITCHING_PROTOCOLS.as_bytes(), &file].concat()).await;
            return std::future::pending().await;
        }
        wire.respond_ok(&file, "Connection: close\r\nCache-Control: no-store\r\n").await;
    })
    .await
}

/// Limits the traffic from the proxy to its clients.
fn limit_link(client: &Client, megabits: u32) {
    let ports = format!("{} {}", client.secure.plain.port(), client.secure.proxy.front().port());
    shell(&format!(
        "PATH=$PATH:/sbin; tc qdisc del dev lo root || true
         tc qdisc add dev lo root handle 1: htb
         tc class add dev lo parent 1: classid 1:1 htb rate {megabits}mbit quantum 1500
         tc qdisc add dev lo parent 1:1 bfifo limit 20000000
         for port in {ports}; do
           tc filter add dev lo parent 1: protocol ip u32 match ip sport $port 0xffff flowid 1:1
         done"
    ));
}

/// The source's share of the buffers suffices for 63 transfers, which take longer than `budget_timeout`.
#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn crowd_on_one_link_is_slowed_down_but_served() {
    isolated(&[ETHERNET], async {
        let shard = file_server().await;
        let front = "front: {memory: 64MiB, trusted_proxies: [], budget_timeout: 3s}\n";

        for path in [Path::Http1, Path::Pingora, Path::WebSocket] {
            let client = Client::start(path, &[("s1", shard.addr)], front).await;
            limit_link(&client, 50);

            let pupil = async |_| {
                let mut wire = client.send_http1("GET", ROOM, Body::None).await;
                let head = wire.head().await.unwrap();
                assert!(!head.contains(" 503 "), "{path:?}: {head}");
                wire.read_bytes(FILE_BYTES).await;
            };
            join_all((0..130).map(pupil)).await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn download_completes_across_an_upgrade_and_a_stop() {
    isolated(&[ETHERNET], async {
        let more = format!("{UPGRADE_SOCKET}shutdown: {{drain_delay: 0s}}\n");

        for (path, signal) in PATHS.into_iter().flat_map(|path| [(path, "USR2"), (path, "TERM")]) {
            let shard = file_server().await;
            let mut client = Client::start(path, &[("s1", shard.addr)], &more).await;
            limit_link(&client, 2);

            let stop = async {
                until("the download has started", async || !shard.heads().is_empty()).await;
                client.secure.proxy.process.signal(signal);
            };
            let ((status, body), ()) = tokio::join!(client.get(ROOM), stop);

            assert_eq!((status, body.len()), (200, FILE_BYTES), "{path:?} {signal}");
            assert!(client.secure.proxy.process.wait(TEST_TIMEOUT).await.success());
        }
    })
    .await;
}

/// `ROOMPIN_DOWNLOADS` sets the number of downloads, each of which spans an upgrade.
#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn chromium_completes_downloads_across_upgrades() {
    isolated(&[ETHERNET], async {
        let downloads = std::env::var("ROOMPIN_DOWNLOADS").map_or(2, |count| count.parse().unwrap());
        let shard = file_server().await;
        let client = Client::start(Path::Http2, &[("s1", shard.addr)], UPGRADE_SOCKET).await;
        let browser = Browser::open(&format!("https://{}/", client.secure.proxy.front())).await;
        let mut upgrades = Upgrades::default();
        limit_link(&client, 1);

        // Chromium acknowledges data every five seconds, and two files take a little longer.
        let length =
            format!("fetch('{ROOM}', {{cache: 'no-store'}}).then(it => it.text()).then(it => it.length, String)");
        let script = format!("return Promise.all([{length}, {length}])");
        for number in 0..downloads {
            let upgrade = async {
                sleep(Duration::from_millis((1000 + number * 1700) % 6000)).await;
                upgrades.upgrade(&client.secure.proxy).await;
            };
            let (lengths, ()) = tokio::join!(browser.run(&script), upgrade);
            assert_eq!(lengths, serde_json::json!([FILE_BYTES, FILE_BYTES]));
        }
        browser.close().await;
    })
    .await;
}

#[tokio::test]
async fn response_that_outlasts_the_drain_window_is_logged_as_incomplete() {
    let more = "shutdown: {drain_delay: 0s, drain_window: 0s}\n";
    let interrupt = async |path| {
        let shard = RawShard::start(|mut wire, _| async move {
            wire.send("HTTP/1.1 200 OK\r\n\r\n").await;
            while wire.tcp.write_all(b"more").await.is_ok() {
                sleep(Duration::from_millis(100)).await;
            }
        })
        .await;
        let client = Client::start(path, &[("s1", shard.addr)], more).await;
        let proxy = &client.secure.proxy;

        let request = async {
            if path.is_http2() {
                return assert!(client.send_http2("GET", ROOM, Body::None).await.is_err());
            }
            let mut wire = Wire::connect(client.secure.plain).await;
            wire.send(format!("GET {ROOM} HTTP/1.0\r\n\r\n")).await;
            let end = tokio::io::copy(&mut wire.tcp, &mut tokio::io::sink()).await;
            assert!(end.is_err(), "a body without framing ends with a reset");
        };
        let stop = async {
            until("the request has arrived", async || shard.open() == 1).await;
            proxy.process.signal("TERM");
        };
        tokio::join!(request, stop);

        proxy.until_logged(&["status=200", "the proxy stopped before the response was complete"]).await;
    };

    join_all(PATHS.map(interrupt)).await;
}
