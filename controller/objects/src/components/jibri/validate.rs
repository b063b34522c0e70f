//! Validates `spec.jibri` and `spec.sipJibri`.

use std::time::Duration;

use controller_api::{GroupKind, OptionsSpec, RecorderSpec, ScalingSpec};

use super::disk;
use crate::{
    checks::{
        dependency::{self, Dependency, UNSAFE_IN_QUOTES},
        input::{SpecInput, duration},
        pod::requests,
        problems::Problems,
        scaling::{self, GroupSettings},
        strategy::{default_max, overrides},
    },
    model::{BucketModel, RecordersModel},
};

/// Default time that a terminating recorder may take to finish. Jitsi's own shutdown script uses the same timeout.
const DEFAULT_RECORDING_DEADLINE: Duration = Duration::from_secs(6 * 3600);

pub(super) fn dependencies(path: &str, jibri: &RecorderSpec) -> Vec<Dependency> {
    let bucket = jibri.bucket.as_ref().map(|bucket| {
        dependency::secret(
            &format!("{path}.bucket.secret"),
            &bucket.secret.name,
            &["ACCESS_KEY", "SECRET_KEY"],
            UNSAFE_IN_QUOTES,
        )
    });

    let script = jibri
        .finalize_script
        .as_ref()
        .map(|script| dependency::config_map(&format!("{path}.finalizeScriptCM"), script, "finalize.sh"));

    bucket.into_iter().chain(script).collect()
}

pub(super) fn settings(
    kind: GroupKind,
    path: &str,
    jibri: &RecorderSpec,
    input: &SpecInput<'_>,
    problems: &mut Problems,
) -> RecordersModel {
    let replicas = jibri.replicas.unwrap_or(1);
    problems.check((0..=1000).contains(&replicas), &format!("{path}.replicas"), "must be a number from 0 to 1000");

    let max = jibri.max_replicas.filter(|max| *max > 0).unwrap_or_else(|| default_max(replicas));
    problems.check(
        max >= replicas,
        &format!("{path}.maxReplicas"),
        "must not be less than 'replicas'; increase or remove it",
    );

    let component = GroupSettings {
        path,
        kind,
        min: replicas,
        max,
        spares: jibri.scaling.as_ref().is_none_or(is_only_a_schedule).then_some(replicas),
        autoscale: true,
        scaling: jibri.scaling.as_ref(),
    };

    let pod = input.official_pod("jibri", path, Some(&jibri.pod), requests("1", "2Gi"), problems);
    RecordersModel {
        pod: if kind == GroupKind::Jibri { disk::with_default_request(pod) } else { pod },
        group: scaling::group(&component, overrides(kind, input.groups), problems),
        deadline: duration(
            jibri.recording_deadline.as_ref(),
            &format!("{path}.recordingDeadline"),
            DEFAULT_RECORDING_DEADLINE,
            problems,
        ),
        bucket: jibri.bucket.as_ref().map(|bucket| BucketModel {
            url: if bucket.host.contains("://") { bucket.host.clone() } else { format!("https://{}", bucket.host) },
            name: bucket.name.clone(),
            region: bucket.region.clone().unwrap_or_else(|| "us-east-1".to_owned()),
            secret: bucket.secret.name.clone(),
        }),
        finalize: jibri.finalize_script.as_ref().map(|cm| cm.name.clone()),
    }
}

/// Returns whether the settings schedule counts, and have no option of the rule with thresholds.
fn is_only_a_schedule(scaling: &ScalingSpec) -> bool {
    let Some(schedule) = &scaling.scheduled_scaling else { return false };
    let has_only_counts = schedule.periods.iter().all(|period| {
        let others =
            OptionsSpec { min_desired: None, max_desired: None, desired_count: None, ..period.scaling_options };
        others == OptionsSpec::default()
    });

    let others = ScalingSpec { scheduled_scaling: None, enable_scheduler: None, ..scaling.clone() };
    has_only_counts && others == ScalingSpec::default()
}
