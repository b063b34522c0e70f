//! The last step of a decision, which follows the group's load.

use super::DecisionBuilder;
use crate::scaling::{
    Basis, ScaleCause, Step,
    load::{Empty, LoadDecision, decide_by_load},
    periods::{Period, periods},
    proportional::{self, Target},
};

impl DecisionBuilder<'_> {
    pub(super) fn apply_load(&mut self, step: Step) {
        if self.state.grace_until.is_some_and(|until| until <= self.input.now) {
            self.state.grace_until = None;
        }

        if !self.input.model.autoscale {
            self.set_default_reason(|_| "autoscaling is off".to_owned());
        } else if let Some(spares) = self.input.model.spares {
            self.spares(spares);
        } else if self.moved.is_some() {
            // Make only one change per decision.
        } else if step == Step::Proportional {
            self.in_proportion();
        } else if let Some(until) = self.grace_until() {
            self.set_default_reason(|_| format!("load is ignored until {until}"));
        } else {
            self.by_load();
        }
    }

    /// Keeps a fixed number of idle recorders. Scale-ups ignore the grace period, so that the next recording need not
    /// wait.
    fn spares(&mut self, spares: i32) {
        let wanted = self.input.busy.saturating_add(spares).max(self.scheduled_count().unwrap_or_default());
        let to = self.clamp_to_bounds(wanted);
        let limit_note = if to < wanted { format!(", limited to {to}") } else { String::new() };
        let reason = format!("{} busy and {spares} spare{limit_note}", self.input.busy);

        let is_direction_disabled =
            self.desired < to && self.options.up_quantity == 0 || self.desired > to && self.options.down_quantity == 0;
        if is_direction_disabled {
            self.set_default_reason(|_| "unchanged: the scaling quantity is 0".to_owned());
        } else if self.desired < to {
            self.moved(ScaleCause::Up, to, reason);
        } else if self.desired == to {
            self.set_default_reason(|_| reason);
        } else if let Some(until) = self.grace_until() {
            self.set_default_reason(|_| format!("load is ignored until {until}"));
        } else if self.inhibited() {
            self.set_default_reason(|_| "the scheduled period inhibits scale-down".to_owned());
        } else if self.ramp_count.is_none() && self.moved.is_none() {
            self.moved(ScaleCause::Down, to, reason);
        }
    }

    fn in_proportion(&mut self) {
        let (by, target) = match proportional::scale_up(self.input, &self.options, self.desired) {
            Some(target) => (ScaleCause::Up, Some(target)),
            None => (ScaleCause::Down, proportional::scale_down(self.input, &self.options, self.desired)),
        };
        let Some(Target { count, why, periods }) = target else {
            return self.set_default_reason(|_| "the reported load allows no change within the bounds".to_owned());
        };

        let quantity = if by == ScaleCause::Up { self.options.up_quantity } else { self.options.down_quantity };
        if quantity == 0 {
            return self.set_default_reason(|_| "unchanged: the scaling quantity is 0".to_owned());
        } else if by == ScaleCause::Up {
            self.cancel_ramp();
        } else if let Some(until) = self.grace_until() {
            return self.set_default_reason(|_| format!("not scaling down before {until}"));
        } else if self.inhibited() {
            return self.set_default_reason(|_| "the scheduled period inhibits scale-down".to_owned());
        }

        self.periods = periods.iter().map(|period| period.value).collect();
        self.scale(by, count, &why);
    }

    /// Applies jitsi-autoscaler's rule.
    fn by_load(&mut self) {
        let input = self.input;
        let options = self.options;

        let number = options.up_periods.max(options.down_periods);
        let found = periods(input.samples, input.model.basis, options.period, number, input.now);
        let values: Vec<_> = found.iter().map(|period| period.value).collect();

        let decision_for = |inhibited| {
            decide_by_load(&options, input.model.basis, self.desired, input.count, &values, inhibited, Empty::Unknown)
        };
        match decision_for(self.inhibited()) {
            LoadDecision::NoInstances => self.set_default_reason(|_| "there is no instance yet".to_owned()),
            LoadDecision::Wait => {
                self.set_default_reason(|builder| {
                    format!("waiting for the instance count to reach {}", builder.desired)
                });
            }
            LoadDecision::Stay if values.contains(&None) => {
                self.set_default_reason(|_| "a period has no reports: load is ignored".to_owned());
            }
            LoadDecision::Stay if self.inhibited() && matches!(decision_for(false), LoadDecision::Down(_)) => {
                self.set_default_reason(|_| "the scheduled period inhibits scale-down".to_owned());
            }
            LoadDecision::Stay => self.set_default_reason(|_| "load is within its thresholds".to_owned()),
            LoadDecision::Down(_) if self.too_few_reports(&found) => {
                self.set_default_reason(|_| "fewer than half of the instances report: not scaling down".to_owned());
            }
            LoadDecision::Up(to) => {
                self.cancel_ramp();
                self.by_periods(ScaleCause::Up, to, &values, options.up_periods);
            }
            LoadDecision::Down(to) => self.by_periods(ScaleCause::Down, to, &values, options.down_periods),
        }
    }

    fn by_periods(&mut self, by: ScaleCause, to: i32, values: &[Option<f64>], number: u32) {
        let number = usize::try_from(number).unwrap_or(usize::MAX);
        let newest = values.first().copied().flatten().unwrap_or_default();
        let options = &self.options;
        let reason = match (self.input.model.basis, by) {
            (Basis::Stress, ScaleCause::Up) => format!("stress {newest:.3} ≥ {}", options.up_threshold),
            (Basis::Stress, _) => format!("stress {newest:.3} < {}", options.down_threshold),
            (Basis::Availability, ScaleCause::Up) => format!("{newest:.3} idle < {}", options.up_threshold),
            (Basis::Availability, _) => format!("{newest:.3} idle > {}", options.down_threshold),
        };

        self.periods = values.iter().take(number).copied().collect();
        self.scale(by, to, &format!("{reason} for {}", crate::count(number as u64, "period")));
    }

    fn scale(&mut self, by: ScaleCause, to: i32, text: &str) {
        let from = self.desired;
        let to = to.clamp(self.options.min, self.effective_max());
        self.moved(by, to, text.to_owned());

        if from != to {
            let event_reason = if by == ScaleCause::Up { "ScaledUp" } else { "ScaledDown" };
            self.note(event_reason, &format!("{text}: from {from} to {to}"));
        }
        self.start_grace_period();
    }

    /// Returns whether too few instances reported to allow a scale-down. The availability metric needs no such rule,
    /// because an instance that does not report is not counted as idle.
    fn too_few_reports(&self, found: &[Period]) -> bool {
        let reported = found.first().map_or(0, |period| period.instances);
        let count = usize::try_from(self.input.count.saturating_sub(self.input.busy)).unwrap_or_default();
        self.input.model.basis == Basis::Stress && reported.saturating_mul(2) < count
    }
}
