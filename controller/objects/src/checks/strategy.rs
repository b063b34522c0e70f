//! Validates the `strategy` field, which sets the number of bridges or Jigasi instances.

use controller_api::{BridgeStrategy, GroupKind, GroupSpec, ScalingSpec, StrategyType};
use controller_plan::scaling::GroupModel;

use super::{
    problems::Problems,
    scaling::{self, GroupSettings},
};
use crate::model::Strategy;

/// Validates the `strategy` of the component at `path` and applies its defaults.
pub(crate) fn resolve(path: &str, spec: Option<&BridgeStrategy>, problems: &mut Problems) -> Strategy {
    let spec = spec.cloned().unwrap_or_default();
    let replicas = spec.replicas.unwrap_or(1);
    let max = spec.max_replicas.filter(|max| *max > 0);

    problems.check(
        (0..=1000).contains(&replicas),
        &format!("{path}.strategy.replicas"),
        "must be a number from 0 to 1000",
    );
    if max.is_some_and(|max| max < replicas) {
        problems.add(
            format!("{path}.strategy.maxReplicas"),
            format!("must not be less than 'replicas'; set it to at least {replicas}, or remove it"),
        );
    }

    let strategy = match spec.kind.unwrap_or_default() {
        StrategyType::Static => Strategy::Static { replicas },
        StrategyType::Daemonset => Strategy::Daemonset,
        StrategyType::Autoscaled => {
            Strategy::Autoscaled { min: replicas, max: max.unwrap_or_else(|| default_max(replicas)) }
        }
    };

    if max.is_some() && !matches!(strategy, Strategy::Autoscaled { .. }) {
        problems.warn(format!("{path}.strategy.maxReplicas"), "has no effect without 'type: autoscaled'");
    }

    strategy
}

/// Returns the default for `maxReplicas`.
pub(crate) fn default_max(replicas: i32) -> i32 {
    replicas.max(1).saturating_mul(10)
}

pub(crate) fn group(
    path: &str,
    kind: GroupKind,
    strategy: Strategy,
    scaling: Option<&ScalingSpec>,
    groups: &[GroupSpec],
    problems: &mut Problems,
) -> GroupModel {
    let (min, max, autoscale) = match strategy {
        Strategy::Static { replicas } => (replicas, replicas, false),
        Strategy::Daemonset => (0, 0, false),
        Strategy::Autoscaled { min, max } => (min, max, true),
    };

    let component = GroupSettings { path, kind, min, max, spares: None, autoscale, scaling };
    scaling::group(&component, overrides(kind, groups), problems)
}

pub(crate) fn overrides(kind: GroupKind, groups: &[GroupSpec]) -> Option<&GroupSpec> {
    groups.iter().find(|group| group.kind == kind)
}
