//! Computes a shard's effective state from all sources, and the events for changes to that state.

use std::sync::Arc;

use super::{Probe, ShardRecord};
use crate::{
    agent_check::{AgentAdmin, AgentWeight, MAX_WEIGHT},
    registry::{ProbeKind, ShardEvent, ShardOverride, Votes, newcomers::Visibility},
    shard::ShardState,
    shard_set::{Fitness, Shard},
    time::Timestamp,
};

impl ShardRecord {
    /// Returns the weight in hundredths, capped at HAProxy's maximum.
    fn effective_weight(&self, override_weight: Option<u16>) -> u32 {
        let weight = override_weight.map_or(self.weight, |weight| weight.min(MAX_WEIGHT));
        let weight = u32::from(weight);
        let max_weight = u32::from(MAX_WEIGHT) * 100;

        match self.agent.as_ref().and_then(|report| report.weight) {
            None => weight * 100,
            Some(AgentWeight::Percent(percent)) => (weight * u32::from(percent)).min(max_weight),
            Some(AgentWeight::Absolute(weight)) => (u32::from(weight) * 100).min(max_weight),
        }
    }

    /// Returns the enabled TCP and HTTP health checks, without the agent check.
    pub(super) fn probes(&self) -> impl Iterator<Item = (ProbeKind, &Probe)> {
        let all = ProbeKind::ALL.into_iter().zip(&self.probes).filter(|(kind, _)| *kind != ProbeKind::Agent);
        all.filter_map(|(kind, probe)| Some((kind, probe.as_ref()?)))
    }

    /// Returns `Down` if any local health check has found the shard down or the diagnosis is fatal, and `Ready` otherwise.
    pub(super) fn health(&self) -> ShardState {
        let is_unusable = self.diagnosis.as_ref().is_some_and(|diagnosis| diagnosis.is_fatal);
        if !is_unusable && !self.probes().any(|(_, probe)| probe.is_down()) {
            ShardState::Ready
        } else {
            ShardState::Down
        }
    }

    /// Returns the error of the first failing check and the diagnosis, if the shard is unhealthy. One error is enough:
    /// an HTTP check starts with a TCP connection, so its error would only repeat that of a failing TCP check.
    fn check_error(&self) -> Option<String> {
        (self.health() == ShardState::Down).then(|| {
            let failed = self.probes().find(|(_, probe)| probe.is_down());
            let error = failed.map(|(kind, probe)| probe.describe(kind));
            error.into_iter().chain(self.advice()).collect::<Vec<_>>().join("; ")
        })
    }

    /// Returns the reason why this replica reports the shard as down.
    pub(super) fn local_failure(&self) -> Option<String> {
        self.check_error().or_else(|| self.reason_to_move())
    }

    fn advice(&self) -> Option<String> {
        self.diagnosis.as_ref().map(|diagnosis| diagnosis.advice.clone())
    }

    /// Returns the reason if the shard is unhealthy. The replicas' votes decide, or the local checks if there are no
    /// votes.
    fn failure(&self, votes: Option<Votes>) -> Option<String> {
        match (votes, self.local_failure()) {
            (None, own) => own,
            (Some(votes), _) if !votes.has_down_majority() => None,
            (Some(votes), Some(own)) => Some(format!("{votes}; on this replica: {own}")),
            (Some(votes), None) => Some(votes.to_string()),
        }
    }

    /// Returns the states imposed by everything other than health and condition, each with its reason.
    fn verdicts(&self, operator: Option<ShardState>, weight: u32) -> Vec<(ShardState, String)> {
        use ShardState::{Down, Draining};
        let mut verdicts = Vec::new();
        let mut add = |state: ShardState, reason: String| verdicts.push((state, reason));
        if self.addresses.is_empty() {
            add(Down, "referenced by pins, but not discovered yet".into());
            return verdicts;
        }

        add(self.discovery, format!("{} lists it as {}", self.source, self.discovery.as_str()));
        if let Some(state) = operator {
            add(state, format!("set to {} by an operator", state.as_str()));
        }

        if let Some(report) = &self.agent {
            match report.admin {
                Some(AgentAdmin::Drain) => add(Draining, "its agent reports drain".into()),
                Some(AgentAdmin::Maint) => add(Down, "its agent reports maint".into()),
                Some(AgentAdmin::Ready) | None => {}
            }
        }

        if let Some(Fitness::Exposed(why)) = &self.fitness {
            add(Down, why.clone());
        }
        if let Some(stricter) = &self.stricter {
            add(Draining, format!("its login is more open than {}", stricter.name()));
        }

        if matches!(self.visibility, Visibility::PendingSince(_)) {
            add(Draining, "it is new, and not all replicas have discovered it yet".into());
        }
        let is_overdue = self.absence.as_ref().is_some_and(|absence| absence.is_overdue);
        if self.has_listed_alternative && is_overdue {
            add(Draining, "discovery no longer lists it, and it is kept until its calls end".into());
        }
        if weight == 0 {
            // As in HAProxy, a weight of 0 is shown as DRAIN.
            add(Draining, "its weight is 0".into());
        }

        verdicts
    }

    fn is_unverified(&self) -> bool {
        self.fitness.as_ref().is_some_and(Fitness::is_unverified)
    }

    /// Returns whether the shard would accept new rooms if no other shard were in a better condition. If only this
    /// replica cannot reach it to verify its login, the other replicas place those rooms.
    pub(in crate::registry) fn is_in_service(
        &self,
        shard_override: Option<&ShardOverride>,
        votes: Option<Votes>,
    ) -> bool {
        let weight = self.effective_weight(shard_override.and_then(|it| it.weight));
        let verdicts = self.verdicts(shard_override.and_then(|it| it.state), weight);

        let checks_fail = votes.map_or_else(|| self.health() == ShardState::Down, Votes::has_down_majority);
        let agent_fails = self.agent.as_ref().is_some_and(|agent| agent.down.is_some());
        let is_withheld = self.is_unverified() && !self.is_outvoted();
        !checks_fail && !agent_fails && !is_withheld && verdicts.iter().all(|(state, _)| *state == ShardState::Ready)
    }

    /// Builds the shard's snapshot. The strictest state wins, and `why` lists all reasons for that state.
    pub(in crate::registry) fn view(&self, shard_override: Option<&ShardOverride>, votes: Option<Votes>) -> Shard {
        let operator = shard_override.and_then(|it| it.state);
        let override_weight = shard_override.and_then(|it| it.weight);
        let weight = self.effective_weight(override_weight);
        let mut verdicts = self.verdicts(operator, weight);
        let set_down = verdicts.iter().any(|v| v.0 == ShardState::Down);

        if !self.addresses.is_empty() {
            if self.is_unverified() {
                verdicts.push((ShardState::Draining, "its login has not been verified yet".into()));
            }
            verdicts.extend(self.reason_to_drain().map(|why| (ShardState::Draining, why)));

            let agent = self.agent.as_ref().and_then(|agent| agent.down.as_ref());
            let failures = [agent.map(|reason| format!("its agent reports down: {reason}")), self.failure(votes)];
            verdicts.extend(failures.into_iter().flatten().map(|why| (ShardState::Down, why)));
        }

        let check_problem = self.check_error().or_else(|| self.advice()).or_else(|| self.slowness());
        let state = verdicts.iter().map(|v| v.0).max().unwrap_or_default();
        let strictest = verdicts.into_iter().filter(|v| v.0 == state).map(|v| v.1);
        let why = match state {
            ShardState::Ready if self.health() == ShardState::Down => {
                let votes = votes.map(|votes| votes.to_string()).unwrap_or_default();
                format!("outvoted: {votes}; on this replica: {}", self.check_error().unwrap_or_default())
            }
            ShardState::Ready if self.visibility == Visibility::SomeReplicas => {
                "some replicas have not discovered it and reject its rooms; check that all list the same shards".into()
            }
            ShardState::Ready => match self.suspicion() {
                Some(why) => format!("{why}; it gets new rooms because no other shard does better"),
                None => check_problem.clone().unwrap_or_else(|| "no problem found".into()),
            },
            _ => strictest.collect::<Vec<_>>().join("; "),
        };

        let awaited_until = match (&self.absence, votes) {
            _ if operator == Some(ShardState::Down) => Timestamp(0),
            (Some(_), Some(votes)) if self.addresses.is_empty() && votes.has_down_majority() => Timestamp(0),
            // Another replica has discovered the shard, so this replica is expected to discover it too. Rooms wait
            // without a deadline.
            (Some(_), Some(_)) if self.addresses.is_empty() => Timestamp(u64::MAX),
            (Some(absence), None) if self.addresses.is_empty() => absence.until,
            _ if state == ShardState::Down && !set_down => {
                let grace_ends = self.failing_since.map(|since| since + self.settings.grace);
                // `recovers_until` is reset only when a health check starts to fail. It may therefore be out of date if
                // only the agent reports the shard as down, so apply it only while health checks are failing.
                let recovery_ends = if self.failure(votes).is_some() { self.recovers_until } else { None };
                grace_ends.max(recovery_ends).unwrap_or(Timestamp(0))
            }
            _ if state != ShardState::Down && self.is_unverified() => Timestamp(u64::MAX),
            _ => Timestamp(0),
        };

        let is_down_by_agent = self.agent.as_ref().is_some_and(|agent| agent.down.is_some());
        let is_set_down = set_down && self.is_discovered() || is_down_by_agent || operator == Some(ShardState::Down);

        let mut shard = Shard {
            id: self.id,
            name: self.name.clone(),
            addresses: Arc::clone(&self.addresses),
            weight,
            override_weight,
            state,
            discovery: self.discovery,
            operator,
            health: self.health(),
            votes,
            agent: self.agent.clone(),
            why,
            check_problem,
            is_diagnosed: self.diagnosis.is_some(),
            fitness: self.fitness.clone().unwrap_or_default(),
            stricter: self.stricter.clone(),
            agent_port: self.agent_port,
            labels: self.labels.clone(),
            present: self.absence.is_none(),
            source: Arc::clone(&self.source),
            awaited_until,
            is_set_down,
            is_working: !is_set_down && self.passes_local_checks(),
            responsiveness: self.responsiveness,
            slowness: self.slowness(),
            seed: self.seed,
            is_last_resort: false,
        };

        self.mark_last_resort(&mut shard);
        shard
    }
}

/// Appends the events that describe the change from `old` to `new`.
pub(in crate::registry) fn push_change_events(old: Option<&Shard>, new: &Shard, events: &mut Vec<ShardEvent>) {
    let shard = || new.name.clone();
    // A placeholder is not a shard yet. `Added` is emitted when a source lists it.
    if new.addresses.is_empty() {
        return;
    }

    let Some(old) = old.filter(|old| !old.addresses.is_empty()) else {
        events.push(ShardEvent::Added(shard()));
        if new.state != ShardState::Ready {
            let why = new.why.clone();
            events.push(ShardEvent::Changed { shard: shard(), from: ShardState::Ready, to: new.state, why });
        }
        return;
    };

    if old.addresses != new.addresses {
        events.push(ShardEvent::Readdressed(shard()));
    }
    if old.weight != new.weight {
        events.push(ShardEvent::Reweighted { shard: shard(), from: old.weight, to: new.weight });
    }
    if old.state != new.state {
        events.push(ShardEvent::Changed { shard: shard(), from: old.state, to: new.state, why: new.why.clone() });
    }
}
