//! Status notifications to systemd (`sd_notify(3)`), for units with `Type=notify`.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use sd_notify::NotifyState;

/// Whether a liveness failure of this process should restart the service. An upgrade puts several processes into the
/// service, and only the one that accepts connections may request a restart.
static MAY_REQUEST_RESTART: AtomicBool = AtomicBool::new(false);

/// Marks the status text of a process that has failed.
pub(crate) const FAILURE_PREFIX: &str = "failed: ";

/// Leaves the first line of an error in the service's status, which any user can read, unlike its log.
pub(crate) fn failed(error: &str) {
    let status = format!("{FAILURE_PREFIX}{}", error.lines().next().unwrap_or_default());
    notify(&[NotifyState::Status(&status)]);
}

/// Reports that the service is ready and that this is its main process, regardless of which process started it.
pub(super) fn ready(status: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(status), NotifyState::MainPid(std::process::id())]);
    MAY_REQUEST_RESTART.store(true, Relaxed);
}

/// Reports that `pid` is the service's new main process.
pub(super) fn main_process(pid: u32) {
    MAY_REQUEST_RESTART.store(false, Relaxed);
    notify(&[NotifyState::MainPid(pid)]);
}

/// Reports that the service is stopping.
pub(super) fn stopping() {
    MAY_REQUEST_RESTART.store(false, Relaxed);
    notify(&[NotifyState::Stopping]);
}

/// Requests a restart of the service, once. The unit has no `WatchdogSec=`, because that timer also expires when the
/// process is paused or waits for a disk.
pub(super) fn liveness_failed() {
    if MAY_REQUEST_RESTART.swap(false, Relaxed) {
        notify(&[NotifyState::WatchdogTrigger]);
    }
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}
