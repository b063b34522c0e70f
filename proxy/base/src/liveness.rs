//! Supervision of long-running tasks and threads, and the liveness check that results from it.
//!
//! Restarting the process closes its tunnels, so it is the last resort. A task that can rebuild its state is restarted
//! after a panic ([`Tasks::restarting`]). The check fails only if a task stalls, or if an [essential](Tasks::essential)
//! task panics.
//!
//! A task is stalled when it blocks its thread in a deadlock or an endless loop. A task that awaits something is not
//! stalled, so an unreachable shard, DNS server or API server never fails the check.

mod watchdog;

use std::{
    any::Any,
    collections::BTreeMap,
    future::poll_fn,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::{Mutex, MutexGuard};

/// Delay before a task that panicked is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The supervised tasks of this process.
pub static TASKS: Tasks = Tasks::new();

/// Why the process must be restarted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAlive {
    #[error("task '{0}' has failed")]
    Failed(String),
    #[error("task '{0}' is stalled")]
    Stalled(String),
}

/// A registry of supervised tasks.
pub struct Tasks {
    state: Mutex<State>,
}

struct State {
    running: BTreeMap<u64, Task>,
    next_id: u64,
    panics: u64,
    /// The error message for the first essential task that failed. Once it is set, the liveness check always fails.
    /// The name of the first essential task that has failed.
    failure: Option<String>,
}

struct Task {
    name: String,
    /// Whether a stall fails the liveness check. Otherwise it is only logged.
    critical: bool,
    /// Incremented at the start and at the end of each unit of work, so it is odd while the task is busy.
    progress: Arc<AtomicU64>,
    stall: watchdog::Stall,
}

impl Tasks {
    const fn new() -> Self {
        Self { state: Mutex::new(State { running: BTreeMap::new(), next_id: 0, panics: 0, failure: None }) }
    }

    /// Performs the liveness check.
    pub fn check(&self) -> Result<(), NotAlive> {
        let state = self.state();
        if let Some(name) = &state.failure {
            return Err(NotAlive::Failed(name.clone()));
        }

        let stalled = state.running.values().find(|task| task.critical && task.stall.is_confirmed());
        stalled.map_or(Ok(()), |task| Err(NotAlive::Stalled(task.name.to_string())))
    }

    /// The number of panics in supervised tasks since the process started.
    pub fn panics(&self) -> u64 {
        self.state().panics
    }

    /// Fails the liveness check permanently, because a task that the process needs has ended.
    pub fn fail(&self, name: &str) {
        self.state().failure.get_or_insert_with(|| name.to_owned());
        tracing::error!(task = name, "essential task failed, the process must be restarted");
    }

    /// Runs a future under stall detection. If it panics, logs the panic and returns `None`.
    pub async fn run<T>(&'static self, name: &str, task: impl Future<Output = T>) -> Option<T> {
        let monitor = self.register(name, true);
        let mut task = pin!(AssertUnwindSafe(task).catch_unwind());
        let result = poll_fn(|cx| {
            let _busy = monitor.busy();
            task.as_mut().poll(cx)
        });
        result.await.map_err(|panic| self.panicked(name, &*panic)).ok()
    }

    /// Runs the future that `start` creates until it returns, and creates a new one after each panic.
    pub fn restarting<S, F>(&'static self, name: &str, mut start: S) -> impl Future<Output = ()> + use<S, F>
    where
        S: FnMut() -> F,
        F: Future<Output = ()>,
    {
        let name = name.to_owned();
        async move {
            while self.run(&name, start()).await.is_none() {
                tokio::time::sleep(RESTART_DELAY).await;
                tracing::warn!(task = name, "restarting task");
            }
        }
    }

    /// Runs a future whose state cannot be rebuilt, so a panic fails the liveness check. The future must return only
    /// when its owner stops it, or after calling [`Self::fail`].
    pub fn essential<F>(&'static self, name: &'static str, task: F) -> impl Future<Output = ()> + use<F>
    where
        F: Future<Output = ()>,
    {
        self.run(name, task).map(move |result| result.unwrap_or_else(|| self.fail(name)))
    }

    /// Runs the body of an essential thread, which marks its work with [`Monitor::busy`].
    pub fn thread(&'static self, name: &str, body: impl FnOnce(&Monitor)) {
        let monitor = self.register(name, true);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| body(&monitor))) {
            self.panicked(name, &*panic);
            self.fail(name);
        }
    }

    /// Runs file I/O on the blocking pool. A stall is only logged, because a restart does not repair a disk.
    ///
    /// # Errors
    /// When `work` panics.
    pub async fn file_io<T: Send + 'static>(
        &'static self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let monitored = move || {
            let monitor = self.register(name, false);
            let _busy = monitor.busy();
            catch_unwind(AssertUnwindSafe(work)).map_err(|panic| self.panicked(name, &*panic))
        };
        tokio::task::spawn_blocking(monitored).await?.map_err(|()| io::Error::other(format!("task '{name}' panicked")))
    }

    /// Registers a task for stall detection until the monitor is dropped.
    pub fn monitor(&'static self, name: &str) -> Monitor {
        self.register(name, true)
    }

    fn register(&'static self, name: &str, critical: bool) -> Monitor {
        let progress = Arc::<AtomicU64>::default();
        let task = Task { name: name.into(), critical, progress: Arc::clone(&progress), stall: Default::default() };

        let mut state = self.state();
        let id = state.next_id;
        state.next_id += 1;
        state.running.insert(id, task);
        Monitor { tasks: self, id, progress }
    }

    fn panicked(&self, name: &str, panic: &(dyn Any + Send)) {
        self.state().panics += 1;
        let message = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref().map(String::as_str));
        tracing::error!(task = name, panic = message, "task panicked");
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// The handle through which one task reports its progress.
pub struct Monitor {
    tasks: &'static Tasks,
    id: u64,
    progress: Arc<AtomicU64>,
}

impl Monitor {
    /// Marks one unit of work, which lasts until the guard is dropped. Guards must not overlap.
    pub fn busy(&self) -> Busy<'_> {
        self.progress.fetch_add(1, Relaxed);
        Busy(&self.progress)
    }

    /// Reports progress for as long as the current runtime polls its tasks. This detects a runtime that is blocked by
    /// an unsupervised task, such as a client connection, without adding overhead to that task.
    pub async fn heartbeat(&self) {
        loop {
            let _busy = self.busy();
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        }
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.tasks.state().running.remove(&self.id);
    }
}

/// A unit of work in progress.
#[must_use = "the unit of work ends when the guard is dropped"]
pub struct Busy<'a>(&'a AtomicU64);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(1, Relaxed);
    }
}

#[cfg(test)]
mod tests;
