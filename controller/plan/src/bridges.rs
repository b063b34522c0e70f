//! Decides which bridges (and Jigasi instances) to create and remove, and how to remove each. Performs no I/O.
//!
//! A bridge is a bare pod with the lifecycle starting → active → draining → stopping → ended → deleted. Its drain state
//! is stored in pod annotations, which are written *before* a command is sent to the bridge, so that a new leader can
//! resume where the previous one stopped. No other state is kept between reconciles. The pods are bare because no
//! built-in workload can select the emptiest pod, wait for its last conference, and cancel the removal.
//!
//! Invariants, checked by `simulation`:
//! 1. A bridge that has or may have participants is deleted only after it was given [`Rules::drain_deadline`] to drain
//!    and [`Rules::stop_deadline`] to shut down. An unresponsive bridge is not considered empty.
//! 2. At most [`Rules::max`] pods exist, not counting terminated ones. Pod ordinals stay below `max`, so even two
//!    controllers with stale views cannot exceed the limit: one of them finds the name in use.
//! 3. The last active bridge is not drained for a scale-down, a template change or a cordon while it may have
//!    participants. Its replacement starts first.
//! 4. A drain is cancelled in preference to creating a bridge, unless shutdown has already been requested.
//! 5. If a bridge reports drain mode but its pod records no drain, drain mode is disabled, so that no bridge is left
//!    draining by accident.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Note;

mod action;
mod choose;
mod create;
mod input;
mod lifecycle;
mod messages;
mod ports;
mod release;
#[cfg(test)]
pub(crate) mod simulation;
mod state;
#[cfg(test)]
pub(crate) mod tests;
pub use action::Action;
pub use choose::NODE_DRAIN_BLOCKED;
pub use input::{Bridge, BridgeDrainState, Obstacle, PodPhase, Rules, reason};
pub use ports::{Port, Ports};
pub(crate) use release::needed_for_calls;
pub(crate) use release::needed_while_draining;
pub use state::{BridgeStatus, Counts, MAX_REPORT_AGE, State};

/// Result of planning one reconcile of a group of bridges.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Actions to execute, in order.
    pub actions: Vec<Action>,
    /// Pod counts before the actions are executed.
    pub counts: Counts,
    /// Current state of each bridge by pod name, for labels and status output.
    pub states: BTreeMap<String, State>,
    /// Status messages that describe what the group is waiting for, most important first. The list is empty once the
    /// group has reached its desired state.
    pub waiting: Vec<String>,
    /// Ongoing conditions such as `RolloutBlocked`. Each is published as an event once, when it begins.
    pub ongoing_notes: Vec<Note>,
}

/// Counts the bridges by state. The scaling decision needs these counts before [`plan`] runs.
#[must_use]
pub fn counts(bridges: &[Bridge], now: Timestamp) -> Counts {
    let statuses: Vec<BridgeStatus<'_>> = bridges.iter().map(|bridge| state::classify(bridge, now)).collect();
    state::counts(&statuses)
}

/// Plans one reconcile of a group of bridges.
#[must_use]
pub fn plan(rules: &Rules, bridges: &[Bridge], now: Timestamp) -> Plan {
    let statuses: Vec<BridgeStatus<'_>> = bridges.iter().map(|bridge| state::classify(bridge, now)).collect();
    let counts = state::counts(&statuses);
    let choice = choose::choose(rules, &statuses, counts, now);

    let mut actions: Vec<Action> = statuses
        .iter()
        .zip(&choice.decisions)
        .flat_map(|(status, decision)| lifecycle::step(rules, &choice, status, *decision, now))
        .collect();

    let ended: BTreeSet<&str> = statuses
        .iter()
        .filter(|status| status.state == State::Ended)
        .map(|status| status.bridge.name.as_str())
        .collect();
    let deleted = actions
        .iter()
        .filter(|action| matches!(action, Action::Delete { .. }))
        .filter_map(|action| ended.get(action.name()?).copied())
        .collect();
    let creations = create::create_pods(rules, &statuses, &deleted, choice.create, now);
    actions.extend(creations);

    Plan {
        actions,
        counts,
        states: statuses.iter().map(|status| (status.bridge.name.clone(), status.state)).collect(),
        waiting: messages::waiting(rules, &statuses, &choice, now),
        ongoing_notes: choice.ongoing_notes,
    }
}
