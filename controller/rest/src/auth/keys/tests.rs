//! Tests that requests to the key server stay bounded for any client behaviour.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;
use crate::metrics::RestMetrics;

const PEM: &str = include_str!("../../../../tests/data/jwt/signer.pub.pem");

struct Server {
    requests: Arc<AtomicUsize>,
    response: Arc<Mutex<Result<Option<String>, String>>>,
    keys: KeyServer,
    metrics: RestMetrics,
}

impl Server {
    fn new(response: Result<Option<&str>, &str>) -> Self {
        let (requests, metrics) =
            (Arc::new(AtomicUsize::new(0)), RestMetrics::register(&common::metrics::Registry::new()));
        let response = Arc::new(Mutex::new(response.map(|text| text.map(str::to_owned)).map_err(str::to_owned)));
        let (counter, shared_response) = (requests.clone(), response.clone());
        let fetch: Fetch = Arc::new(move |_| {
            counter.fetch_add(1, Relaxed);
            let shared_response = shared_response.lock().clone();
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(100)).await;
                shared_response
            })
        });
        Self { requests, response, keys: KeyServer::new(fetch, Duration::from_secs(3600)), metrics }
    }

    async fn get(&self, kid: &str, seconds: i64) -> KeyLookup {
        self.keys.get(kid, Timestamp::from_second(1_800_000_000 + seconds).unwrap(), &self.metrics).await
    }

    fn set_response(&self, response: Result<Option<&str>, &str>) {
        *self.response.lock() = response.map(|text| text.map(str::to_owned)).map_err(str::to_owned);
    }

    fn requests(&self) -> usize {
        self.requests.load(Relaxed)
    }
}

#[tokio::test(start_paused = true)]
async fn known_key_is_fetched_once_per_ttl() {
    let server = Server::new(Ok(Some(PEM)));
    let many = futures_util::future::join_all((0..50).map(|_| server.get("a", 0))).await;
    assert!(many.iter().all(Result::is_ok));
    assert_eq!(server.requests(), 1, "concurrent lookups share one request");
    assert!(server.get("a", 3599).await.is_ok());
    assert_eq!(server.requests(), 1);
    assert!(server.get("a", 3600).await.is_ok());
    assert_eq!(server.requests(), 2);
}

#[tokio::test(start_paused = true)]
async fn cached_key_stays_valid_while_the_server_is_down() {
    let server = Server::new(Ok(Some(PEM)));
    assert!(server.get("a", 0).await.is_ok());
    server.set_response(Err("down"));
    assert!(server.get("a", 3700).await.is_ok(), "a recently expired key stays usable");
    assert_eq!(server.get("b", 3700).await, Err(KeyError::Unreachable("down".to_owned())));
    assert_eq!(server.get("b", 3704).await, Err(KeyError::Unreachable("down".to_owned())));
    assert_eq!(server.requests(), 3, "a failed fetch is not retried immediately");
    assert!(server.get("a", 7201).await.is_err(), "a stale key expires eventually");
    // A key that the server has removed is rejected as soon as it is fetched again.
    server.set_response(Ok(Some(PEM)));
    assert!(server.get("c", 8000).await.is_ok());
    server.set_response(Ok(None));
    assert_eq!(server.get("c", 8000 + 3601).await, Err(KeyError::Unknown));
    server.set_response(Err("down"));
    assert!(server.get("c", 8000 + 3700).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn unknown_key_ids_use_bounded_memory() {
    let server = Server::new(Ok(Some(PEM)));
    assert!(server.get("real", 0).await.is_ok());
    server.set_response(Ok(None));
    for _ in 0..3 {
        assert_eq!(server.get("no", 1).await, Err(KeyError::Unknown));
    }
    assert_eq!(server.requests(), 2, "an unknown key ID is not fetched again");
    for n in 0..2000 {
        assert!(server.get(&format!("junk-{n}"), 2).await.is_err());
    }
    let sizes = {
        let cache = server.keys.cache();
        (cache.known.len(), cache.unknown.len(), cache.in_flight.len())
    };
    assert_eq!(sizes, (1, MAX_FAILED_LOOKUPS, 0));
    let concurrent = (0..300).map(|n| format!("more-{n}")).collect::<Vec<_>>();
    let all = futures_util::future::join_all(concurrent.iter().map(|kid| server.get(kid, 3))).await;
    let busy = all.iter().filter(|found| matches!(found, Err(KeyError::Unreachable(_)))).count();
    assert_eq!(busy, 300 - MAX_PENDING_FETCHES);
    assert!(server.get("real", 4).await.is_ok(), "unknown key IDs do not evict a valid key");
}

#[tokio::test(start_paused = true)]
async fn fetch_timeout_fails_the_lookup() {
    let fetch: Fetch = Arc::new(|_| Box::pin(std::future::pending()));
    let keys = KeyServer::new(fetch, Duration::from_secs(60));
    let metrics = RestMetrics::register(&common::metrics::Registry::new());
    let now = Timestamp::from_second(0).unwrap();
    assert_eq!(keys.get("a", now, &metrics).await, Err(KeyError::Unreachable("request timed out".to_owned())));
}

#[test]
fn key_file_is_reread_after_the_interval() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("key.pem");
    let file = KeyFile::new(path.clone());
    let at = |seconds| Timestamp::from_second(seconds).unwrap();
    assert!(matches!(file.get(at(0)), Err(KeyError::Unreachable(_))));
    std::fs::write(&path, PEM).unwrap();
    assert!(file.get(at(29)).is_err());
    assert_eq!(file.get(at(30)).unwrap().len(), 1);
}
