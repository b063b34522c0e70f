//! Builds the status conditions of resources.

mod readiness;

pub use controller_api::condition_types as kinds;
use controller_objects::model::Problem;
use controller_plan::{Note, recording::ALL_BUSY};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

pub(crate) use self::readiness::{Readiness, Rejection, new_stall};

/// Reason of the condition `BridgesAvailable` if a bridge has a host port other than `jvb.ports.udp`.
pub(crate) const ADDITIONAL_PORTS: &str = "AdditionalPorts";

/// Current value of a condition, without its timestamp and generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// Condition type.
    pub kind: &'static str,
    /// Condition status; `None` means `Unknown`.
    pub holds: Option<bool>,
    /// Machine-readable reason in CamelCase.
    pub reason: &'static str,
    /// Human-readable message.
    pub text: String,
}

impl Fact {
    /// Creates a condition value.
    #[must_use]
    pub fn new(
        kind: &'static str,
        holds: impl Into<Option<bool>>,
        reason: &'static str,
        text: impl Into<String>,
    ) -> Self {
        Self { kind, holds: holds.into(), reason, text: text.into() }
    }
}

/// Returns the `HasWarnings` condition for the spec's warnings, or `None` if there are none.
#[must_use]
pub fn warnings(found: &[Problem]) -> Option<Fact> {
    let text = found.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    (!found.is_empty()).then(|| Fact::new(kinds::WARNINGS, true, "SpecAccepted", text))
}

/// Converts condition values to Kubernetes conditions. A condition's `lastTransitionTime` changes when its status
/// changes, and when a new rollout, the wait for a recorder or an overload begins.
#[must_use]
pub fn conditions(old: &[Condition], facts: Vec<Fact>, generation: Option<i64>, now: Timestamp) -> Vec<Condition> {
    facts
        .into_iter()
        .map(|fact| {
            let status = match fact.holds {
                Some(true) => "True",
                Some(false) => "False",
                None => "Unknown",
            };

            let before = old.iter().find(|condition| condition.type_ == fact.kind && condition.status == status);
            let before = before.filter(|before| !starts_again(before, &fact, generation));

            Condition {
                type_: fact.kind.to_owned(),
                status: status.to_owned(),
                observed_generation: generation,
                last_transition_time: before.map_or(Time(now), |condition| condition.last_transition_time.clone()),
                reason: fact.reason.to_owned(),
                // The API server limits the length of a message.
                message: fact.text.chars().take(4096).collect(),
            }
        })
        .collect()
}

/// Returns whether a condition's time starts again although its status is unchanged.
fn starts_again(before: &Condition, fact: &Fact, generation: Option<i64>) -> bool {
    match fact.kind {
        // Each generation of the spec has its own rollout.
        kinds::RECONCILING => before.observed_generation != generation,
        // The time for which all recorders were busy is no part of the next one's time to start.
        kinds::RECORDERS => before.reason == ALL_BUSY && fact.reason != ALL_BUSY,
        // Other pods give way by the time for which the bridges have been overloaded.
        kinds::BRIDGES_LACK_CAPACITY => before.reason != fact.reason,
        _ => false,
    }
}

/// Returns an event for the spec's warnings if their text has changed, so that the same warnings are published only
/// once.
#[must_use]
pub(crate) fn new_warnings(old: &[Condition], now: &[Condition]) -> Option<Note> {
    let warning_text = |conditions: &[Condition]| {
        let condition = conditions.iter().find(|one| one.type_ == kinds::WARNINGS && one.status == "True");
        condition.map(|one| one.message.clone())
    };
    let text = warning_text(now).filter(|text| warning_text(old).as_ref() != Some(text))?;
    Some(Note::warning("SpecWarning", text))
}

/// Returns whether the condition of this type is true.
#[must_use]
pub fn holds(conditions: &[Condition], kind: &str) -> bool {
    conditions.iter().any(|condition| condition.type_ == kind && condition.status == "True")
}

/// Returns the condition of this type.
pub(crate) fn find<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == kind)
}

/// Returns the time at which the condition became true, if it is true.
pub(crate) fn true_since(conditions: &[Condition], kind: &str) -> Option<Timestamp> {
    let condition = find(conditions, kind)?;
    (condition.status == "True").then_some(condition.last_transition_time.0)
}

/// Returns the time at which the condition became false, if it is false.
#[must_use]
pub fn false_since(conditions: &[Condition], kind: &str) -> Option<Timestamp> {
    let condition = find(conditions, kind)?;
    (condition.status == "False").then_some(condition.last_transition_time.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transition_time_changes_only_with_status() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let fact = |holds, text: &str| vec![Fact::new(kinds::READY, holds, "Because", text)];
        let first = conditions(&[], fact(false, "a"), Some(1), at(10));
        let second = conditions(&first, fact(false, "b"), Some(2), at(20));
        assert_eq!(second[0].last_transition_time.0, at(10));
        assert_eq!((second[0].message.as_str(), second[0].observed_generation), ("b", Some(2)));
        assert_eq!(false_since(&second, kinds::READY), Some(at(10)));
        let third = conditions(&second, fact(true, "c"), Some(2), at(30));
        assert_eq!(third[0].last_transition_time.0, at(30));
        assert_eq!(false_since(&third, kinds::READY), None);
    }

    #[test]
    fn wait_for_a_recorder_starts_when_the_last_recording_ends() {
        let mut all = Vec::new();
        for (second, reason, since) in
            [(10, "AllBusy", 10), (20, "AllBusy", 10), (30, "NoneReady", 30), (40, "NoCapacity", 30)]
        {
            let fact = Fact::new(kinds::RECORDERS, false, reason, "");
            all = conditions(&all, vec![fact], None, Timestamp::from_second(second).unwrap());
            assert_eq!(all[0].last_transition_time.0.as_second(), since, "{reason}");
        }
    }

    #[test]
    fn warnings_condition_exists_only_with_warnings() {
        assert_eq!(warnings(&[]), None);
        let found = ["a", "b"].map(|path| Problem { path: path.to_owned(), advice: "leave it out".to_owned() });
        assert_eq!(warnings(&found).unwrap().text, "a: leave it out; b: leave it out");
    }

    #[test]
    fn warning_event_is_published_once() {
        let at = Timestamp::UNIX_EPOCH;
        let with = |advice: Option<&str>| {
            let found: Vec<_> = advice
                .iter()
                .map(|advice| Problem { path: "spec.image.tag".into(), advice: (*advice).into() })
                .collect();
            conditions(&[], warnings(&found).into_iter().collect(), Some(1), at)
        };
        let (none, old, other) = (with(None), with(Some("old")), with(Some("older")));
        assert_eq!(new_warnings(&none, &old), Some(Note::warning("SpecWarning", "spec.image.tag: old")));
        assert_eq!(new_warnings(&old, &old), None);
        assert_eq!(new_warnings(&old, &other), Some(Note::warning("SpecWarning", "spec.image.tag: older")));
        assert_eq!(new_warnings(&old, &none), None);
    }
}
