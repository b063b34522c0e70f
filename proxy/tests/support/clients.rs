//! Simulated clients that request rooms through any replica, and a record of the shards that they reached.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::stub::SHARD_HEADER;
use tokio::{task::JoinSet, time::sleep};

use super::{
    TestProxy, Tunnel,
    wire::{Wire, get},
};

/// The shards on which each room has been observed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Placements(Arc<Mutex<BTreeMap<String, BTreeSet<String>>>>);

impl Placements {
    /// Records that a request for `room` was served by `shard`.
    pub(crate) fn record(&self, room: &str, shard: &str) {
        self.0.lock().unwrap().entry(room.to_owned()).or_default().insert(shard.to_owned());
    }

    /// Returns the rooms that were observed on more than one shard.
    pub(crate) fn split(&self) -> Vec<(String, BTreeSet<String>)> {
        let placements = self.0.lock().unwrap();
        placements.iter().filter(|(_, shards)| shards.len() > 1).map(|(r, s)| (r.clone(), s.clone())).collect()
    }

    /// Returns the number of rooms observed.
    pub(crate) fn rooms(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

/// Sends one request for a room. Returns the shard's name, or a description of the failure.
pub(crate) async fn request_room(http: &reqwest::Client, front: SocketAddr, room: &str) -> Result<String, String> {
    let response = http.get(format!("http://{front}/http-bind?room={room}")).send().await;
    let response = response.map_err(|error| format!("{error:?}"))?;
    let shard = response.headers().get(SHARD_HEADER).map(|name| name.to_str().unwrap().to_owned());
    let status = response.status();
    let _ = response.bytes().await;
    shard.ok_or_else(|| format!("status {status}"))
}

/// Creates `count` rooms, `at_once` at a time. Each room gets two first requests through different replicas, 0 to 20 ms
/// apart.
pub(crate) async fn race_first_requests(
    fronts: &[SocketAddr],
    prefix: &str,
    count: usize,
    at_once: usize,
    placements: &Placements,
) {
    let mut clients = JoinSet::new();
    for lane in 0..at_once {
        let (fronts, prefix, placements) = (fronts.to_vec(), prefix.to_owned(), placements.clone());
        clients.spawn(async move {
            let http = super::proxy::client();
            let mut rng = StdRng::seed_from_u64(lane as u64);
            for n in (lane..count).step_by(at_once) {
                let room = format!("{prefix}{n}");
                let first = rng.random_range(0..fronts.len());
                let second = (first + rng.random_range(1..fronts.len().max(2))) % fronts.len();
                let gap = Duration::from_micros(rng.random_range(0..20_000));
                let late = async {
                    // For half of the rooms, both requests are sent simultaneously.
                    if n % 2 == 0 {
                        sleep(gap).await;
                    }
                    request_room(&http, fronts[second], &room).await
                };
                let (one, two) = tokio::join!(request_room(&http, fronts[first], &room), late);
                for shard in [one, two] {
                    placements.record(&room, &shard.unwrap_or_else(|error| panic!("{room}: {error}")));
                }
            }
        });
    }
    while let Some(done) = clients.join_next().await {
        done.unwrap();
    }
}

/// A well-behaved client with its own source addresses that runs throughout a test to check that it is always served.
pub(crate) struct Bystander {
    stop: Arc<AtomicBool>,
    responses: Arc<AtomicU64>,
    tasks: JoinSet<()>,
}

impl Bystander {
    /// Starts sending requests for a room, and keeps a tunnel to that room open.
    pub(crate) async fn start(proxy: &TestProxy, room: &str) -> Self {
        let (stop, responses, mut tasks) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default(), JoinSet::new());
        let (stopped, count, front) = (Arc::clone(&stop), Arc::clone(&responses), proxy.front());
        let request = get(&format!("/http-bind?room={room}"));
        tasks.spawn(async move {
            while !stopped.load(Relaxed) {
                assert_eq!(Wire::connect_from(100, front).await.request(&request).await.status, 200);
                count.fetch_add(1, Relaxed);
                sleep(Duration::from_millis(5)).await;
            }
        });
        let (tcp, _) = Wire::connect_from(101, front).await.into_parts();
        let mut tunnel = Tunnel::over(tcp, &format!("/xmpp-websocket?room={room}")).await.unwrap();
        let stopped = Arc::clone(&stop);
        tasks.spawn(async move {
            while !stopped.load(Relaxed) {
                assert!(tunnel.is_open().await);
                sleep(Duration::from_millis(10)).await;
            }
        });
        Self { stop, responses, tasks }
    }

    /// Stops the client and returns the number of responses. Panics if any request or echo failed.
    pub(crate) async fn finish(self) -> u64 {
        self.stop.store(true, Relaxed);
        self.tasks.join_all().await;
        self.responses.load(Relaxed)
    }
}
