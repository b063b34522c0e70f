//! Unit tests for each rule. [`bridges`] parses a short notation for the input, and [`summarize`] formats the plan.

use std::time::Duration;

use controller_api::MoveEndpoints;
use jiff::{SignedDuration, Timestamp};

use super::{Action, Bridge, BridgeDrainState, Obstacle, Plan, PodPhase, Port, Rules, State, plan, reason};
use crate::{Note, report::Report};

mod choose;
mod create;
mod lifecycle;

/// Returns the timestamp of the given second of the test.
fn at(second: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * 365) + SignedDuration::from_secs(second)
}

pub(crate) fn rules(desired: i32, max: i32) -> Rules {
    Rules {
        prefix: "x-jvb".to_owned(),
        desired,
        max,
        launch: true,
        waits_for_calls: false,
        drain_deadline: Duration::from_secs(3600),
        stop_deadline: Duration::from_secs(300),
        move_endpoints: MoveEndpoints::Never,
        ports: None,
        awaits: None,
        protect_until: None,
    }
}

/// Returns a ready, up-to-date bridge that was created at second `number` and reports `participants` at `second`.
fn bridge(number: i64, second: i64, participants: u64) -> Bridge {
    let report = Report {
        at: Some(at(second)),
        endpoints: Some(participants),
        drain: Some(false),
        graceful_shutdown: Some(false),
        shutting_down: Some(false),
        ..Report::default()
    };
    Bridge {
        name: format!("x-jvb-{number}"),
        uid: format!("uid-{number}"),
        created: at(number),
        pod: PodPhase::Ready,
        served: true,
        current: true,
        report: Some(report),
        ..Bridge::default()
    }
}

/// Parses a list of bridges that report at `second`. For example, `8 2:3,drains@5` is bridge 0 with 8 participants, and
/// bridge 2 with 3 participants, draining since second 5. The ordinal defaults to the position in the list.
fn bridges(text: &str, second: i64) -> Vec<Bridge> {
    let one = |(position, text): (i64, &str)| {
        let mut attributes = text.split(',');
        let first = attributes.next().unwrap();
        let (number, participants) =
            first.split_once(':').map_or((position, first), |(n, participants)| (n.parse().unwrap(), participants));
        let mut one = bridge(number, second, participants.parse().unwrap());
        attributes.for_each(|attribute| apply_attribute(&mut one, attribute));
        one
    };
    (0..).zip(text.split_whitespace()).map(one).collect()
}

/// Applies one attribute to a bridge. `drains` and `stops` also set the report, so `disobeys` must come after them.
fn apply_attribute(bridge: &mut Bridge, attribute: &str) {
    let (attribute, number) = attribute.split_once('@').unwrap_or((attribute, "0"));
    let number = number.parse::<i64>().unwrap();
    let (then, port) = (at(number), |shared| Some(Port { number: i32::try_from(number).unwrap(), shared }));
    let has_report = bridge.report.is_some();
    let mut report = bridge.report.take().unwrap_or_default();
    let drain_state = &mut bridge.drain_state;
    match attribute {
        "silent" => return,
        // The bridge was never ready and never reported.
        "new" => return bridge.served = false,
        "reported" => report.at = Some(then),
        "vague" => report.endpoints = None,
        "drains" => {
            (drain_state.drain_since, report.drain) = (Some(then), Some(true));
            drain_state.reason.get_or_insert(reason::SCALE_DOWN.to_owned());
        }
        "stops" => (drain_state.shutdown_since, report.graceful_shutdown) = (Some(then), Some(true)),
        "exiting" => report.shutting_down = Some(true),
        // The shutdown was requested outside of the controller, so no drain state is recorded.
        "drained" => report.drain = Some(true),
        "stopped" => report.graceful_shutdown = Some(true),
        // The bridge has not received the drain or shutdown command.
        "disobeys" => (report.drain, report.graceful_shutdown) = (Some(false), Some(false)),
        // Like Jigasi, the instance has no drain mode.
        "gateway" => report.drain = None,
        "quiet" => drain_state.quiet_since = Some(then),
        "protected" => drain_state.protected_until = Some(then),
        "old" => bridge.current = false,
        "cordoned" => bridge.cordoned = true,
        "requested" => bridge.drain_requested = true,
        "deleting" => bridge.deleting = true,
        "lost" => bridge.lost = Some(then),
        "started" => bridge.started = Some(then),
        "unready" => bridge.pod = PodPhase::Starting(then),
        "crashing" => bridge.pod = PodPhase::Crashing(then),
        "pending" => bridge.pod = PodPhase::Pending,
        "nodeless" => bridge.pod = PodPhase::Unschedulable(then),
        "tainted" => bridge.obstacle = Obstacle::Nodes,
        "full" => bridge.obstacle = Obstacle::Resources,
        "taken" => bridge.obstacle = Obstacle::Port,
        "port" => bridge.port = port(false),
        "shared" => bridge.port = port(true),
        "tries" => bridge.attempt = u32::try_from(number).unwrap(),
        "made" => bridge.created = then,
        "failed" => bridge.pod = PodPhase::Failed,
        "ended" => bridge.pod = PodPhase::Succeeded,
        reason => drain_state.reason = Some(reason.to_owned()),
    }
    bridge.report = has_report.then_some(report);
}

fn plan_at(rules: &Rules, bridges: &[Bridge], second: i64) -> Plan {
    plan(rules, bridges, at(second))
}

/// Formats a plan's actions and warnings as one line.
fn summarize(plan: &Plan) -> String {
    let warned = |note: &Note| note.warning.then(|| format!("!{}", note.reason));
    let act = |action: &Action| {
        let number = action.name().unwrap_or_default().trim_start_matches("x-jvb-").to_owned();
        Some(match action {
            Action::Create { port, attempt, .. } => {
                let port = port.map(|port| format!(" at {}{}", port.number, if port.shared { " shared" } else { "" }));
                let attempt = (*attempt > 0).then(|| format!(" after {attempt} tries"));
                format!("create {number}{}{}", port.unwrap_or_default(), attempt.unwrap_or_default())
            }
            Action::StoreDrainState { drain_state, .. } => {
                let what = [
                    drain_state.drain_since.and(drain_state.reason.as_deref()),
                    drain_state.quiet_since.map(|_| "quiet"),
                    drain_state.shutdown_since.map(|_| "stop"),
                ];
                let what = what.into_iter().flatten().collect::<Vec<_>>().join("+");
                format!("remember {number} {what}").trim_end().to_owned()
            }
            Action::Drain { .. } => format!("drain {number}"),
            Action::Undrain { .. } => format!("undrain {number}"),
            Action::Move { .. } => format!("move {number}"),
            Action::Shutdown { .. } => format!("stop {number}"),
            Action::Delete { grace, .. } => format!("delete {number} {grace}"),
            Action::Note { note, .. } => return warned(note),
        })
    };
    let all: Vec<_> = plan.actions.iter().filter_map(act).chain(plan.ongoing_notes.iter().filter_map(warned)).collect();
    all.join(", ")
}

/// Checks cases of the form (desired, max, second, bridges, expected summary).
#[track_caller]
fn check(cases: &[(i32, i32, i64, &str, &str)]) {
    check_with(rules, cases);
}

#[track_caller]
fn check_with(rules: impl Fn(i32, i32) -> Rules, cases: &[(i32, i32, i64, &str, &str)]) {
    let mut failures = String::new();
    for &(desired, max, second, text, expected) in cases {
        let summary = summarize(&plan_at(&rules(desired, max), &bridges(text, second), second));
        if summary != expected {
            failures += &format!("\n{desired} of {max} at {second}: {text}\n  {summary}\n  expected {expected}");
        }
    }
    assert!(failures.is_empty(), "{failures}");
}

fn notes(plan: &Plan) -> Vec<&Note> {
    let notes = plan.actions.iter();
    notes.filter_map(|action| if let Action::Note { note, .. } = action { Some(note) } else { None }).collect()
}

fn written_drain_state<'a>(plan: &'a Plan, name: &str) -> &'a BridgeDrainState {
    let found = plan.actions.iter().find_map(|action| match action {
        Action::StoreDrainState { name: of, drain_state, .. } if of == name => Some(drain_state),
        _ => None,
    });
    found.expect("the plan writes the drain state")
}

#[test]
fn each_pod_is_counted_in_one_state() {
    let text = "9 0,pending,new 3,drains 4,deleting 0,unready@-900 2,lost,silent 0,drains,ended";
    let plan = plan_at(&rules(2, 9), &bridges(text, 0), 0);
    let counts = plan.counts;
    assert_eq!((counts.active, counts.starting, counts.draining, counts.stopping), (1, 1, 1, 1));
    assert_eq!((counts.stuck, counts.lost, counts.ended), (1, 1, 1));
    assert_eq!((counts.counted(), counts.living()), (2, 5));
    assert_eq!(plan.states["x-jvb-5"], State::Lost);
    assert_eq!(super::counts(&bridges(text, 0), at(0)), counts);
}

#[test]
fn status_lists_what_the_group_is_waiting_for() {
    let plan = plan_at(&rules(2, 3), &bridges("9 0", 10), 10);
    assert_eq!((summarize(&plan), &plan.waiting), (String::new(), &vec![]), "the group is in its desired state");
    let mut all = bridges("5 5,reported@-500 0,nodeless@40,new 7,drains@40 150", 100);
    all[0].report.as_mut().unwrap().healthy = Some(false);
    let plan = plan_at(&rules(4, 9), &all, 100);
    assert_eq!(
        plan.waiting,
        [
            "1 pod unschedulable since 1971-01-01T00:00:40Z",
            "x-jvb-1 is ready but not reporting",
            "x-jvb-0 reported an unhealthy status",
            "x-jvb-4 reported participants but no stress",
            "1 draining or stopping with 7 participants, until 1971-01-01T01:00:40Z at the latest",
        ]
    );
    assert_eq!(plan_at(&rules(4, 9), &all, 101).waiting, plan.waiting, "the status has no running clock");
    // Unresponsive and unhealthy bridges are not drained. A drain is cancelled only if the bridge is needed.
    assert_eq!(summarize(&plan), "");
}
