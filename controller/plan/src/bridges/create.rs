//! Creation of pods: names, ports, and backoff after failures at startup.

use std::{collections::BTreeSet, time::Duration};

use common::backoff::Backoff;
use jiff::Timestamp;

use super::{Action, BridgeStatus, Rules, State, state::MAX_CLOCK_SKEW};
use crate::elapsed;

/// Delay before a pod that has failed at startup is replaced.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(300));
/// A pod older than this does not count as having failed at startup.
const STARTUP_FAILURE_WINDOW: Duration = Duration::from_secs(600);
/// Upper limit of `Bridge::attempt`, the count of failed starts that determines the backoff.
const MAX_ATTEMPTS: u32 = 16;

/// Returns whether the bridge exited without a shutdown request or deletion.
fn exited_unexpectedly(status: &BridgeStatus<'_>) -> bool {
    status.state == State::Ended && status.bridge.drain_state.shutdown_since.is_none() && !status.bridge.deleting
}

/// Returns the remaining backoff of a failed pod, during which it is not replaced.
fn remaining_backoff(status: &BridgeStatus<'_>, now: Timestamp) -> Option<Duration> {
    let wait = BACKOFF.after(status.bridge.attempt);
    let ahead = elapsed(now, status.bridge.created);
    let remaining =
        (wait + ahead).checked_sub(elapsed(status.bridge.created, now)).filter(|remaining| !remaining.is_zero())?;
    (exited_unexpectedly(status) && ahead < MAX_CLOCK_SKEW).then_some(remaining)
}

/// Returns whether the pod failed at startup and is in backoff. The pod is kept during the backoff, which prevents a
/// replacement from being created.
pub(super) fn in_backoff(status: &BridgeStatus<'_>, now: Timestamp) -> bool {
    remaining_backoff(status, now).is_some()
}

/// Returns the time at which the earliest backoff expires.
pub(super) fn next_retry(statuses: &[BridgeStatus<'_>], now: Timestamp) -> Option<Timestamp> {
    now.checked_add(statuses.iter().filter_map(|status| remaining_backoff(status, now)).min()?).ok()
}

/// Returns actions that create up to `count` pods, limited by the number of unused pod names. `deleted` holds the names
/// of terminated pods that earlier actions of this plan delete. Those names can be reused.
pub(super) fn create_pods(
    rules: &Rules,
    statuses: &[BridgeStatus<'_>],
    deleted: &BTreeSet<&str>,
    count: i32,
    now: Timestamp,
) -> Vec<Action> {
    let taken: BTreeSet<&str> =
        statuses.iter().map(|status| status.bridge.name.as_str()).filter(|name| !deleted.contains(name)).collect();

    let attempt = statuses
        .iter()
        .filter(|status| elapsed(status.bridge.created, now) < STARTUP_FAILURE_WINDOW)
        .filter_map(|status| match status.state {
            State::Ended => exited_unexpectedly(status).then_some(status.bridge.attempt.saturating_add(1)),
            _ => (!status.served()).then_some(status.bridge.attempt),
        })
        .max()
        .unwrap_or(0)
        .min(MAX_ATTEMPTS);

    let mut ports: Vec<i32> = statuses
        .iter()
        .filter(|status| status.living())
        .filter_map(|status| Some(status.bridge.port?.number))
        .collect();

    // Ordinals stay below the maximum number of pods, so a controller with a stale view cannot exceed that maximum: the
    // name that it chooses would already be in use. A lost pod keeps its name, but does not count.
    let lost = statuses.iter().filter(|status| status.state == State::Lost).count();
    (0..usize::try_from(rules.max).unwrap_or(0) + lost)
        .map(|number| format!("{}-{number}", rules.prefix))
        .filter(|name| !taken.contains(name.as_str()))
        .take(usize::try_from(count).unwrap_or(0))
        .map(|name| {
            let port = rules.ports.map(|range| range.next(&ports));
            ports.extend(port.map(|port| port.number));
            Action::Create { name, port, attempt, protected_until: rules.protect_until.filter(|until| *until > now) }
        })
        .collect()
}
