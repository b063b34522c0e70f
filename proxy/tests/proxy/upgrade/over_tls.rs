//! Upgrade of a TLS listener: `wss` tunnels stay with the old process, and HTTP/1.1 and HTTP/2 requests keep
//! succeeding.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{task::JoinSet, time::sleep};

use super::{
    load::Load,
    upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, Upgrades},
};
use crate::{
    support::{proxy::TEST_TIMEOUT, stub},
    tls::{
        client::{Endpoint, Tls},
        http2::{Http2, request},
        secure::TlsProxy,
    },
};

/// Time for which the load runs before and after the upgrade.
const SETTLE_DELAY: Duration = Duration::from_millis(500);

/// Sends requests over one HTTP/2 connection and reconnects after each GOAWAY. Returns the number of reconnections.
async fn run_client(front: SocketAddr, stop: Arc<AtomicBool>) -> usize {
    let (mut connection, mut closes) = (Http2::connect(front).await, 0);
    while !stop.load(Relaxed) {
        match connection.spawn_request(request("GET", "/http-bind?room=over-tls"), None).await.unwrap() {
            Ok(response) => assert_eq!(response.status(), 200),
            // The proxy may have sent GOAWAY while the request was in flight, in which case the request was not
            // processed. Browsers retry such requests (RFC 9113 §6.8).
            Err(error) if error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR) => {
                closes += 1;
                connection = Http2::connect(front).await;
                continue;
            }
            Err(error) => panic!("{error}"),
        }
        sleep(Duration::from_millis(10)).await;
    }
    closes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_tunnels_and_requests_survive_an_upgrade() {
    let (a, b) = (stub("a").await, stub("b").await);
    let more = format!("{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}shutdown: {{drain_window: 1s}}\n");
    let mut secure = TlsProxy::start(&[("a", a.addr), ("b", b.addr)], "", &more).await;
    let proxy = &mut secure.proxy;
    let front = proxy.front();
    let mut upgrades = Upgrades::default();
    let endpoint = Endpoint(front, Some(Tls::new().alpn(&["http/1.1"])));
    let (load, stop) = (Load::start(&[endpoint], 10).await, Arc::<AtomicBool>::default());
    let clients: JoinSet<_> = (0..2).map(|_| run_client(front, Arc::clone(&stop))).collect();
    sleep(SETTLE_DELAY).await;
    upgrades.upgrade(proxy).await;
    // The old process reports its tunnels only after it has stopped accepting and has ended keep-alive.
    proxy.metric_reaches("roompin_upgrade_old_tunnels", 10.0).await;
    sleep(SETTLE_DELAY).await;
    stop.store(true, Relaxed);
    assert_eq!(clients.join_all().await, [1, 1], "each client gets one GOAWAY");
    let (closes, tunnels) = load.finish("an upgrade over TLS").await;
    assert!(closes >= 2, "{closes}");
    assert_eq!(proxy.metrics().await.get("roompin_upgrade_old_tunnels"), Some(10.0));
    // On SIGTERM, the old process closes its tunnels cleanly at both the WebSocket and the TLS layer.
    proxy.process.signal("TERM");
    for mut tunnel in tunnels {
        tunnel.closes_with(1012).await;
    }
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
}
