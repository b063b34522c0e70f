//! Derives actions from the recorders' states.

use jiff::Timestamp;

use super::{Action, Busy, DeleteReason, Note, PodPhase, Recorder, RecorderState, Rules, Tally};
use crate::elapsed;

/// Maximum number of pods created in one reconcile. Later reconciles create the rest.
const MAX_CREATIONS_PER_RECONCILE: i32 = 20;

/// Returns the actions for one group. `prefix` is the prefix of its pod names, such as `meet-0-jibri`.
#[must_use]
pub fn plan(
    prefix: &str,
    recorders: &[Recorder],
    states: &[RecorderState],
    tally: Tally,
    rules: &Rules,
    now: Timestamp,
) -> Vec<Action> {
    let mut actions = Vec::new();
    let all = || recorders.iter().zip(states.iter().copied());

    for (recorder, state) in all() {
        let wanted = match state {
            RecorderState::Busy => Busy::Busy,
            RecorderState::Spare | RecorderState::Unhealthy => Busy::Idle,
            RecorderState::Crashed => Busy::Expired,
            RecorderState::Starting
            | RecorderState::Waiting
            | RecorderState::Unknown
            | RecorderState::Leaving
            | RecorderState::Over(_) => continue,
        };
        if recorder.label != Some(wanted) {
            actions.push(Action::Mark { name: recorder.name.clone(), uid: recorder.uid.clone(), busy: wanted });
        }
    }

    for (recorder, state) in all() {
        if let RecorderState::Over(why) = state {
            actions.extend(deletion_event(recorder, why).map(Action::Note));
            // A pod that is already terminating is deleted again only to shorten its grace period.
            if !recorder.deleting || recorder.has_long_grace || why == DeleteReason::NodeGone {
                actions.push(delete(recorder, why));
            }
        }
    }

    if tally.all_unresponsive {
        let text = format!(
            "None of the running recorders ({}) reports or responds. Scale-down is suspended, and ready pods count as \
             idle. Check the NetworkPolicies between them and the controller, and Jibri's external-api-host.",
            tally.unknown
        );
        actions.push(Action::Note(Note::warning("RecordersUnreachable", text)));
    }

    if rules.launch {
        scale(prefix, recorders, states, tally, rules, now, &mut actions);
    }
    actions
}

/// Returns the event for a recorder that has started recording.
#[must_use]
pub fn isolated_event(name: &str) -> Note {
    Note::normal("RecorderIsolated", format!("Recorder {name} is recording and is protected from deletion."))
}

/// Returns the event for a recorder that restarted while recording.
#[must_use]
pub fn crashed_event(name: &str) -> Note {
    let text = format!("Recorder {name} crashed while recording. Copy the recorded part, and then delete the pod.");
    Note::warning("RecordingLost", text)
}

/// Returns the event for a deletion. No event is published for a surplus or outdated recorder, or for a pod that is
/// already terminating.
#[must_use]
pub fn deletion_event(recorder: &Recorder, why: DeleteReason) -> Option<Note> {
    if recorder.deleting {
        return None;
    }

    let recorded = matches!(recorder.label, Some(Busy::Busy | Busy::Expired));
    let name = &recorder.name;
    let finished =
        || Note::normal("RecorderFinished", format!("Recorder {name} has ended its session and is deleted."));
    let unconfirmed = || {
        let advice = "Check that recorders can reach the controller's port 3000";
        Note::warning(
            "RecordingUnconfirmed",
            format!("Recorder {name} did not report whether its recording was stored. {advice}."),
        )
    };

    let note = match why {
        _ if recorder.outcome.is_some() => finished(),
        DeleteReason::Expired if recorder.reports_outcome => unconfirmed(),
        DeleteReason::Expired => finished(),
        DeleteReason::Ended if recorder.pod == PodPhase::Succeeded && recorded && recorder.reports_outcome => {
            unconfirmed()
        }
        DeleteReason::Ended if recorder.pod == PodPhase::Succeeded => {
            Note::normal("RecorderFinished", format!("Recorder {name} has exited and is deleted."))
        }
        DeleteReason::Ended if recorded => {
            Note::warning("RecordingLost", format!("Recorder {name} failed while recording."))
        }
        DeleteReason::Ended => Note::warning("RecorderFailed", format!("Recorder {name} failed and is deleted.")),
        DeleteReason::NodeGone if recorded => {
            Note::warning("RecordingLost", format!("Recorder {name} was recording on a node that is gone."))
        }
        DeleteReason::NodeGone => Note::warning("RecorderLost", format!("Recorder {name} was on a node that is gone.")),
        DeleteReason::NeverBegan => Note::warning(
            "RecorderStuck",
            format!(
                "Recorder {name} did not start a requested recording, which happens if a webhook subscriber refuses \
                 the connection. It is deleted."
            ),
        ),
        DeleteReason::Silent | DeleteReason::Stuck => Note::warning(
            "RecorderStuck",
            format!("Recorder {name} did not start or has stopped working. It is deleted."),
        ),
        DeleteReason::Surplus | DeleteReason::Outdated => return None,
    };
    Some(note)
}

fn delete(recorder: &Recorder, why: DeleteReason) -> Action {
    Action::Delete { name: recorder.name.clone(), uid: recorder.uid.clone(), why }
}

/// Creates missing recorders, and deletes surplus and outdated ones.
fn scale(
    prefix: &str,
    recorders: &[Recorder],
    states: &[RecorderState],
    tally: Tally,
    rules: &Rules,
    now: Timestamp,
    actions: &mut Vec<Action>,
) {
    let all = || recorders.iter().zip(states.iter().copied());
    let desired = rules.desired.min(rules.max).max(0);
    let count = tally.count();
    let old_spares: Vec<_> = all()
        .filter(|(recorder, state)| *state == RecorderState::Spare && !is_protected(recorder, now))
        .map(|(recorder, _)| recorder)
        .filter(|recorder| !recorder.current || recorder.cordoned)
        .collect();

    // While there are outdated spares, allow one extra recorder, so that each replacement starts before the outdated
    // spare is deleted.
    let replaces = !old_spares.is_empty() && !tally.all_unresponsive && desired > tally.busy + tally.unknown;
    let surge = i32::from(replaces);

    // Pods that hold a recording awaiting upload or collection must not block new recordings, so they do not count
    // towards the maximum. They still use node resources, so at most `max` of them are left out of the count.
    let pods = tally.pods - tally.waiting.min(rules.max);
    let missing = desired + surge - count;
    let free_slots = (rules.max - pods).max(0);

    let to_create = non_negative(missing.min(free_slots).min(MAX_CREATIONS_PER_RECONCILE));
    for name in free_names(prefix, recorders).take(to_create) {
        actions.push(Action::Create { name, protected_until: rules.protect_until });
    }

    // Delete outdated pods that have not started. They are of no use, and the new template may fix their startup.
    let outdated_starting = all()
        .filter(|(recorder, state)| *state == RecorderState::Starting && !recorder.current && !recorder.is_ready());
    let mut surplus = count - desired - surge;
    for (recorder, _) in outdated_starting {
        actions.push(delete(recorder, DeleteReason::Outdated));
        surplus -= 1;
    }

    if tally.all_unresponsive {
        return;
    }

    if replaces {
        // Delete an outdated spare once the extra recorder has started. If there is no capacity for both, delete the
        // spare first. The extra recorder need not be up to date, because the template may have changed again.
        // A leaving pod frees capacity by itself. It may be an extra recorder that has failed to start.
        let lacks_capacity = count == desired && free_slots == 0 && tally.leaving == 0;
        let can_delete = if count > desired { tally.starting == 0 } else { lacks_capacity };
        let first = old_spares.into_iter().min_by_key(|recorder| (!recorder.cordoned, recorder.created));
        if let Some(recorder) = first
            && can_delete
        {
            actions.push(delete(recorder, DeleteReason::Outdated));
        }
    }

    let mut victims: Vec<_> = all()
        .filter(|(recorder, state)| {
            matches!(state, RecorderState::Spare | RecorderState::Starting) && !is_protected(recorder, now)
        })
        .filter(|(recorder, _)| {
            !actions.iter().any(|done| matches!(done, Action::Delete { uid, .. } if *uid == recorder.uid))
        })
        .collect();

    // Delete starting pods first, then outdated pods, then pods on cordoned nodes, and then the newest pods.
    victims.sort_by_key(|(recorder, state)| {
        (
            *state == RecorderState::Spare,
            recorder.current,
            !recorder.cordoned,
            elapsed(recorder.created, now),
            recorder.name.clone(),
        )
    });

    for (recorder, _) in victims.into_iter().take(non_negative(surplus)) {
        actions.push(delete(recorder, DeleteReason::Surplus));
    }
}

fn non_negative(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}

fn is_protected(recorder: &Recorder, now: Timestamp) -> bool {
    recorder.protected_until.is_some_and(|until| now < until)
}

/// Returns the unused pod names, in ascending order from ordinal 0.
fn free_names<'a>(prefix: &'a str, recorders: &'a [Recorder]) -> impl Iterator<Item = String> + 'a {
    (0..)
        .map(move |number: u32| format!("{prefix}-{number}"))
        .filter(|name| recorders.iter().all(|recorder| recorder.name != *name))
}
