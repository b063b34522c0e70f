//! Replaces a group's machines one at a time, at an operator's request.
//!
//! The group launches one machine more than it needs. Once the new machine has worked for several reports, a machine
//! that is marked for replacement becomes surplus, and the ordinary scale-down removes it.

use super::{
    input::Input,
    status::{Machine, Snapshot},
};
use crate::scaling::Options;

/// Returns whether a machine is to be replaced now.
pub(super) fn is_due(input: &Input<'_>, machine: &Machine<'_>) -> bool {
    machine.record.replace && !machine.record.is_protected(input.now)
}

/// Returns whether the next replacement may start. A replaced machine can take hours to shut down, and counts towards
/// the maximum until then. While one is shutting down, the next replacement must therefore leave room for a scale-up.
pub(super) fn may_continue(snapshot: &Snapshot<'_>, options: &Options) -> bool {
    let limit = usize::try_from(options.max - options.up_quantity).unwrap_or(0);
    snapshot.state.size() < limit || !snapshot.machines.iter().any(|one| one.is_leaving() && one.record.replace)
}

/// Returns whether replaced machines that are shutting down still carry load. The load samples omit these machines, but
/// their load will move to the new ones.
pub(super) fn hides_load(snapshot: &Snapshot<'_>) -> bool {
    snapshot.machines.iter().any(|machine| machine.record.replace && machine.is_leaving() && machine.in_use)
}

/// Returns the ID of the extra machine that a replacement adds to the group, if the scale-down must ignore it. That is
/// the case until the machine has worked for several reports and one of the machines to replace can be removed. An
/// ignored machine is not removed, and does not make another machine surplus.
pub(super) fn additional<'a>(
    input: &Input<'_>,
    staying: &[&'a Machine<'a>],
    is_removable: impl Fn(&&Machine<'_>) -> bool,
) -> Option<&'a str> {
    let due = || staying.iter().filter(|machine| is_due(input, machine));
    due().next()?;

    let can_remove = due().any(is_removable);
    let new = staying.iter().filter(|machine| !machine.record.replace);
    let weakest = new.min_by_key(|machine| (machine.works(), is_proven(input, machine)))?;

    (!can_remove || !is_proven(input, weakest)).then_some(weakest.id)
}

fn is_proven(input: &Input<'_>, machine: &Machine<'_>) -> bool {
    // Some sidecars never send statistics, so a machine also counts as started once the startup timeout has passed.
    let has_started = machine.report().is_some() || machine.age >= input.timeouts.startup;
    let is_stable = machine.sidecar.is_some_and(|sidecar| sidecar.is_stable(input.timeouts));

    has_started && is_stable && machine.works() && !machine.lacks_shards(input.allows_unused_shards)
}
