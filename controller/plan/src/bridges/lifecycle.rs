//! Plans the next step in one bridge's lifecycle: draining, shutdown and deletion.
//!
//! Changes to the drain state are written before any command is sent. A command is sent again if the bridge's report
//! shows that it was not received.

use std::time::Duration;

use controller_api::MoveEndpoints;
use jiff::{SignedDuration, Timestamp};

use super::{
    Action, Bridge, BridgeDrainState, BridgeStatus, PodPhase, Port, Rules, State,
    choose::{BridgeDecision, GroupDecision},
    reason,
};
use crate::{Note, count, elapsed, format_duration};

/// Time for which a bridge must be empty, as shown by at least two reports, before it is shut down, and again before it
/// is deleted. This is three times the interval at which a bridge reports its drain mode to Jicofo.
pub(super) const QUIET_PERIOD: Duration = Duration::from_secs(15);
/// Time from the start of a drain until Jicofo is sure to know about it. Participants are moved only after this delay,
/// because Jicofo could otherwise move them back to the same bridge.
const DRAIN_PROPAGATION_DELAY: Duration = Duration::from_secs(10);
/// Time after which a pod on a lost node is deleted. By then its participants have been moved or have left.
pub(super) const LOST_NODE_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum clock skew between the nodes and the controller, in seconds.
const MAX_CLOCK_SKEW_SECS: i64 = 60;
/// Grace period for deleting a pod that has not exited by itself, in seconds.
const DELETE_GRACE_SECS: u32 = 30;

/// Collects the actions for one bridge in one reconcile.
struct Lifecycle<'a> {
    rules: &'a Rules,
    choice: &'a GroupDecision,
    status: &'a BridgeStatus<'a>,
    now: Timestamp,
    drain_state: BridgeDrainState,
    commands: Vec<Action>,
    note: Option<Note>,
}

/// Returns the actions for one bridge.
pub(super) fn step(
    rules: &Rules,
    choice: &GroupDecision,
    status: &BridgeStatus<'_>,
    decision: BridgeDecision,
    now: Timestamp,
) -> Vec<Action> {
    let bridge = status.bridge;
    let drain_state = clamp_to_now(bridge, now);
    let mut lifecycle = Lifecycle { rules, choice, status, now, drain_state, commands: Vec::new(), note: None };

    match status.state {
        State::Ended => lifecycle.ended(),
        State::Lost => lifecycle.lost(),
        _ if bridge.deleting => lifecycle.terminating(),
        _ if decision == BridgeDecision::Delete => lifecycle.delete(DELETE_GRACE_SECS, None),
        State::Stopping => lifecycle.stopping(),
        State::Draining => match decision {
            BridgeDecision::Undrain => lifecycle.undrain(),
            _ => lifecycle.draining(),
        },
        State::Starting | State::Active | State::Stuck => match decision {
            BridgeDecision::Drain(why) => lifecycle.start_drain(why),
            BridgeDecision::Recreate(port) => lifecycle.recreate(port),
            _ => lifecycle.keep_active(),
        },
    }

    lifecycle.finish()
}

/// Returns the drain state with future timestamps clamped to `now`. Such timestamps were written by a clock that was
/// ahead, so the timers that they represent are restarted.
fn clamp_to_now(bridge: &Bridge, now: Timestamp) -> BridgeDrainState {
    let mut drain_state = bridge.drain_state.clone();
    for time in [&mut drain_state.drain_since, &mut drain_state.quiet_since, &mut drain_state.shutdown_since] {
        *time = time.map(|time| time.min(now));
    }
    drain_state
}

impl Lifecycle<'_> {
    fn name(&self) -> String {
        self.status.bridge.name.clone()
    }

    fn finish(self) -> Vec<Action> {
        let bridge = self.status.bridge;
        let mut actions = Vec::new();
        let deleted = self.commands.iter().any(|command| matches!(command, Action::Delete { .. }));
        if self.drain_state != bridge.drain_state && !deleted {
            actions.push(Action::StoreDrainState {
                name: bridge.name.clone(),
                uid: bridge.uid.clone(),
                drain_state: self.drain_state,
            });
        }

        actions.extend(self.commands);
        actions.extend(self.note.map(|note| Action::Note { about: Some(bridge.name.clone()), note }));
        actions
    }

    fn delete(&mut self, grace: u32, note: Option<Note>) {
        self.commands.push(Action::Delete { name: self.name(), uid: self.status.bridge.uid.clone(), grace });
        self.note = note;
    }

    fn ended(&mut self) {
        let is_kept_for_backoff = self.choice.wait && super::create::in_backoff(self.status, self.now);
        if self.status.bridge.deleting || is_kept_for_backoff {
            return;
        }

        let name = self.name();
        let note = if self.status.bridge.pod == PodPhase::Failed {
            Note::warning("BridgeFailed", format!("{name} failed and is deleted"))
        } else {
            Note::normal("BridgeEnded", format!("{name} has exited and is deleted"))
        };
        self.delete(0, Some(note));
    }

    fn lost(&mut self) {
        if self.status.bridge.lost.is_some_and(|then| elapsed(then, self.now) >= LOST_NODE_TIMEOUT) {
            let text = format!("{} is deleted because its node is gone and it does not respond", self.name());
            self.delete(0, Some(Note::warning("BridgeLost", text)));
        }
    }

    /// Handles a bridge whose pod is being deleted, and keeps it in drain mode while it has participants. The pod's
    /// preStop hook enables drain mode only once, and a reconcile whose cache did not show the deletion yet may have
    /// disabled it again.
    ///
    /// The participants are moved as in any other drain. Unless the policy is `AtOnce`, the deletion itself moves nobody,
    /// because a node autoscaler may delete the pod long before the node's deadline.
    fn terminating(&mut self) {
        let accepts_conferences = self.status.fresh.is_some_and(|report| report.drain == Some(false));
        if accepts_conferences && self.status.participants().is_some_and(|participants| participants > 0) {
            self.commands.push(Action::Drain { name: self.name() });
        }

        let deadline = match self.rules.move_endpoints {
            MoveEndpoints::AtOnce => DRAIN_PROPAGATION_DELAY,
            MoveEndpoints::Never if self.status.bridge.node_deadline.is_none() => return,
            _ => self.rules.deadline_of(self.status.bridge),
        };
        let started = *self.drain_state.drain_since.get_or_insert(self.now);
        if elapsed(started, self.now) >= deadline && !accepts_conferences {
            self.move_participants();
        }
    }

    /// Handles a starting or active bridge that is not being removed. Disables drain mode if the bridge reports that it
    /// is enabled.
    fn keep_active(&mut self) {
        if self.status.fresh.is_some_and(|report| report.drain == Some(true)) {
            self.commands.push(Action::Undrain { name: self.name() });
        }
    }

    fn start_drain(&mut self, why: &'static str) {
        self.drain_state.drain_since = Some(self.now);
        self.drain_state.reason = Some(why.to_owned());
        self.drain_state.quiet_since = None;
        self.commands.push(Action::Drain { name: self.name() });

        let text = if why == reason::IN_PLACE {
            format!("{} is empty and stops before its replacement starts: no capacity for both", self.name())
        } else {
            format!("{} is draining: {why}", self.name())
        };
        self.note = Some(Note::normal("BridgeDraining", text));
    }

    /// Recreates an unscheduled pod. It has no participants, and deleting it frees its name immediately.
    fn recreate(&mut self, port: Port) {
        let name = self.name();
        let bridge = self.status.bridge;
        let taken = bridge.port.map_or(port.number, |taken| taken.number);
        let number = port.number;
        let text =
            format!("{name} is recreated with port {number}, because port {taken} is in use on every suitable node");

        self.delete(0, Some(Note::normal("PortTaken", text)));
        self.commands.push(Action::Create {
            name,
            port: Some(port),
            attempt: bridge.attempt,
            protected_until: self.drain_state.protected_until,
        });
    }

    fn undrain(&mut self) {
        self.drain_state.drain_since = None;
        self.drain_state.reason = None;
        self.drain_state.quiet_since = None;
        self.commands.push(Action::Undrain { name: self.name() });
        self.note = Some(Note::normal("DrainCancelled", format!("{} accepts new conferences again", self.name())));
    }

    fn draining(&mut self) {
        if self.status.has_no_process() {
            return self.delete(DELETE_GRACE_SECS, None);
        }

        let bridge = self.status.bridge;
        if self.drain_state.reason.as_deref() == Some(reason::REQUESTED) && !bridge.drain_requested {
            self.drain_state.reason = Some(reason::SCALE_DOWN.to_owned());
        }

        let started = self.drain_state.drain_since.unwrap_or(self.now);
        let drained = self.track_quiet_period(started);
        let deadline_passed = elapsed(started, self.now) >= self.rules.deadline_of(self.status.bridge);
        if (drained || deadline_passed) && !self.choice.hold {
            if deadline_passed && !drained && self.moves_at_deadline() {
                self.move_participants();
            }

            self.drain_state.shutdown_since = Some(self.now);
            self.commands.push(Action::Shutdown { name: self.name() });
            let text = if drained { "is empty and shuts down" } else { "reached its drain deadline and shuts down" };
            self.note = Some(Note::normal("BridgeDrained", format!("{} {text}", self.name())));
            return;
        }

        let reports_drain = self.status.fresh.is_some_and(|report| report.drain == Some(true));
        if !reports_drain {
            self.commands.push(Action::Drain { name: self.name() });
        } else if self.rules.move_endpoints == MoveEndpoints::AtOnce
            && elapsed(started, self.now) >= DRAIN_PROPAGATION_DELAY
        {
            self.move_participants();
        }
    }

    /// Updates `quiet_since`, and returns whether the bridge has been empty for long enough.
    fn track_quiet_period(&mut self, started: Timestamp) -> bool {
        let empty = self.status.fresh.filter(|report| {
            report.endpoints == Some(0) && report.drain != Some(false) && report.at.is_some_and(|at| at >= started)
        });
        let Some(at) = empty.and_then(|report| report.at) else {
            self.drain_state.quiet_since = None;
            return false;
        };

        let quiet = *self.drain_state.quiet_since.get_or_insert(self.now);
        self.is_replaced_in_place() || elapsed(quiet, at.min(self.now)) >= QUIET_PERIOD
    }

    /// Returns whether this bridge's replacement is waiting for its resources. The quiet period is then skipped: the
    /// shard may have no other bridge, so waiting for Jicofo to switch to one would only lengthen the outage.
    fn is_replaced_in_place(&self) -> bool {
        self.drain_state.reason.as_deref() == Some(reason::IN_PLACE)
    }

    /// Returns whether participants are moved to other bridges at the drain deadline. If the removal of the node limits
    /// the drain, or if the bridge would wait for them, they are moved even with the policy `Never`.
    fn moves_at_deadline(&self) -> bool {
        self.rules.move_endpoints != MoveEndpoints::Never
            || self.status.bridge.node_deadline.is_some()
            || self.rules.waits_for(self.status)
    }

    /// Moves the participants off this bridge, if it has any and another bridge is active.
    fn move_participants(&mut self) {
        if self.choice.ready > 0 && self.status.participants().is_some_and(|participants| participants > 0) {
            self.commands.push(Action::Move { name: self.name() });
        }
    }

    fn stopping(&mut self) {
        if self.status.has_no_process() {
            return self.delete(DELETE_GRACE_SECS, None);
        }

        let shutdown_requested = self.drain_state.shutdown_since.is_some();
        let stopped = *self.drain_state.shutdown_since.get_or_insert(self.now);
        let started = *self.drain_state.drain_since.get_or_insert(self.now);
        self.drain_state.reason.get_or_insert_with(|| reason::STOPPED.to_owned());

        let fresh = self.status.fresh;
        let reports_shutdown =
            fresh.is_some_and(|report| report.graceful_shutdown == Some(true) || report.shutting_down == Some(true));

        // A bridge in graceful shutdown accepts no new conferences, so once empty it stays empty, even if it stops
        // reporting. The exception is a restarted process, which has lost the shutdown request.
        let reported_after_request = fresh.is_some_and(|report| report.at.is_some_and(|at| at >= stopped));
        let restarted_at =
            self.status.bridge.started.map(|started| started + SignedDuration::from_secs(MAX_CLOCK_SKEW_SECS));
        self.drain_state.quiet_since =
            self.drain_state.quiet_since.filter(|quiet| restarted_at.is_none_or(|restarted_at| restarted_at <= *quiet));

        match fresh.and_then(|report| report.endpoints) {
            Some(0) if reports_shutdown && reported_after_request => {
                self.drain_state.quiet_since =
                    self.drain_state.quiet_since.filter(|quiet| *quiet >= stopped).or(Some(self.now));
            }
            Some(0) if reports_shutdown => {}
            None => {}
            Some(_) => self.drain_state.quiet_since = None,
        }

        let quiet = self.drain_state.quiet_since.filter(|quiet| *quiet >= stopped);
        let empty = quiet.is_some();

        // A bridge that stays empty after the shutdown request is deleted without waiting for it to exit. Its process
        // exits within a minute, but with some images the container keeps running and may start a new bridge that is
        // not draining.
        let last = fresh.filter(|report| reports_shutdown && report.endpoints == Some(0)).and_then(|report| report.at);
        // The bridge sets `shutting_down` itself when it is empty and accepts no participants.
        let confirmed = self.is_replaced_in_place() && fresh.is_some_and(|report| report.shutting_down == Some(true));
        let has_stayed_empty = quiet
            .zip(last)
            .is_some_and(|(quiet, last)| confirmed || elapsed(quiet, last.min(self.now)) >= QUIET_PERIOD);
        if has_stayed_empty {
            let text = format!("{} is empty and is deleted", self.name());
            return self.delete(DELETE_GRACE_SECS, Some(Note::normal("BridgeEnded", text)));
        }

        let deadline_passed = elapsed(started, self.now) >= self.rules.deadline_of(self.status.bridge);
        let may_disconnect = deadline_passed && !self.rules.waits_for(self.status);
        if elapsed(stopped, self.now) >= self.rules.stop_deadline && (empty || may_disconnect) {
            let note = if empty {
                let text = format!(
                    "{} is empty but has not exited {} after the shutdown request",
                    self.name(),
                    format_duration(elapsed(stopped, self.now))
                );
                Note::warning("BridgeStuck", text)
            } else {
                self.deadline_exceeded_event(started)
            };
            return self.delete(DELETE_GRACE_SECS, Some(note));
        }

        if shutdown_requested && !reports_shutdown {
            self.commands.push(Action::Shutdown { name: self.name() });
        }
        let is_move_due = deadline_passed && self.moves_at_deadline();
        if is_move_due || self.rules.move_endpoints == MoveEndpoints::AtOnce {
            self.move_participants();
        }
    }

    fn deadline_exceeded_event(&self, started: Timestamp) -> Note {
        let report = self.status.bridge.report.as_ref();
        let remaining = match (self.status.participants(), report.and_then(|report| report.endpoints)) {
            (Some(participants), _) => format!("{} remaining", count(participants, "participant")),
            (None, Some(participants)) => format!("{} at its last report", count(participants, "participant")),
            (None, None) => "an unknown number of participants".to_owned(),
        };

        let text = format!(
            "{} is deleted after {} of draining, with {remaining}",
            self.name(),
            format_duration(elapsed(started, self.now))
        );
        Note::warning("DrainDeadlineExceeded", text)
    }
}
