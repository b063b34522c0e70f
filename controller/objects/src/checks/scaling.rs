//! Resolves the scaling settings of a group. The shard's overrides take precedence over the component's settings, which
//! take precedence over the defaults.

use std::time::Duration;

use controller_api::{BridgeSpec, GroupKind, GroupSpec, ScalingRule, ScalingSpec, ScheduleSpec, TimeText, parse_time};
use controller_plan::scaling::{Basis, GroupModel, Options, Step};
use jiff::Timestamp;

use super::problems::Problems;

const DEFAULT_UP_PERIODS: u32 = 2;
const DEFAULT_DOWN_PERIODS: u32 = 4;

/// The scaling settings of a component.
pub struct GroupSettings<'a> {
    /// Path of the component's settings: `spec.jvb`.
    pub path: &'a str,
    pub kind: GroupKind,
    pub min: i32,
    pub max: i32,
    /// Fixed number of idle recorders to keep.
    pub spares: Option<i32>,
    /// Whether the group scales with load, unless `enableAutoScale` is false.
    pub autoscale: bool,
    pub scaling: Option<&'a ScalingSpec>,
}

/// Returns the desired scaling behaviour of a group.
pub fn group(component: &GroupSettings<'_>, overrides: Option<&GroupSpec>, problems: &mut Problems) -> GroupModel {
    let empty = ScalingSpec::default();
    let base = component.scaling.unwrap_or(&empty);
    let shard_scaling = overrides.and_then(|group| group.scaling.as_ref()).unwrap_or(&empty);

    let basis = if component.kind.is_recorder() { Basis::Availability } else { Basis::Stress };
    // The thresholds for recorders are the defaults of jitsi-autoscaler. The scale-up threshold for bridges leaves
    // headroom, because Jicofo treats a stress of 0.8 as overload, and a new bridge takes a few minutes to start. The
    // scale-down threshold is low enough that the remaining bridges can take over the load of a removed one, even if
    // only two thirds of the group remain.
    let (up, down) = match basis {
        Basis::Stress => (0.6, 0.3),
        Basis::Availability => (1.0, 2.0),
    };

    let min = overrides.and_then(|group| group.min_desired).unwrap_or(component.min);
    let max = overrides.and_then(|group| group.max_desired).unwrap_or_else(|| component.max.max(min));
    problems.check(
        min <= max,
        &format!("{}.maxDesired", group_path(component.kind)),
        "must not be less than the minimum number of pods",
    );

    macro_rules! pick {
        ($field:ident) => {
            shard_scaling.$field.clone().or_else(|| base.$field.clone())
        };
    }
    let mut time = |configured: Option<TimeText>, field: &str, default: u64| match configured {
        None => Duration::from_secs(default),
        Some(text) => parse_time(&text).unwrap_or_else(|| {
            problems.add(
                format!("{}.scaling.{field}", component.path),
                "must be a duration from '1s' to '30d', such as '60s' or '8m'",
            );
            Duration::from_secs(default)
        }),
    };
    let period = time(pick!(scale_period), "scalePeriod", 60);
    let grace = time(pick!(grace_period), "gracePeriod", 480);
    let protected = time(pick!(protected_time), "protectedTime", 600);

    let count = |configured: Option<i32>, default: u32| {
        configured.and_then(|n| u32::try_from(n).ok()).unwrap_or(default).max(1)
    };
    let options = Options {
        min,
        max,
        up_quantity: pick!(scale_up_quantity).unwrap_or(1).max(0),
        down_quantity: pick!(scale_down_quantity).unwrap_or(1).max(0),
        up_threshold: pick!(scale_up_threshold).unwrap_or(up),
        down_threshold: pick!(scale_down_threshold).unwrap_or(down),
        period,
        up_periods: count(pick!(scale_up_periods_count), DEFAULT_UP_PERIODS),
        down_periods: count(pick!(scale_down_periods_count), DEFAULT_DOWN_PERIODS),
    };

    let ordered = match basis {
        Basis::Stress => options.down_threshold <= options.up_threshold,
        Basis::Availability => options.down_threshold >= options.up_threshold,
    };
    problems.check(
        ordered,
        &format!("{}.scaling.scaleDownThreshold", component.path),
        match basis {
            Basis::Stress => "must not be greater than scaleUpThreshold, or the group would keep scaling up and down",
            Basis::Availability => {
                "must not be less than scaleUpThreshold, or the group would keep scaling up and down"
            }
        },
    );

    // An override with thresholds or periods selects threshold-based scaling instead of a fixed number of spares.
    let by_periods = shard_scaling.scale_up_threshold.is_some()
        || shard_scaling.scale_down_threshold.is_some()
        || shard_scaling.scale_period.is_some()
        || shard_scaling.scale_up_periods_count.is_some()
        || shard_scaling.scale_down_periods_count.is_some();

    GroupModel {
        kind: component.kind,
        basis,
        options,
        spares: if by_periods { None } else { component.spares },
        autoscale: component.autoscale && pick!(enable_auto_scale).unwrap_or(true),
        launch: pick!(enable_launch).unwrap_or(true),
        scheduler: pick!(enable_scheduler).unwrap_or(true),
        reconfigure: pick!(enable_reconfiguration).unwrap_or(true),
        grace,
        protected,
        protect_launches_until: overrides
            .and_then(|group| group.protect_launches_until.as_deref())
            .and_then(|text| timestamp(text, component.kind, "protectLaunchesUntil", problems)),
        grace_until: overrides
            .and_then(|group| group.grace_period_until.as_deref())
            .and_then(|text| timestamp(text, component.kind, "gracePeriodUntil", problems)),
        count_override: overrides
            .and_then(|group| group.desired.as_ref())
            .map(|desired| (desired.count, desired.said_at.clone())),
        schedule: schedule(pick!(scheduled_scaling), component, problems),
    }
}

/// Returns the rule by which the bridges scale, and warns of settings that only the other rule has.
pub(crate) fn bridge_step(jvb: &BridgeSpec, group: &GroupModel, problems: &mut Problems) -> Step {
    if jvb.scaling_rule == Some(ScalingRule::FixedSteps) {
        return Step::Fixed;
    }

    macro_rules! sets_steps {
        ($options:expr) => {
            $options.scale_up_quantity.max($options.scale_down_quantity) > Some(0)
                || $options.scale_up_periods_count.or($options.scale_down_periods_count).is_some()
        };
    }
    let mut periods = group.schedule.iter().flat_map(|schedule| &schedule.periods);
    // An override counts only if it differs from the defaults, which a client of the REST API reads and writes back.
    let Options { up_quantity, down_quantity, up_periods, down_periods, .. } = group.options;
    let has_steps = jvb.scaling.as_ref().is_some_and(|scaling| sets_steps!(scaling))
        || periods.any(|period| sets_steps!(period.scaling_options))
        || up_quantity.max(down_quantity) > 1
        || (up_periods, down_periods) != (DEFAULT_UP_PERIODS, DEFAULT_DOWN_PERIODS);

    if has_steps && group.autoscale {
        problems.warn(
            "spec.jvb.scalingRule",
            "the bridges follow the load, so their scaling quantities and numbers of periods have no effect; set this \
             to 'fixedSteps', or remove those settings",
        );
    }
    Step::Proportional
}

fn group_path(kind: GroupKind) -> String {
    format!("spec.groups[{}]", kind.as_str())
}

fn timestamp(text: &str, kind: GroupKind, field: &str, problems: &mut Problems) -> Option<Timestamp> {
    let time = text.parse().ok();
    if time.is_none() {
        problems.add(
            format!("{}.{field}", group_path(kind)),
            format!("'{text}' is not an RFC 3339 timestamp; use the form '2026-11-21T18:30:00Z'"),
        );
    }
    time
}

/// Validates a schedule and returns it if it is enabled.
fn schedule(
    configured: Option<ScheduleSpec>,
    component: &GroupSettings<'_>,
    problems: &mut Problems,
) -> Option<ScheduleSpec> {
    let schedule = configured.filter(|schedule| schedule.enabled)?;
    let at = |field: &str| format!("{}.scaling.scheduledScaling.{field}", component.path);

    if let Some(zone) = &schedule.timezone
        && jiff::tz::TimeZone::get(zone).is_err()
    {
        problems.add(at("timezone"), format!("'{zone}' is not a known time zone; use a name such as 'Europe/Paris'"));
    }
    if let Some(smooth) = &schedule.smooth
        && parse_time(smooth).is_none()
    {
        problems.add(at("smooth"), "must be a duration from '1s' to '30d', such as '30m'");
    }

    let mut names = std::collections::BTreeSet::new();
    for period in &schedule.periods {
        if !names.insert(&period.name) {
            problems.add(at("periods"), format!("two periods are named '{}'; give each a unique name", period.name));
        }

        let options = &period.scaling_options;
        if let (Some(min), Some(max)) = (options.min_desired, options.max_desired)
            && min > max
        {
            problems.add(at("periods"), format!("minDesired is greater than maxDesired in period '{}'", period.name));
        }
    }

    Some(schedule)
}

#[cfg(test)]
mod tests {
    use controller_api::JitsiShard;
    use serde_json::{Value, json};

    use super::*;
    use crate::validate::{self, Defaults};

    #[test]
    fn thresholds_may_be_equal_but_not_reversed() {
        let is_rejected = |up, down| {
            let (path, kind) = ("spec.jvb", GroupKind::Jvb);
            let component = GroupSettings { path, kind, min: 1, max: 9, spares: None, autoscale: true, scaling: None };
            let scaling = ScalingSpec {
                scale_up_threshold: Some(up),
                scale_down_threshold: Some(down),
                ..ScalingSpec::default()
            };
            let mut problems = Problems::default();
            group(&component, Some(&GroupSpec { kind, scaling: Some(scaling), ..GroupSpec::default() }), &mut problems);
            problems.finish().is_err()
        };
        assert_eq!([is_rejected(0.5, 0.5), is_rejected(0.5, 0.6)], [false, true]);
    }

    #[test]
    fn only_the_named_rule_selects_fixed_steps_and_unused_settings_are_reported() {
        let resolve = |rule: Option<&str>, scaling: &Value, of_group: &Value| {
            let jvb = json!({"strategy": {"type": "autoscaled"}, "scalingRule": rule, "scaling": scaling});
            let spec = json!({"domain": "m.org", "jvb": jvb, "groups": [{"kind": "jvb", "scaling": of_group}]});
            let shard = JitsiShard::new("alone", serde_json::from_value(spec).unwrap());
            let model = validate::shard(&shard, &Defaults::default(), None).unwrap();
            (model.bridges.step, model.warnings.iter().any(|warning| warning.path == "spec.jvb.scalingRule"))
        };
        let schedule = |options| {
            let period =
                json!({"name": "a", "dayOfWeek": [1], "startHour": 8, "endHour": 9, "scalingOptions": options});
            json!({"scheduledScaling": {"enabled": true, "periods": [period]}})
        };
        let defaults = json!({"scaleUpQuantity": 1, "scaleUpPeriodsCount": 2, "scaleDownPeriodsCount": 4});

        // The settings, and whether they are reported in `jvb.scaling` and in `groups`.
        for (scaling, in_spec, in_group) in [
            (Value::Null, false, false),
            (json!({"gracePeriod": "8m", "scaleUpThreshold": 0.5}), false, false),
            (json!({"scaleDownQuantity": 0}), false, false),
            (schedule(json!({"minDesired": 3})), false, false),
            (defaults, true, false),
            (json!({"scaleDownQuantity": 2}), true, true),
            (json!({"scaleDownPeriodsCount": 9}), true, true),
            (schedule(json!({"scaleUpQuantity": 1})), true, true),
        ] {
            for rule in [None, Some("followLoad")] {
                assert_eq!(resolve(rule, &scaling, &Value::Null), (Step::Proportional, in_spec), "{scaling}");
                assert_eq!(resolve(rule, &Value::Null, &scaling), (Step::Proportional, in_group), "{scaling}");
            }
            assert_eq!(resolve(Some("fixedSteps"), &scaling, &scaling), (Step::Fixed, false), "{scaling}");
        }
    }

    fn recorders(shard_scaling: ScalingSpec) -> GroupModel {
        let component = GroupSettings {
            path: "spec.jibri",
            kind: GroupKind::Jibri,
            min: 2,
            max: 9,
            spares: Some(2),
            autoscale: true,
            scaling: None,
        };
        let overrides = GroupSpec { kind: GroupKind::Jibri, scaling: Some(shard_scaling), ..GroupSpec::default() };
        let mut problems = Problems::default();
        group(&component, Some(&overrides), &mut problems)
    }

    #[test]
    fn override_with_thresholds_or_periods_replaces_spares() {
        assert_eq!(recorders(ScalingSpec::default()).spares, Some(2));
        let flags_only =
            ScalingSpec { enable_launch: Some(false), scale_up_quantity: Some(2), ..ScalingSpec::default() };
        assert_eq!(recorders(flags_only).spares, Some(2), "flags and quantities do not replace spares");
        let model = recorders(ScalingSpec { scale_up_threshold: Some(1.5), ..ScalingSpec::default() });
        assert_eq!((model.spares, model.options.up_threshold, model.options.down_threshold), (None, 1.5, 2.0));
        let model = recorders(ScalingSpec { scale_period: Some("30s".into()), ..ScalingSpec::default() });
        assert_eq!((model.spares, model.options.period), (None, Duration::from_secs(30)));
    }
}
