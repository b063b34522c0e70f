//! State shared by the tasks of one stub: its name, counters and settings.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
    time::Duration,
};

use hyper::{StatusCode, header::HeaderValue};
use parking_lot::{Mutex, MutexGuard};

/// Maximum number of rooms whose requests are counted.
const MAX_ROOMS: usize = 100_000;

/// Settings that tests can change while the stub runs.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) delay: Duration,
    pub(super) failure: Option<StatusCode>,
    pub(super) prosody: bool,
    pub(super) agent: String,
    pub(super) jitsi_header: bool,
    pub(super) feed: bool,
    pub(super) application: bool,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) name: String,
    pub(super) header: HeaderValue,
    pub(super) hits: AtomicU64,
    sessions: AtomicU64,
    pub(super) tunnels: AtomicUsize,
    rooms: Mutex<HashMap<String, u64>>,
    settings: Mutex<Settings>,
}

impl State {
    /// # Errors
    /// Fails if the name is empty or contains characters that are unsafe in a header, a page or a session ID.
    pub(super) fn new(name: &str, jitsi_header: bool) -> io::Result<Self> {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let invalid = || io::Error::new(io::ErrorKind::InvalidInput, format!("{name:?} is not a valid shard name"));
        if name.is_empty() || !name.chars().all(is_valid) {
            return Err(invalid());
        }
        Ok(Self {
            name: name.to_owned(),
            header: HeaderValue::from_str(name).map_err(|_| invalid())?,
            hits: AtomicU64::new(0),
            sessions: AtomicU64::new(0),
            tunnels: AtomicUsize::new(0),
            rooms: Mutex::new(HashMap::new()),
            settings: Mutex::new(Settings {
                delay: Duration::ZERO,
                failure: None,
                prosody: true,
                agent: "up ready 100%".to_owned(),
                jitsi_header,
                feed: false,
                application: false,
            }),
        })
    }

    pub(super) fn settings(&self) -> MutexGuard<'_, Settings> {
        self.settings.lock()
    }

    pub(super) fn rooms(&self) -> BTreeMap<String, u64> {
        let rooms = self.rooms.lock();
        rooms.iter().map(|(room, hits)| (room.clone(), *hits)).collect()
    }

    /// Increments the total request count and the count for the request's room. A new room is not counted if the
    /// maximum number of rooms has been reached.
    pub(super) fn record_request(&self, room: Option<&str>) {
        self.hits.fetch_add(1, Ordering::Relaxed);
        let Some(room) = room else { return };
        let mut rooms = self.rooms.lock();
        if let Some(hits) = rooms.get_mut(room) {
            *hits += 1;
        } else if rooms.len() < MAX_ROOMS {
            rooms.insert(room.to_owned(), 1);
        }
    }

    /// Creates a BOSH session ID. As with Prosody, only the shard that created the ID accepts it.
    pub(super) fn new_session(&self) -> String {
        format!("{}/{}", self.name, self.sessions.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns whether [`State::new_session`] issued this ID.
    pub(super) fn knows_session(&self, sid: &str) -> bool {
        let number = sid.strip_prefix(self.name.as_str()).and_then(|rest| rest.strip_prefix('/'));
        number.and_then(|n| n.parse().ok()).is_some_and(|n: u64| n < self.sessions.load(Ordering::Relaxed))
    }

    /// Counts a tunnel as open until the returned guard is dropped.
    pub(super) fn tunnel_opened(&self) -> OpenTunnel<'_> {
        self.tunnels.fetch_add(1, Ordering::Relaxed);
        OpenTunnel(self)
    }
}

/// Guard that counts a tunnel as open. Dropping the guard decrements the count, even if the tunnel's task is aborted.
#[derive(Debug)]
pub(super) struct OpenTunnel<'s>(&'s State);

impl Drop for OpenTunnel<'_> {
    fn drop(&mut self) {
        self.0.tunnels.fetch_sub(1, Ordering::Relaxed);
    }
}
