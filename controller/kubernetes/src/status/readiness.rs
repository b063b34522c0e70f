//! The conditions `Ready`, `Reconciling` and `Stalled`, which Helm and Flux read according to the kstatus conventions.

use std::time::Duration;

use controller_objects::validate::Invalid;
use controller_plan::{Note, elapsed};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{Fact, find, kinds};

/// Time after the start of a rollout before it can count as stalled. During this time, a failing pod may still belong
/// to the previous generation of the spec.
const STALL_DELAY: Duration = Duration::from_secs(60);

/// The reason why a spec is not accepted.
#[derive(Clone)]
pub(crate) struct Rejection {
    reason: &'static str,
    pub(crate) text: String,
}

impl Rejection {
    pub(crate) fn invalid(invalid: &Invalid) -> Self {
        Self { reason: "Invalid", text: invalid.to_string() }
    }

    pub(crate) fn malformed(error: &str) -> Self {
        Self { reason: "Malformed", text: format!("failed to parse the resource: {error}") }
    }

    pub(crate) fn waiting_for(&self) -> String {
        let what = if self.reason == "Invalid" { "a valid spec" } else { "a spec that can be parsed" };
        format!("{what}: {}", self.text)
    }

    pub(crate) fn facts(&self) -> Vec<Fact> {
        vec![
            Fact::new(kinds::READY, false, self.reason, &self.text),
            Fact::new(kinds::STALLED, true, self.reason, &self.text),
        ]
    }
}

/// The obstacles to a resource's readiness: a rejected spec, or an unfinished rollout.
pub(crate) struct Readiness<'a> {
    pub(crate) rejection: Option<&'a Rejection>,
    /// What the rollout is waiting for.
    pub(crate) pending: Option<String>,
    /// Whether the rollout is unlikely to continue unless an operator intervenes.
    pub(crate) is_blocked: bool,
}

impl Readiness<'_> {
    /// Returns those of `Ready`, `Reconciling` and `Stalled` that apply, followed by `others`. `others` must contain
    /// `Available`. `Ready` is derived from it, unless the proxies report a critical problem or the route fails.
    pub(crate) fn conditions(
        &self,
        old: &[Condition],
        others: Vec<Fact>,
        generation: Option<i64>,
        now: Timestamp,
    ) -> Vec<Condition> {
        let available = others.iter().filter(|fact| fact.kind == kinds::AVAILABLE);
        let findings = others
            .iter()
            .filter(|fact| [kinds::PROXY_CHECKS, kinds::ROUTE].contains(&fact.kind) && fact.holds == Some(false));
        let worst = available.chain(findings).min_by_key(|fact| fact.holds);
        let ready = worst.into_iter().map(|fact| Fact { kind: kinds::READY, ..fact.clone() });

        let mut facts: Vec<_> = match (self.rejection, &self.pending) {
            (Some(rejection), _) => rejection.facts(),
            (None, None) => ready.collect(),
            (None, Some(pending)) => {
                let current = |kind| find(old, kind).filter(|condition| condition.observed_generation == generation);
                let is_overdue = current(kinds::STALLED).is_some_and(|stalled| stalled.reason == "RolloutStuck")
                    || current(kinds::RECONCILING)
                        .is_some_and(|since| elapsed(since.last_transition_time.0, now) >= STALL_DELAY);
                let (kind, reason) = if self.is_blocked && is_overdue {
                    (kinds::STALLED, "RolloutStuck")
                } else {
                    (kinds::RECONCILING, "RollingOut")
                };

                let text = format!("Waiting for {pending}.");
                let ready = ready.map(|fact| {
                    if fact.holds == Some(true) { Fact::new(kinds::READY, false, reason, &text) } else { fact }
                });
                ready.chain([Fact::new(kind, true, reason, &text)]).collect()
            }
        };

        facts.extend(others);
        super::conditions(old, facts, generation, now)
    }
}

/// Returns an event if the resource has just stalled.
pub(crate) fn new_stall(old: &[Condition], new: &[Condition]) -> Option<Note> {
    let stalled = find(new, kinds::STALLED)?;
    let is_known = find(old, kinds::STALLED)
        .is_some_and(|old| (&old.reason, old.observed_generation) == (&stalled.reason, stalled.observed_generation));
    let reason = ["Invalid", "Malformed", "RolloutStuck"].into_iter().find(|reason| *reason == stalled.reason)?;
    (!is_known).then(|| Note::warning(reason, &stalled.message))
}
