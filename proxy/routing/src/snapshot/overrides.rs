//! Persists operator overrides (drain, down and weight) beside the snapshot, in `<snapshot.path>.overrides`.
//!
//! They have their own file because earlier releases reject a snapshot with unknown records, so a downgrade would lose
//! all pins. The file is also small enough to be written before the operator gets a response.
//!
//! Every override keeps its original timestamp, and cleared overrides are stored too. In a cluster, the newest decision
//! therefore wins, whether it comes from a file or from another replica.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::metrics::Success;
use proxy_base::{
    events::{Category, Events, Severity},
    liveness::TASKS,
};
use router_core::{registry::ShardOverride, router::Router, shard::ShardState, time::Timestamp};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::file;
use crate::metrics::Metrics;

pub(super) const SUFFIX: &str = "overrides";

/// Interval at which overrides from other replicas are saved and failed writes are retried.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum file size. The largest possible set of overrides takes less than 2 MiB.
const MAX_FILE_BYTES: u64 = 16 * 1024 * 1024;

/// Content of the file. Unknown fields are ignored, so that later releases can add some.
#[derive(Deserialize, Serialize)]
struct Content {
    overrides: Vec<ShardOverride>,
}

/// Keeps the file in sync with the router's overrides.
pub struct OverrideStore {
    path: PathBuf,
    router: Arc<Router>,
    metrics: Arc<Metrics>,
    events: Events,
    /// Whether this process may write the file. During a hand-over, at most one of the two processes may.
    enabled: AtomicBool,
    /// The lock also serialises writes.
    state: Arc<Mutex<FileState>>,
}

#[derive(Default)]
struct FileState {
    /// Overrides in the file, or `None` if this process has neither read nor written it.
    saved: Option<Vec<ShardOverride>>,
    /// Whether the last write failed. Only the first of consecutive failures is logged.
    failing: bool,
}

impl OverrideStore {
    /// Creates the store for the snapshot at `snapshot`. It writes nothing until [`Self::enable`] is called.
    pub fn new(snapshot: &Path, router: Arc<Router>, metrics: Arc<Metrics>, events: Events) -> Arc<Self> {
        let path = file::with_suffix(snapshot, SUFFIX);
        Arc::new(Self { path, router, metrics, events, enabled: AtomicBool::new(false), state: Arc::default() })
    }

    /// Loads the file into the router, or sets it aside if it is unusable. Performs blocking I/O, and must be called
    /// before serving.
    pub async fn restore(&self, now: Timestamp) {
        match read(&self.path) {
            Ok(overrides) => {
                for stored in overrides {
                    if stored.state.is_some() || stored.weight.is_some() {
                        let state = stored.state.map(ShardState::as_str);
                        let weight = stored.weight;
                        tracing::info!(target: super::LOG_TARGET, shard = %stored.shard, state, weight, "operator override restored");
                    }
                    // No shard has been discovered yet, so there are no events to publish.
                    self.router.merge_override(stored, now);
                }
            }
            Err(error) => {
                let renamed = self.path.is_file().then(|| file::set_aside(&self.path, now).ok()).flatten();
                tracing::warn!(target: super::LOG_TARGET,
                    path = %self.path.display(), set_aside = renamed.map(|to| to.display().to_string()), %error,
                    "the stored operator overrides are unusable; starting without them"
                );
                let text = format!("the stored operator overrides are unusable and were not restored: {error}");
                self.events.record(Category::Proxy, Severity::Bad, None, text);
            }
        }

        self.state.lock().await.saved = Some(self.router.overrides());
    }

    /// Allows writes.
    pub fn enable(&self) {
        self.enabled.store(true, Ordering::SeqCst);
    }

    /// Returns whether this process may write the snapshot's files.
    pub fn is_enabled(&self) -> bool {
        self.enabled.load(Ordering::SeqCst)
    }

    /// Prevents further writes, and waits for a write in progress.
    pub async fn disable(&self) {
        self.enabled.store(false, Ordering::SeqCst);
        drop(self.state.lock().await);
    }

    /// Saves changes periodically, starting immediately. The future is cancel-safe.
    pub async fn run(self: Arc<Self>) {
        loop {
            let _ = self.save().await;
            tokio::time::sleep(SAVE_INTERVAL).await;
        }
    }

    /// Writes the file if the overrides have changed. A failure is logged and counted.
    pub async fn save(self: &Arc<Self>) -> io::Result<()> {
        let mut state = Arc::clone(&self.state).lock_owned().await;
        let content = Content { overrides: self.router.overrides() };
        if !self.is_enabled() || state.saved.as_ref() == Some(&content.overrides) {
            return Ok(());
        }

        let this = Arc::clone(self);
        // The write holds the lock itself, because it continues even if the awaiting future is dropped.
        let work = move || match write(&this.path, &content) {
            Ok(()) => {
                *state = FileState { saved: Some(content.overrides), failing: false };
                Ok(())
            }
            Err(error) => {
                this.metrics.snapshot.writes.inc(Success::Error);
                if !std::mem::replace(&mut state.failing, true) {
                    tracing::warn!(target: super::LOG_TARGET, path = %this.path.display(), %error, "failed to save operator overrides; retrying");
                    let text = format!("failed to save operator overrides, so a restart may lose them: {error}");
                    this.events.record(Category::Proxy, Severity::Bad, None, text);
                }
                Err(error)
            }
        };

        // A panic is logged, and the next call tries again.
        TASKS.file_io("snapshot", work).await.map_err(io::Error::other)?
    }
}

fn read(path: &Path) -> io::Result<Vec<ShardOverride>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
        // Opening a pipe would block until it has a writer.
        Ok(metadata) if !metadata.is_file() => Err(io::Error::other("not a regular file")),
        Ok(metadata) if metadata.len() > MAX_FILE_BYTES => Err(io::Error::other("the file is too large")),
        Ok(_) => Ok(serde_json::from_str::<Content>(&common::text::decode(&fs::read(path)?)?)?.overrides),
    }
}

fn write(path: &Path, content: &Content) -> io::Result<()> {
    if content.overrides.is_empty() && !path.exists() {
        return Ok(());
    }
    file::replace(path, &serde_json::to_vec_pretty(content)?)
}
