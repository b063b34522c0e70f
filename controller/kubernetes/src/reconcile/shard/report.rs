//! Computes the status of a JitsiShard.

use std::collections::BTreeSet;

use controller_api::{Counts, GroupKind, Phase, ShardState, ShardStatus};
use controller_objects::{
    build::{self, Component, signalling_revision},
    components::prosody::login,
    model::Problem,
};
use controller_plan::{
    Note,
    cordon::Cordoned,
    count,
    drain::{self, Progress},
    shard::{self, Signalling, View},
    shards::NODE_UNREACHABLE,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use super::{activity, cordon, observe::ShardObservation, planning::ShardPlan};
use crate::{
    apply::drift,
    observe::{self, OwnerState, PodView, rollout::Rollout},
    reconcile::recordings,
    status::{self, ADDITIONAL_PORTS, Fact, Readiness, find, kinds, new_stall, new_warnings, warnings},
};

impl ShardObservation {
    pub(super) fn status(&self, plan: &ShardPlan, rollout: &Rollout) -> ShardStatus {
        let ShardPlan { view, drain, signalling: held, state, .. } = plan;
        let visitor_nodes = plan.visitor_nodes.as_ref();

        let name = self.shard.name_any();
        let counts = |kind, component| activity::counts(&self.status, &self.live, &name, kind, component);
        let bridges = counts(GroupKind::Jvb, Component::Jvb);
        let recorders = counts(GroupKind::Jibri, Component::Jibri);

        let mut phase = shard::phase(view, &drain.progress);
        let mut waiting_for = match &drain.progress {
            Progress::Waiting(why) => Some(why.clone()),
            Progress::Drained | Progress::Overdue(_) => None,
            Progress::Idle if phase == Phase::Pending => Some("its objects to be created".to_owned()),
            Progress::Idle if !view.is_up() && phase != Phase::Paused => Some(self.missing()),
            Progress::Idle => None,
        };

        let refusal = if matches!(phase, Phase::Ready | Phase::Spare) { self.refused_by_proxies.clone() } else { None };
        if refusal.is_some() {
            phase = Phase::Degraded;
            waiting_for.clone_from(&refusal);
        }

        if let Signalling::Hold(why) = held
            && waiting_for.is_none()
        {
            waiting_for = Some(why.clone());
        }
        let pending = if view.draining { None } else { rollout.pending() };
        let cannot_start = match phase {
            Phase::Pending => rollout.is_blocked(),
            Phase::Starting => self.refused_write.is_some(),
            _ => false,
        };
        if waiting_for.is_none() || cannot_start {
            waiting_for.clone_from(&pending);
        }
        waiting_for = self.with_cordon(waiting_for, &drain.progress);

        let mut facts = self.facts(view, drain, held, pending.as_deref(), bridges.as_ref());
        if let Some(refusal) = refusal {
            facts.retain(|fact| fact.kind != kinds::AVAILABLE);
            facts.insert(0, Fact::new(kinds::AVAILABLE, false, "RefusedByProxies", format!("Waiting for {refusal}.")));
        }
        facts.extend(visitor_nodes.map(|nodes| self.visitors_condition(nodes)));
        let readiness = Readiness {
            rejection: if view.draining { None } else { self.rejection.as_ref() },
            pending,
            is_blocked: rollout.is_blocked(),
        };

        if let Some(rejection) = readiness.rejection {
            // A Jitsi's shard keeps its phase once it is published to the proxies. The Jitsi reports the invalid spec
            // itself, and needs the phase to know whether the shard accepts conferences.
            if matches!(self.owner, OwnerState::None) || self.published_state.is_none() {
                phase = Phase::Invalid;
            }
            waiting_for = Some(rejection.waiting_for());
        }

        let reports = self.activity.reports.as_ref();
        let max_of_proxies = |count: fn(&drain::ProxyShard) -> u64| {
            let reports = reports.filter(|reports| reports.proxies.iter().any(|proxy| proxy.ready))?;
            let responses: Option<Vec<_>> =
                reports.proxies.iter().filter(|proxy| proxy.ready).map(|proxy| proxy.response.clone().ok()).collect();
            let max = responses?.iter().flatten().map(count).max().unwrap_or_default();
            i64::try_from(max).ok()
        };

        let applied = match (held, &self.model) {
            (Signalling::Apply, Some(model)) if !view.paused => Some(signalling_revision(model)),
            _ => self.status.signalling_revision.clone().or_else(|| self.running_revision()),
        };
        let outside_service = self.live.typed("Service", &build::name(&name, Component::Outside));

        let generation = self.shard.metadata.generation;
        let mut conditions = readiness.conditions(&self.status.conditions, facts, generation, view.now);
        let evacuation = Vec::from_iter(plan.evacuation.clone());
        conditions.extend(status::conditions(&self.status.conditions, evacuation, generation, view.now));

        ShardStatus {
            observed_generation: generation,
            phase: Some(phase),
            waiting_for,
            region: self.model.as_ref().map(|model| model.region.clone()).or_else(|| self.status.region.clone()),
            conferences: reports.and_then(|reports| i64::try_from(*reports.conferences.as_ref().ok()?).ok()),
            people: reports.and(self.activity.participants).and_then(|people| people.try_into().ok()),
            visitors: reports.and(visitor_nodes).and(self.activity.visitors).and_then(|all| all.try_into().ok()),
            rooms: max_of_proxies(|shard| shard.rooms),
            tunnels: max_of_proxies(|shard| shard.tunnels),
            bridges,
            recorders,
            visitor_nodes: visitor_nodes.map(|nodes| nodes.counts.clone()),
            visitor_capacity: visitor_nodes.and_then(|nodes| nodes.capacity),
            outside: outside_service.as_ref().map(observe::outside_status),
            // The group reconciler owns `groups`.
            groups: Vec::new(),
            state: state.or(self.status.state),
            drain_started_at: drain.drain_state.started.map(Time),
            drain_deadline_at: drain.deadline_at.map(Time),
            empty_since: drain.drain_state.quiet_since.map(Time),
            signalling_revision: applied,
            rolled_out: (self.model.is_some() && rollout.pending().is_none()).then(|| self.revision.clone()),
            conditions,
        }
    }

    /// If the shard is on a cordoned node, extends the `waiting_for` message with the reason why `kubectl drain` is
    /// blocked.
    fn with_cordon(&self, waiting_for: Option<String>, drain: &Progress) -> Option<String> {
        let Some(nodes) = self.activity.cordoned.as_ref().and_then(Cordoned::describe) else { return waiting_for };
        match (waiting_for, &self.owner) {
            (Some(what), _) => Some(format!("{what} (the shard is on {nodes})")),
            (None, _) if drain.is_over() || !self.eviction().is_refused() => None,
            (None, OwnerState::Alive(_)) => Some(format!("its Jitsi to replace it, because it is on {nodes}")),
            (None, _) => Some(format!("its conferences to end before it can be evicted from {nodes}")),
        }
    }

    fn facts(
        &self,
        view: &View,
        drain: &drain::DrainDecision,
        held: &Signalling,
        pending: Option<&str>,
        bridges: Option<&Counts>,
    ) -> Vec<Fact> {
        let up = view.is_up();
        let waiting_message = || format!("Waiting for {}.", self.missing());

        let available = match &drain.progress {
            Progress::Idle if view.paused && view.published_state == Some(ShardState::Draining) => {
                Fact::new(kinds::AVAILABLE, false, "Draining", "Not accepting conferences; the drain is paused.")
            }
            Progress::Idle if up && view.standby => {
                Fact::new(kinds::AVAILABLE, false, "Spare", "Standing by until the shard is needed.")
            }
            Progress::Idle if up => Fact::new(kinds::AVAILABLE, true, "Answers", "Accepting conferences."),
            Progress::Idle => Fact::new(kinds::AVAILABLE, false, "NoAnswer", waiting_message()),
            Progress::Waiting(why) => {
                Fact::new(kinds::AVAILABLE, false, "Draining", format!("Draining; waiting for {why}."))
            }
            Progress::Drained => Fact::new(kinds::AVAILABLE, false, "Drained", "No participants remain."),
            Progress::Overdue(cut) => Fact::new(
                kinds::AVAILABLE,
                false,
                "DrainDeadlineExceeded",
                format!("Drain deadline passed with {cut}."),
            ),
        };

        let signalling = if view.health.signalling() {
            Fact::new(kinds::SIGNALLING, true, "Answers", "Web, Prosody and Jicofo have ready pods.")
        } else if self.activity.unreachable_node.is_some() {
            Fact::new(kinds::SIGNALLING, false, NODE_UNREACHABLE, waiting_message())
        } else {
            Fact::new(kinds::SIGNALLING, false, "NoAnswer", waiting_message())
        };

        let progressing = match (held, &drain.progress) {
            (Signalling::Hold(why), _) => {
                Fact::new(kinds::PROGRESSING, true, "HeldBack", format!("A change is waiting for {why}."))
            }
            (_, Progress::Waiting(_)) => Fact::new(kinds::PROGRESSING, true, "Draining", "Draining."),
            _ if !up && view.published_state.is_none() => {
                Fact::new(kinds::PROGRESSING, true, "Starting", waiting_message())
            }
            _ => match pending {
                Some(what) => Fact::new(kinds::PROGRESSING, true, "Changing", format!("Waiting for {what}.")),
                None => Fact::new(kinds::PROGRESSING, false, "Settled", "No change is in progress."),
            },
        };

        let paused = if view.paused {
            Fact::new(kinds::PAUSED, true, "Asked", "Paused by spec.paused.")
        } else {
            Fact::new(kinds::PAUSED, false, "NotAsked", "Reconciliation is active.")
        };

        let limits: Vec<String> = self
            .status_groups()
            .filter_map(|group| Some(format!("{}: {}", group.kind.as_str(), group.limited.as_ref()?)))
            .collect();
        let limited = if limits.is_empty() {
            Fact::new(kinds::LIMITED, false, "NotLimited", "All groups can reach their desired size.")
        } else {
            Fact::new(kinds::LIMITED, true, "Limited", format!("{}.", limits.join("; ")))
        };

        let bridges = self.bridges(bridges);
        let of_spec = self.model.iter().flat_map(|model| model.warnings.clone());
        let warned = warnings(&of_spec.chain(self.drift_warnings()).collect::<Vec<_>>());
        let cordoned = cordon::condition(self.activity.cordoned.as_ref());

        [available, signalling, bridges, self.recorders_condition(), limited, cordoned, progressing, paused]
            .into_iter()
            .chain(self.capacity_condition())
            .chain(recordings::condition(&self.activity.pods, self.now))
            .chain(warned)
            .collect()
    }

    /// Returns the `BridgesAvailable` condition, with the number of bridges.
    fn bridges(&self, counts: Option<&Counts>) -> Fact {
        let bridges = &self.activity.bridges;
        let number = bridges.number();
        let wanted = bridges.wanted.unwrap_or_default();

        // External bridges are counted too, so the number can exceed the desired count.
        let of = if number > wanted { String::new() } else { format!(" of {wanted}") };
        let text = match bridges.known {
            Some(_) => format!("{number}{of} bridges are available to Jicofo"),
            None => format!("{number}{of} bridges are ready"),
        };

        match (bridges.available(), counts) {
            (true, _) => match self.additional_ports() {
                Some(ports) => Fact::new(
                    kinds::BRIDGES,
                    true,
                    ADDITIONAL_PORTS,
                    format!("{text}; firewalls must allow UDP {ports}."),
                ),
                None => Fact::new(kinds::BRIDGES, true, "Available", format!("{text}.")),
            },
            (false, None) => Fact::new(kinds::BRIDGES, None, "Unknown", "The bridges do not exist yet."),
            (false, Some(_)) if wanted == 0 => Fact::new(kinds::BRIDGES, false, "None", "There are no bridges."),
            (false, Some(_)) => {
                Fact::new(kinds::BRIDGES, false, "NoneReady", format!("{text}{}.", self.why_no_bridge()))
            }
        }
    }

    /// Returns a warning for each change that another program has made to the shard's workloads and that the controller
    /// has not reverted.
    fn drift_warnings(&self) -> Vec<Problem> {
        let prosody = self.live.get("StatefulSet", &build::name(&self.shard.name_any(), Component::Prosody));
        let overrides =
            self.model.iter().zip(prosody).flat_map(|(model, prosody)| login::overrides(model, &prosody.data));

        drift::warnings(&self.live).chain(overrides).collect()
    }

    /// Lists the host ports of the bridges, unless they all have the configured port.
    fn additional_ports(&self) -> Option<String> {
        let configured = self.model.as_ref()?.bridges.port;
        let scheduled = self.activity.pods.iter().map(PodView).filter(|pod| pod.node_name().is_some());
        let ports: BTreeSet<_> = scheduled.filter_map(PodView::media_host_port).collect();

        let names: Vec<_> = ports.iter().map(i32::to_string).collect();
        ports.iter().any(|port| *port != configured).then(|| names.join(", "))
    }

    /// Describes the components that participants need and that are not ready, with the cause that Kubernetes reports.
    pub(super) fn missing(&self) -> String {
        let health = self.activity.health;
        if health.all() && self.visitor_nodes(true).is_none_or(|nodes| nodes.all_ready()) {
            return format!("a recorder to be available{}", self.activity.shard_pods.reasons(["jibri"].into_iter()));
        }
        if health.all() {
            return format!("every visitor node to have a ready pod{}", self.why_no_visitor_node());
        }

        let mut why = if health.signalling() {
            self.why_no_bridge()
        } else if let Some(node) = &self.activity.unreachable_node {
            format!(" (the node {node} is unreachable)")
        } else {
            self.activity.shard_pods.reasons(health.absent())
        };

        if why.is_empty() {
            let refusal =
                health.absent().find_map(|part| observe::replica_failure(&self.live, &self.shard.name_any(), part));
            why.extend(refusal.map(|refusal| format!(" ({refusal})")));
        }
        format!("{}{why}", health.missing())
    }

    fn why_no_bridge(&self) -> String {
        let shard_pods = &self.activity.shard_pods;
        if shard_pods.bridges > 0 {
            return " (running, but not registered with Jicofo)".to_owned();
        }

        let uses_machines = self.model.as_ref().is_some_and(|model| model.outside.is_some());
        if uses_machines && self.activity.bridges.wanted == Some(0) {
            let advice = "spec.outside.from must include the machines, and the nodes that forward their connections";
            return format!(" (none has connected from outside the cluster; {advice})");
        }

        let stopping = self.activity.stopping_bridges;
        let stopping = (stopping > 0).then(|| format!("{} shutting down", count(stopping, "bridge")));
        // If no bridge pod could be created, no pod reports a cause, so fall back to the bridge group's status.
        let group = self.status_groups().find(|group| group.kind == GroupKind::Jvb);
        let of_group = group.and_then(|group| group.waiting_for.clone());
        let cause = shard_pods.trouble.get("jvb").cloned().or(of_group);
        let cause = cause.or_else(|| observe::daemon_set_failure(&self.live, &self.shard.name_any()));

        let reasons: Vec<String> = stopping.into_iter().chain(cause).collect();
        if reasons.is_empty() { String::new() } else { format!(" ({})", reasons.join("; ")) }
    }

    pub(super) fn notes(&self, status: &ShardStatus) -> Vec<Note> {
        let mut notes = Vec::from_iter(new_stall(&self.status.conditions, &status.conditions));

        let [before, now] = [&self.status, status].map(|status| {
            find(&status.conditions, kinds::RECORDERS)
                .filter(|one| one.reason == "SiteUnreachable")
                .map(|one| &one.message)
        });
        if let Some(text) = now
            && now != before
        {
            notes.push(Note::warning("SiteUnreachable", text));
        }

        if matches!(self.owner, OwnerState::None) || !self.drift_warnings().is_empty() {
            // A Jitsi publishes the warnings about its spec once for all of its shards. A shard therefore publishes
            // warnings only if it is standalone or another program has changed its workloads.
            notes.extend(new_warnings(&self.status.conditions, &status.conditions));
        }

        if status.phase == self.status.phase {
            return notes;
        }
        notes.extend(match status.phase {
            Some(Phase::Ready) => vec![Note::normal("Ready", "Accepting conferences.")],
            Some(Phase::Degraded) => {
                let available = find(&status.conditions, kinds::AVAILABLE);
                Vec::from_iter(available.map(|available| Note::warning("NoAnswer", &available.message)))
            }
            _ => Vec::new(),
        });
        notes
    }
}
