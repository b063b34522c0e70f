//! Public keys, read from a file or fetched from a server that names each key's file by the SHA-256 of the key ID.
//!
//! Unauthenticated clients can send arbitrary key IDs. The cache is therefore bounded, failed lookups are cached too,
//! and concurrent lookups of one key ID share a single request.

use std::{collections::HashMap, path::PathBuf, sync::Arc, time::Duration};

use common::error::error_chain;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::{
    jwt::{PublicKey, file_of},
    metrics::RestMetrics,
};

/// Maximum number of cached key IDs.
const MAX_KNOWN_KEYS: usize = 64;
/// Maximum number of cached failed lookups.
const MAX_FAILED_LOOKUPS: usize = 512;
/// Time for which the key server's "not found" response for a key ID is cached.
const UNKNOWN_KEY_TTL: SignedDuration = SignedDuration::from_secs(60);
/// Delay before a key is fetched again after the server was unreachable.
const RETRY_DELAY: SignedDuration = SignedDuration::from_secs(5);
/// Time for which an expired key stays usable while the server is unreachable.
const STALE_KEY_TTL: SignedDuration = SignedDuration::from_hours(1);
/// Maximum number of concurrent requests to the key server.
const MAX_CONCURRENT_FETCHES: usize = 4;
/// Maximum number of key IDs with a running or queued fetch.
const MAX_PENDING_FETCHES: usize = 64;
/// Timeout of a fetch, including the wait for one of the `MAX_CONCURRENT_FETCHES` permits.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a key file, in bytes.
const MAX_FILE_SIZE: usize = 32 * 1024;
/// Interval at which a local key file is re-read.
const REREAD_INTERVAL: SignedDuration = SignedDuration::from_secs(30);

/// Reason why a key lookup failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyError {
    /// No key has this ID.
    Unknown,
    /// The key source is temporarily unavailable.
    Unreachable(String),
}

type KeyLookup = Result<Arc<Vec<PublicKey>>, KeyError>;

/// Function that fetches a file from the key server. It yields `None` if the file does not exist.
pub type Fetch = Arc<dyn Fn(String) -> BoxFuture<'static, Result<Option<String>, String>> + Send + Sync>;

#[derive(Default)]
struct Cache {
    known: HashMap<String, (Arc<Vec<PublicKey>>, Timestamp)>,
    unknown: HashMap<String, (KeyError, Timestamp)>,
    in_flight: HashMap<String, Shared<BoxFuture<'static, KeyLookup>>>,
}

/// Caching client of a key server.
#[derive(Clone)]
pub struct KeyServer {
    fetch: Fetch,
    ttl: SignedDuration,
    cache: Arc<Mutex<Cache>>,
    permits: Arc<Semaphore>,
}

impl KeyServer {
    /// Creates a client that caches keys for `ttl`.
    #[must_use]
    pub fn new(fetch: Fetch, ttl: Duration) -> Self {
        let ttl = SignedDuration::try_from(ttl).unwrap_or(SignedDuration::from_hours(1));
        Self { fetch, ttl, cache: Arc::default(), permits: Arc::new(Semaphore::new(MAX_CONCURRENT_FETCHES)) }
    }

    fn cache(&self) -> parking_lot::MutexGuard<'_, Cache> {
        self.cache.lock()
    }

    /// Returns the keys with this ID, from the cache if possible.
    ///
    /// # Errors
    /// Fails if the ID is unknown or the server is unreachable.
    pub(crate) async fn get(&self, kid: &str, now: Timestamp, metrics: &RestMetrics) -> KeyLookup {
        let pending = {
            let mut cache = self.cache();
            let fresh = |since: &Timestamp, time| (SignedDuration::ZERO..time).contains(&now.duration_since(*since));

            if let Some((keys, since)) = cache.known.get(kid)
                && fresh(since, self.ttl)
            {
                return Ok(keys.clone());
            }
            if let Some((error, since)) = cache.unknown.get(kid)
                && fresh(since, if *error == KeyError::Unknown { UNKNOWN_KEY_TTL } else { RETRY_DELAY })
            {
                return cache.stale(kid, now, self.ttl, error.clone());
            }

            if let Some(pending) = cache.in_flight.get(kid) {
                pending.clone()
            } else {
                if cache.in_flight.len() >= MAX_PENDING_FETCHES {
                    let error = KeyError::Unreachable("too many pending key lookups".to_owned());
                    return cache.stale(kid, now, self.ttl, error);
                }

                let pending = self.spawn_fetch(kid.to_owned(), now, metrics.clone());
                cache.in_flight.insert(kid.to_owned(), pending.clone());
                pending
            }
        };

        pending.await
    }

    /// Fetches a key in a separate task, so that a cancelled request does not abort the fetch for other waiters.
    fn spawn_fetch(&self, kid: String, now: Timestamp, metrics: RestMetrics) -> Shared<BoxFuture<'static, KeyLookup>> {
        let this = self.clone();
        let task = tokio::spawn(async move {
            let request = tokio::time::timeout(FETCH_TIMEOUT, async {
                let _permit = this.permits.acquire().await;
                (this.fetch)(file_of(&kid)).await
            });
            let found = match request.await {
                Err(_) => Err(KeyError::Unreachable("request timed out".to_owned())),
                Ok(Err(why)) => Err(KeyError::Unreachable(why)),
                Ok(Ok(None)) => Err(KeyError::Unknown),
                Ok(Ok(Some(text))) => PublicKey::all_of(&text).map(Arc::new).map_err(|_| KeyError::Unknown),
            };

            metrics.count_key_request(match &found {
                Ok(_) => "found",
                Err(KeyError::Unknown) => "unknown",
                Err(KeyError::Unreachable(_)) => "unreachable",
            });

            let mut cache = this.cache();
            cache.in_flight.remove(&kid);
            cache.store(kid, found, now, this.ttl)
        });

        let outcome = async move {
            task.await.unwrap_or_else(|_| Err(KeyError::Unreachable("the fetch task failed".to_owned())))
        };
        outcome.boxed().shared()
    }
}

impl Cache {
    /// Returns a recently expired key if the server is unreachable, and `error` otherwise.
    fn stale(&self, kid: &str, now: Timestamp, ttl: SignedDuration, error: KeyError) -> KeyLookup {
        match self.known.get(kid) {
            Some((keys, since)) if error != KeyError::Unknown && now.duration_since(*since) < ttl + STALE_KEY_TTL => {
                Ok(keys.clone())
            }
            _ => Err(error),
        }
    }

    fn store(&mut self, kid: String, found: KeyLookup, now: Timestamp, ttl: SignedDuration) -> KeyLookup {
        match found {
            Ok(keys) => {
                self.unknown.remove(&kid);
                evict(&mut self.known, &kid, MAX_KNOWN_KEYS);
                self.known.insert(kid, (keys.clone(), now));
                Ok(keys)
            }
            Err(error) => {
                let outcome = self.stale(&kid, now, ttl, error.clone());
                if error == KeyError::Unknown {
                    self.known.remove(&kid);
                }
                evict(&mut self.unknown, &kid, MAX_FAILED_LOOKUPS);
                self.unknown.insert(kid, (error, now));
                outcome
            }
        }
    }
}

/// Evicts the oldest entry if inserting `kid` would exceed the limit.
fn evict<T>(map: &mut HashMap<String, (T, Timestamp)>, kid: &str, max: usize) {
    if map.len() < max || map.contains_key(kid) {
        return;
    }

    if let Some(oldest) = map.iter().min_by_key(|(_, (_, since))| *since).map(|(kid, _)| kid.clone()) {
        map.remove(&oldest);
    }
}

/// Returns a function that fetches files from `base` over HTTP or HTTPS.
///
/// # Errors
/// Fails if the URL is invalid or the client cannot be created.
pub fn http(base: &str) -> anyhow::Result<Fetch> {
    let base: http::Uri = base.trim_end_matches('/').parse()?;
    anyhow::ensure!(matches!(base.scheme_str(), Some("http" | "https")), "{base} is not an HTTP or HTTPS URL");

    let server = base.host().unwrap_or_default().to_owned();
    let mut config = kube::Config::new(base);
    config.connect_timeout = Some(Duration::from_secs(3));
    config.read_timeout = Some(FETCH_TIMEOUT);
    config.reset_reader_on_write = true;
    // The Kubernetes client works with any HTTPS server, which avoids a second TLS stack.
    let client = kube::Client::try_from(config)?;

    Ok(Arc::new(move |file| {
        let (client, server) = (client.clone(), server.clone());
        Box::pin(async move {
            let request = http::Request::get(format!("/{file}"))
                .body(kube::client::Body::empty())
                .map_err(|error| error.to_string())?;
            let response = client.send(request).await.map_err(|error| {
                // This error is shown to an unauthenticated API client, so the key server's address and the cause go
                // only to the log.
                tracing::warn!(server, error = error_chain(&error), "cannot fetch a public key");
                "no connection".to_owned()
            })?;

            match response.status().as_u16() {
                200 => {}
                // Object stores return 403 for missing files.
                403 | 404 | 410 => return Ok(None),
                code => return Err(format!("the key server returned {code}")),
            }

            let body = axum::body::to_bytes(axum::body::Body::new(response.into_body()), MAX_FILE_SIZE).await;
            let body = body.map_err(|_| "the response is too large or incomplete".to_owned())?;
            Ok(Some(common::text::decode_lossy(&body).into_owned()))
        })
    }))
}

/// A local PEM file with public keys.
pub struct KeyFile {
    path: PathBuf,
    read: Mutex<Option<(Timestamp, KeyLookup)>>,
}

impl KeyFile {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, read: Mutex::default() }
    }

    /// Returns all keys in the file. They are not selected by key ID.
    pub(crate) fn get(&self, now: Timestamp) -> KeyLookup {
        let mut read = self.read.lock();
        if let Some((since, found)) = &*read
            && (SignedDuration::ZERO..REREAD_INTERVAL).contains(&now.duration_since(*since))
        {
            return found.clone();
        }

        let text = std::fs::read(&self.path).map(|bytes| common::text::decode_lossy(&bytes).into_owned());
        let found = match text {
            Ok(text) if text.len() <= MAX_FILE_SIZE => PublicKey::all_of(&text)
                .map(Arc::new)
                .map_err(|error| KeyError::Unreachable(format!("{}: {error}", self.path.display()))),
            Ok(_) => Err(KeyError::Unreachable(format!("{} is too large", self.path.display()))),
            Err(error) => Err(KeyError::Unreachable(format!("{}: {error}", self.path.display()))),
        };

        *read = Some((now, found.clone()));
        found
    }
}

#[cfg(test)]
mod tests;
