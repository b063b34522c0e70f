//! Metrics of the `machines` command.

use std::collections::BTreeMap;

use common::metrics::{GaugeVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, as_gauge, encode};
use controller_api::GroupKind;
use controller_rest::metrics::{GroupSample, RestMetrics, ScalingCounters, ScalingCounts, Warnings};
use parking_lot::Mutex;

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

common::metrics! {
    /// The metrics of the `machines` command, in a dedicated registry.
    pub struct MachineMetrics {
        /// Always 1. The version label contains the program's version.
        build: IntGaugeVec = "roompin_machines_build_info" ["version"],
        /// Machines of all groups, including pending launches and orphans.
        existing: IntGauge = "roompin_machines_existing",
        /// Maximum number of machines in all groups together.
        limit: IntGauge = "roompin_machines_limit",
        /// State files and groups files that could not be read.
        damaged_files: IntGauge = "roompin_machines_damaged_files",
        /// 1 if the latest write to the state directory failed.
        unwritable: IntGauge = "roompin_machines_state_unwritable",
        /// 1 if the process launches, shuts down and deletes nothing.
        dry_run: IntGauge = "roompin_machines_dry_run",
        /// 1 if the latest list of the cloud's machines failed, or if a group uses a cloud that is not enabled.
        list_failing: IntGaugeVec = "roompin_machines_list_failing" ["cloud"],
        /// Machines that have this installation's tag but belong to none of its groups. They are never deleted.
        orphans: IntGaugeVec = "roompin_machines_orphans" ["cloud"],
        /// Calls to a cloud (launch, list or delete), by result: ok, refused, no_capacity, uncertain or rate_limited.
        calls: IntCounterVec = "roompin_machines_calls_total" ["cloud", "call", "result"],
        /// Machines selected for shutdown, by reason.
        retired: IntCounterVec = "roompin_machines_retired_total" ["reason"],
        /// Silent machines and failed launches that are no longer tracked, although the machine may still exist.
        lost: IntCounter = "roompin_machines_lost_total",
    } with {
        registry: Registry = Registry::clone,
        /// Metrics of the REST API.
        pub(crate) rest: RestMetrics = RestMetrics::register,
        groups: GroupMetrics = GroupMetrics::register,
        warnings: Warnings = Warnings::register,
        /// Counters under jitsi-autoscaler's names.
        scaling: Option<ScalingCounters>,
        /// For each provider, whether listing its machines fails, and its number of orphans. A scrape holds this lock
        /// while it resets and refills the gauges, so that a concurrent scrape does not see them empty.
        clouds: Mutex<BTreeMap<String, (bool, usize)>>,
    }
}

common::metrics! {
    struct GroupMetrics {
        /// Machines by phase: starting (including pending launches), active, silent, stopping or ended.
        phases: IntGaugeVec = "roompin_machines_group_machines" ["group", "phase"],
        /// Desired number of machines.
        desired: GaugeVec = "roompin_machines_group_desired" ["group"],
        /// Minimum number of machines.
        min: GaugeVec = "roompin_machines_group_min" ["group"],
        /// Maximum number of machines.
        max: GaugeVec = "roompin_machines_group_max" ["group"],
        /// Mean stress level. Absent if no machine reports one.
        stress: GaugeVec = "roompin_machines_group_stress" ["group"],
        /// Idle recorders.
        idle: GaugeVec = "roompin_machines_group_idle" ["group"],
        /// Busy recorders.
        busy: GaugeVec = "roompin_machines_group_busy" ["group"],
        /// Consecutive launches whose machine never reported or did not work, while the group lacks a machine. From 3
        /// on, machines are launched one at a time.
        failed_starts: GaugeVec = "roompin_machines_group_failed_starts" ["group"],
        /// Consecutive rounds of launch calls that failed, while the group lacks a machine.
        failed_launches: GaugeVec = "roompin_machines_group_failed_launches" ["group"],
        /// 1 if fewer than half of the group's sidecars report.
        outage: GaugeVec = "roompin_machines_group_sidecar_outage" ["group"],
        /// Machines that should be gone, but that this process must not or cannot delete. Includes the unreachable
        /// ones.
        undeletable: GaugeVec = "roompin_machines_group_undeletable" ["group"],
        /// Machines that stopped reporting before they received their shutdown command, and may be in use. They are
        /// normally deleted at their deadline.
        unreachable: GaugeVec = "roompin_machines_group_unreachable" ["group"],
        /// Bridges that have not joined all of their shards.
        not_joined: GaugeVec = "roompin_machines_group_not_joined" ["group"],
        /// Machines that may exist, but that the cloud's list does not show.
        unlisted: GaugeVec = "roompin_machines_group_unlisted" ["group"],
        /// Machines whose instance does not work, and that wait for a replacement.
        failed: GaugeVec = "roompin_machines_group_failed" ["group"],
        /// Machines in the cloud's list whose sidecar should report but does not.
        untracked: GaugeVec = "roompin_machines_group_untracked" ["group"],
        /// Reporting sidecars whose instance ID and name are not in the cloud's list.
        unmatched_sidecars: GaugeVec = "roompin_machines_group_unmatched_sidecars" ["group"],
    }
}

impl GroupMetrics {
    /// Replaces all series, so that deleted groups are no longer exported.
    fn update(&self, samples: &[MachineGroupSample]) {
        self.phases.reset();
        for one in samples {
            for (phase, number) in &one.phases {
                self.phases.with_label_values(&[one.group.name.as_str(), phase]).set(as_gauge(*number));
            }
        }

        let set = |family: &GaugeVec, value: fn(&MachineGroupSample) -> Option<f64>| {
            family.reset();
            for one in samples {
                if let Some(value) = value(one) {
                    family.with_label_values(&[&one.group.name]).set(value);
                }
            }
        };
        set(&self.desired, |one| Some(one.group.status.desired.into()));
        set(&self.min, |one| Some(one.group.min.into()));
        set(&self.max, |one| Some(one.group.max.into()));
        set(&self.stress, |one| one.group.status.stress.as_ref()?.parse().ok());
        set(&self.idle, |one| one.group.kind.is_recorder().then(|| one.group.status.idle.into()));
        set(&self.busy, |one| one.group.kind.is_recorder().then(|| one.group.status.busy.into()));
        set(&self.failed_starts, |one| Some(one.failed_starts.into()));
        set(&self.failed_launches, |one| Some(one.failed_launches.into()));
        set(&self.outage, |one| Some(one.outage.into()));
        set(&self.undeletable, |one| Some(one.undeletable as f64));
        set(&self.unreachable, |one| Some(one.unreachable as f64));
        set(&self.not_joined, |one| Some(one.not_joined as f64));
        set(&self.unlisted, |one| Some(one.unlisted as f64));
        set(&self.failed, |one| Some(one.failed as f64));
        set(&self.untracked, |one| Some(one.untracked as f64));
        set(&self.unmatched_sidecars, |one| Some(one.unmatched_sidecars as f64));
    }
}

impl MachineMetrics {
    /// Creates the registry. `reasons` are the label values of the counter of shutdowns.
    pub fn new(autoscaler_names: bool, reasons: &[&str]) -> Self {
        let registry = Registry::new();
        let mut metrics = Self::register(&registry);
        metrics.build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        metrics.warnings.export(&[CALLS_CUT, RECORDING_LOST]);
        for reason in reasons {
            metrics.retired.with_label_values(&[reason]);
        }

        if autoscaler_names {
            metrics.rest.add_autoscaler_names(&registry);
            metrics.scaling.insert(ScalingCounters::register(&registry)).add_autoscaler_names(&registry);
        }
        metrics
    }

    pub(crate) fn count_call(&self, cloud: &str, call: &str, result: &str) {
        self.calls.with_label_values(&[cloud, call, result]).inc();
    }

    pub(crate) fn count_retired(&self, reason: &str) {
        self.retired.with_label_values(&[reason]).inc();
    }

    /// Counts a machine that was deleted while it may have been in use.
    pub(crate) fn count_cut(&self, may_record: bool) {
        self.warnings.inc(if may_record { RECORDING_LOST } else { CALLS_CUT });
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
        self.list_failing.reset();
        self.orphans.reset();
        for (cloud, (failing, orphans)) in clouds.iter() {
            self.list_failing.with_label_values(&[cloud]).set((*failing).into());
            self.orphans.with_label_values(&[cloud]).set(as_gauge(*orphans));
        }

        self.existing.set(as_gauge(sample.existing));
        self.limit.set(as_gauge(sample.limit));
        self.damaged_files.set(as_gauge(sample.damaged_files));
        self.unwritable.set(sample.unwritable.into());
        self.dry_run.set(sample.dry_run.into());
        self.groups.update(&sample.groups);

        let groups: Vec<_> = sample.groups.iter().map(|one| one.group.clone()).collect();
        self.rest.update(&groups);
        if let Some(scaling) = &self.scaling {
            scaling.update(&groups);
        }

        let families = self.registry.gather();
        drop(clouds);
        encode(&families)
    }
}
