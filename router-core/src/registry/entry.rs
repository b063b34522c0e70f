//! The registry's record of one shard, with the latest input from each source.

mod carried;
mod condition;
mod effective_state;
mod last_resort;
mod presence;

use std::{net::SocketAddr, sync::Arc};

pub(crate) use self::carried::CarriedShard;
pub use self::condition::MAX_SILENCE;
use self::{
    condition::{Condition, FaultTimer},
    presence::Absence,
};
pub(super) use self::{effective_state::push_change_events, last_resort::LastResort};
use super::{
    ByKind, Diagnosis, ProbeFailure, ProbeKind, RegistrySettings, Sign, Votes, newcomers::Visibility, probe::Probe,
};
use crate::{
    agent_check::{AgentHealth, AgentReply, MAX_WEIGHT},
    placement,
    shard::{Labels, ShardId, ShardName, ShardSpec, ShardState},
    shard_set::{Fitness, ReportedAgentState, Responsiveness, Stricter},
    time::Timestamp,
};

#[derive(Debug)]
pub(super) struct ShardRecord {
    id: ShardId,
    name: ShardName,
    seed: u64,
    source: Arc<str>,
    /// `None` while a source lists the shard.
    absence: Option<Absence>,
    pub(super) visibility: Visibility,
    addresses: Arc<[SocketAddr]>,
    weight: u16,
    discovery: ShardState,
    agent_port: Option<u16>,
    labels: Labels,
    /// State of each kind of health check, or `None` if it is disabled. The agent's entry counts the agent's `up` and
    /// `down` reports.
    probes: ByKind<Option<Probe>>,
    agent: Option<ReportedAgentState>,
    diagnosis: Option<Diagnosis>,
    /// Whether this process has examined the shard. Until then, `diagnosis` may be the previous process's.
    is_diagnosed: bool,
    /// `None` until the shard is discovered.
    pub(super) fitness: Option<Fitness>,
    pub(super) stricter: Option<Stricter>,
    /// Time of Prosody's last response while a check times out, or the time at which that began.
    silent_since: Option<Timestamp>,
    /// Time until which the shard counts as slow although its checks pass.
    slow_until: Timestamp,
    responsiveness: Responsiveness,
    /// Runs while no meeting can start on the shard.
    start_fault: FaultTimer,
    /// Runs while running calls cannot continue either.
    call_fault: FaultTimer,
    /// Whether some replicas vote that the shard is down, and others that it is up.
    pub(super) is_disputed: bool,
    /// Whether any shard to which rooms may move can start meetings.
    pub(super) has_working_alternative: bool,
    pub(super) last_resort: LastResort,
    /// The best condition among the shards that are in service, including this one.
    pub(super) best_condition: Option<Condition>,
    /// Whether any shard that discovery lists can start meetings.
    pub(super) has_listed_alternative: bool,
    /// Time until which this shard's rooms wait for it after an outage of all shards, instead of moving to a shard that
    /// has recovered sooner. The time is set only once for each failure of this shard. Otherwise another shard that
    /// keeps failing and recovering would extend it, and the rooms of a dead shard would wait forever.
    recovers_until: Option<Timestamp>,
    /// Start of the current failure, from which the grace period is measured.
    failing_since: Option<Timestamp>,
    /// Two results from the last refresh: whether the shard passed this replica's checks, and whether any replica voted
    /// that it is up.
    was_reached: [bool; 2],
    settings: RegistrySettings,
}

impl ShardRecord {
    /// Creates a placeholder for a shard that no source has listed yet.
    pub(super) fn placeholder(id: ShardId, name: ShardName, until: Timestamp, settings: RegistrySettings) -> Self {
        Self {
            id,
            seed: placement::seed(&name),
            name,
            source: Arc::from(""),
            absence: Some(Absence::new(until, false)),
            visibility: Visibility::AllReplicas,
            addresses: Arc::from([]),
            weight: 0,
            discovery: ShardState::Ready,
            agent_port: None,
            labels: Labels::default(),
            probes: settings.counts.map(|counts| counts.map(Probe::new)),
            agent: None,
            diagnosis: None,
            is_diagnosed: false,
            fitness: None,
            stricter: None,
            silent_since: None,
            slow_until: Timestamp(0),
            responsiveness: Responsiveness::Prompt,
            start_fault: FaultTimer::Stopped,
            call_fault: FaultTimer::Stopped,
            is_disputed: false,
            has_working_alternative: false,
            last_resort: LastResort::Disabled,
            best_condition: None,
            has_listed_alternative: false,
            recovers_until: None,
            failing_since: None,
            was_reached: [false; 2],
            settings,
        }
    }

    pub(super) fn name(&self) -> &ShardName {
        &self.name
    }

    pub(super) fn is_from(&self, source: &Arc<str>) -> bool {
        self.source == *source
    }

    pub(super) fn is_discovered(&self) -> bool {
        !self.addresses.is_empty()
    }

    pub(super) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    pub(super) fn id(&self) -> ShardId {
        self.id
    }

    /// Returns the times at which the record changes without any input.
    pub(super) fn deadlines(&self, now: Timestamp) -> impl Iterator<Item = Timestamp> {
        let removal = self.absence.iter().map(move |absence| absence.next_deadline(now));
        removal.chain(self.visibility.deadline()).chain(self.condition_deadlines())
    }

    /// Records that the source which holds the name lists the shard.
    pub(super) fn mark_listed(&mut self, source: &Arc<str>, spec: ShardSpec, now: Timestamp) {
        if self.addresses.is_empty() {
            self.visibility = Visibility::PendingSince(now);
        }

        self.source = Arc::clone(source);
        self.absence = None;
        self.weight = spec.weight.min(MAX_WEIGHT);
        self.discovery = spec.state;
        self.labels = spec.labels;
        if *self.addresses != *spec.addresses {
            self.addresses = spec.addresses.into();
        }

        if spec.agent_port.is_none() {
            // The shard has no agent, so discard the last report of any earlier agent. That report would otherwise
            // apply forever.
            self.agent = None;
            self.probes[ProbeKind::Agent as usize] = self.settings.counts[ProbeKind::Agent as usize].map(Probe::new);
        }
        self.agent_port = spec.agent_port;
    }

    /// Starts the grace period when the shard begins to fail, and resets it when the shard recovers.
    pub(super) fn track_failure(&mut self, votes: Option<Votes>, now: Timestamp) {
        let checks_fail = votes.map_or_else(|| self.local_failure().is_some(), Votes::has_down_majority);
        let agent_fails = self.agent.as_ref().is_some_and(|agent| agent.down.is_some());

        // A shard that the majority has voted down may still carry calls through the replicas that reach it. If it then
        // fails for this replica, or for the last replica that reached it, restart an expired grace period so that
        // those calls get one too.
        let is_reached = [self.keeps_calls(), votes.is_some_and(Votes::has_up_vote)];
        let was_reached = std::mem::replace(&mut self.was_reached, is_reached);
        let has_new_failure = !agent_fails && was_reached.into_iter().zip(is_reached).any(|(was, is)| was && !is);
        self.failing_since.take_if(|since| has_new_failure && *since + self.settings.grace <= now);

        self.failing_since = (checks_fail || agent_fails).then(|| self.failing_since.unwrap_or(now));
    }

    pub(super) fn recover_until(&mut self, end: Timestamp) {
        self.recovers_until.get_or_insert(end);
    }

    /// Records a health check result. `is_last` means that no other shard accepts rooms.
    pub(super) fn record_check(&mut self, kind: ProbeKind, mut result: Result<(), ProbeFailure>, is_last: bool) {
        if kind == ProbeKind::Agent {
            return;
        }
        // Ignore a late result of a check that a reload has disabled.
        let Some(probe) = &mut self.probes[kind as usize] else { return };

        let was_down = probe.is_down();
        // Connections also time out if a listen queue is full. The last shard gets the benefit of the doubt, because
        // its rooms have nowhere to go.
        if let Err(failure) = &mut result
            && failure.sign == Sign::Silent
            && is_last
            && !was_down
        {
            failure.sign = Sign::Slow;
        }

        probe.record(result);
        if probe.is_down() && !was_down {
            self.recovers_until = None;
        }
    }

    /// Stores a diagnosis. If no health check is enabled, the diagnosis is discarded, because nothing would ever clear
    /// it.
    pub(super) fn set_diagnosis(&mut self, diagnosis: Option<Diagnosis>) {
        self.diagnosis = if self.probes().next().is_some() { diagnosis } else { None };
        self.is_diagnosed = true;
    }

    /// Applies reloaded settings.
    pub(super) fn set_settings(&mut self, settings: RegistrySettings) {
        self.settings = settings;
        for (probe, counts) in self.probes.iter_mut().zip(settings.counts) {
            *probe = Probe::with_counts(probe.take(), counts);
        }

        if settings.counts[ProbeKind::Agent as usize].is_none() {
            self.agent = None;
        }
        if self.probes().next().is_none() {
            self.diagnosis = None;
        }
    }

    pub(super) fn record_agent_reply(&mut self, reply: AgentReply) {
        // Ignore a late reply from an agent that is no longer configured, because no later reply would replace it.
        let Some(health) = self.probes[ProbeKind::Agent as usize].as_mut().filter(|_| self.agent_port.is_some()) else {
            return;
        };

        match reply.health {
            Some(AgentHealth::Up) => health.record(Ok(())),
            Some(AgentHealth::Down { reason }) => health.record(Err(reason.as_deref().unwrap_or("down").into())),
            None => {}
        }

        let report = self.agent.get_or_insert_default();
        report.weight = reply.weight.or(report.weight);
        report.admin = reply.admin.or(report.admin);
        report.down = health.is_down().then(|| health.error.clone());
    }
}
