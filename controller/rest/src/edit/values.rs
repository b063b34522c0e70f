//! Limits and conversions that the edits of a group and of its schedule share.

use controller_api::{GroupSpec, ScalingSpec};
use jiff::Timestamp;
use serde_json::{Map, Value};

/// Fields of `scalingOptions` that have an effect. All other fields are only stored, in the group's `kept` field.
pub(super) const SCALING_OPTION_FIELDS: [&str; 10] = [
    "minDesired",
    "maxDesired",
    "desiredCount",
    "scaleUpQuantity",
    "scaleDownQuantity",
    "scaleUpThreshold",
    "scaleDownThreshold",
    "scalePeriod",
    "scaleUpPeriodsCount",
    "scaleDownPeriodsCount",
];
/// Range of instance counts that the CRD accepts.
pub(super) const COUNT_RANGE: std::ops::RangeInclusive<i64> = 0..=1000;
pub(super) const PERIODS_COUNT_RANGE: std::ops::RangeInclusive<i64> = 1..=100;
pub(super) const PERIOD_SECS_RANGE: std::ops::RangeInclusive<i64> = 1..=86_400;

/// Formats the time `now + span` as RFC 3339, in whole seconds.
pub(super) fn deadline_text(now: Timestamp, span: std::time::Duration) -> String {
    format!("{:.0}", now.checked_add(span).unwrap_or(now))
}

pub(super) fn kept(own: &mut GroupSpec) -> &mut Map<String, Value> {
    let kept = own.kept.get_or_insert_with(|| Value::Object(Map::new()));
    if !kept.is_object() {
        *kept = Value::Object(Map::new());
    }
    match kept {
        Value::Object(map) => map,
        _ => unreachable!("kept was just set to an object"),
    }
}

/// Removes empty `scaling` and `kept` fields.
pub(super) fn remove_empty_fields(own: &mut GroupSpec) {
    if own.scaling == Some(ScalingSpec::default()) {
        own.scaling = None;
    }
    if own.kept.as_ref().is_some_and(|kept| kept.as_object().is_some_and(Map::is_empty)) {
        own.kept = None;
    }
}
