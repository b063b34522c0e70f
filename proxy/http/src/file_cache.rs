//! Copies of the web application's files, so that a shard compresses each of them only once a minute.
//!
//! Only bodies are stored. Each request still goes to the shard as a `HEAD`. Its status decides whether the client has
//! access, and its headers are sent to the client and identify the copy. [`policy`] decides what may be stored.

mod policy;

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use dashmap::DashMap;
use moka::sync::Cache;
use proxy_base::metrics::Budget;

pub(crate) use self::policy::{ANONYMOUS_FIELDS, Identity, Key, is_application_file, page_of, refers_to};
use self::policy::{LIFETIME, MAX_FILE_BYTES, generation};
use crate::limits::Budgets;

/// Time after its last request for which a script's version is remembered.
const VERSION_MEMORY: Duration = Duration::from_secs(7 * 24 * 3600);
/// Far more than the files of all shards that visitors load within [`LIFETIME`].
const MAX_ENTRIES: u64 = 16 * 1024;
/// The copies may take the memory budget divided by this number.
const BUDGET_DIVISOR: u64 = 4;

/// The copy of one file, or `None` if it could not be kept.
#[derive(Debug, Default)]
pub(crate) struct Entry {
    pub(crate) copy: OnceLock<Option<Bytes>>,
    /// Held by the request that fetches the file.
    pub(crate) fetching: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
pub struct FileCache {
    /// By file and by [`generation`].
    entries: Cache<(Key, u32), Arc<Entry>>,
    /// The time of the first copy of each script's version.
    versions: Cache<Key, Instant>,
    /// Equal files share one copy. Most shards and tenants have the same, and a client can ask for one under any number
    /// of URLs.
    by_content: DashMap<blake3::Hash, Weak<FileCopy>>,
    size: Arc<AtomicU64>,
}

impl Default for FileCache {
    fn default() -> Self {
        let entries = Cache::builder().max_capacity(MAX_ENTRIES).time_to_live(LIFETIME).build();
        let versions = Cache::builder().max_capacity(MAX_ENTRIES).time_to_idle(VERSION_MEMORY).build();
        Self { entries, versions, by_content: DashMap::new(), size: Arc::default() }
    }
}

impl FileCache {
    pub(crate) fn entry(&self, file: Key) -> Arc<Entry> {
        self.entries.get_with(self.current(file), Arc::default)
    }

    fn current(&self, file: Key) -> (Key, u32) {
        let age = self.versions.get(&file).map_or(Duration::ZERO, |first| first.elapsed());
        (file, generation(age))
    }

    /// Records that the shard's page names this version of a script.
    pub(crate) fn record_version(&self, file: Key) {
        self.versions.get_with(file, Instant::now);
    }

    /// Lets the next request fetch the file again.
    pub(crate) fn forget(&self, file: Key) {
        self.entries.invalidate(&self.current(file));
    }

    /// Returns the size of all copies, including those that are incomplete or that only a slow client still holds.
    pub fn size(&self) -> u64 {
        self.size.load(Relaxed)
    }

    /// Starts a copy, unless memory is scarce.
    pub(crate) fn start_copy(&self, budgets: &Budgets) -> Option<FileCopy> {
        let max_total = budgets.limit(Budget::Memory) / BUDGET_DIVISOR;
        let has_room = self.size() < max_total && !budgets.is_under_pressure(&[Budget::Memory]);
        has_room.then(|| FileCopy { bytes: Vec::new(), total: Arc::clone(&self.size), max_total })
    }

    /// Returns the content of a complete copy.
    pub(crate) fn keep(&self, mut copy: FileCopy) -> Bytes {
        let hash = blake3::hash(&copy.bytes);
        let mut known = self.by_content.entry(hash).or_default();

        let copy = known.upgrade().unwrap_or_else(|| {
            copy.bytes.shrink_to_fit();
            Arc::new(copy)
        });
        *known = Arc::downgrade(&copy);
        Bytes::from_owner(SharedCopy(copy))
    }

    /// Frees the copies that have expired, or all of them if clients need the memory. Must be called periodically.
    pub fn sweep(&self, budgets: &Budgets) {
        if budgets.is_under_pressure(&[Budget::Memory]) {
            self.entries.invalidate_all();
        }
        self.entries.run_pending_tasks();
        self.versions.run_pending_tasks();
        self.by_content.retain(|_, copy| copy.strong_count() > 0);
    }
}

/// The body of a file, which counts towards the cache's size for as long as it exists.
#[derive(Debug)]
pub(crate) struct FileCopy {
    bytes: Vec<u8>,
    total: Arc<AtomicU64>,
    max_total: u64,
}

impl FileCopy {
    /// Appends a part of the body. Returns whether the file still fits.
    pub(crate) fn append(&mut self, part: &[u8]) -> bool {
        self.bytes.extend_from_slice(part);
        let total = self.total.fetch_add(part.len() as u64, Relaxed) + part.len() as u64;
        total <= self.max_total && self.bytes.len() as u64 <= MAX_FILE_BYTES
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for FileCopy {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes.len() as u64, Relaxed);
    }
}

struct SharedCopy(Arc<FileCopy>);

impl AsRef<[u8]> for SharedCopy {
    fn as_ref(&self) -> &[u8] {
        self.0.bytes()
    }
}
