//! Converts a pod into the planner's [`Bridge`], and computes the labels and annotations that publish its state.

use std::{collections::BTreeMap, time::Duration};

use controller_api::{
    ATTEMPT, BALANCER, DRAIN_REASON, DRAIN_REQUESTED, DRAIN_SINCE, FIRST_PORT, PROTECTED_LABEL, PROTECTED_UNTIL,
    QUIET_SINCE, REPORT, SERVES, SHARED_PORT, SHUTDOWN_SINCE, STATE_LABEL, TEMPLATE_REVISION,
};
use controller_objects::build::BalancerAddress;
use controller_plan::{
    bridges::{Bridge, BridgeDrainState, Obstacle, PodPhase, Port, Ports, State, reason},
    cordon::{node_deadline, time_to_drain},
    elapsed,
    report::Report,
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Map, Value, json};

use super::create::lacks_default_disk_space;
use crate::{observe::PodView, reconcile::nodes::NodeState};

/// Annotation that tells cluster autoscalers whether they may evict the pod.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
/// Time that is reserved for moving the participants off a terminating bridge. The move starts this long before the
/// pod's termination grace period ends.
const MOVE_TIME: Duration = Duration::from_secs(30);

/// Desired state that a pod is compared with to determine whether the pod is outdated.
pub(super) struct Desired<'a> {
    pub(super) revision: &'a str,
    pub(super) serves: &'a [String],
    /// Range of host ports that bridges may use.
    pub(super) ports: Option<Ports>,
    pub(super) balancer: &'a BalancerAddress,
    pub(super) node_drain_deadline: Option<Duration>,
    /// Whether pods are compared with this state at all. It is false while new pods could not match the state either,
    /// because the shared environment is outdated or the load balancer has no address. No pod counts as outdated then.
    pub(super) settled: bool,
}

/// Returns the phase of a bridge or Jigasi pod. Unlike a recorder, such a pod counts as starting only once it is
/// running, and its readiness comes from the `Ready` condition.
fn bridge_phase(pod: PodView<'_>, created: Timestamp) -> PodPhase {
    let since = |kind: &str| pod.condition_changed_at(kind).unwrap_or(created);
    match pod.phase() {
        "Succeeded" => PodPhase::Succeeded,
        "Failed" => PodPhase::Failed,
        "Pending" if pod.is_unschedulable() => PodPhase::Unschedulable(since("PodScheduled")),
        "Pending" => PodPhase::Pending,
        _ if pod.is_ready() => PodPhase::Ready,
        // Check the main container only: a bridge can have participants while a user's sidecar container is crashing.
        _ if pod.is_main_crash_looping() => PodPhase::Crashing(since("Ready")),
        _ => PodPhase::Starting(since("Ready")),
    }
}

/// Classifies why a pod is unschedulable, from the scheduler's message.
fn obstacle(message: &str) -> Obstacle {
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
    if has(&["free ports"]) {
        Obstacle::Port
    } else if message.is_empty() || has(&["Insufficient", "Too many pods", "anti-affinity", "topology spread"]) {
        Obstacle::Resources
    } else {
        Obstacle::Nodes
    }
}

/// Returns the time for which a bridge on a cordoned node may drain, if that time is limited.
fn drain_time(pod: PodView<'_>, node: NodeState, configured: Option<Duration>) -> Option<Duration> {
    let announced = node.cordoned_since?;
    let started = pod.parsed_annotation(DRAIN_SINCE).unwrap_or(announced);

    // `announced` is the time at which this process first saw the node cordoned, which is too late after a change of
    // leader. If the cordon caused the drain, the node was cordoned no later than the drain started.
    let is_cause = pod.annotation(DRAIN_REASON).is_none_or(|why| why == reason::CORDONED);
    let announced = if is_cause { announced.min(started) } else { announced };

    let of_node = node_deadline(node.interrupted, configured).map(|time| time_to_drain(time, announced, started));
    // A terminating pod is killed at its deletion timestamp, so the drain must end before then. Karpenter shortens the
    // pod's grace period to the time that the node has left.
    let killed_at = pod.0.metadata.deletion_timestamp.as_ref();
    let of_pod = killed_at.map(|killed_at| elapsed(started, killed_at.0).saturating_sub(MOVE_TIME));

    of_node.into_iter().chain(of_pod).min()
}

/// Builds the planner's view of a pod from the pod, its node and its latest poll response.
pub(super) fn bridge(
    pod: &Pod,
    polled_report: Option<Report>,
    desired: &Desired<'_>,
    nodes: &BTreeMap<String, NodeState>,
) -> Bridge {
    let view = PodView(pod);
    let created = view.created_at().unwrap_or_default();
    let pod_phase = bridge_phase(view, created);
    let node = view.node_name().map(str::to_owned);
    let node_state = node.as_ref().and_then(|node| nodes.get(node)).copied().unwrap_or_default();
    let written = view.report();

    let serves: Vec<&str> = view.annotation(SERVES).unwrap_or_default().split(',').collect();
    let revision_current = view.annotation(TEMPLATE_REVISION) == Some(desired.revision)
        && desired.serves.iter().all(|shard| serves.contains(&shard.as_str()));

    // A bridge is outdated if clients cannot reach it: its port is outside the range that firewalls allow, or it
    // advertises an old address.
    let taken = view.media_host_port();
    let port_in_range =
        desired.ports.is_none_or(|range| taken.is_none_or(|port| (range.first..=range.last).contains(&port)));

    let advertised = view.annotation(BALANCER).unwrap_or_default();
    // Compare IP addresses, because a load balancer's addresses can change while its host name stays the same.
    let addresses = &desired.balancer.addresses;
    let address_current =
        addresses.is_empty() || advertised.split(',').any(|one| addresses.iter().any(|address| address == one));

    let is_current = !desired.settled || (revision_current && port_in_range && address_current);

    let state_label = view.label(STATE_LABEL);
    let has_served = pod_phase == PodPhase::Ready
        || polled_report.is_some()
        || written.is_some()
        || matches!(state_label, Some("active" | "draining" | "stopping"));

    Bridge {
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        created,
        attempt: view.parsed_annotation(ATTEMPT).unwrap_or_default(),
        started: view.main_started_at(),
        served: has_served,
        pod: pod_phase,
        obstacle: obstacle(view.scheduler_message()),
        deleting: view.is_deleting(),
        current: is_current && !lacks_default_disk_space(pod),
        cordoned: node_state.cordoned,
        node_deadline: drain_time(view, node_state, desired.node_drain_deadline),
        lost: if node_state.gone { Some(created) } else { node_state.unreachable_since },
        node,
        // Ignore the pod's host port if it was allocated from a port range other than the one that is now configured.
        port: taken
            .filter(|_| {
                let first = view.parsed_annotation(FIRST_PORT);
                first.is_none() || first == desired.ports.map(|ports| ports.first)
            })
            .map(|number| Port { number, shared: view.annotation(SHARED_PORT) == Some("true") }),
        drain_state: BridgeDrainState {
            drain_since: view.parsed_annotation(DRAIN_SINCE),
            reason: view.annotation(DRAIN_REASON).map(str::to_owned),
            quiet_since: view.parsed_annotation(QUIET_SINCE),
            shutdown_since: view.parsed_annotation(SHUTDOWN_SINCE),
            protected_until: view.parsed_annotation(PROTECTED_UNTIL),
        },
        drain_requested: view.annotation(DRAIN_REQUESTED) == Some("true"),
        // Use the newer of the polled report and the one in the pod's annotation. The sidecar's reports may reach the
        // controller even if the controller cannot reach the pod.
        report: match (polled_report, written) {
            (Some(polled_report), Some(written)) if written.at > polled_report.at => Some(written),
            (Some(polled_report), _) => Some(polled_report),
            (None, written) => written,
        },
    }
}

/// Returns the merge patch for the annotations that store the drain state. A null value removes an annotation.
pub(super) fn drain_annotations(state: &BridgeDrainState) -> Value {
    let time = |time: &Option<Timestamp>| time.map(|time| time.to_string());
    json!({
        DRAIN_SINCE: time(&state.drain_since),
        DRAIN_REASON: state.reason,
        QUIET_SINCE: time(&state.quiet_since),
        SHUTDOWN_SINCE: time(&state.shutdown_since),
        PROTECTED_UNTIL: time(&state.protected_until),
    })
}

/// Returns whether evictions of the bridge must be refused. That is the case if it may have participants. It is also
/// the case for an active bridge that the controller can replace, because new conferences need the bridge until its
/// replacement runs.
pub(super) fn is_protected(bridge: &Bridge, state: State, participants: Option<u64>, is_replaceable: bool) -> bool {
    let over = matches!(state, State::Ended | State::Lost);
    let is_needed = state == State::Active && is_replaceable;

    is_needed || (bridge.served && !over && participants != Some(0))
}

/// Returns a merge patch for the labels and annotations that publish the pod's state, or `None` if they are up to date.
pub(super) fn metadata_patch(
    pod: &Pod,
    protected: bool,
    state: State,
    participants: Option<u64>,
    user_annotations: &BTreeMap<String, String>,
    new_report: Option<&Report>,
) -> Option<Value> {
    let view = PodView(pod);
    let mut labels = Map::new();
    let mut set = |key: &str, value: Option<&str>| {
        if view.label(key) != value {
            labels.insert(key.to_owned(), json!(value));
        }
    };
    set(STATE_LABEL, Some(state.as_str()));
    set(PROTECTED_LABEL, protected.then_some("true"));

    let mut annotations = Map::new();
    let over = state == State::Ended || (state == State::Stopping && participants == Some(0));
    let safe = if over { "true" } else { "false" };
    // A value that the user specified takes precedence.
    if !user_annotations.contains_key(SAFE_TO_EVICT) && view.annotation(SAFE_TO_EVICT) != Some(safe) {
        annotations.insert(SAFE_TO_EVICT.to_owned(), json!(safe));
    }

    if let Some(report) = new_report {
        let text = serde_json::to_string(report).unwrap_or_default();
        annotations.insert(REPORT.to_owned(), json!(text));
    }

    if labels.is_empty() && annotations.is_empty() {
        return None;
    }
    Some(json!({"labels": labels, "annotations": annotations}))
}

/// Minimum interval between updates of the report annotation for a changed number of participants.
const PARTICIPANTS_INTERVAL: Duration = Duration::from_secs(45);
/// Minimum interval between updates of the report annotation for minor changes.
const MINOR_CHANGE_INTERVAL: Duration = Duration::from_secs(600);

/// Returns whether the report annotation needs an update. It shows the load to the other replicas. While the pod's node
/// `is_lost`, it must also show a new leader that the bridge still carries calls, so no change is minor then.
///
/// The update is immediate if a flag has changed, the pod has become empty or occupied, or the stress has changed by at
/// least 0.1. A change of the participants by a tenth waits for [`PARTICIPANTS_INTERVAL`], and any other change for
/// [`MINOR_CHANGE_INTERVAL`].
pub(super) fn needs_update(before: Option<&Report>, now: &Report, is_lost: bool) -> bool {
    let Some(before) = before else { return true };

    let flags = |report: &Report| {
        let Report { drain, graceful_shutdown, shutting_down, healthy, version, .. } = report.clone();
        (drain, graceful_shutdown, shutting_down, healthy, version, report.endpoints.map(|number| number > 0))
    };
    let stress = |report: &Report| report.stress.unwrap_or_default();
    if flags(before) != flags(now) || (stress(before) - stress(now)).abs() >= 0.1 {
        return true;
    }

    let [old, new] = [before, now].map(|report| report.endpoints.or(report.conferences).unwrap_or_default());
    let is_major = old != new && old.abs_diff(new) >= old.div_ceil(10);

    let interval = if is_major || is_lost { PARTICIPANTS_INTERVAL } else { MINOR_CHANGE_INTERVAL };
    let same = Report { at: None, ..before.clone() } == Report { at: None, ..now.clone() };
    !same && before.at.zip(now.at).is_none_or(|(before, now)| elapsed(before, now) >= interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bridge_with(main_state: &Value, sidecar: &Value) -> Bridge {
        let pod = serde_json::from_value(json!({
            "metadata": { "name": "x-jvb-0", "creationTimestamp": "2026-01-01T00:00:00Z" },
            "spec": { "containers": [{ "name": "jvb" }, { "name": "agent" }] },
            "status": { "phase": "Running", "containerStatuses": [
                { "name": "agent", "image": "", "imageID": "", "ready": false, "restartCount": 9, "state": sidecar },
                { "name": "jvb", "image": "", "imageID": "", "ready": true, "restartCount": 1, "state": main_state },
            ] },
        }));
        let balancer = BalancerAddress::default();
        let desired = Desired {
            node_drain_deadline: None,
            revision: "r",
            serves: &[],
            ports: None,
            balancer: &balancer,
            settled: true,
        };
        bridge(&pod.expect("a pod"), None, &desired, &BTreeMap::new())
    }

    #[test]
    fn minor_change_is_written_soon_only_for_a_lost_node() {
        let report = |second, endpoints| Report {
            at: Timestamp::from_second(second).ok(),
            endpoints: Some(endpoints),
            ..Report::default()
        };
        let is_due =
            |second, endpoints, is_lost| needs_update(Some(&report(0, 40)), &report(second, endpoints), is_lost);

        assert!(!is_due(599, 43, false) && is_due(600, 43, false));
        assert!(!is_due(44, 44, false) && is_due(45, 44, false));
        assert!(is_due(45, 41, true));
        assert!(is_due(1, 0, false), "an empty bridge");
    }

    /// A bridge with a crashing sidecar container can have participants, so it must not count as crashed.
    #[test]
    fn only_main_container_determines_phase() {
        let runs = json!({ "running": { "startedAt": "2026-01-01T00:05:00Z" } });
        let crashes = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
        let (fine, broken) = (bridge_with(&runs, &crashes), bridge_with(&crashes, &runs));
        assert!(matches!(fine.pod, PodPhase::Starting(_)), "{:?}", fine.pod);
        assert_eq!(fine.started, "2026-01-01T00:05:00Z".parse().ok());
        assert!(matches!(broken.pod, PodPhase::Crashing(_)), "{:?}", broken.pod);
        assert_eq!(broken.started, None);
    }

    #[test]
    fn unreachable_bridge_is_outdated() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": { "name": "x-jvb-0", "annotations": { TEMPLATE_REVISION: "r", BALANCER: "203.0.113.7,203.0.113.8" } },
            "spec": { "containers": [{ "name": "jvb", "ports": [
                { "name": "media", "containerPort": 10_001, "hostPort": 10_001, "protocol": "UDP" },
            ] }] },
        }))
        .unwrap();
        let current = |last: i32, balancer: &str| {
            let ports = Some(Ports { first: 10_000, last, most: 1 });
            let balancer = BalancerAddress {
                ingress_hosts: vec!["lb.example.org".to_owned()],
                addresses: vec![balancer.to_owned()],
            };
            let desired = Desired {
                node_drain_deadline: None,
                revision: "r",
                serves: &[],
                ports,
                balancer: &balancer,
                settled: true,
            };
            bridge(&pod, None, &desired, &BTreeMap::new()).current
        };
        assert!(current(10_001, "203.0.113.8"), "one of its addresses is enough");
        assert!(!current(10_000, "203.0.113.8"), "its port is outside the range that firewalls allow");
        assert!(!current(10_001, "203.0.113.9"));
    }
}
