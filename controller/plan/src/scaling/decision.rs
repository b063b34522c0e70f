//! Computes a group's desired count from its stored state, its spec and its load samples.
//!
//! The following can change the count, in this order. The first that does is reported as the cause.
//!
//! 1. The start or end of a scheduled period ([`super::schedule`]).
//! 2. An operator's override, which is applied once.
//! 3. The next step of a scheduled ramp (gradual scale-down).
//! 4. Changed bounds that exclude the current count.
//! 5. Load: the number of spares for recorders, otherwise jitsi-autoscaler's rule ([`super::load`]) or the
//!    [proportional](super::proportional) one, which scales up even in the grace period.
//!
//! A period boundary, an override and a load-based change each start the grace period, during which load is ignored.
//! The REST API also starts it when a request changes the schedule.
//!
//! Intentional differences from jitsi-autoscaler:
//!
//! - A period without reports crosses no threshold. jitsi-autoscaler treats it as zero load and zero idle instances.
//! - Bridges and Jigasi scale down only if at least half of the instances reported in the newest period.
//!   jitsi-autoscaler stops counting silent instances after five minutes, whereas here every running pod counts.
//! - An empty group scales up to its minimum. In jitsi-autoscaler it stays empty until an operator sets a count.
//! - Changed bounds apply immediately, in both directions. In jitsi-autoscaler the count stays outside of them until
//!   load changes it.
//! - A group without stored state starts from its current count, clamped to the bounds, so losing the state drops no
//!   calls.

mod by_load;

use controller_api::PeriodSpec;
use jiff::{SignedDuration, Timestamp};

use super::{Change, Decision, Options, ScaleCause, ScalingInput, ScalingState, schedule};
use crate::Note;

/// Decides the group's desired number of instances, without the scale-down guard.
pub(super) fn decide_unguarded(input: &ScalingInput<'_>) -> Decision {
    let mut builder = DecisionBuilder::begin(input);
    builder.apply_period_boundary();
    builder.apply_override();
    builder.advance_ramp();
    builder.apply_bounds();
    builder.apply_load(input.step);
    builder.finish()
}

/// Intermediate state of a decision.
struct DecisionBuilder<'a> {
    input: &'a ScalingInput<'a>,
    /// The active period of the schedule.
    active: Option<&'a PeriodSpec>,
    /// The effective options.
    options: Options,
    /// The desired count before this decision.
    before: i32,
    desired: i32,
    /// The count that a running ramp (gradual scale-down) has reached. Until the ramp ends, the effective maximum is at
    /// least this value.
    ramp_count: Option<i32>,
    state: ScalingState,
    moved: Option<ScaleCause>,
    periods: Vec<Option<f64>>,
    reason: Option<String>,
    notes: Vec<Note>,
}

impl<'a> DecisionBuilder<'a> {
    fn begin(input: &'a ScalingInput<'a>) -> Self {
        let model = input.model;
        let schedule = if model.scheduler { model.schedule.as_ref() } else { None };
        let active = schedule.and_then(|schedule| schedule::active(schedule, input.now));

        let mut options =
            active.map_or(model.options, |period| schedule::overlay(&model.options, &period.scaling_options));
        options.min = options.min.max(0);
        options.max = options.max.max(options.min);

        let before = input.state.desired.unwrap_or_else(|| input.count.clamp(options.min, options.max));
        Self {
            input,
            active,
            options,
            before,
            desired: before,
            ramp_count: None,
            state: input.state.clone(),
            moved: None,
            periods: Vec::new(),
            reason: None,
            notes: Vec::new(),
        }
    }

    /// Handles the start, end or modification of a scheduled period.
    fn apply_period_boundary(&mut self) {
        let name = self.active.map(|period| period.name.clone());
        let options = self.active.and_then(|period| serde_json::to_string(&period.scaling_options).ok());
        let previous = std::mem::replace(&mut self.state.period, name.clone());
        let before = std::mem::replace(&mut self.state.period_options, options);

        let has_same_options = before.is_none() || before == self.state.period_options;
        if previous == name && has_same_options {
            return;
        }

        if self.scheduled_count().is_some() && self.state.base.is_none() {
            self.state.base = Some(self.desired);
        }
        let to = self.clamp_to_bounds(self.scheduled_count().or(self.state.base).unwrap_or(self.desired));

        let text = match (previous, name) {
            (None, Some(current)) => format!("scheduled period '{current}' started"),
            (Some(previous), None) => format!("scheduled period '{previous}' ended"),
            (Some(previous), Some(current)) if previous == current => format!("scheduled period '{current}' changed"),
            (Some(previous), Some(current)) => format!("scheduled period '{current}' started, after '{previous}'"),
            (None, None) => return,
        };

        let from = self.desired;
        self.state.ramp = None;
        let over = if to < from { self.smooth() } else { None };
        let effect = match over {
            Some(over) => {
                self.state.ramp = Some((from, self.input.now));
                format!("from {from} down to {to} within {}", crate::format_duration(over))
            }
            None if to == from => format!("unchanged at {to}"),
            None => format!("from {from} to {to}"),
        };

        if over.is_none() {
            self.moved(ScaleCause::Schedule, to, text.clone());
        }

        self.reason.get_or_insert(text.clone());
        self.note("SchedulePeriod", &format!("{text}: {effect}"));
        self.start_grace_period();
    }

    /// Applies an operator's override, unless it has been applied before.
    fn apply_override(&mut self) {
        let Some((count, override_id)) = &self.input.model.count_override else { return };
        if self.state.applied_override.as_ref() == Some(override_id) {
            return;
        }

        self.state.applied_override = Some(override_id.clone());
        self.cancel_ramp();

        let from = self.desired;
        let to = self.clamp_to_bounds(*count);
        let mut text = format!("override of {count}");
        if to != *count {
            text.push_str(&format!(", limited to between {} and {}", self.options.min, self.options.max));
        }

        self.moved(ScaleCause::Override, to, text.clone());
        self.reason = Some(text.clone());
        self.note("DesiredTaken", &format!("{text}: from {from} to {to}"));
        self.start_grace_period();
    }

    /// Advances a running ramp.
    fn advance_ramp(&mut self) {
        if let Some((from, since)) = self.state.ramp {
            let to = self.clamp_to_bounds(self.scheduled_count().or(self.state.base).unwrap_or(self.options.max));
            self.ramp_count =
                self.smooth().and_then(|over| schedule::ramp_count_at(from, to, since, over, self.input.now));
            if self.ramp_count.is_none() {
                self.state.ramp = None;
            }

            let level = self.ramp_count.unwrap_or(to);
            if self.desired > level {
                self.moved(ScaleCause::Schedule, level, format!("gradual scheduled scale-down from {from} to {to}"));
            }
        }

        if self.state.ramp.is_none() && self.scheduled_count().is_none() {
            // `base` is the desired count from before the scheduled period. It has been restored by now, or is no
            // longer needed.
            self.state.base = None;
        }
    }

    /// Clamps the desired count to its bounds.
    fn apply_bounds(&mut self) {
        let max = self.effective_max();
        let from = self.desired;
        let to = self.desired.clamp(self.options.min, max);

        if from != to {
            let text = format!("the count must be between {} and {max}", self.options.min);
            self.moved(ScaleCause::Bounds, to, text.clone());
            self.note("BoundsMoved", &format!("{text}: from {from} to {to}"));
        }
    }

    /// Returns the desired count that the active period sets.
    fn scheduled_count(&self) -> Option<i32> {
        self.active.and_then(|period| period.scaling_options.desired_count)
    }

    fn smooth(&self) -> Option<std::time::Duration> {
        self.input.model.schedule.as_ref().and_then(schedule::smooth)
    }

    fn inhibited(&self) -> bool {
        self.active.is_some_and(|period| period.inhibit_scale_down)
    }

    fn clamp_to_bounds(&self, number: i32) -> i32 {
        number.clamp(self.options.min, self.options.max)
    }

    /// Returns the maximum, or the ramp's current count if that is higher.
    fn effective_max(&self) -> i32 {
        self.options.max.max(self.ramp_count.unwrap_or_default())
    }

    /// Cancels the ramp, because an override or a load-based scale-up takes precedence over the schedule.
    fn cancel_ramp(&mut self) {
        self.state.ramp = None;
        self.ramp_count = None;
        if self.scheduled_count().is_none() {
            self.state.base = None;
        }
    }

    /// Returns the end of the running grace period.
    fn grace_until(&self) -> Option<Timestamp> {
        self.state.grace_until.max(self.input.model.grace_until).filter(|until| *until > self.input.now)
    }

    fn start_grace_period(&mut self) {
        let grace = self.input.model.grace;
        let until = SignedDuration::try_from(grace)
            .ok()
            .and_then(|grace| self.input.now.checked_add(grace).ok())
            .unwrap_or(Timestamp::MAX);
        self.state.grace_until = (!grace.is_zero()).then(|| ceil_to_second(until));
    }

    fn moved(&mut self, by: ScaleCause, to: i32, why: String) {
        if to != self.desired {
            self.desired = to;
            self.moved.get_or_insert(by);
            self.reason.get_or_insert(why);
        }
    }

    /// Records why the count is left unchanged, unless a reason is already recorded.
    fn set_default_reason(&mut self, why: impl FnOnce(&Self) -> String) {
        if self.reason.is_none() {
            self.reason = Some(why(self));
        }
    }

    fn note(&mut self, reason: &'static str, text: &str) {
        self.notes.push(Note::normal(reason, format!("{}: {text}", self.input.model.kind.as_str())));
    }

    fn finish(mut self) -> Decision {
        self.state.desired = Some(self.desired);
        self.options.max = self.effective_max();

        let from = self.before;
        let to = self.desired;
        let change = self.moved.filter(|_| from != to).map(|by| Change {
            by,
            from,
            to,
            periods: std::mem::take(&mut self.periods),
        });

        Decision {
            desired: self.desired,
            options: self.options,
            state: self.state,
            why: self.reason.unwrap_or_else(|| "unchanged".to_owned()),
            change,
            notes: self.notes,
        }
    }
}

/// Rounds up to a whole second, to keep the status readable.
fn ceil_to_second(time: Timestamp) -> Timestamp {
    let second = time.as_second();
    let up = if time.subsec_nanosecond() > 0 { second.saturating_add(1) } else { second };
    Timestamp::from_second(up).unwrap_or(time)
}

#[cfg(test)]
mod tests;
