//! Reads and writes a group's scaling state in the shard's status.
//!
//! Invalid timestamps are treated as absent. At worst a grace period or a ramp then ends early, which drops no calls.

use controller_api::GroupStatus;
use jiff::Timestamp;

use super::ScalingState;

/// Reads the scaling state from a status. For a group without a status, use [`ScalingState::default`].
#[must_use]
pub fn read_state(status: &GroupStatus) -> ScalingState {
    ScalingState {
        desired: Some(status.desired),
        applied_override: status.heard.clone(),
        grace_until: status.grace_until.as_deref().and_then(|text| text.parse().ok()),
        period: status.period.clone(),
        period_options: status.period_options.clone(),
        base: status.base,
        ramp: status.edge.as_deref().and_then(parse_ramp),
    }
}

/// Writes the scaling state into a status, and leaves its other fields unchanged.
pub fn write_state(state: &ScalingState, status: &mut GroupStatus) {
    status.desired = state.desired.unwrap_or_default();
    status.heard.clone_from(&state.applied_override);
    status.grace_until = state.grace_until.map(|time| time.to_string());
    status.period.clone_from(&state.period);
    status.period_options.clone_from(&state.period_options);
    status.base = state.base;
    status.edge = state.ramp.map(|(from, since)| format!("{from} {since}"));
}

/// Parses a ramp's starting count and time, such as `5 2026-11-21T08:00:00Z`.
fn parse_ramp(text: &str) -> Option<(i32, Timestamp)> {
    let (from, since) = text.split_once(' ')?;
    Some((from.parse().ok()?, since.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use controller_api::GroupKind;

    use super::*;

    fn full() -> ScalingState {
        ScalingState {
            desired: Some(4),
            applied_override: Some("2026-11-21T08:00:00.123Z".to_owned()),
            grace_until: Some("2026-11-21T08:08:00Z".parse().unwrap()),
            period: Some("work day".to_owned()),
            period_options: Some(r#"{"minDesired":2}"#.to_owned()),
            base: Some(2),
            ramp: Some((5, "2026-11-21T08:00:00.5Z".parse().unwrap())),
        }
    }

    #[test]
    fn state_round_trips_through_the_status() {
        for state in [full(), ScalingState { desired: Some(0), ..ScalingState::default() }] {
            let mut status = GroupStatus { kind: GroupKind::Jibri, count: 7, ready: 3, ..GroupStatus::default() };
            write_state(&state, &mut status);
            assert_eq!(read_state(&status), state);
            assert_eq!((status.kind, status.count, status.ready), (GroupKind::Jibri, 7, 3));
        }
    }

    #[test]
    fn unset_fields_are_cleared_in_the_status() {
        let mut status = GroupStatus::default();
        write_state(&full(), &mut status);
        assert_eq!(status.edge.as_deref(), Some("5 2026-11-21T08:00:00.5Z"));
        write_state(&ScalingState { desired: Some(1), ..ScalingState::default() }, &mut status);
        assert_eq!(status, GroupStatus { desired: 1, ..GroupStatus::default() });
    }

    #[test]
    fn invalid_values_are_ignored() {
        for edge in ["", "5", "x 2026-11-21T08:00:00Z", "5 soon", "5  2026-11-21T08:00:00Z"] {
            let status = GroupStatus {
                edge: Some(edge.to_owned()),
                grace_until: Some("soon".to_owned()),
                desired: 3,
                ..GroupStatus::default()
            };
            assert_eq!(read_state(&status), ScalingState { desired: Some(3), ..ScalingState::default() }, "{edge:?}");
        }
    }
}
