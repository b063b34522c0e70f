//! Metrics of the `machines` command.

use std::collections::BTreeMap;

use common::metrics::{counter, counters, float_gauge, float_gauges};
use controller_api::GroupKind;
use controller_rest::metrics::{GroupSample, RestMetrics, ScalingCounters, ScalingCounts, warning_counters};
use parking_lot::Mutex;
use prometheus::{Encoder, Gauge, GaugeVec, IntCounter, IntCounterVec, Registry, TextEncoder};

/// Values of the `reason` label of the warning counter. The Kubernetes controller uses the same values, so that the
/// same alerts work for pods and machines.
const CALLS_CUT: &str = "DrainDeadlineExceeded";
const RECORDING_LOST: &str = "RecordingLost";

/// State of a group of machines, as reported in metrics.
pub(crate) struct MachineGroupSample {
    pub(crate) group: GroupSample,
    /// Number of machines in each phase.
    pub(crate) phases: Vec<(&'static str, usize)>,
    pub(crate) failed_starts: u32,
    pub(crate) failed_launches: u32,
    pub(crate) outage: bool,
    pub(crate) undeletable: usize,
    pub(crate) unreachable: usize,
    pub(crate) not_joined: usize,
    pub(crate) unlisted: usize,
    pub(crate) failed: usize,
    pub(crate) untracked: usize,
    pub(crate) unmatched_sidecars: usize,
}

/// State of the process, as reported in metrics.
pub(crate) struct MachinesSample {
    pub(crate) groups: Vec<MachineGroupSample>,
    pub(crate) existing: usize,
    pub(crate) limit: usize,
    pub(crate) damaged_files: usize,
    pub(crate) unwritable: bool,
    pub(crate) dry_run: bool,
}

type GroupValue = fn(&MachineGroupSample) -> Option<f64>;
type ProcessValue = fn(&MachinesSample) -> f64;

/// Name, help and value of each gauge with the label `group`.
const GROUP_GAUGES: [(&str, &str, GroupValue); 16] = [
    ("roompin_machines_group_desired", "Desired number of machines.", |one| Some(one.group.status.desired.into())),
    ("roompin_machines_group_min", "Minimum number of machines.", |one| Some(one.group.min.into())),
    ("roompin_machines_group_max", "Maximum number of machines.", |one| Some(one.group.max.into())),
    ("roompin_machines_group_stress", "Mean stress level. Absent if no machine reports one.", |one| {
        one.group.status.stress.as_ref()?.parse().ok()
    }),
    ("roompin_machines_group_idle", "Idle recorders.", |one| {
        one.group.kind.is_recorder().then(|| one.group.status.idle.into())
    }),
    ("roompin_machines_group_busy", "Busy recorders.", |one| {
        one.group.kind.is_recorder().then(|| one.group.status.busy.into())
    }),
    (
        "roompin_machines_group_failed_starts",
        "Consecutive launches whose machine never reported or did not work, while the group lacks a machine. From 3 on, machines are launched one at a time.",
        |one| Some(one.failed_starts.into()),
    ),
    (
        "roompin_machines_group_failed_launches",
        "Consecutive rounds of launch calls that failed, while the group lacks a machine.",
        |one| Some(one.failed_launches.into()),
    ),
    ("roompin_machines_group_sidecar_outage", "1 if fewer than half of the group's sidecars report.", |one| {
        Some(one.outage.into())
    }),
    (
        "roompin_machines_group_undeletable",
        "Machines that should be gone, but that this process must not or cannot delete. Includes the unreachable ones.",
        |one| Some(float(one.undeletable)),
    ),
    (
        "roompin_machines_group_unreachable",
        "Machines that stopped reporting before they received their shutdown command, and may be in use. They are \
         normally deleted at their deadline.",
        |one| Some(float(one.unreachable)),
    ),
    ("roompin_machines_group_not_joined", "Bridges that have not joined all of their shards.", |one| {
        Some(float(one.not_joined))
    }),
    ("roompin_machines_group_unlisted", "Machines that may exist, but that the cloud's list does not show.", |one| {
        Some(float(one.unlisted))
    }),
    (
        "roompin_machines_group_failed",
        "Machines whose instance does not work, and that wait for a replacement.",
        |one| Some(float(one.failed)),
    ),
    (
        "roompin_machines_group_untracked",
        "Machines in the cloud's list whose sidecar should report but does not.",
        |one| Some(float(one.untracked)),
    ),
    (
        "roompin_machines_group_unmatched_sidecars",
        "Reporting sidecars whose instance ID and name are not in the cloud's list.",
        |one| Some(float(one.unmatched_sidecars)),
    ),
];

/// Name, help and value of each gauge without labels.
const PROCESS_GAUGES: [(&str, &str, ProcessValue); 5] = [
    ("roompin_machines_existing", "Machines of all groups, including pending launches and orphans.", |all| {
        float(all.existing)
    }),
    ("roompin_machines_limit", "Maximum number of machines in all groups together.", |all| float(all.limit)),
    ("roompin_machines_damaged_files", "State files and groups files that could not be read.", |all| {
        float(all.damaged_files)
    }),
    ("roompin_machines_state_unwritable", "1 if the latest write to the state directory failed.", |all| {
        all.unwritable.into()
    }),
    ("roompin_machines_dry_run", "1 if the process launches, shuts down and deletes nothing.", |all| {
        all.dry_run.into()
    }),
];

#[allow(clippy::cast_precision_loss, reason = "numbers of machines fit in an f64")]
fn float(number: usize) -> f64 {
    number as f64
}

/// The metrics of the `machines` command, in a dedicated registry.
pub struct MachineMetrics {
    /// Metrics of the REST API.
    pub(crate) rest: RestMetrics,
    registry: Registry,
    groups: [(GaugeVec, GroupValue); GROUP_GAUGES.len()],
    process: [(Gauge, ProcessValue); PROCESS_GAUGES.len()],
    phases: GaugeVec,
    list_failing: GaugeVec,
    orphans: GaugeVec,
    calls: IntCounterVec,
    retired: IntCounterVec,
    lost: IntCounter,
    warnings: IntCounterVec,
    /// Counters under jitsi-autoscaler's names.
    scaling: Option<ScalingCounters>,
    /// For each provider, whether listing its machines fails, and its number of orphans. A scrape holds this lock while
    /// it resets and refills the gauges, so that a concurrent scrape does not see them empty.
    clouds: Mutex<BTreeMap<String, (bool, usize)>>,
}

impl MachineMetrics {
    /// Creates the registry. `reasons` are the label values of the counter of shutdowns.
    pub fn new(autoscaler_names: bool, reasons: &[&str]) -> Self {
        let registry = Registry::new();
        let help = "Always 1. The version label contains the program's version.";
        let build = float_gauges(&registry, "roompin_machines_build_info", help, &["version"]);
        build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1.0);

        let help = "Machines selected for shutdown, by reason.";
        let retired = counters(&registry, "roompin_machines_retired_total", help, &["reason"]);
        for reason in reasons {
            retired.with_label_values(&[reason]);
        }

        let warnings = warning_counters(&registry);
        for reason in [CALLS_CUT, RECORDING_LOST] {
            warnings.with_label_values(&[reason]);
        }

        Self {
            warnings,
            rest: RestMetrics::new(&registry, autoscaler_names),
            groups: GROUP_GAUGES.map(|(name, help, value)| (float_gauges(&registry, name, help, &["group"]), value)),
            process: PROCESS_GAUGES.map(|(name, help, value)| (float_gauge(&registry, name, help), value)),
            phases: float_gauges(
                &registry,
                "roompin_machines_group_machines",
                "Machines by phase: starting (including pending launches), active, silent, stopping or ended.",
                &["group", "phase"],
            ),
            list_failing: float_gauges(
                &registry,
                "roompin_machines_list_failing",
                "1 if the latest list of the cloud's machines failed, or if a group uses a cloud that is not enabled.",
                &["cloud"],
            ),
            orphans: float_gauges(
                &registry,
                "roompin_machines_orphans",
                "Machines that have this installation's tag but belong to none of its groups. They are never deleted.",
                &["cloud"],
            ),
            calls: counters(
                &registry,
                "roompin_machines_calls_total",
                "Calls to a cloud (launch, list or delete), by result: ok, refused, no_capacity, uncertain or rate_limited.",
                &["cloud", "call", "result"],
            ),
            retired,
            lost: counter(
                &registry,
                "roompin_machines_lost_total",
                "Silent machines and failed launches that are no longer tracked, although the machine may still exist.",
            ),
            scaling: autoscaler_names.then(|| ScalingCounters::new(&registry, true)),
            clouds: Mutex::default(),
            registry,
        }
    }

    pub(crate) fn count_call(&self, cloud: &str, call: &str, result: &str) {
        self.calls.with_label_values(&[cloud, call, result]).inc();
    }

    pub(crate) fn count_retired(&self, reason: &str) {
        self.retired.with_label_values(&[reason]).inc();
    }

    /// Counts a machine that was deleted while it may have been in use.
    pub(crate) fn count_cut(&self, may_record: bool) {
        self.warnings.with_label_values(&[if may_record { RECORDING_LOST } else { CALLS_CUT }]).inc();
    }

    pub(crate) fn count_lost(&self) {
        self.lost.inc();
    }

    /// Adds to a group's counters under jitsi-autoscaler's names.
    pub(crate) fn count_scaling(&self, group: &str, kind: GroupKind, counts: ScalingCounts) {
        if let Some(scaling) = self.scaling.as_ref()
            && counts != ScalingCounts::default()
        {
            scaling.add("", group, kind, counts);
        }
    }

    /// Records for each provider whether its lists fail, and its number of orphans.
    pub(crate) fn set_clouds(&self, clouds: BTreeMap<String, (bool, usize)>) {
        *self.clouds.lock() = clouds;
    }

    pub fn has_failing_list(&self) -> bool {
        self.clouds.lock().values().any(|(is_failing, _)| *is_failing)
    }

    /// Returns the number of orphans in all clouds.
    pub fn orphans(&self) -> usize {
        self.clouds.lock().values().map(|(_, orphans)| orphans).sum()
    }

    /// Renders all metrics in the Prometheus text format. Series of groups that are not in `sample` are removed.
    pub(crate) fn text(&self, sample: &MachinesSample) -> String {
        let clouds = self.clouds.lock();
        let replaced = self.groups.iter().map(|(family, _)| family);
        replaced.chain([&self.phases, &self.list_failing, &self.orphans]).for_each(GaugeVec::reset);

        for (cloud, (failing, orphans)) in clouds.iter() {
            self.list_failing.with_label_values(&[cloud]).set((*failing).into());
            self.orphans.with_label_values(&[cloud]).set(float(*orphans));
        }
        for (gauge, value) in &self.process {
            gauge.set(value(sample));
        }

        for one in &sample.groups {
            let name = one.group.name.as_str();
            for (family, value) in self.groups.iter().filter_map(|(family, value)| Some((family, value(one)?))) {
                family.with_label_values(&[name]).set(value);
            }
            for (phase, number) in &one.phases {
                self.phases.with_label_values(&[name, phase]).set(float(*number));
            }
        }

        let groups: Vec<_> = sample.groups.iter().map(|one| one.group.clone()).collect();
        self.rest.update(&groups);
        if let Some(scaling) = &self.scaling {
            scaling.update(&groups);
        }

        let mut families = self.registry.gather();
        drop(clouds);

        // The encoder fails only for a metric family without samples. Remove those, so that its result can be ignored.
        families.retain(|family| !family.get_metric().is_empty());
        let mut text = Vec::new();
        let _ = TextEncoder::new().encode(&families, &mut text);
        String::from_utf8_lossy(&text).into_owned()
    }
}
