//! Property tests of the scaling decision, over arbitrary specs, states and samples.

use std::time::Duration;

use controller_api::{GroupKind, GroupStatus, OptionsSpec, PeriodSpec, ScheduleSpec};
use jiff::{SignedDuration, Timestamp};
use proptest::{collection::vec, option, prelude::*};

use super::{
    Basis, Decision, GroupModel, Options, Sample, ScalingInput, ScalingState, Step, decision::decide_unguarded,
    read_state, testing::bridges, write_state,
};

fn now() -> Timestamp {
    "2026-11-23T12:00:00Z".parse().unwrap()
}

fn seconds(seconds: i64) -> Timestamp {
    now() + SignedDuration::from_secs(seconds)
}

/// Generates valid scaling options.
fn options() -> impl Strategy<Value = Options> {
    ((0..5, 0..8, 1..4, 1..4), (0.0..1.5, 0.0..1.5), (1_u64..90, 1_u32..5, 1_u32..5)).prop_map(
        |((min, more, up_quantity, down_quantity), (one, other), (period, up_periods, down_periods))| Options {
            min,
            max: min + more,
            up_quantity,
            down_quantity,
            up_threshold: one,
            down_threshold: other,
            period: Duration::from_secs(period),
            up_periods,
            down_periods,
        },
    )
}

fn basis() -> impl Strategy<Value = Basis> {
    prop_oneof![Just(Basis::Stress), Just(Basis::Availability)]
}

prop_compose! {
    fn group()(options in options(), basis in basis(), grace in 1_u64..600) -> GroupModel {
        GroupModel {
            kind: if basis == Basis::Stress { GroupKind::Jvb } else { GroupKind::Jibri },
            basis,
            options,
            grace: Duration::from_secs(grace),
            protected: Duration::ZERO,
            ..bridges()
        }
    }
}

prop_compose! {
    /// Generates a group with an optional schedule, spares and override.
    fn any_group()(
        model in group(), schedule in schedule(), spares in option::of(0..4),
        count_override in option::of((0..20, Just("two".to_owned()))),
    ) -> GroupModel {
        GroupModel { schedule, spares, count_override, ..model }
    }
}

/// Generates recent samples of up to ten instances. Values are multiples of 0.1, so that they often hit the thresholds.
fn samples() -> impl Strategy<Value = Vec<Sample>> {
    let value = (0..13).prop_map(|tenths| f64::from(tenths) / 10.0);
    vec((0..10, 0_i64..400, value), 0..200).prop_map(|list| {
        let sample = |(instance, age, value): (i32, i64, f64)| Sample {
            instance: instance.to_string(),
            at: seconds(-age),
            value,
        };
        list.into_iter().map(sample).collect()
    })
}

fn schedule() -> impl Strategy<Value = Option<ScheduleSpec>> {
    let number = || option::of(0..12);
    let period = (0..24, 0..24, number(), number(), number(), any::<bool>(), -1..2).prop_map(
        |(start_hour, end_hour, min_desired, max_desired, desired_count, inhibit_scale_down, priority)| PeriodSpec {
            name: format!("{start_hour} to {end_hour}"),
            day_of_week: (0..7).collect(),
            start_hour,
            end_hour,
            inhibit_scale_down,
            priority,
            scaling_options: OptionsSpec { min_desired, max_desired, desired_count, ..OptionsSpec::default() },
            ..PeriodSpec::default()
        },
    );
    let smooth = option::of((1..90).prop_map(|minutes| format!("{minutes}m").as_str().into()));
    option::of((vec(period, 0..4), smooth).prop_map(|(periods, smooth)| ScheduleSpec {
        enabled: true,
        smooth,
        periods,
        ..ScheduleSpec::default()
    }))
}

fn state() -> impl Strategy<Value = ScalingState> {
    let time = || (-2000_i64..2000).prop_map(seconds);
    (
        option::of(0..15),
        option::of(Just("one".to_owned())),
        option::of(time()),
        option::of(Just("some".to_owned())),
        option::of(0..15),
        option::of((0..15, time())),
    )
        .prop_map(|(desired, applied_override, grace_until, period, base, ramp)| ScalingState {
            period_options: None,
            desired,
            applied_override,
            grace_until,
            period,
            base,
            ramp,
        })
}

fn decide_with(
    model: &GroupModel,
    state: &ScalingState,
    count: i32,
    busy: i32,
    samples: &[Sample],
    now: Timestamp,
) -> Decision {
    decide_unguarded(&ScalingInput { model, step: Step::Fixed, state, count, busy, samples, now })
}

/// Returns a state in which only load can change the count: within bounds, and with no override, period or grace
/// period.
fn settled(model: &GroupModel, desired: i32) -> ScalingState {
    ScalingState { desired: Some(desired.clamp(model.options.min, model.options.max)), ..ScalingState::default() }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(1000) })]

    #[test]
    fn desired_count_stays_within_bounds(
        model in any_group(), state in state(), count in 0..15, busy in 0..15, samples in samples(),
    ) {
        let decision = decide_with(&model, &state, count, busy, &samples, now());
        prop_assert!(decision.options.min <= decision.desired && decision.desired <= decision.options.max, "{decision:?}");
        // Only a schedule can change the effective maximum, through a period's options or a ramp.
        if model.schedule.is_none() {
            prop_assert_eq!(decision.options.max, model.options.max);
        }
        if let Some(change) = &decision.change {
            prop_assert!(change.from != change.to && change.to == decision.desired);
        }
    }

    #[test]
    fn invalid_options_yield_a_bounded_count(
        mut model in group(),
        (min, max, up, down) in (-3..5, -3..5, any::<i32>(), any::<i32>()),
        thresholds in (any::<f64>(), any::<f64>()),
        (period, periods) in (any::<u64>(), any::<u32>()),
        grace in any::<u64>(),
        state in state(),
        count in any::<i32>(),
        busy in any::<i32>(),
        samples in samples(),
    ) {
        model.options = Options {
            min,
            max,
            up_quantity: up,
            down_quantity: down,
            up_threshold: thresholds.0,
            down_threshold: thresholds.1,
            period: Duration::from_secs(period),
            up_periods: periods,
            down_periods: periods,
        };
        model.grace = Duration::from_secs(grace);
        let decision = decide_with(&model, &state, count, busy, &samples, now());
        prop_assert!(decision.desired >= 0 && decision.desired <= 15.max(decision.options.max));
    }

    #[test]
    fn higher_load_never_lowers_the_desired_count(
        model in group(), desired in 0..12, samples in samples(), more in vec(0.0..0.5, 200), behind in 0..2,
    ) {
        let state = settled(&model, desired);
        let count = state.desired.unwrap() - behind;
        let busier: Vec<_> = samples
            .iter()
            .zip(&more)
            .map(|(sample, more)| Sample { value: sample.value + more, ..sample.clone() })
            .collect();
        let calm = decide_with(&model, &state, count, 0, &samples, now()).desired;
        let busy = decide_with(&model, &state, count, 0, &busier, now()).desired;
        match model.basis {
            Basis::Stress => prop_assert!(busy >= calm, "{calm} to {busy}"),
            // Higher availability means more idle instances.
            Basis::Availability => prop_assert!(busy <= calm, "{calm} to {busy}"),
        }
    }

    #[test]
    fn load_changes_nothing_during_the_grace_period(
        model in group(), desired in 0..12, samples in samples(), left in 1_i64..1000,
    ) {
        let state = ScalingState { grace_until: Some(seconds(left)), ..settled(&model, desired) };
        let count = state.desired.unwrap();
        let decision = decide_with(&model, &state, count, 0, &samples, now());
        prop_assert_eq!((decision.desired, decision.change, &decision.state), (count, None, &state));
    }

    #[test]
    fn reporting_outage_leaves_the_count_unchanged(model in group(), desired in 0..12, samples in samples(), silent in 2_i64..5) {
        // Remove the samples of at least two of the newest periods, because a single gap would be filled.
        let length = i64::try_from(model.options.period.as_secs()).unwrap();
        let samples: Vec<_> =
            samples.into_iter().filter(|sample| sample.at <= seconds(-length * silent)).collect();
        let state = settled(&model, desired);
        let count = state.desired.unwrap();
        prop_assert_eq!(decide_with(&model, &state, count, 0, &samples, now()).desired, count);
    }

    #[test]
    fn missing_reports_never_increase_a_scale_down(
        mut model in group(), desired in 1..10, level in 0.0..1.0, silent in 0_i32..10,
    ) {
        // Some instances do not report, and all others report the same value.
        model.basis = Basis::Stress;
        model.options.max = model.options.max.max(desired);
        let state = settled(&model, desired);
        let count = state.desired.unwrap();
        let report = |instances: i32| -> Vec<Sample> {
            let each = |instance: i32| (0..400).map(move |age| Sample {
                instance: instance.to_string(), at: seconds(-age), value: level,
            });
            (0..instances).flat_map(each).collect()
        };
        let all = decide_with(&model, &state, count, 0, &report(count), now()).desired;
        let some = decide_with(&model, &state, count, 0, &report((count - silent).max(0)), now()).desired;
        prop_assert!(some >= all.min(count), "{all} and {some} of {count}");
    }

    #[test]
    fn repeated_decisions_reach_a_fixed_point(
        model in any_group(), state in state(), count in 0..15, busy in 0..15, samples in samples(),
    ) {
        let mut state = state;
        // The first decision applies the schedule and the override, and the second applies the load.
        for _ in 0..2 {
            state = decide_with(&model, &state, count, busy, &samples, now()).state;
        }
        let third = decide_with(&model, &state, count, busy, &samples, now());
        prop_assert_eq!((&third.state, &third.change), (&state, &None));
        prop_assert!(third.notes.is_empty());
    }

    #[test]
    fn new_leader_makes_the_same_decision(
        mut model in group(), schedule in schedule(), state in state(), count in 0..15, samples in samples(),
    ) {
        model.schedule = schedule;
        let old = decide_with(&model, &state, count, 0, &samples, now());
        let mut status = GroupStatus::default();
        write_state(&old.state, &mut status);
        let later = seconds(30);
        prop_assert_eq!(
            decide_with(&model, &read_state(&status), count, 0, &samples, later),
            decide_with(&model, &old.state, count, 0, &samples, later)
        );
    }
}
