//! The part of a shard's record that the next process takes over.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{Absence, FaultTimer, ShardRecord};
use crate::{
    registry::{ByKind, Diagnosis, ProbeKind, newcomers::Visibility, probe::Probe},
    shard::ShardName,
    shard_set::ReportedAgentState,
    time::Timestamp,
};

/// The results of a shard's checks, and its running timers. See [`ShardRecord`] for the fields.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CarriedShard {
    pub(in crate::registry) name: ShardName,
    addresses: Vec<SocketAddr>,
    visibility: Visibility,
    probes: ByKind<Option<Probe>>,
    /// Unused, but a rollback to 0.4.0 discards the item without it.
    is_http_optional: bool,
    agent: Option<ReportedAgentState>,
    diagnosis: Option<Diagnosis>,
    silent_since: Option<Timestamp>,
    slow_until: Timestamp,
    recovers_until: Option<Timestamp>,
    failing_since: Option<Timestamp>,
    was_reached: [bool; 2],
    #[serde(default)]
    start_fault: FaultTimer,
    #[serde(default)]
    call_fault: FaultTimer,
}

impl ShardRecord {
    /// `convert` translates a time to the clock that the two processes share.
    pub(in crate::registry) fn export(&self, convert: impl Fn(Timestamp) -> Timestamp) -> CarriedShard {
        let Self {
            name,
            addresses,
            visibility,
            probes,
            agent,
            diagnosis,
            silent_since,
            slow_until,
            recovers_until,
            failing_since,
            was_reached,
            start_fault,
            call_fault,
            // The next process has its own configuration and discovery.
            settings: _,
            id: _,
            seed: _,
            source: _,
            absence: _,
            weight: _,
            discovery: _,
            agent_port: _,
            labels: _,
            is_diagnosed: _,
            // The meeting check derives this from its own carried state, and from the login that is now expected.
            fitness: _,
            // Each refresh derives these.
            responsiveness: _,
            best_condition: _,
            last_resort: _,
            is_disputed: _,
            has_working_alternative: _,
            has_listed_alternative: _,
            stricter: _,
        } = self;

        CarriedShard {
            name: name.clone(),
            addresses: addresses.to_vec(),
            visibility: visibility.converted(&convert),
            probes: probes.clone(),
            is_http_optional: true,
            agent: agent.clone(),
            diagnosis: diagnosis.clone(),
            silent_since: silent_since.map(&convert),
            slow_until: convert(*slow_until),
            recovers_until: recovers_until.map(&convert),
            failing_since: failing_since.map(&convert),
            was_reached: *was_reached,
            start_fault: start_fault.converted(&convert),
            call_fault: call_fault.converted(&convert),
        }
    }

    /// Continues with another process's results as after a reload, unless they are about another server. `convert`
    /// translates a time to this process's clock.
    pub(in crate::registry) fn import(&mut self, carried: CarriedShard, convert: impl Fn(Timestamp) -> Timestamp) {
        if !carried.addresses.iter().any(|address| self.addresses.contains(address)) {
            return;
        }

        let CarriedShard {
            name: _,
            addresses: _,
            visibility,
            mut probes,
            is_http_optional: _,
            mut agent,
            diagnosis,
            silent_since,
            slow_until,
            recovers_until,
            failing_since,
            was_reached,
            start_fault,
            call_fault,
        } = carried;

        if self.agent_port.is_none() {
            agent = None;
            probes[ProbeKind::Agent as usize] = None;
        }

        // The upgrade may have corrected the setting, so this process's own result takes precedence.
        if !self.is_diagnosed {
            self.diagnosis = diagnosis;
        }

        self.visibility = visibility.converted(&convert);
        self.probes = probes;
        self.agent = agent;
        self.silent_since = silent_since.map(&convert);
        self.slow_until = convert(slow_until);
        self.recovers_until = recovers_until.map(&convert);
        self.failing_since = failing_since.map(&convert);
        self.was_reached = was_reached;
        self.start_fault = start_fault.converted(&convert);
        self.call_fault = call_fault.converted(&convert);

        self.set_settings(self.settings);
    }

    /// Stops waiting for a shard that only pins refer to, because another process had already removed it.
    pub(in crate::registry) fn import_removal(&mut self, now: Timestamp) {
        if !self.is_discovered() {
            self.absence = Some(Absence::new(now, true));
        }
    }
}
