//! Requeue intervals that several reconcilers use, and the backoff after an error.

use std::time::Duration;

use common::backoff::Backoff;
use kube::runtime::controller::Action;

use super::Error;

/// Requeue interval for a healthy resource that has not changed.
pub(super) const RESYNC_INTERVAL: Duration = Duration::from_secs(300);
/// Requeue interval if a decision was based on something that its own writes have changed.
pub(super) const AT_ONCE: Duration = Duration::from_millis(200);
/// Requeue interval of the group reconciler, and therefore the interval at which every pod of a group is polled.
pub(super) const GROUP_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The backoff ends at the poll interval, because one failure must not delay the work on a shard's other pods.
const ERROR_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), GROUP_POLL_INTERVAL);

/// Returns the requeue action after an error. A change to the resource triggers a reconcile regardless of this delay.
#[must_use]
pub fn retry_after(error: &Error, failures: u32) -> Action {
    match error {
        Error::Malformed(_) => Action::await_change(),
        Error::Apply(error) if error.is_conflict() => Action::requeue(AT_ONCE),
        _ => Action::requeue(ERROR_BACKOFF.after(failures)),
    }
}
