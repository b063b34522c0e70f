//! Persists pins to disk. A snapshot is written periodically and at exit, and restored at startup. Operator
//! overrides are stored in a second file beside it.
//!
//! A missing, truncated, corrupt or incompatible snapshot never keeps the proxy from serving, and neither does a full
//! disk. A snapshot is used only if the whole file is valid. A file that the process may not open is probably intact,
//! so it prevents the start instead of being discarded.

pub mod addresses;
pub mod bindings;
pub mod completeness;
mod file;
mod format;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
pub mod history;
pub mod logins;
mod overrides;
mod scan;
#[cfg(test)]
mod tests;

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use common::metrics::as_gauge;
use proxy_base::{clock::Clock, liveness::TASKS};
use router_core::router::Router;
use tokio::{
    sync::Mutex,
    time::{Instant, MissedTickBehavior},
};

pub(crate) use self::file::LoadError;
pub use self::{
    file::replace as replace_file,
    format::{Decoder, Encoder, FormatError, Header, Sealing, VERSION, decode_pins, encode_pins},
    overrides::OverrideStore,
};
use crate::{
    metrics::Metrics,
    moves::{Moves, Serial},
};

/// The runbook for failed snapshots tells operators to search the log for this target.
const LOG_TARGET: &str = "proxy::snapshot";

/// Result of restoring the snapshot at startup.
#[derive(Debug)]
pub enum Restore {
    /// No snapshot exists, as on the first start.
    Fresh,
    /// The snapshot's pins were restored.
    Restored {
        /// Number of pins inserted into the router.
        restored: usize,
        /// Number of pins skipped because they have expired.
        expired: usize,
        /// Number of pins skipped because the table is full (`rooms.max_pins` was lowered).
        refused: usize,
    },
    /// The snapshot is unusable, and startup continues without its pins.
    SetAside {
        /// Reason why the snapshot is unusable.
        error: LoadError,
        /// New path of the file, or the original path if it was not renamed.
        to: PathBuf,
    },
}

/// A stored file that exists, but that this process cannot open.
#[derive(Debug, thiserror::Error)]
#[error(
    "snapshot.path: cannot read {path}: {source}; run as the user who owns the file, change its owner, or delete it to \
     start without its content"
)]
pub struct Unreadable {
    path: PathBuf,
    source: io::Error,
}

/// Checks that this process can open the snapshot at `path` and the overrides beside it, if they exist.
pub fn check_readable(path: &Path) -> Result<(), Unreadable> {
    let paths = [path.to_owned(), file::with_suffix(path, overrides::SUFFIX)];

    for path in paths.iter().filter(|path| path.is_file()) {
        fs::File::open(path).map_err(|source| Unreadable { path: path.clone(), source })?;
    }
    Ok(())
}

/// Loads the snapshot at `path` into the router. Performs blocking I/O, and must be called before serving.
pub fn restore(
    path: &Path,
    router: &Router,
    fingerprint: u64,
    max_pins: usize,
    clock: Clock,
    metrics: &Metrics,
) -> Restore {
    let outcome = match try_restore(path, router, fingerprint, max_pins, clock) {
        Ok(outcome) => outcome,
        Err(error) => set_aside(path, error, clock),
    };

    if let Restore::Restored { restored, .. } = outcome {
        metrics.snapshot.restored_pins.set(as_gauge(restored));
    }
    outcome
}

fn try_restore(
    path: &Path,
    router: &Router,
    fingerprint: u64,
    max_pins: usize,
    clock: Clock,
) -> Result<Restore, LoadError> {
    let Some(mut snapshot) = file::verify(path, fingerprint, max_pins)? else {
        tracing::info!(target: LOG_TARGET, path = %path.display(), "no pin snapshot found");
        return Ok(Restore::Fresh);
    };

    let now = clock.now();
    let pins = snapshot.pins;
    let written_at = snapshot.written_at;

    let mut read_error = None;
    let records = snapshot.pins()?.map_while(|record| record.map_err(|error| read_error = Some(error)).ok());
    let counts = router.restore(records, now);
    if let Some(error) = read_error {
        // The file was just verified, so a read error means that it has been modified since. The pins read so far were
        // valid.
        return Err(error.into());
    }

    tracing::info!(target: LOG_TARGET,
        path = %path.display(), pins, restored = counts.restored, expired = counts.expired, refused = counts.refused,
        age_s = now.since(written_at).as_secs(), "pins restored from the snapshot"
    );
    Ok(Restore::Restored { restored: counts.restored, expired: counts.expired, refused: counts.refused })
}

fn set_aside(path: &Path, error: LoadError, clock: Clock) -> Restore {
    let moved = match error {
        LoadError::NotAFile => Err(io::Error::other("the path was left untouched")),
        _ => file::set_aside(path, clock.now()),
    };
    match moved {
        Ok(to) => {
            tracing::warn!(target: LOG_TARGET,
                path = %path.display(), set_aside = %to.display(), %error,
                "the pin snapshot is unusable and was renamed; starting without pins"
            );
            Restore::SetAside { error, to }
        }
        Err(rename) => {
            tracing::warn!(target: LOG_TARGET,
                path = %path.display(), %error, %rename,
                "the pin snapshot is unusable and could not be renamed; starting without pins"
            );
            Restore::SetAside { error, to: path.into() }
        }
    }
}

/// Summary of a written snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// Number of pins in the snapshot.
    pub pins: u64,
    /// File size in bytes.
    pub bytes: u64,
}

/// Writes snapshots. Only one writer, in one process, may use a given path.
pub struct SnapshotWriter {
    path: PathBuf,
    fingerprint: u64,
    router: Arc<Router>,
    moves: Moves,
    clock: Clock,
    metrics: Arc<Metrics>,
    /// Serialises writes. The value identifies the last move that was saved.
    writing: Arc<Mutex<Serial>>,
}

impl SnapshotWriter {
    /// Creates a writer. `fingerprint` identifies the [`router_core::room::KeyHasher`] in use.
    #[must_use]
    pub fn new(
        path: PathBuf,
        fingerprint: u64,
        router: Arc<Router>,
        moves: Moves,
        clock: Clock,
        metrics: Arc<Metrics>,
    ) -> Arc<Self> {
        Arc::new(Self { path, fingerprint, router, moves, clock, metrics, writing: Arc::default() })
    }

    /// Writes a snapshot every `interval`, starting after the first interval. The future is cancel-safe: a write in
    /// progress runs to completion.
    pub async fn run(self: Arc<Self>, interval: Duration) {
        let mut ticks = tokio::time::interval_at(Instant::now() + interval, interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            ticks.tick().await;
            // The failure is already logged and counted, and the next write may succeed.
            drop(self.write_now().await);
        }
    }

    /// Marks the last snapshot as complete, if the pin table is. This process must not place any more rooms.
    pub async fn mark_complete(&self) {
        if !self.router.is_complete() {
            return;
        }

        let path = self.path.clone();
        let now = self.clock.to_wall()(self.clock.now());
        if let Err(error) = TASKS.file_io("snapshot", move || completeness::mark(&path, now)).await.unwrap_or_else(Err)
        {
            tracing::warn!(target: LOG_TARGET, path = %self.path.display(), %error, "failed to mark the pin snapshot as complete");
        }
    }

    /// Waits until no write is in progress.
    pub async fn settle(&self) {
        drop(self.writing.lock().await);
    }

    fn write(&self, saved_move: &mut Serial) -> io::Result<Written> {
        // Read the clock here, because it belongs to the tokio runtime and the scan thread runs outside it.
        let now = self.clock.now();
        let to_wall = self.clock.to_wall();

        let (sender, chunks) = std::sync::mpsc::sync_channel(scan::MAX_QUEUED_CHUNKS);
        let (staged, scanned) = std::thread::scope(|threads| {
            let scan = threads.spawn(|| scan::scan(&self.router, self.fingerprint, now, to_wall, sender));
            // This call returns when the scan has finished. If the write fails, dropping the receiver stops the scan.
            let staged = file::stage(&self.path, chunks);
            (staged, scan.join().unwrap_or_else(|_| Err(io::Error::other("the pin table scan panicked"))))
        });

        let (staged, bytes) = staged?;
        match scanned {
            Ok(pins) => {
                staged.commit()?;
                addresses::save(&self.path, &self.router.shards())?;
                bindings::save(&self.path, self.router.bindings())?;
                logins::save(&self.path, self.router.logins().shards)?;
                history::save(&self.path, &self.moves, saved_move)?;
                Ok(Written { pins, bytes })
            }
            Err(error) => {
                staged.abandon();
                Err(error)
            }
        }
    }

    /// Writes a snapshot immediately, for example at exit after the last tunnel has closed.
    ///
    /// # Errors
    /// Returns I/O errors, which are already logged and counted. The previous snapshot stays in place.
    pub async fn write_now(self: &Arc<Self>) -> io::Result<Written> {
        let guard = Arc::clone(&self.writing).lock_owned().await;
        let started = Instant::now();
        let this = Arc::clone(self);
        let write = move || {
            // The write holds the lock itself, because it continues even if the awaiting future is dropped.
            let mut guard = guard;
            this.write(&mut guard)
        };
        let result = TASKS.file_io("snapshot", write).await.unwrap_or_else(Err);

        let metrics = &self.metrics.snapshot;
        metrics.writes.inc(result.is_ok().into());
        match &result {
            Ok(written) => {
                #[allow(clippy::cast_precision_loss, reason = "metrics are floats")]
                metrics.last_success.set(self.clock.now().0 as f64 / 1000.0);
                metrics.duration.set(started.elapsed().as_secs_f64());
                metrics.bytes.set(as_gauge(written.bytes));
                tracing::debug!(target: LOG_TARGET, path = %self.path.display(), pins = written.pins, "snapshot written");
            }
            Err(error) => {
                tracing::warn!(target: LOG_TARGET, path = %self.path.display(), %error, "failed to write the pin snapshot");
            }
        }
        result
    }
}
