//! Status messages that describe what a group of bridges is waiting for.
//!
//! They give times instead of durations, because a message that changes every second would be written every second.

use jiff::Timestamp;

use super::{BridgeStatus, Obstacle, PodPhase, Rules, State, choose::GroupDecision, state::MAX_REPORT_AGE};
use crate::{count, elapsed};

/// Maximum number of pod names in one message. Further pods are only counted.
const MAX_NAMES: usize = 3;
/// Number of participants who cannot be on a bridge without causing any stress.
const NOTICEABLE_PARTICIPANTS: u64 = 25;

/// Returns all status messages, most important first.
pub(super) fn waiting(
    rules: &Rules,
    statuses: &[BridgeStatus<'_>],
    choice: &GroupDecision,
    now: Timestamp,
) -> Vec<String> {
    let mut messages = choice.waiting.clone();

    let unschedulable: Vec<_> = statuses
        .iter()
        .filter_map(|status| match status.bridge.pod {
            PodPhase::Unschedulable(since) => Some(since),
            _ => None,
        })
        .collect();
    if let Some(since) = unschedulable.iter().min() {
        let port = statuses.iter().find_map(|status| {
            let port_conflict =
                status.bridge.obstacle == Obstacle::Port && matches!(status.bridge.pod, PodPhase::Unschedulable(_));
            status.bridge.port.filter(|_| port_conflict).map(|port| port.number)
        });
        let why = port.map(|port| format!(": port {port} is in use")).unwrap_or_default();
        messages.push(format!("{} unschedulable since {since:.0}{why}", count(unschedulable.len() as u64, "pod")));
    }

    messages.extend(choice.ongoing_notes.iter().map(|note| note.text.clone()));
    let crashing = names(statuses, |status| matches!(status.bridge.pod, PodPhase::Crashing(_)));
    messages.extend(crashing.map(|names| format!("{names} in a crash loop")));
    let stuck = names(statuses, |status| status.state == State::Stuck);
    messages.extend(stuck.map(|names| format!("{names} not ready for too long")));
    let lost = names(statuses, |status| status.state == State::Lost);
    messages.extend(lost.map(|names| format!("the node of {names} is gone")));

    if messages.is_empty() && choice.ready == 0 && rules.desired > 0 {
        messages.push("no pod is ready yet".to_owned());
    }

    let unresponsive = names(statuses, |status| {
        status.state == State::Active && status.fresh.is_none() && elapsed(status.bridge.created, now) > MAX_REPORT_AGE
    });
    messages.extend(unresponsive.map(|names| format!("{names} is ready but not reporting")));
    let unhealthy = names(statuses, |status| status.fresh.is_some_and(|report| report.healthy == Some(false)));
    messages.extend(unhealthy.map(|names| format!("{names} reported an unhealthy status")));

    let unmeasured = names(statuses, |status| {
        let has_no_stress = status.fresh.is_some_and(|report| report.stress.is_none_or(|stress| stress == 0.0));
        has_no_stress && status.participants() >= Some(NOTICEABLE_PARTICIPANTS)
    });
    messages.extend(unmeasured.map(|names| format!("{names} reported participants but no stress")));

    messages.extend(describe_draining(rules, statuses));
    messages
}

/// Describes the draining and stopping bridges: their number, their participants and the last deadline.
fn describe_draining(rules: &Rules, statuses: &[BridgeStatus<'_>]) -> Option<String> {
    let leaving: Vec<_> =
        statuses.iter().filter(|status| matches!(status.state, State::Draining | State::Stopping)).collect();
    let known: u64 = leaving.iter().filter_map(|status| status.participants()).sum();
    let unknown = leaving.iter().filter(|status| status.participants().is_none()).count();
    let deadline = leaving
        .iter()
        .filter_map(|status| status.bridge.drain_state.drain_since?.checked_add(rules.deadline_of(status.bridge)).ok())
        .max();

    let number = u64::try_from(leaving.len()).ok().filter(|number| *number > 0)?;
    let mut text = format!("{number} draining or stopping with {}", count(known, "participant"));
    if unknown > 0 {
        text += &format!(", {unknown} with an unknown participant count");
    }
    if leaving.iter().any(|status| rules.waits_for(status)) {
        text += ", until they have left or been moved";
    } else if let Some(deadline) = deadline {
        text += &format!(", until {deadline:.0} at the latest");
    }
    Some(text)
}

fn names(statuses: &[BridgeStatus<'_>], predicate: impl Fn(&BridgeStatus<'_>) -> bool) -> Option<String> {
    let names: Vec<&str> =
        statuses.iter().filter(|status| predicate(status)).map(|status| status.bridge.name.as_str()).collect();
    let more = names.len().saturating_sub(MAX_NAMES);
    let named = names.iter().take(MAX_NAMES).copied().collect::<Vec<_>>().join(", ");

    match (names.is_empty(), more) {
        (true, _) => None,
        (false, 0) => Some(named),
        (false, more) => Some(format!("{named} and {more} more")),
    }
}
