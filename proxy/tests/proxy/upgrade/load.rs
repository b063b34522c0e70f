//! Background load for upgrade tests. The test fails if a response has a status other than 200, or if a connection is
//! closed without a preceding `Connection: close`.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{task::JoinSet, time::sleep};

use crate::{
    support::{
        Tunnel,
        clients::Placements,
        until,
        wire::{Wire, get},
    },
    tls::client::Endpoint,
};

/// Delay between two requests of one client.
const REQUEST_INTERVAL: Duration = Duration::from_millis(4);
/// Number of existing rooms that clients request repeatedly.
const OLD_ROOMS: usize = 50;

/// The running client tasks and their shared counters.
pub(crate) struct Load {
    clients: JoinSet<()>,
    tunnel_tasks: JoinSet<Tunnel>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    placements: Placements,
    requests: AtomicUsize,
    echoes: AtomicUsize,
    /// Number of responses with `Connection: close`.
    closes: AtomicUsize,
}

impl Load {
    /// Starts the load, spread over all endpoints: two pairs of clients that create new rooms together, two clients
    /// that request existing rooms over a persistent connection, two that do so over a new connection each time, and
    /// the given number of tunnels.
    pub(crate) async fn start(endpoints: &[Endpoint], tunnels: usize) -> Self {
        let shared = Arc::new(Shared::default());
        let mut load = Self { clients: JoinSet::new(), tunnel_tasks: JoinSet::new(), shared: Arc::clone(&shared) };
        for n in 0..tunnels {
            let (room, transport) = (format!("old{}", n % OLD_ROOMS), endpoints[n % endpoints.len()].connect().await);
            let mut tunnel = Tunnel::over(transport, &format!("/xmpp-websocket?room={room}")).await.unwrap();
            shared.placements.record(&room, &tunnel.shard_name().await);
            let shared = Arc::clone(&shared);
            load.tunnel_tasks.spawn(async move {
                while !shared.stop.load(Relaxed) {
                    assert!(tunnel.is_open().await, "a tunnel of {room} broke");
                    shared.echoes.fetch_add(1, Relaxed);
                    sleep(REQUEST_INTERVAL * 25).await;
                }
                tunnel
            });
        }
        for client_index in 0..8 {
            load.clients.spawn(run_client(client_index, endpoints.to_vec(), Arc::clone(&shared)));
        }
        load
    }

    /// Stops the load and asserts that nothing failed and no room was split. Returns the number of responses with
    /// `Connection: close`, and the tunnels, which are still open.
    pub(crate) async fn finish(self, what: &str) -> (usize, Vec<Tunnel>) {
        let Shared { placements, requests, echoes, closes, .. } = &*self.shared;
        until("enough requests have been sent", async || {
            requests.load(Relaxed) > 200 && placements.rooms() > 60 && echoes.load(Relaxed) >= self.tunnel_tasks.len()
        })
        .await;
        self.shared.stop.store(true, Relaxed);
        self.clients.join_all().await;
        let tunnels = self.tunnel_tasks.join_all().await;
        let [requests, echoes, closes] = [requests, echoes, closes].map(|count| count.load(Relaxed));
        let (rooms, tunnel_count) = (placements.rooms(), tunnels.len());
        println!(
            "{what}: {requests} requests, {rooms} rooms, {tunnel_count} tunnels with {echoes} echoes; {closes} responses with Connection: close"
        );
        assert_eq!(placements.split(), []);
        (closes, tunnels)
    }
}

async fn run_client(client_index: usize, endpoints: Vec<Endpoint>, shared: Arc<Shared>) {
    let (new, keeps) = (client_index < 4, client_index % 4 < 2);
    let mut kept = None;
    for turn in 1.. {
        if shared.stop.load(Relaxed) {
            return;
        }
        // Clients 0 and 2 create the same rooms, as do clients 1 and 3, each over its own connection and endpoint.
        let room = if new {
            format!("new{}-{turn}", client_index % 2)
        } else {
            format!("old{}", (turn * 7 + client_index) % OLD_ROOMS)
        };
        let mut wire = match kept.take() {
            Some(wire) => wire,
            None => Wire::new(endpoints[(turn + client_index / 2) % endpoints.len()].connect().await),
        };
        let response = wire.request(get(&format!("/http-bind?room={room}"))).await;
        assert_eq!(response.status, 200, "{room}: {}", response.head);
        shared.placements.record(&room, response.stub());
        let closes = response.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close"));
        shared.requests.fetch_add(1, Relaxed);
        shared.closes.fetch_add(usize::from(closes), Relaxed);
        // If there are several endpoints, do not reuse the connection, because all requests would then go to the same
        // endpoint.
        kept = (keeps && !closes && endpoints.len() == 1).then_some(wire);
        sleep(REQUEST_INTERVAL).await;
    }
}
