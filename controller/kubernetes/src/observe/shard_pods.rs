//! Summarises the pods of a shard: when their readiness last changed, and why they are not ready.

use std::collections::BTreeMap;

use controller_api::SHUTDOWN_SINCE;
use controller_plan::{drain::STABILITY_PERIOD, elapsed, shard::DEAD_BRIDGE_TTL};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::{PodView, recorder::holds_recording};

/// Messages from Kubernetes are truncated to this many characters.
const MAX_MESSAGE_CHARS: usize = 1000;

/// Summary of the pods of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardPods {
    /// IP addresses of the Jicofo pods.
    pub jicofo: Vec<String>,
    /// Time at which the readiness of Prosody or Jicofo last changed.
    pub changed: Timestamp,
    /// Whether enough time has passed since `changed` for conference counts to be reliable.
    pub steady: bool,
    /// Start time of the running Prosody container.
    pub prosody_started: Option<Timestamp>,
    /// Number of bridges that are ready and not shutting down.
    pub bridges: u64,
    /// Number of bridges that are still running, but are being deleted or have received a shutdown request.
    pub stopping: u64,
    /// Number of bridges whose process exited recently.
    pub dead: u64,
    /// Whether Jicofo's statistics are likely to include each bridge, by pod UID.
    pub bridge_pods: BTreeMap<String, bool>,
    /// Number of recorders that may hold a recording, including terminating ones.
    pub recordings: u64,
    /// For each component, the reason that Kubernetes reports for a pod that is not ready.
    pub trouble: BTreeMap<String, String>,
}

impl ShardPods {
    /// Summarises the given pods. `silent_since` is used as the time of the last change if Prosody or Jicofo has no
    /// pod.
    #[must_use]
    pub(crate) fn of(pods: &[Pod], silent_since: Option<Timestamp>, now: Timestamp) -> Self {
        let all = || pods.iter().map(PodView);
        let of = |component: &'static str| all().filter(move |pod| pod.component() == Some(component));

        let changed = ["prosody", "jicofo"].into_iter().map(|component| {
            // A pod that never started has been unready since its creation.
            let readiness_changed_at = of(component).map(|pod| readiness_changed_at(pod).unwrap_or(now)).max();
            readiness_changed_at.or(silent_since).unwrap_or(now)
        });
        let changed = changed.max().unwrap_or(now);

        let dead = of("jvb").filter(|pod| {
            !pod.is_ready() && pod.main_exited_at().is_some_and(|then| elapsed(then, now) < DEAD_BRIDGE_TTL)
        });

        let mut trouble = BTreeMap::new();
        for pod in all().filter(|pod| !pod.is_ready() && !pod.is_deleting()) {
            if let Some(why) = self::trouble(pod) {
                trouble.entry(pod.component().unwrap_or_default().to_owned()).or_insert(why);
            }
        }

        Self {
            jicofo: of("jicofo").filter_map(PodView::assigned_address).map(str::to_owned).collect(),
            changed,
            steady: elapsed(changed, now) >= STABILITY_PERIOD,
            prosody_started: of("prosody").filter_map(PodView::main_started_at).max(),
            bridges: of("jvb").filter(|pod| pod.is_ready() && !is_stopping(*pod)).count() as u64,
            stopping: of("jvb").filter(|pod| is_stopping(*pod) && pod.main_started_at().is_some()).count() as u64,
            dead: dead.count() as u64,
            bridge_pods: of("jvb").map(|pod| (pod.0.uid().unwrap_or_default(), is_counted(pod))).collect(),
            recordings: pods.iter().filter(|pod| holds_recording(pod)).count() as u64,
            trouble,
        }
    }

    /// Returns whether a count of zero bridges means that Jicofo has lost its bridges. A Jicofo that has just restarted
    /// also reports zero, but only because it has not discovered the bridges yet. `since` is the time at which Jicofo
    /// started to report zero.
    #[must_use]
    pub(crate) fn has_lost_bridges(&self, since: Option<Timestamp>) -> bool {
        self.steady || since.is_some_and(|since| since >= self.changed + DEAD_BRIDGE_TTL)
    }

    /// Returns the reasons why these components are not ready, in parentheses and with a leading space, so that the
    /// text can be appended to a sentence. The text is empty if Kubernetes reports no reason.
    #[must_use]
    pub(crate) fn reasons<'a>(&self, components: impl Iterator<Item = &'a str>) -> String {
        let mut all: Vec<&str> = components.filter_map(|one| self.trouble.get(one)).map(String::as_str).collect();
        all.dedup();
        if all.is_empty() { String::new() } else { format!(" ({})", all.join("; ")) }
    }
}

fn is_stopping(pod: PodView<'_>) -> bool {
    pod.is_deleting() || pod.non_empty_annotation(SHUTDOWN_SINCE).is_some()
}

/// Returns whether Jicofo is likely to count this bridge. Its statistics lag, so they include a bridge for a few
/// seconds after the bridge has exited.
fn is_counted(pod: PodView<'_>) -> bool {
    pod.is_ready() || (is_stopping(pod) && pod.main_started_at().or_else(|| pod.main_exited_at()).is_some())
}

/// Returns the time at which the pod's readiness last changed.
fn readiness_changed_at(pod: PodView<'_>) -> Option<Timestamp> {
    pod.condition_changed_at("Ready").or_else(|| pod.created_at())
}

/// Returns the reason why a pod is not ready, if the problem is likely to need an operator.
pub(super) fn trouble(pod: PodView<'_>) -> Option<String> {
    if pod.is_unschedulable() {
        // The first sentence of the scheduler's message lists the reasons for all nodes. The rest describes preemption
        // attempts.
        let why = pod.scheduler_message().split(". ").next().unwrap_or_default();
        return Some(truncate(&format!("no node fits: {why}")));
    }

    pod.all_containers().find_map(|one| {
        let waiting = one.state.as_ref()?.waiting.as_ref()?;
        let message = waiting.message.as_deref().unwrap_or_default();
        match waiting.reason.as_deref()? {
            "ContainerCreating" | "PodInitializing" => None,
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                Some(truncate(&format!("its image {} cannot be pulled", one.image)))
            }
            "CrashLoopBackOff" => {
                let code = one.last_state.as_ref().and_then(|state| Some(state.terminated.as_ref()?.exit_code));
                let code = code.map(|code| format!(" with exit code {code}")).unwrap_or_default();
                Some(format!("{} keeps crashing{code}; see its log", one.name))
            }
            reason if message.is_empty() => Some(truncate(reason)),
            reason => Some(truncate(&format!("{reason}: {message}"))),
        }
    })
}

fn truncate(text: &str) -> String {
    let text = text.trim_end_matches([' ', '.']);
    match text.char_indices().nth(MAX_MESSAGE_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(component: &str, status: &Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "x", "labels": {"app.kubernetes.io/component": component},
                "creationTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"containers": [{"name": component}]},
            "status": status,
        }))
        .unwrap()
    }

    fn ready(component: &str, status: &str, since: &str) -> Pod {
        pod(
            component,
            &json!({"phase": "Running", "podIP": "10.0.0.1",
                "conditions": [{"type": "Ready", "status": status, "lastTransitionTime": since}]}),
        )
    }

    fn at(time: &str) -> Timestamp {
        time.parse().unwrap()
    }

    #[test]
    fn shard_is_not_steady_just_after_prosody_or_jicofo_changed() {
        let old = ready("jicofo", "True", "2026-01-01T00:00:00Z");
        let steady = |prosody: Option<Pod>, silent: Option<&str>, now: &str| {
            let pods: Vec<_> = prosody.into_iter().chain([old.clone()]).collect();
            ShardPods::of(&pods, silent.map(at), at(now)).steady
        };
        for status in ["True", "False"] {
            let prosody = ready("prosody", status, "2026-01-01T00:10:00Z");
            assert!(!steady(Some(prosody.clone()), None, "2026-01-01T00:10:44Z"), "{status}");
            assert!(steady(Some(prosody), None, "2026-01-01T00:10:45Z"), "{status}");
        }
        assert!(
            !steady(None, None, "2026-01-01T01:00:00Z"),
            "the time at which the Prosody pod disappeared is unknown"
        );
        assert!(!steady(None, Some("2026-01-01T00:59:50Z"), "2026-01-01T01:00:00Z"));
        assert!(steady(None, Some("2026-01-01T00:50:00Z"), "2026-01-01T01:00:00Z"));
    }

    #[test]
    fn restarted_jicofo_has_not_lost_its_bridges() {
        let pods = ["prosody", "jicofo"].map(|part| ready(part, "True", "2026-01-01T00:10:00Z"));
        let lost = |since: Option<&str>, now: &str| ShardPods::of(&pods, None, at(now)).has_lost_bridges(since.map(at));
        assert!(!lost(None, "2026-01-01T00:10:30Z"));
        assert!(!lost(Some("2026-01-01T00:10:10Z"), "2026-01-01T00:10:30Z"));
        assert!(lost(Some("2026-01-01T00:10:20Z"), "2026-01-01T00:10:30Z"), "Jicofo had bridges after its restart");
        assert!(lost(None, "2026-01-01T00:10:45Z"));
    }

    #[test]
    fn killed_bridge_counts_as_dead_until_jicofo_notices() {
        let killed = |ready: &str, state: Value| {
            let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": ready}],
                "containerStatuses": [{"name": "jvb", "image": "", "imageID": "", "ready": false, "restartCount": 1,
                    "state": {"running": {}}, "lastState": state}]});
            pod("jvb", &status)
        };
        let end = json!({"terminated": {"exitCode": 137, "finishedAt": "2026-01-01T00:10:00Z"}});
        let shard_pods = |pod: Pod, now: &str| ShardPods::of(&[pod], None, at(now));
        assert_eq!(shard_pods(killed("False", end.clone()), "2026-01-01T00:10:05Z").dead, 1);
        assert_eq!(
            shard_pods(killed("False", end.clone()), "2026-01-01T00:10:30Z").dead,
            0,
            "Jicofo has noticed by now"
        );
        let back = shard_pods(killed("True", end), "2026-01-01T00:10:05Z");
        assert_eq!((back.dead, back.bridges), (0, 1));
        assert_eq!(
            shard_pods(killed("False", json!({})), "2026-01-01T00:10:05Z").dead,
            0,
            "only a readiness probe failed"
        );
    }

    #[test]
    fn empty_shutdown_annotation_is_ignored() {
        let bridges = |since: &str| {
            let mut pod = ready("jvb", "True", "2026-01-01T00:00:00Z");
            pod.annotations_mut().insert(SHUTDOWN_SINCE.to_owned(), since.to_owned());
            ShardPods::of(&[pod], None, at("2026-01-01T00:10:00Z")).bridges
        };
        assert_eq!((bridges(""), bridges("2026-01-01T00:05:00Z")), (1, 0));
    }

    #[test]
    fn reasons_from_kubernetes_are_reported() {
        let unschedulable = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False",
            "reason": "Unschedulable", "message": "0/1 nodes are available: 1 node(s) didn't have free ports for the \
                requested pod ports. no new claims to deallocate, preemption: 0/1 nodes are available: 1 No preemption victims found."}]});
        let waiting = |reason: &str, message: &str| {
            json!({"phase": "Pending", "containerStatuses": [{"name": "web", "image": "registry.example.org/web:1",
                "imageID": "", "ready": false, "restartCount": 0, "state": {"waiting": {"reason": reason, "message": message}},
                "lastState": {"terminated": {"exitCode": 1}}}]})
        };
        let reasons_for = |component: &'static str, status: &Value| {
            ShardPods::of(&[pod(component, status)], None, at("2026-01-01T00:00:00Z")).reasons([component].into_iter())
        };
        assert_eq!(
            reasons_for("jvb", &unschedulable),
            " (no node fits: 0/1 nodes are available: 1 node(s) didn't have free ports for the requested pod ports)"
        );
        assert_eq!(
            reasons_for("web", &waiting("ImagePullBackOff", "Back-off")),
            " (its image registry.example.org/web:1 cannot be pulled)"
        );
        assert_eq!(
            reasons_for("web", &waiting("CrashLoopBackOff", "")),
            " (web keeps crashing with exit code 1; see its log)"
        );
        let missing = waiting("CreateContainerConfigError", "secret \"mine\" not found");
        assert_eq!(reasons_for("web", &missing), " (CreateContainerConfigError: secret \"mine\" not found)");
        assert_eq!(reasons_for("web", &waiting("ContainerCreating", "")), "");
    }
}
