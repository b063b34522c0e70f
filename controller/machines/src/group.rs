//! One group of machines: its stored form, and the state that the control loop and the routes share in memory.

use std::collections::BTreeMap;

use controller_api::GroupStatus;
use controller_plan::{
    machines::{GroupState, Machine, Observed, Phase, Snapshot, Summary, Timeouts},
    scaling::write_state,
};
use controller_rest::{
    audit::{self, Entry, Item},
    sidecar::SidecarState,
};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{
    cloud::{Launch, Target},
    definition::{Definition, GroupDefaults},
};

/// Version of the format of a group's file. It increases only if an older release would misread the file.
pub(super) const FORMAT: u32 = 1;
/// Maximum age of an audit item.
const AUDIT_TTL: SignedDuration = SignedDuration::from_hours(48);
/// Advice for the operator of a sidecar that cannot be attributed to a machine.
pub(super) const IDENTITY_ADVICE: &str = "set the sidecar's INSTANCE_ID to the machine's ID or name, and group in its \
    INSTANCE_METADATA; Jitsi's container images use AUTOSCALER_SIDECAR_INSTANCE_ID and AUTOSCALER_SIDECAR_GROUP_NAME";

/// Content of a group's file in the state directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredGroup {
    pub(super) format: u32,
    pub definition: Definition,
    pub state: GroupState,
    /// The requests of the pending launches, so that each can be repeated unchanged.
    pub(super) launch_requests: Vec<Launch>,
    /// Number of launches so far, including failed ones.
    pub(super) launch_sequence: u64,
    /// The audit log, oldest item first.
    pub(crate) audit: Vec<Item>,
}

impl StoredGroup {
    /// Creates a group. With `keep_existing`, its desired count starts at the number of existing machines if that is
    /// higher than the definition's count.
    pub(super) fn new(definition: Definition, keep_existing: bool) -> Self {
        Self {
            format: FORMAT,
            state: GroupState::new(definition.initial_count, keep_existing),
            definition,
            launch_requests: Vec::new(),
            launch_sequence: 0,
            audit: Vec::new(),
        }
    }

    /// Appends an entry to the audit log, and removes the items that are older than `AUDIT_TTL` or exceed the maximum
    /// number.
    pub(crate) fn record(&mut self, entry: Entry, now: Timestamp) {
        self.audit.retain(|item| now.duration_since(item.at) <= AUDIT_TTL);
        self.audit.push(Item { at: now, entry });
        self.audit.drain(..self.audit.len().saturating_sub(audit::LIMIT));
    }
}

/// Returns the fields of a definition that its provider uses.
pub(super) fn target(definition: &Definition, defaults: &GroupDefaults) -> Target {
    Target {
        group: definition.name.clone(),
        instance_type: definition.type_name.clone(),
        region: definition.region().to_owned(),
        compartment_id: definition.compartment_id(defaults).to_owned(),
        instance_configuration_id: definition.instance_configuration_id(defaults).to_owned(),
    }
}

/// Metadata that a sidecar has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SidecarDetails {
    pub(crate) state: SidecarState,
    pub(crate) private_ip: Option<String>,
    pub(crate) hostname: Option<String>,
}

/// A group in memory.
#[derive(Debug)]
pub struct Group {
    /// The content of the group's file. Only `Groups::update` may change it.
    pub stored: StoredGroup,
    pub(crate) observed: Observed,
    /// Metadata of the sidecars in `observed`, by machine ID.
    pub(crate) details: BTreeMap<String, SidecarDetails>,
    /// Result of the latest plan.
    pub summary: Summary,
}

impl Group {
    pub(super) fn new(stored: StoredGroup, observed: Observed) -> Self {
        Self { stored, observed, details: BTreeMap::new(), summary: Summary::default() }
    }

    /// Returns the group's machines with their current state.
    pub fn snapshot<'a>(&'a self, timeouts: &'a Timeouts, now: Timestamp) -> Snapshot<'a> {
        Snapshot::new(&self.stored.state, &self.observed, timeouts, now)
    }

    /// Returns the number of machines in each of [`Phase::ALL`]. Pending launches count as starting.
    pub(crate) fn phases(&self, timeouts: &Timeouts, now: Timestamp) -> [usize; 5] {
        let phases: Vec<_> = self.snapshot(timeouts, now).machines.iter().map(Machine::phase).collect();
        Phase::ALL.map(|phase| {
            let launches = if phase == Phase::Starting { self.stored.state.launches.len() } else { 0 };
            launches + phases.iter().filter(|other| **other == phase).count()
        })
    }

    /// Returns the group's status in the form that is used for groups of pods.
    pub fn status(&self, timeouts: &Timeouts, now: Timestamp) -> GroupStatus {
        let [starting, _, _, stopping, ended] =
            self.phases(timeouts, now).map(|number| i32::try_from(number).unwrap_or(i32::MAX));
        let machines = self.snapshot(timeouts, now).machines;
        let working = machines.iter().filter(|machine| machine.phase() == Phase::Active && machine.works()).count();

        let summary = &self.summary;
        let mut status = GroupStatus {
            kind: self.stored.definition.kind(),
            count: summary.count,
            ready: i32::try_from(working).unwrap_or(i32::MAX),
            starting,
            draining: stopping + ended,
            idle: summary.idle,
            busy: summary.busy,
            stress: summary.stress.map(|stress| format!("{stress:.2}")),
            limited: summary.limit.as_ref().map(ToString::to_string),
            why: Some(summary.why.clone()).filter(|why| !why.is_empty()),
            ..GroupStatus::default()
        };

        write_state(&self.stored.state.scaling, &mut status);
        status
    }
}
