//! Computes the number of shards that the load requires, by feeding shard load into the scaling rule used for bridges
//! ([`scaling`]).
//!
//! *Demand* is the total load on all shards, in units of one shard's capacity. Stress is demand divided by the number
//! of shards that are expected to carry that load. Participants on a draining shard count too, because their next
//! conference starts on another shard. If they were not counted, each drain would lower the demand and trigger another
//! drain.

use controller_api::{AutoscalingStatus, GroupStatus};
use jiff::Timestamp;

pub use super::shards::input::Load;
use super::{
    Note,
    scaling::{self, Decision, GroupModel, Sample, Samples, ScaleCause, ScalingInput, Step},
    shards::Shard,
};

/// Multiple of the scale-up threshold at which stress counts as a burst, which activates standby shards immediately.
/// Waiting for the usual evaluation periods would be too late, because the burst's rooms would already be pinned.
const BURST_FACTOR: f64 = 1.2;
/// Number of grace periods after a scale-up during which load causes no scale-down. Many conferences end and start at
/// the same times, and the lull between two rounds of conferences must not be mistaken for the end of the day.
const SCALE_DOWN_HOLD_PERIODS: u32 = 4;

/// The validated `spec.autoscaling`, with defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Autoscaling {
    /// Bounds, thresholds, periods, grace period and schedule.
    pub rule: GroupModel,
    /// Target load of one shard.
    pub capacity: Load,
    /// Number of shards to keep on standby.
    pub spares: i32,
}

/// Result of a shard autoscaling decision.
#[derive(Clone, Debug, PartialEq)]
pub struct ShardCountDecision {
    /// Desired number of shards that accept new conferences.
    pub desired: i32,
    /// Number of spares, limited by the maximum number of shards.
    pub spares: usize,
    /// Status to store together with `desired`, before the decision is applied.
    pub status: AutoscalingStatus,
    /// Event to publish, if the desired count changed.
    pub note: Option<Note>,
}

impl Autoscaling {
    /// Decides the number of shards. `before` is the previous decision. If there is none, the decision starts from the
    /// current number of active shards.
    pub fn decide(
        &self,
        before: Option<(i32, &AutoscalingStatus)>,
        shards: &[Shard],
        samples: &mut Samples,
        now: Timestamp,
    ) -> ShardCountDecision {
        let number = |pick: fn(&Shard) -> bool| {
            i32::try_from(shards.iter().filter(|shard| pick(shard)).count()).unwrap_or(i32::MAX)
        };
        let count = before.map_or_else(|| number(Shard::active), |(desired, _)| desired);
        // Shards that are still starting count as serving. Otherwise the stress would stay high while no node has
        // capacity for them, and another shard would be added after each grace period.
        let serving_shards = (count - number(|shard| shard.active() && shard.announced && !reports_load(shard))).max(1);

        let demand = self.demand(shards);
        for shard in shards.iter().filter(|shard| shard.active() && reports_load(shard)) {
            samples.push(Sample { instance: shard.name.clone(), at: now, value: demand });
        }
        samples.prune(scaling::retention(&self.rule), now);
        let mut spread = samples.list();
        spread.iter_mut().for_each(|sample| sample.value /= f64::from(serving_shards));

        let state = before.map(restore_state).unwrap_or_default();
        let input =
            ScalingInput { model: &self.rule, step: Step::Fixed, state: &state, count, busy: 0, samples: &spread, now };
        let mut decision = scaling::decide(&input);

        let scaled_up_at: Option<Timestamp> = before.and_then(|(_, status)| status.grown_at.as_ref()?.parse().ok());
        if let Some(until) = scaled_up_at
            .and_then(|scaled_up_at| scaled_up_at.checked_add(SCALE_DOWN_HOLD_PERIODS * self.rule.grace).ok())
            && now < until
            && decision.change.as_ref().is_some_and(|change| change.by == ScaleCause::Down)
        {
            decision = scaling::decide(&ScalingInput { samples: &[], ..input });
            decision.why = format!("scaled up recently: no scale-down until {until}");
        }

        let stress = demand / f64::from(serving_shards);
        let options = decision.options;
        let may_scale_up = self.rule.autoscale && options.up_quantity > 0;
        if may_scale_up && stress >= BURST_FACTOR * options.up_threshold {
            let available = number(Shard::is_available_spare).min(options.max - count);
            let more = (1..available)
                .find(|more| demand / f64::from(serving_shards + more) < options.up_threshold)
                .unwrap_or(available);
            let raises_count = more > 0 && count + more > decision.desired;
            if raises_count && number(Shard::active) >= count {
                let model = GroupModel { count_override: Some((count + more, String::new())), ..self.rule.clone() };
                decision = scaling::decide(&ScalingInput { model: &model, ..input });
                decision.why = format!("load burst with stress {stress:.3}");
            }
        }

        let desired = decision.desired;
        let why = &decision.why;
        let note = decision.change.as_ref().map(|change| {
            let reason = if desired > change.from { "ScaledUp" } else { "ScaledDown" };
            Note::normal(reason, format!("{why}: from {} to {desired}", change.from))
        });

        let mut stored = GroupStatus::default();
        scaling::write_state(&decision.state, &mut stored);
        let GroupStatus { grace_until, period, period_options, base, edge, .. } = stored;

        let is_at_limit = decision.change.is_none() && desired == options.max && stress >= options.up_threshold;
        let status = AutoscalingStatus {
            stress: (number(reports_load) > 0).then(|| format!("{stress:.2}")),
            grown_at: (note.is_some() && desired > count).then_some(now).or(scaled_up_at).map(|time| time.to_string()),
            reason: self.reason(&decision).to_owned(),
            why: Some(if is_at_limit {
                format!("load requires more than the maximum of {desired}")
            } else {
                why.clone()
            }),
            last_change: note
                .as_ref()
                .map(|note| format!("{now} {}", note.text))
                .or_else(|| before?.1.last_change.clone()),
            grace_until,
            period,
            period_options,
            base,
            edge,
        };

        let spares = usize::try_from(self.spares.min(decision.options.max - desired)).unwrap_or_default();
        ShardCountDecision { desired, spares, status, note }
    }

    #[allow(clippy::cast_precision_loss, reason = "participant counts are exact in f64")]
    fn demand(&self, shards: &[Shard]) -> f64 {
        let loads = || shards.iter().filter(|shard| reports_load(shard)).filter_map(|shard| shard.load);
        let share = |of: fn(Load) -> u64| {
            loads().map(|load| of(load) as f64).fold(0.0, |all, one| all + one) / of(self.capacity) as f64
        };
        share(|load| load.people).max(share(|load| load.conferences))
    }

    fn reason(&self, decision: &Decision) -> &'static str {
        let usual = self.rule.options;
        let current = decision.options;
        let is_scheduled_min = decision.desired == current.min && current.min != usual.min;
        let is_scheduled_max = decision.desired == current.max && current.max != usual.max;

        match decision.desired {
            _ if is_scheduled_min || is_scheduled_max => "schedule",
            _ if decision.state.base.is_some() || decision.state.ramp.is_some() => "schedule",
            desired if desired == current.min => "minimum",
            desired if desired == current.max => "maximum",
            _ => "load",
        }
    }
}

/// Returns whether the shard is working and reports its load. Participants of a failed shard are counted on the shard
/// where they reconnect.
fn reports_load(shard: &Shard) -> bool {
    shard.works() && shard.load.is_some()
}

fn restore_state((desired, status): (i32, &AutoscalingStatus)) -> scaling::ScalingState {
    let AutoscalingStatus { grace_until, period, period_options, base, edge, .. } = status.clone();
    scaling::read_state(&GroupStatus {
        desired,
        grace_until,
        period,
        period_options,
        base,
        edge,
        ..GroupStatus::default()
    })
}

#[cfg(test)]
mod tests;
