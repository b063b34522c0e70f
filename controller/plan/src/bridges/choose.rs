//! Chooses which bridges to remove, which drains to cancel, and how many bridges to create.

use std::{cmp::Reverse, time::Duration};

use jiff::Timestamp;

use super::{
    BridgeStatus, Counts, Obstacle, PodPhase, Port, Rules, State, create, ports::SCHEDULING_TIMEOUT, reason, state,
};
use crate::{Note, elapsed};

/// Reason of the event that is published when bridges on a cordoned node cannot be replaced.
pub const NODE_DRAIN_BLOCKED: &str = "NodeDrainBlocked";

/// The decision for one bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BridgeDecision {
    /// Change nothing. A draining bridge continues to drain.
    Keep,
    /// Delete the pod immediately, because it cannot have participants.
    Delete,
    /// Start a drain for the given reason.
    Drain(&'static str),
    /// Cancel the drain.
    Undrain,
    /// Recreate the pod with the given port, because its current port is in use on every suitable node. The pod is
    /// unscheduled, so it has no participants.
    Recreate(Port),
}

/// The decisions for a whole group.
#[derive(Debug)]
pub(super) struct GroupDecision {
    /// One decision for each bridge, in the order of the input.
    pub(super) decisions: Vec<BridgeDecision>,
    /// Number of bridges to create.
    pub(super) create: i32,
    /// Whether more bridges are needed. Pods that failed at startup are then kept until their backoff has expired.
    pub(super) wait: bool,
    /// Number of active bridges after the chosen removals. Bridges whose drain is being cancelled do not count yet.
    pub(super) ready: i32,
    /// Whether no bridge is active but one is about to be. Draining bridges are then not shut down yet.
    pub(super) hold: bool,
    /// Status messages that describe what the group is waiting for.
    pub(super) waiting: Vec<String>,
    /// Ongoing conditions, to be published as events.
    pub(super) ongoing_notes: Vec<Note>,
}

impl Rules {
    /// Returns whether the bridge stays for as long as it has participants, because only a scale-down removes it.
    pub(super) fn waits_for(&self, status: &BridgeStatus<'_>) -> bool {
        let bridge = status.bridge;
        let is_only_surplus = bridge.drain_state.reason.as_deref() == Some(reason::SCALE_DOWN)
            && !bridge.drain_requested
            && !bridge.cordoned;
        let is_alive = status.fresh.is_some() || bridge.pod == PodPhase::Ready;
        let is_used = bridge.report.as_ref().is_some_and(|report| report.endpoints > Some(0));

        self.waits_for_calls && is_only_surplus && is_alive && is_used
    }
}

struct Chooser<'a> {
    rules: &'a Rules,
    statuses: &'a [BridgeStatus<'a>],
    now: Timestamp,
    desired: i32,
    free_slots: i32,
    /// Number of drains cancelled in this reconcile. These bridges count as active only once the next reconcile
    /// confirms the cancellation.
    undrained: i32,
    choice: GroupDecision,
}

/// Decides what happens to each bridge, and how many to create.
pub(super) fn choose(rules: &Rules, statuses: &[BridgeStatus<'_>], counts: Counts, now: Timestamp) -> GroupDecision {
    let choice = GroupDecision {
        decisions: vec![BridgeDecision::Keep; statuses.len()],
        create: 0,
        wait: false,
        ready: counts.active,
        hold: false,
        waiting: Vec::new(),
        ongoing_notes: Vec::new(),
    };

    let max = rules.max.max(0);
    let desired = rules.desired.clamp(0, max);
    let free_slots = (max - counts.living()).max(0);
    let mut chooser = Chooser { rules, statuses, now, desired, free_slots, undrained: 0, choice };

    chooser.remove_requested();
    chooser.cancel_drains_no_longer_requested();
    if rules.launch {
        chooser.remove_unusable();
    }

    let target = desired + if rules.launch { chooser.surge() } else { 0 };
    let need = target - chooser.counted();
    if need > 0 {
        chooser.grow(need, target);
    } else if need < 0 && rules.launch {
        chooser.shrink(-need);
    }

    if rules.launch {
        chooser.replace();
    }
    if desired > 0 && chooser.choice.ready == 0 {
        chooser.keep_one_active();
    }

    chooser.resolve_port_conflicts();
    chooser.choice
}

impl<'a> Chooser<'a> {
    /// Returns the bridges that have no decision yet, with their indices.
    fn undecided(&self) -> impl Iterator<Item = (usize, &'a BridgeStatus<'a>)> + '_ {
        let decisions = &self.choice.decisions;
        self.statuses.iter().enumerate().filter(move |(index, _)| decisions[*index] == BridgeDecision::Keep)
    }

    fn counted(&self) -> i32 {
        total(self.undecided().filter(|(_, status)| status.counted()))
            + total(self.choice.decisions.iter().filter(|decision| **decision == BridgeDecision::Undrain))
    }

    fn set_decision(&mut self, index: usize, decision: BridgeDecision) {
        match (decision, self.statuses[index].state) {
            (BridgeDecision::Undrain, _) => self.undrained += 1,
            (BridgeDecision::Drain(_) | BridgeDecision::Delete, State::Active) => self.choice.ready -= 1,
            _ => {}
        }

        self.choice.decisions[index] = decision;
    }

    /// Removes the bridges for which an operator requested a drain, regardless of the desired count. This is safe even
    /// for the last bridge, because a draining bridge still gets conferences while no other bridge is available.
    fn remove_requested(&mut self) {
        for (index, status) in self.undecided().collect::<Vec<_>>() {
            if status.bridge.drain_requested && matches!(status.state, State::Starting | State::Active | State::Stuck) {
                self.set_decision(index, self.removal(status, reason::REQUESTED));
            }
        }
    }

    /// Cancels the drains whose request has been withdrawn. A scale-down then removes the emptiest of the others.
    fn cancel_drains_no_longer_requested(&mut self) {
        for (index, status) in self.undecided().collect::<Vec<_>>() {
            let is_withdrawn = status.bridge.drain_state.reason.as_deref() == Some(reason::REQUESTED)
                && !status.bridge.drain_requested;
            let can_serve = status.bridge.pod == PodPhase::Ready && status.fits();
            if status.state == State::Draining && is_withdrawn && can_serve {
                self.set_decision(index, BridgeDecision::Undrain);
            }
        }
    }

    /// Removes stuck bridges, and bridges that have not started yet but are already outdated or on a cordoned node.
    fn remove_unusable(&mut self) {
        for (index, status) in self.undecided().collect::<Vec<_>>() {
            match status.state {
                State::Stuck => self.set_decision(index, self.removal(status, reason::UNREADY)),
                State::Starting if !status.fits() && !status.served() => {
                    self.set_decision(index, self.removal(status, replacement_reason(status)));
                }
                _ => {}
            }
        }
    }

    /// Returns how to remove the bridge: by deleting it if it cannot have participants, otherwise by draining it.
    fn removal(&self, status: &BridgeStatus<'_>, why: &'static str) -> BridgeDecision {
        if state::can_delete_now(status, self.now) { BridgeDecision::Delete } else { BridgeDecision::Drain(why) }
    }

    /// Returns the number of bridges allowed above the desired count, so that replacements can start before the old
    /// bridges drain. Each bridge on a cordoned node allows one extra bridge, because the node's drain waits for it.
    /// All outdated bridges together allow only one.
    fn surge(&self) -> i32 {
        let (cordoned, outdated): (Vec<_>, Vec<_>) = self
            .undecided()
            .filter(|(_, status)| status.counted() && !status.fits())
            .partition(|(_, status)| status.bridge.cordoned);
        total(cordoned.iter()) + i32::from(!outdated.is_empty())
    }

    /// Adds `need` bridges, first by cancelling drains and then by creating pods.
    fn grow(&mut self, need: i32, target: i32) {
        let mut need = need;
        let mut draining: Vec<_> = self
            .undecided()
            .filter(|(_, status)| {
                status.state == State::Draining
                    && status.bridge.pod == PodPhase::Ready
                    && !status.bridge.drain_requested
            })
            .collect();
        // Cancel the drain of the busiest bridge first, because that drain would take longest.
        draining.sort_by_key(|(_, status)| (Reverse(status.participants().unwrap_or(0)), status.bridge.created));
        for (index, _) in draining.iter().filter(|(_, status)| status.fits()) {
            if need > 0 {
                self.set_decision(*index, BridgeDecision::Undrain);
                need -= 1;
            }
        }

        // `shortfall` is the number of bridges missing from the desired count, without the extra ones allowed for
        // replacements. If no pod can be created to cover it, drains of outdated bridges are cancelled too, because an
        // outdated bridge is better than none.
        let mut shortfall = need - (target - self.desired);
        for (index, status) in draining.iter().filter(|(_, status)| !status.fits() && !status.bridge.cordoned) {
            let needs_outdated = shortfall > 0 && self.free_slots == 0;
            let is_replaced_in_place = status.bridge.drain_state.reason.as_deref() == Some(reason::IN_PLACE);
            if needs_outdated && !is_replaced_in_place {
                self.set_decision(*index, BridgeDecision::Undrain);
                need -= 1;
                shortfall -= 1;
            }
        }

        if need <= 0 {
            return;
        }
        if !self.rules.launch {
            self.choice.waiting.push(format!("{need} more needed, but launching is disabled"));
            return;
        }
        if let Some(what) = &self.rules.awaits {
            self.choice.waiting.push(format!("requires {what}"));
            return;
        }

        self.choice.wait = true;
        let backing_off = total(self.statuses.iter().filter(|status| create::in_backoff(status, self.now)));
        self.choice.create = (need.min(self.free_slots) - backing_off).max(0);

        if need > self.free_slots && shortfall > 0 {
            let leaving = total(self.statuses.iter().filter(|status| status.living() && !status.counted()));
            self.choice.waiting.push(format!(
                "{shortfall} more needed, but {} of at most {} pods exist ({leaving} being removed)",
                self.rules.max - self.free_slots,
                self.rules.max
            ));
        }
        if let Some(time) = create::next_retry(self.statuses, self.now) {
            self.choice.waiting.push(format!("pods failed at startup; retrying at {time:.0}"));
        }
    }

    /// Removes `excess` bridges, starting with those that cannot have participants.
    fn shrink(&mut self, excess: i32) {
        let mut excess = excess;
        let mut victims: Vec<_> = self
            .undecided()
            .filter(|(_, status)| status.counted())
            .filter(|(_, status)| status.bridge.drain_state.protected_until.is_none_or(|until| until <= self.now))
            .collect();
        victims.sort_by_key(|(_, status)| {
            (
                !matches!(status.bridge.pod, PodPhase::Unschedulable(_)),
                !status.has_no_process(),
                status.bridge.current,
                !status.bridge.cordoned,
                participants_key(status),
                stress_key(status),
                Reverse(status.bridge.created),
            )
        });

        for (index, status) in victims {
            if excess == 0 {
                return;
            }

            // Keep the last active bridge while it may have participants.
            let last = status.state == State::Active && self.choice.ready <= 1;
            if last && (self.desired > 0 || status.participants() != Some(0)) {
                continue;
            }

            self.set_decision(index, self.removal(status, reason::SCALE_DOWN));
            excess -= 1;
        }

        if excess > 0 {
            self.choice.waiting.push(format!(
                "cannot scale down by {excess}: the pods are protected, or the last active one may have participants"
            ));
        }
    }

    /// Drains active bridges that are outdated or on a cordoned node. One bridge is drained for each ready bridge above
    /// the desired count.
    fn replace(&mut self) {
        let mut to_replace: Vec<_> =
            self.undecided().filter(|(_, status)| status.state == State::Active && !status.fits()).collect();
        if to_replace.is_empty() {
            return;
        }

        to_replace.sort_by_key(|(_, status)| {
            let protected = status.bridge.drain_state.protected_until.is_some_and(|until| until > self.now);
            (
                !status.bridge.cordoned,
                protected,
                participants_key(status),
                stress_key(status),
                Reverse(status.bridge.created),
            )
        });

        // If no replacement can start, an empty bridge is removed immediately to free its resources (`full`). A bridge
        // with participants waits for the scheduling timeout (`blocked`), in case a node is added for its replacement.
        let full = self.blocked(Duration::ZERO);
        let blocked = self.blocked(SCHEDULING_TIMEOUT);
        let frees_capacity =
            full && self.unschedulable_bridges().all(|status| status.bridge.obstacle != Obstacle::Nodes);

        let mut in_place = self.in_place();
        let mut outdated_left = 0;
        let mut cordoned_left = 0;
        for (index, status) in to_replace {
            let spare = self.choice.ready > self.desired.max(1);
            let empty = status.participants() == Some(0);
            let why = if status.bridge.cordoned {
                // The node is being drained, so its bridge must eventually stop getting new conferences. The last
                // active bridge is not drained; it can be evicted once it is empty.
                let cannot_wait = blocked || status.bridge.node_deadline.is_some_and(|time| time < SCHEDULING_TIMEOUT);
                (spare || (cannot_wait && self.choice.ready > 1)).then_some(reason::CORDONED)
            } else if spare {
                Some(reason::OUTDATED)
            } else {
                // There is no capacity to run a replacement next to the old bridge, so replace only empty bridges, one
                // at a time.
                (frees_capacity && empty && !in_place).then_some(reason::IN_PLACE)
            };

            if let Some(why) = why {
                in_place |= why == reason::IN_PLACE;
                self.set_decision(index, BridgeDecision::Drain(why));
            } else if status.bridge.cordoned {
                cordoned_left += i32::from(blocked);
            } else {
                outdated_left += i32::from(full);
            }
        }

        self.report_blocked(outdated_left, cordoned_left, frees_capacity);
    }

    /// Returns whether a bridge is being removed to free resources for its own replacement.
    fn in_place(&self) -> bool {
        self.statuses.iter().any(|status| {
            matches!(status.state, State::Draining | State::Stopping)
                && status.bridge.drain_state.reason.as_deref() == Some(reason::IN_PLACE)
        })
    }

    /// Handles a group without an active bridge by cancelling the drain of a bridge that has participants. If a
    /// bridge's participant count is unknown, its drain is cancelled only when no other bridge is starting. If no drain
    /// is cancelled here and another bridge is about to become active, the draining bridges are kept until then.
    fn keep_one_active(&mut self) {
        // During an in-place replacement, an unschedulable pod does not count as about to become ready. It needs the
        // resources of the draining bridge, so keeping that bridge would block it.
        let timeout = if self.in_place() { Duration::ZERO } else { SCHEDULING_TIMEOUT };
        let expected_ready = self.undrained > 0 || self.expected_ready(timeout) > 0 || self.choice.create > 0;
        let in_use = self
            .undecided()
            .filter(|(_, status)| {
                status.state == State::Draining
                    && status.bridge.pod == PodPhase::Ready
                    && !status.bridge.drain_requested
            })
            .filter(|(_, status)| status.participants().map_or(!expected_ready, |participants| participants > 0))
            .max_by_key(|(_, status)| (status.participants(), status.fits(), Reverse(status.bridge.created)));

        match in_use {
            Some((index, _)) if self.undrained == 0 => self.set_decision(index, BridgeDecision::Undrain),
            _ => self.choice.hold = expected_ready,
        }
    }

    /// Adds warnings about the `outdated` and `cordoned` bridges that cannot be replaced. `frees_capacity` is true if
    /// removing an old bridge would let a new one start.
    fn report_blocked(&mut self, outdated: i32, cordoned: i32, frees_capacity: bool) {
        let cause = if self.unschedulable_bridges().next().is_some() {
            "no node fits".to_owned()
        } else {
            format!("the maximum of {} pods is reached", self.rules.max)
        };

        if cordoned > 0 {
            self.choice.ongoing_notes.push(Note::warning(
                NODE_DRAIN_BLOCKED,
                format!("cannot replace {cordoned} pod(s) on a cordoned node ({cause}); keeping the last active pod"),
            ));
        }
        if outdated > 0 {
            let consequence = if frees_capacity { "removing empty pods one at a time" } else { "keeping them" };
            self.choice.ongoing_notes.push(Note::warning(
                "RolloutBlocked",
                format!("cannot replace {outdated} outdated pod(s) ({cause}); {consequence}"),
            ));
        }
    }

    /// Returns the number of up-to-date bridges that are expected to become ready. An unschedulable pod counts only
    /// until `timeout` has elapsed, or while it can try another port.
    fn expected_ready(&self, timeout: Duration) -> i32 {
        total(self.undecided().filter(|(_, status)| {
            let placed = match status.bridge.pod {
                PodPhase::Unschedulable(then) => {
                    elapsed(then, self.now) < timeout || self.alternative_port(status).is_some()
                }
                _ => true,
            };
            status.state == State::Starting && status.fits() && placed
        }))
    }

    /// Returns the unschedulable bridges.
    fn unschedulable_bridges(&self) -> impl Iterator<Item = &'a BridgeStatus<'a>> + '_ {
        self.undecided()
            .map(|(_, status)| status)
            .filter(|status| matches!(status.bridge.pod, PodPhase::Unschedulable(_)))
    }

    /// Recreates pods with another port if theirs is in use.
    fn resolve_port_conflicts(&mut self) {
        let due: Vec<_> =
            self.undecided().filter_map(|(index, status)| Some((index, self.alternative_port(status)?))).collect();
        for (index, port) in due {
            self.set_decision(index, BridgeDecision::Recreate(port));
        }
    }

    /// Returns another port to try, if a port conflict makes this pod unschedulable.
    fn alternative_port(&self, status: &BridgeStatus<'_>) -> Option<Port> {
        let PodPhase::Unschedulable(then) = status.bridge.pod else { return None };
        let may_retry =
            self.rules.launch && status.state == State::Starting && status.bridge.obstacle == Obstacle::Port;
        if !may_retry {
            return None;
        }

        let (ports, port) = self.rules.ports.zip(status.bridge.port)?;

        let is_unscheduled = |other: &&BridgeStatus<'_>| match other.bridge.pod {
            PodPhase::Unschedulable(_) => true,
            PodPhase::Pending => other.bridge.node.is_none(),
            _ => false,
        };
        let (waiting, placed): (Vec<&BridgeStatus<'_>>, Vec<&BridgeStatus<'_>>) =
            self.statuses.iter().filter(|other| other.living()).partition(is_unscheduled);
        let placed: Vec<i32> = placed.into_iter().filter_map(|other| Some(other.bridge.port?.number)).collect();

        // Among the unscheduled pods, only the one with the highest port tries further ports. If all of them did so,
        // they would keep conflicting with each other.
        let ahead = waiting.into_iter().filter_map(|other| Some((other.bridge.port?, &other.bridge.name)));
        let first = ahead.max_by_key(|(port, name)| (!port.shared, port.number, Reverse(*name)));
        let leads = first.is_some_and(|(_, name)| *name == status.bridge.name);
        ports.alternative(port, &placed, leads, elapsed(then, self.now))
    }

    /// Returns whether new bridges are unable to start, because the group has its maximum number of pods or because
    /// pods have been unschedulable for at least `timeout`.
    fn blocked(&self, timeout: Duration) -> bool {
        let unschedulable = self.unschedulable_bridges().next().is_some();
        let failing = self.statuses.iter().any(|status| create::in_backoff(status, self.now));
        // Pods that this reconcile deletes free up capacity for the next reconcile.
        let capacity_freed = self.choice.decisions.contains(&BridgeDecision::Delete);

        let none_expected = self.choice.create == 0 && self.expected_ready(timeout) == 0;
        let lacks_capacity = self.free_slots == 0 || unschedulable;
        none_expected && !failing && !capacity_freed && lacks_capacity
    }
}

fn replacement_reason(status: &BridgeStatus<'_>) -> &'static str {
    if status.bridge.cordoned { reason::CORDONED } else { reason::OUTDATED }
}

/// Sort key for the participant count. An unknown count sorts after all known ones.
fn participants_key(status: &BridgeStatus<'_>) -> u64 {
    if status.state == State::Starting && !status.served() { 0 } else { status.participants().unwrap_or(u64::MAX) }
}

/// Sort key for bridges that report stress but no participant count. The bits of a non-negative float sort in the same
/// order as its value.
fn stress_key(status: &BridgeStatus<'_>) -> u64 {
    let stress = status.fresh.filter(|_| status.participants().is_none()).and_then(|report| report.stress);
    stress.map_or(u64::MAX, |stress| stress.max(0.0).to_bits())
}

fn total<T>(items: impl Iterator<Item = T>) -> i32 {
    i32::try_from(items.count()).unwrap_or(i32::MAX)
}
