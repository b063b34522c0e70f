//! Supervision of long-running tasks. A task that ends early, panics or stalls marks the process as failed.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet},
    time::sleep,
};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Number of consecutive heartbeat intervals without progress after which a task counts as stalled. Counting intervals
/// instead of measuring the elapsed time keeps a process that was suspended as a whole from failing when it resumes.
const MAX_MISSED_HEARTBEATS: u32 = 12;

#[derive(Debug, Default)]
enum Health {
    #[default]
    Running,
    /// Shutdown has started, so a task that ends does not count as failed.
    Stopping,
    Failed(String),
}

/// Spawns tasks and records the first failure among them. Clones share the state.
#[derive(Clone, Default)]
pub(super) struct Supervisor(watch::Sender<Health>);

impl Supervisor {
    /// Spawns a task that must run until [`Self::stop`]. The handle completes when the task has ended or stalled.
    pub(super) fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let supervisor = self.clone();
        tokio::spawn(async move {
            let polled = Arc::new(AtomicBool::new(false));
            let heartbeat = heartbeat(polled.clone());

            // A `JoinSet` aborts the task when the caller aborts the returned handle.
            let mut running = JoinSet::new();
            running.spawn(async {
                tokio::select! {
                    () = task => {}
                    never = heartbeat => match never {},
                }
            });

            let outcome = tokio::select! {
                result = running.join_next() => match result {
                    Some(Err(error)) => format!("failed: {error}"),
                    _ => "ended".to_owned(),
                },
                () = stalled(|| polled.swap(false, Relaxed)) => "blocks its thread".to_owned(),
            };
            supervisor.leave_running(Health::Failed(format!("task '{name}' {outcome}")));
        })
    }

    /// Marks the start of shutdown. A task that ends afterwards does not count as failed.
    pub(super) fn stop(&self) {
        self.leave_running(Health::Stopping);
    }

    /// Returns the first failure, if there was one.
    pub(super) fn failure(&self) -> Option<String> {
        match &*self.0.borrow() {
            Health::Failed(reason) => Some(reason.clone()),
            Health::Running | Health::Stopping => None,
        }
    }

    /// Waits for the first failure.
    pub(super) async fn failed(&self) {
        let _ = self.0.subscribe().wait_for(|health| matches!(health, Health::Failed(_))).await;
    }

    fn leave_running(&self, next: Health) {
        self.0.send_modify(|health| {
            if matches!(health, Health::Running) {
                *health = next;
            }
        });
    }
}

/// Sets `polled` periodically. The heartbeat runs inside the supervised task, so it stops when that task deadlocks or
/// spins.
async fn heartbeat(polled: Arc<AtomicBool>) -> Infallible {
    loop {
        polled.store(true, Relaxed);
        sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Calls `progressed` periodically, and completes when it has returned false for a minute. `progressed` must return
/// whether there was progress since its previous call.
pub(super) async fn stalled(mut progressed: impl FnMut() -> bool) {
    let mut missed = 0;
    while missed < MAX_MISSED_HEARTBEATS {
        sleep(HEARTBEAT_INTERVAL).await;
        missed = if progressed() { 0 } else { missed + 1 };
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::{Instant, timeout};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[tokio::test(start_paused = true)]
    async fn first_task_that_ends_or_panics_is_the_failure() {
        let supervisor = Supervisor::default();
        supervisor.spawn("idle", pending());
        assert!(timeout(HOUR, supervisor.failed()).await.is_err(), "an idle task is healthy");
        supervisor.spawn("first", async { panic!("a bug") }).await.unwrap();
        supervisor.spawn("second", async {}).await.unwrap();
        supervisor.stop();
        let failure = supervisor.failure().unwrap();
        assert!(failure.starts_with("task 'first' failed") && failure.contains("a bug"), "{failure}");
    }

    #[tokio::test]
    async fn task_that_ends_during_shutdown_is_not_a_failure() {
        let supervisor = Supervisor::default();
        supervisor.stop();
        supervisor.spawn("server", async {}).await.unwrap();
        assert_eq!(supervisor.failure(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn stall_is_reported_one_minute_after_the_last_progress() {
        let start = Instant::now();
        stalled(|| start.elapsed().as_secs() == 55).await;
        assert_eq!(start.elapsed().as_secs(), 55 + 60);
    }
}
