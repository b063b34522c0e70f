//! Requeue intervals that several reconcilers use, and the backoff after an error.

use std::time::Duration;

use common::backoff::Backoff;
use kube::runtime::controller::Action;

use super::Error;
use crate::observe::placement::exceeds_quota;

/// Requeue interval for a healthy resource that has not changed.
pub(super) const RESYNC_INTERVAL: Duration = Duration::from_secs(300);
/// Requeue interval of the group reconciler, and therefore the interval at which every pod of a group is polled.
pub(super) const GROUP_POLL_INTERVAL: Duration = Duration::from_secs(10);
const ERROR_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(64));

/// Returns the requeue action after an error. A change to the resource triggers a reconcile regardless of this delay.
#[must_use]
pub fn retry_after(error: &Error, failures: u32) -> Action {
    match error {
        Error::Malformed(_) => Action::await_change(),
        Error::Apply(error) if error.is_conflict() => Action::requeue(Duration::from_millis(200)),
        // A full quota is an ordinary state, in which pods must still be polled, and which can end at any time.
        Error::Apply(error) if error.refusal().is_some_and(|text| exceeds_quota(&text)) => {
            Action::requeue(GROUP_POLL_INTERVAL)
        }
        Error::Apply(_) | Error::Aborted(_) => Action::requeue(ERROR_BACKOFF.after(failures)),
        // No backoff, because one unresponsive pod must not delay the management of the shard's other pods.
        Error::Untold { .. } => Action::requeue(GROUP_POLL_INTERVAL),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unresponsive_pod_causes_no_backoff() {
        let error = Error::Untold { pod: "a-jvb-0".to_owned(), why: "request timed out".to_owned() };
        for failures in [0, 3, 1000] {
            assert_eq!(retry_after(&error, failures), Action::requeue(GROUP_POLL_INTERVAL));
        }
    }
}
