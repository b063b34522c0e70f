//! The view: a point-in-time summary of the cluster, in the form that is sent to the status page. No I/O.

use std::collections::BTreeMap;

use controller_api::{DRAIN_REASON, GroupKind, GroupStatus, JitsiShard, JitsiStatus};
use controller_kubernetes::{metrics::LoadSample, rest::instance::Instance};
use controller_plan::report::{Busy, Report};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde::Serialize;

/// Maximum number of instances to list. The rest are only counted.
const MAX_INSTANCES: usize = 1000;

/// All data that the page shows at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct PageView {
    /// Description of the current leader, which writes the statuses that the page shows.
    pub(super) leads: String,
    /// Reason why no data is available yet.
    pub(super) waits: Option<String>,
    pub(super) shards: Vec<ShardRow>,
    pub(super) groups: Vec<GroupRow>,
    pub(super) instances: Vec<InstanceRow>,
    /// Number of instances omitted from the list.
    pub(super) more: usize,
    /// Present if the instances are virtual machines. There are no shards then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) machines: Option<MachineTotals>,
}

/// Figures about all virtual machines.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct MachineTotals {
    pub(super) existing: usize,
    pub(super) limit: usize,
    /// Sum of the bridges' conference counts.
    pub(super) conferences: u64,
    /// Faults that need an operator.
    pub(super) problems: Vec<String>,
}

/// Table row of a shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct ShardRow {
    pub(super) key: String,
    pub(super) phase: String,
    /// Description of what the controller is waiting for in this shard (`status.waitingFor`).
    pub(super) why: Option<String>,
    pub(super) people: Option<i64>,
    pub(super) conferences: Option<i64>,
    /// Number of telephone calls.
    pub(super) calls: Option<i64>,
    pub(super) rooms: Option<i64>,
    pub(super) tunnels: Option<i64>,
    pub(super) drain_deadline_ms: Option<i64>,
}

/// Table row of a group: its desired count and the reason for it.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct GroupRow {
    pub(super) key: String,
    pub(super) kind: &'static str,
    pub(super) desired: i32,
    pub(super) count: i32,
    pub(super) ready: i32,
    pub(super) draining: i32,
    pub(super) idle: i32,
    pub(super) busy: i32,
    pub(super) stress: Option<String>,
    pub(super) period: Option<String>,
    pub(super) limited: Option<String>,
    pub(super) why: Option<String>,
}

/// Table row of a bridge, recorder or Jigasi pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct InstanceRow {
    pub(super) key: String,
    pub(super) kind: &'static str,
    pub(super) shard: String,
    pub(super) state: &'static str,
    /// Reason why a pod is draining, or the remarks about a machine.
    pub(super) why: Option<String>,
    pub(super) stress: Option<f64>,
    pub(super) endpoints: Option<u64>,
    pub(super) conferences: Option<u64>,
    /// Time of the latest report, in Unix milliseconds.
    pub(super) heard_ms: Option<i64>,
    pub(super) protected: bool,
}

impl PageView {
    /// Builds the view of the given shards and pods.
    pub(super) fn new<'a>(
        shards: impl Iterator<Item = &'a JitsiShard>,
        pods: impl Iterator<Item = &'a Pod>,
        load: &LoadSample,
        now: Timestamp,
    ) -> Self {
        let mut view = Self::default();
        let calls: BTreeMap<_, _> = load.shards.iter().map(|(key, [.., calls])| (key.join("/"), *calls)).collect();
        view.groups.extend(load.jitsis.iter().filter_map(|(key, status)| GroupRow::of_shards(key.join("/"), status)));

        for shard in shards {
            let mut row = ShardRow::new(shard);
            row.calls = calls.get(&row.key).copied().flatten();
            let groups = shard.status.as_ref().map(|status| status.groups.as_slice()).unwrap_or_default();
            view.groups.extend(groups.iter().map(|group| GroupRow::new(&row.key, group)));
            view.shards.push(row);
        }

        view.instances.extend(pods.filter_map(|pod| InstanceRow::new(pod, now)));
        view.sort_and_truncate();
        view
    }

    pub(super) fn sort_and_truncate(&mut self) {
        self.shards.sort_by(|a, b| a.key.cmp(&b.key));
        self.groups.sort_by(|a, b| a.key.cmp(&b.key));
        self.instances.sort_by(|a, b| a.key.cmp(&b.key));
        self.more = self.instances.len().saturating_sub(MAX_INSTANCES);
        self.instances.truncate(MAX_INSTANCES);
    }
}

impl ShardRow {
    fn new(shard: &JitsiShard) -> Self {
        let status = shard.status.clone().unwrap_or_default();
        Self {
            key: name(shard.namespace(), &shard.name_any()),
            phase: status.phase.map_or("Pending", |phase| phase.as_str()).to_lowercase(),
            why: status.waiting_for,
            people: status.people,
            conferences: status.conferences,
            calls: None,
            rooms: status.rooms,
            tunnels: status.tunnels,
            drain_deadline_ms: status.drain_deadline_at.map(|time| time.0.as_millisecond()),
        }
    }
}

impl GroupRow {
    fn of_shards(key: String, jitsi: &JitsiStatus) -> Option<Self> {
        let autoscaling = jitsi.autoscaling.clone().unwrap_or_default();
        let why = autoscaling.why.unwrap_or_else(|| "set by spec.shards".to_owned());
        let last = autoscaling.last_change.filter(|last| !last.contains(&why));

        Some(Self {
            key,
            kind: "shard",
            desired: jitsi.desired_shards?,
            count: jitsi.shards - jitsi.draining_shards,
            ready: jitsi.ready_shards,
            draining: jitsi.draining_shards,
            stress: autoscaling.stress,
            period: autoscaling.period,
            why: Some(last.map_or_else(|| why.clone(), |last| format!("{why}; last change: {last}"))),
            ..Self::default()
        })
    }

    fn new(shard: &str, group: &GroupStatus) -> Self {
        Self::named(format!("{shard}-{}", group.kind.as_str()), group.clone())
    }

    pub(super) fn named(key: String, group: GroupStatus) -> Self {
        Self {
            key,
            kind: display_name(group.kind),
            desired: group.desired,
            count: group.count,
            ready: group.ready,
            draining: group.draining,
            idle: group.idle,
            busy: group.busy,
            stress: group.stress,
            period: group.period,
            limited: group.limited,
            why: group.why,
        }
    }
}

impl InstanceRow {
    /// Returns `None` if the pod is not a bridge, recorder or Jigasi pod.
    fn new(pod: &Pod, now: Timestamp) -> Option<Self> {
        let instance = Instance(pod);
        let kind = instance.kind()?;
        let report = instance.report().unwrap_or_default();

        Some(Self {
            key: name(pod.namespace(), &pod.name_any()),
            kind: display_name(kind),
            shard: instance.shard().unwrap_or_default().to_owned(),
            state: state(kind, &instance, &report),
            why: pod.annotations().get(DRAIN_REASON).cloned(),
            stress: report.stress,
            endpoints: report.endpoints,
            conferences: report.conferences,
            heard_ms: report.at.map(Timestamp::as_millisecond),
            protected: instance.protected(now),
        })
    }
}

fn name(namespace: Option<String>, name: &str) -> String {
    namespace.map_or_else(|| name.to_owned(), |namespace| format!("{namespace}/{name}"))
}

pub(super) fn display_name(kind: GroupKind) -> &'static str {
    match kind {
        GroupKind::Jvb => "bridge",
        GroupKind::Jibri => "recorder",
        GroupKind::SipJibri => "SIP recorder",
        GroupKind::Jigasi => "gateway",
    }
}

fn state(kind: GroupKind, instance: &Instance<'_>, report: &Report) -> &'static str {
    if instance.ended() {
        return "ended";
    }
    if instance.shall_end() {
        return "stopping";
    }
    if instance.leaves() {
        return "draining";
    }

    match (kind.is_recorder(), report.busy) {
        (true, Some(Busy::Busy)) => "recording",
        (true, Some(Busy::Expired)) => "done",
        _ if !instance.ready() => "starting",
        (true, Some(Busy::Idle)) => "spare",
        (true, None) => "silent",
        (false, _) => "active",
    }
}

#[cfg(test)]
mod tests {
    use controller_api::{DRAIN_SINCE, REPORT, SHARD_LABEL, SHUTDOWN_SINCE};
    use serde_json::json;

    use super::*;

    fn pod(kind: &str, annotations: &serde_json::Value) -> Pod {
        let labels = json!({SHARD_LABEL: "meet-0", "app.kubernetes.io/component": kind});
        let ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        let meta = json!({"name": "meet-0-x-1", "labels": labels, "annotations": annotations});
        serde_json::from_value(json!({"metadata": meta, "status": ready})).unwrap()
    }

    fn row(kind: &str, annotations: &serde_json::Value) -> InstanceRow {
        InstanceRow::new(&pod(kind, annotations), Timestamp::UNIX_EPOCH).unwrap()
    }

    #[test]
    fn bridge_row_shows_stress_and_drain_reason() {
        let report = r#"{"at":"2026-11-21T18:00:00Z","stress":0.42,"endpoints":31,"conferences":4}"#;
        let active = row("jvb", &json!({REPORT: report}));
        assert_eq!((active.state, active.stress, active.endpoints), ("active", Some(0.42), Some(31)));
        let at = "2026-11-21T18:00:00Z";
        let draining = row("jvb", &json!({REPORT: report, DRAIN_SINCE: at, DRAIN_REASON: "ScaleDown"}));
        assert_eq!((draining.state, draining.why.as_deref()), ("draining", Some("ScaleDown")));
        assert_eq!(row("jvb", &json!({SHUTDOWN_SINCE: at})).state, "stopping");
        assert!(InstanceRow::new(&pod("prosody", &json!({})), Timestamp::UNIX_EPOCH).is_none());
    }

    #[test]
    fn recorder_without_a_report_is_not_shown_as_spare() {
        for (busy, state) in [("IDLE", "spare"), ("BUSY", "recording"), ("EXPIRED", "done")] {
            assert_eq!(row("jibri", &json!({REPORT: format!("{{\"busy\":\"{busy}\"}}")})).state, state);
        }
        assert_eq!(row("jibri", &json!({})).state, "silent");
    }
}
