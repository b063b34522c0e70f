//! Validates `spec.autoscaling`, which scales the number of shards with load.

use controller_api::{AutoscalingSpec, GroupKind};
use controller_plan::demand::{Autoscaling, Load};

use crate::checks::{
    problems::Problems,
    scaling::{self, GroupSettings},
};

const PATH: &str = "spec.autoscaling";
/// Default capacity of a shard, from the measurements of Prosody in `controller/plan/README.md`.
const DEFAULT_CAPACITY: Load = Load { people: 1000, conferences: 500 };

pub(super) fn autoscaling(spec: &AutoscalingSpec, problems: &mut Problems) -> Autoscaling {
    let min = spec.min_shards.unwrap_or(1);
    let max = spec.max_shards;
    let spares = spec.spare_shards.unwrap_or(0);

    let mut scaling = spec.scaling.clone().unwrap_or_default();
    let up = *scaling.scale_up_threshold.get_or_insert(1.0);
    // The default scale-down threshold is high, so that scale-down depends mainly on whether the remaining shards can
    // carry the load.
    scaling.scale_down_threshold.get_or_insert(0.9 * up);

    problems.check(
        up > 0.0,
        &format!("{PATH}.scaling.scaleUpThreshold"),
        "must be greater than 0; 1 corresponds to the capacity of a shard",
    );
    for (is_set, field) in [
        (scaling.protected_time.is_some(), "protectedTime"),
        (scaling.enable_launch.is_some(), "enableLaunch"),
        (scaling.enable_reconfiguration.is_some(), "enableReconfiguration"),
    ] {
        problems.check(!is_set, &format!("{PATH}.scaling.{field}"), "does not apply to shards; remove it");
    }

    for period in scaling.scheduled_scaling.iter().flat_map(|schedule| &schedule.periods) {
        let options = &period.scaling_options;
        let numbers = [options.min_desired, options.max_desired, options.desired_count];
        problems.check(
            numbers.iter().flatten().all(|number| (1..=max).contains(number)),
            &format!("{PATH}.scaling.scheduledScaling.periods"),
            &format!(
                "the counts in period '{}' must be from 1 to {max}; change them or raise 'maxShards'",
                period.name
            ),
        );
    }

    let settings = GroupSettings {
        path: PATH,
        kind: GroupKind::Jvb,
        min,
        max,
        spares: None,
        autoscale: true,
        scaling: Some(&scaling),
    };

    let or = |configured: Option<i32>, default| configured.map_or(default, |number| number.unsigned_abs().into());
    Autoscaling {
        rule: scaling::group(&settings, None, problems),
        capacity: Load {
            people: or(spec.people_per_shard, DEFAULT_CAPACITY.people),
            conferences: or(spec.conferences_per_shard, DEFAULT_CAPACITY.conferences),
        },
        spares,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The simulation in `controller_plan::demand` has its own copy of these values.
    #[test]
    fn defaults_are_the_simulated_settings() {
        let spec = serde_json::from_value(json!({"maxShards": 20})).unwrap();
        let Autoscaling { rule, capacity, spares } = autoscaling(&spec, &mut Problems::default());
        let options = rule.options;
        assert_eq!((capacity.people, capacity.conferences, spares, options.min, options.max), (1000, 500, 0, 1, 20));
        assert_eq!((options.up_threshold, options.up_periods, options.up_quantity), (1.0, 2, 1));
        assert_eq!((options.down_threshold, options.down_periods, options.down_quantity), (0.9, 4, 1));
        assert_eq!((options.period.as_secs(), rule.grace.as_secs(), rule.autoscale), (60, 480, true));
    }
}
