//! Copies of the web application's files, so that a shard compresses each of them only once a minute.
//!
//! A copy is only a body. Each request still goes to the shard as a `HEAD`, whose response decides on access, supplies
//! the headers and selects the copy. [`policy`] says what may be kept.

mod policy;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use moka::sync::Cache;
use proxy_base::metrics::Budget;

pub(crate) use self::policy::{
    ANONYMOUS_FIELDS, Identity, Key, MAX_FILE_BYTES, is_application_file, page_of, refers_to,
};
use crate::limits::{Budgets, Cost, Reservation};

const LIFETIME: Duration = Duration::from_secs(60);
/// Far more than the files of all shards that visitors load within [`LIFETIME`].
const MAX_ENTRIES: u64 = 4096;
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
    entries: Cache<Key, Arc<Entry>>,
    /// Requests for which there will be no copy, so that they need no `HEAD`.
    bypassed: Cache<Key, ()>,
    /// The size of all copies, including those that are incomplete or that only a slow client still holds.
    held: Arc<AtomicUsize>,
}

impl Default for FileCache {
    fn default() -> Self {
        Self {
            entries: Cache::builder().max_capacity(MAX_ENTRIES).time_to_live(LIFETIME).build(),
            bypassed: Cache::builder().max_capacity(MAX_ENTRIES).time_to_live(LIFETIME).build(),
            held: Arc::default(),
        }
    }
}

impl FileCache {
    pub(crate) fn entry(&self, file: Key) -> Arc<Entry> {
        self.entries.get_with(file, Arc::default)
    }

    pub(crate) fn is_bypassed(&self, request: Key) -> bool {
        self.bypassed.contains_key(&request)
    }

    pub(crate) fn bypass(&self, request: Key) {
        self.bypassed.insert(request, ());
    }

    /// Starts a copy, unless memory is scarce.
    pub(crate) fn start_copy(&self, budgets: &Arc<Budgets>) -> Option<FileCopy> {
        if budgets.is_under_pressure(&[Budget::Memory]) {
            return None;
        }

        Some(FileCopy {
            bytes: Vec::new(),
            reservation: budgets.try_reserve(None, Cost::default()).ok()?,
            held: Arc::clone(&self.held),
            max_held: usize::try_from(budgets.limit(Budget::Memory) / BUDGET_DIVISOR).unwrap_or(usize::MAX),
        })
    }

    /// Frees the copies that have expired, or all of them if clients need the memory. Must be called periodically.
    pub fn sweep(&self, budgets: &Budgets) {
        if budgets.is_under_pressure(&[Budget::Memory]) {
            self.entries.invalidate_all();
        }
        self.entries.run_pending_tasks();
        self.bypassed.run_pending_tasks();
    }
}

/// The body of a file, which counts against the memory budget for as long as it exists.
pub(crate) struct FileCopy {
    bytes: Vec<u8>,
    reservation: Reservation,
    held: Arc<AtomicUsize>,
    max_held: usize,
}

impl FileCopy {
    /// Appends a part of the body. Returns `None` if the file does not fit.
    pub(crate) fn append(&mut self, part: &[u8]) -> Option<()> {
        self.bytes.extend_from_slice(part);
        let held = self.held.fetch_add(part.len(), Relaxed) + part.len();

        self.reservation.set(Cost::memory(u32::try_from(self.bytes.len()).ok()?));
        (held <= self.max_held && self.bytes.len() as u64 <= MAX_FILE_BYTES).then_some(())
    }

    pub(crate) fn finish(mut self) -> Bytes {
        self.bytes.shrink_to_fit();
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for FileCopy {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for FileCopy {
    fn drop(&mut self) {
        self.held.fetch_sub(self.bytes.len(), Relaxed);
    }
}
