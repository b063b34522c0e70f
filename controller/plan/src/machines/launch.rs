//! Limits the number of machines that are launched.

use std::{fmt, time::Duration};

use common::backoff::Backoff;

use super::{
    input::Input,
    observed::{Call, CallOutcome, Observed},
    state::{GroupState, MAX_FAILED_STARTS, Origin},
    status::{Machine, Phase, Snapshot},
};
use crate::{elapsed, format_duration};

/// Maximum number of concurrent launch calls per group.
const MAX_CONCURRENT_LAUNCHES: usize = 10;
/// First and longest delay after a failed launch call.
const CALL_BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(300));
/// First and longest delay between launches once several machines have failed to start.
const START_BACKOFF: Backoff = Backoff::new(Duration::from_secs(60), Duration::from_secs(3600));
/// Delay before a launch with an unknown result is repeated.
const REPEAT_DELAY: Duration = Duration::from_secs(30);
/// Maximum number of availability domains in a region. After a launch fails because its domain is full, the backoff
/// applies only once this many attempts have failed, so that the other domains are tried without a delay.
const MAX_DOMAINS: u32 = 3;

/// Reason why a group does not reach its desired count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Limit {
    Disabled,
    /// This is a dry run. The text lists the actions that it omits.
    DryRun(String),
    NoList,
    /// The group has reached its maximum number of machines, which is the given value.
    Maximum(i32),
    /// A replacement needs one extra machine, but the desired count already equals the maximum.
    NoRoomToReplace,
    MaxMachines,
    /// Too many machines have no reporting sidecar. The value is their number.
    Untracked(usize),
    /// New machines keep failing to start. The value is the current delay between launches.
    FailedStarts(Duration),
    /// Launch calls keep failing. The value is the current delay between them.
    FailedCalls(Duration),
    Throttled,
}

impl Limit {
    /// Returns whether the limit needs an operator's attention.
    pub fn is_fault(&self) -> bool {
        !matches!(self, Self::DryRun(_) | Self::Disabled | Self::Throttled | Self::Maximum(_))
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disabled => write!(f, "enableLaunch is false"),
            Self::DryRun(actions) => write!(f, "dry run: would {actions}"),
            Self::NoList => write!(f, "the cloud's list of machines is unavailable"),
            Self::Maximum(max) => {
                write!(f, "machines that are shutting down or stopped count towards the maximum of {max}")
            }
            Self::NoRoomToReplace => write!(f, "replacing the machines needs a higher maxDesired"),
            Self::MaxMachines => write!(f, "all groups together have reached --max-machines"),
            Self::Untracked(number) => write!(f, "{number} machines have no reporting sidecar"),
            Self::FailedStarts(delay) => {
                write!(f, "new machines do not work; launching one at a time, {} apart", format_duration(*delay))
            }
            Self::FailedCalls(delay) => write!(f, "launches fail; retrying after {}", format_duration(*delay)),
            Self::Throttled => write!(f, "waiting for the cloud's rate limit"),
        }
    }
}

/// Forgets failed starts that no longer delay a launch. Call this only while the group lacks no machine.
pub(super) fn expire_failed_starts(input: &Input<'_>, state: &mut GroupState) {
    state.failed_starts.take_if(|failed| elapsed(failed.last, input.now) > START_BACKOFF.max);
}

/// Returns whether to launch a machine as a probe while most sidecars are silent (an outage). If the new machine
/// reports, then reports can reach this process, and the silent machines have really failed.
pub(super) fn needs_probe(input: &Input<'_>, snapshot: &Snapshot<'_>) -> bool {
    let in_phase = |phase| snapshot.machines.iter().filter(move |machine| machine.phase() == phase);
    snapshot.state.launches.is_empty()
        && in_phase(Phase::Silent).any(|machine| machine.silence >= input.timeouts.silence)
        && in_phase(Phase::Starting).all(|machine| elapsed(machine.record.created, input.now) >= START_BACKOFF.max)
}

/// Returns how many of the `missing` machines to launch now, and the limit that prevents the others.
pub(super) fn allowed(input: &Input<'_>, snapshot: &Snapshot<'_>, missing: usize, max: i32) -> (usize, Option<Limit>) {
    if missing == 0 {
        return (0, None);
    }

    let state = snapshot.state;
    let observed = snapshot.observed;
    let group_max = usize::try_from(max).unwrap_or(0);
    let mut limits = Vec::new();
    if !snapshot.has_current_list(input.provider) {
        limits.push((0, Limit::NoList));
    }

    // A sidecar without a record runs either on an unknown machine, or on a recorded one that appears to be silent.
    // `existing` is the smallest number of machines that explains both the records and the reports.
    let unrecorded = snapshot.unmatched_sidecars().filter(|(id, ..)| !state.machines.contains_key(*id)).count();
    let existing = state.size().max(unrecorded + snapshot.machines.iter().filter(|one| one.reporting).count());
    limits.push((group_max.saturating_sub(existing), Limit::Maximum(max)));
    limits.push((input.free_machines, Limit::MaxMachines));

    let untracked = snapshot.untracked();
    if input.max_untracked.is_some_and(|limit| untracked >= limit.min(group_max + 1)) {
        limits.push((0, Limit::Untracked(untracked)));
    }

    if let Some(failed) = state.failed_starts.as_ref().filter(|failed| failed.count >= MAX_FAILED_STARTS) {
        let delay = START_BACKOFF.after(failed.count - MAX_FAILED_STARTS);
        let is_probe = |machine: &Machine<'_>| {
            let record = machine.record;
            let is_new = record.origin != Origin::Listed && record.created >= failed.last;
            let may_be_probe = (is_new && record.shutdown.is_none()) || record.is_starting();
            may_be_probe && machine.age < input.timeouts.startup && !record.failed_to_start()
        };
        let is_probing = !state.launches.is_empty() || snapshot.machines.iter().any(is_probe);
        let is_due = !is_probing && elapsed(failed.last, input.now) >= delay;
        limits.push((usize::from(is_due), Limit::FailedStarts(delay)));
    }

    if let (rounds @ 1.., last) = observed.failed_calls
        && (!observed.lacks_capacity || rounds.is_multiple_of(MAX_DOMAINS))
    {
        let delay = CALL_BACKOFF.after(rounds - 1);
        limits.extend((elapsed(last, input.now) < delay).then_some((0, Limit::FailedCalls(delay))));
    }
    limits.push((input.free_requests, Limit::Throttled));

    let tightest = limits.into_iter().filter(|(number, _)| *number < missing).min_by_key(|(number, _)| *number);
    let number = tightest.as_ref().map_or(missing, |(number, _)| *number);
    let free_calls = MAX_CONCURRENT_LAUNCHES.saturating_sub(Observed::running(&observed.launches));
    (number.min(free_calls), tightest.map(|(_, limit)| limit))
}

/// Returns the names of the launches whose result is unknown and whose call should be repeated now, with the same
/// idempotency token.
pub(super) fn repeats(input: &Input<'_>, snapshot: &Snapshot<'_>) -> Vec<String> {
    if !input.provider.repeat_launch || !snapshot.has_current_list(input.provider) {
        return Vec::new();
    }

    let due = snapshot.state.launches.iter().filter(|(name, launch)| {
        let is_unknown = match snapshot.observed.launches.get(*name) {
            Some(Call::Finished(CallOutcome::Uncertain, at)) => elapsed(*at, input.now) >= REPEAT_DELAY,
            Some(_) => false,
            None => true,
        };
        is_unknown && elapsed(launch.started, input.now) < input.timeouts.launch
    });
    due.map(|(name, _)| name.clone()).collect()
}
