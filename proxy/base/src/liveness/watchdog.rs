//! The thread that detects stalled tasks.

use std::{fs, io, path::Path, sync::atomic::Ordering::Relaxed, thread, time::Duration};

use super::Tasks;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Number of consecutive samples without progress after which a busy task counts as stalled. Samples are counted
/// instead of elapsed time, because a paused virtual machine or a frozen cgroup pauses the watchdog too.
pub(super) const STALL_SAMPLES: u32 = 60;

/// The watchdog's record of one task.
#[derive(Default)]
pub(super) struct Stall {
    /// The task's progress at the previous sample.
    progress: u64,
    /// Number of consecutive samples in which the task was busy and had made no progress.
    samples: u32,
}

impl Stall {
    pub(super) fn is_confirmed(&self) -> bool {
        self.samples >= STALL_SAMPLES
    }
}

impl Tasks {
    /// Starts the watchdog thread, which calls `on_failure` after each sample while the liveness check fails.
    ///
    /// # Errors
    /// When the thread cannot be created.
    pub fn start_watchdog(&'static self, on_failure: fn()) -> io::Result<()> {
        let watch = move || {
            loop {
                #[allow(clippy::disallowed_methods, reason = "the watchdog must not depend on a runtime")]
                thread::sleep(SAMPLE_INTERVAL);
                self.sample(|| waits_for_disk(Path::new("/proc/self/task")));
                if self.check().is_err() {
                    on_failure();
                }
            }
        };

        thread::Builder::new().name("watchdog".into()).spawn(move || self.thread("watchdog", |_| watch())).map(drop)
    }

    /// Checks each task for progress since the previous call. While any thread waits for a disk, critical tasks get no
    /// closer to counting as stalled, because they may be running on that thread or waiting for a lock that it holds.
    pub(super) fn sample(&self, waits_for_disk: impl FnOnce() -> bool) {
        let suspected = self.state().running.values().any(|task| task.critical && task.stall.samples > 0);
        let excused = suspected && waits_for_disk();

        let mut changed = Vec::new();
        for task in self.state().running.values_mut() {
            let was_stalled = task.stall.is_confirmed();
            let progress = task.progress.load(Relaxed);
            if progress != task.stall.progress || progress.is_multiple_of(2) {
                task.stall = Stall { progress, samples: 0 };
            } else if !(excused && task.critical) {
                task.stall.samples = task.stall.samples.saturating_add(1);
            }

            if task.stall.is_confirmed() != was_stalled {
                changed.push((task.name.clone(), was_stalled, task.critical));
            }
        }

        // Log outside the lock, because `/healthz` needs the lock too.
        for (task, resumed, critical) in changed {
            if resumed {
                tracing::info!(task, "stalled task resumed");
            } else if critical {
                tracing::error!(task, "task is stalled, failing the liveness check");
            } else {
                tracing::warn!(task, "task is stalled in file I/O, check the disk");
            }
        }
    }
}

/// Returns whether any thread is in uninterruptible sleep (state `D`), as when it waits for a disk, a page fault or
/// NFS. `threads` is the `task` directory of a process in procfs.
pub(super) fn waits_for_disk(threads: &Path) -> bool {
    let stats = fs::read_dir(threads).into_iter().flatten().flatten();
    let mut stats = stats.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    // The state follows the thread's name, which is in parentheses and may itself contain parentheses.
    stats.any(|stat| stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('D')))
}
