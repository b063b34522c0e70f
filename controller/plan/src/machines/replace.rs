//! Replaces a group's machines one at a time, at an operator's request.
//!
//! The group launches one machine more than it needs. Once that machine has proved itself, it makes an outdated machine
//! surplus, and the ordinary scale-down removes that one.

use super::{
    input::Input,
    status::{Machine, Snapshot},
};
use crate::scaling::Options;

/// Returns whether a machine is to be replaced now.
pub(super) fn is_due(input: &Input<'_>, machine: &Machine<'_>) -> bool {
    machine.record.replace && !machine.record.is_protected(input.now)
}

/// Returns whether the next replacement may start. Shutdowns can take hours, so they must leave room for a scale-up.
pub(super) fn may_continue(snapshot: &Snapshot<'_>, options: &Options) -> bool {
    let limit = usize::try_from(options.max - options.up_quantity).unwrap_or(0);
    snapshot.state.size() < limit || !snapshot.machines.iter().any(|one| one.is_leaving() && one.record.replace)
}

/// Returns whether replaced machines still carry load, which will move to the new ones.
pub(super) fn hides_load(snapshot: &Snapshot<'_>) -> bool {
    snapshot.machines.iter().any(|machine| machine.record.replace && machine.is_leaving() && machine.in_use)
}

/// Returns the additional machine, for as long as it must neither be removed nor cause a removal.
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
    // Some sidecars never send statistics.
    let has_started = machine.report().is_some() || machine.age >= input.timeouts.startup;
    let is_stable = machine.sidecar.is_some_and(|sidecar| sidecar.is_stable(input.timeouts));

    has_started && is_stable && machine.works() && !machine.lacks_shards(input.allows_unused_shards)
}
