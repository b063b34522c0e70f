//! Computes the status of a Jitsi resource.

use std::collections::BTreeSet;

use controller_api::{Counts, JitsiShard, JitsiStatus, Phase, ShardState, ShardSummary};
use controller_objects::{
    build::{Component, jitsi_selector},
    model::VisitorsModel,
};
use controller_plan::{
    recording::NOT_WANTED,
    shards::{Plan, Shard},
    verdict::ProxyViews,
};
use kube::ResourceExt;

use super::{entrance::MissingEntrance, observe::JitsiObservation};
use crate::{
    observe::{self, rollout::Rollout},
    reconcile::recordings,
    status::{ADDITIONAL_PORTS, Fact, Readiness, false_since, find, holds, kinds, warnings},
};

const NO_MEETING: &str = "NoMeeting";

impl JitsiObservation {
    /// Builds the status. `proxy` is what participants lack to connect. `turn` describes what the TURN server and the
    /// shared services are waiting for. The Jitsi counts as available without those, because most participants do not
    /// need them.
    pub(super) fn status(
        &self,
        view: &[Shard],
        plan: &Plan,
        proxy: Option<&MissingEntrance>,
        turn: Option<String>,
        rollout: &Rollout,
    ) -> JitsiStatus {
        let old = self.jitsi.status.clone().unwrap_or_default();
        let owned: Vec<_> = self.own_shards().collect();
        let number = |pick: &dyn Fn(&Shard) -> bool| {
            i32::try_from(view.iter().filter(|shard| pick(shard)).count()).unwrap_or(i32::MAX)
        };

        // The phase of a shard that is paused, or whose spec has just changed, does not show whether the shard accepts
        // conferences. Use its `Available` condition in those cases.
        let accepts_conferences = |shard: &Shard| {
            let mut all = owned.iter().filter(|one| one.name_any() == shard.name).filter_map(|one| one.status.as_ref());
            all.any(|status| holds(&status.conditions, kinds::AVAILABLE))
        };
        let ready = number(&|shard| {
            let is_phase_unknown = self.model.paused || (shard.phase.is_none() && !shard.standby);
            let up = shard.phase == Some(Phase::Ready) || (is_phase_unknown && accepts_conferences(shard));
            up && !shard.drains() && !shard.is_refused
        });

        let settled = plan.actions.is_empty()
            && plan.waiting_for.is_none()
            && self.refused_write.is_none()
            && proxy.is_none()
            && turn.is_none()
            && rollout.pending().is_none();

        let is_starting = match old.phase {
            None | Some(Phase::Pending | Phase::Starting | Phase::Invalid) => true,
            Some(Phase::Degraded) => false,
            Some(_) => ready == 0 && old.ready_shards == 0,
        };
        let enough = usize::try_from(ready).unwrap_or_default() >= self.model.shards;
        let is_unavailable = (ready == 0 || proxy.is_some()) && self.model.shards > 0;
        let route = self.route_condition();
        let fault = if route.as_ref().is_some_and(|route| route.holds == Some(false)) {
            Some("a Gateway to accept the HTTPRoute".to_owned())
        } else {
            self.critical_findings().map(|findings| format!("the repair of what the proxies report ({findings})"))
        };

        let phase = match (self.model.paused, settled, enough) {
            (true, _, _) => Phase::Paused,
            _ if fault.is_some() && !is_starting => Phase::Degraded,
            (_, true, true) if fault.is_none() => Phase::Ready,
            (_, _, _) if is_unavailable => {
                if is_starting {
                    Phase::Starting
                } else {
                    Phase::Degraded
                }
            }
            _ => Phase::Progressing,
        };

        let waiting_for = if self.model.paused {
            None
        } else if let (true, None) = (!plan.actions.is_empty(), &plan.waiting_for) {
            Some(format!("its shards to {}", if owned.is_empty() { "be created" } else { "apply the latest changes" }))
        } else {
            plan.waiting_for.clone()
        };

        let refused = self.refused_write.clone();
        let all: Vec<_> = [refused, proxy.map(|it| it.what.clone()), waiting_for, turn.filter(|_| !self.model.paused)]
            .into_iter()
            .flatten()
            .collect();
        let waiting_for = (!all.is_empty()).then(|| all.join(", and for ")).or(rollout.pending());

        let mut facts = self.facts(&owned, phase, ready, proxy, waiting_for.as_deref());
        facts.extend(self.proxy_condition(ready > 0));
        facts.extend(self.login_condition(view));
        facts.extend(route);
        facts.extend(recordings::condition(&self.pods_of(Component::Jibri), self.now));
        facts.extend(self.shared_node_condition());

        let waiting_for = waiting_for.or(fault);
        let readiness = Readiness {
            rejection: self.rejection.as_ref(),
            pending: rollout.pending(),
            is_blocked: rollout.is_blocked(),
        };
        let (phase, waiting_for) = readiness
            .rejection
            .map_or((phase, waiting_for), |rejection| (Phase::Invalid, Some(rejection.waiting_for())));

        let proxies: Option<Counts> = observe::counts(&self.live, &self.model.name, Component::Proxy);
        let summaries: Vec<ShardSummary> = owned
            .iter()
            .map(|shard| {
                let status = shard.status.clone().unwrap_or_default();
                let name = shard.name_any();
                ShardSummary {
                    up_to_date: view.iter().any(|one| one.name == name && one.current && !one.differs),
                    name,
                    phase: status.phase,
                    region: status.region,
                    conferences: status.conferences,
                }
            })
            .collect();
        // The total is unknown if the count of any shard is unknown.
        let conferences = summaries.iter().map(|summary| summary.conferences).sum::<Option<i64>>();
        let revision = Some(env!("CARGO_PKG_VERSION").to_owned());
        let announced = self.own_shards().filter(|shard| shard.status.as_ref().is_some_and(|one| one.state.is_some()));

        JitsiStatus {
            observed_generation: self.jitsi.metadata.generation,
            phase: Some(phase),
            waiting_for,
            shards: i32::try_from(owned.len()).unwrap_or(i32::MAX),
            desired_shards: self.model.shards.try_into().ok(),
            autoscaling: None,
            ready_shards: ready,
            draining_shards: number(&|shard| shard.drains()),
            updated_shards: number(&|shard| shard.current && !shard.differs),
            conferences,
            selector: Some(jitsi_selector(&self.model.name)),
            version: Vec::from_iter(announced.filter_map(web_tag).collect::<BTreeSet<_>>()).join(","),
            proxies,
            visitor_capacity: self.model.sample.visitors.as_ref().map(VisitorsModel::capacity),
            outside: self.outside_service().as_ref().map(observe::outside_status),
            shard_statuses: summaries,
            last_applied_revision: if phase == Phase::Ready { revision.clone() } else { old.last_applied_revision },
            last_attempted_revision: revision,
            rolled_out: readiness.pending.is_none().then(|| self.revision.clone()),
            conditions: readiness.conditions(&old.conditions, facts, self.jitsi.metadata.generation, self.now),
        }
    }

    /// The reason `ShardsMissing` means that people can still meet, or that the first shard is starting.
    fn available_condition(&self, ready: usize, proxy: Option<&MissingEntrance>, message: String) -> Fact {
        let unavailable = |reason, message| Fact::new(kinds::AVAILABLE, false, reason, message);
        let was_serving = self.jitsi.status.as_ref().is_some_and(|old| {
            old.ready_shards > 0 || find(&old.conditions, kinds::AVAILABLE).is_some_and(|it| it.reason == NO_MEETING)
        });

        if ready == 0 && self.model.shards > 0 {
            unavailable(if was_serving { NO_MEETING } else { "ShardsMissing" }, message)
        } else if let Some(missing) = proxy {
            unavailable(missing.reason, message)
        } else if self.proxies.as_ref().is_some_and(ProxyViews::has_outage) {
            unavailable(NO_MEETING, "The proxies report that no meeting can start.".into())
        } else if ready < self.model.shards {
            unavailable("ShardsMissing", message)
        } else {
            Fact::new(kinds::AVAILABLE, true, "ShardsReady", message)
        }
    }

    fn facts(
        &self,
        owned: &[&JitsiShard],
        phase: Phase,
        ready: i32,
        proxy: Option<&MissingEntrance>,
        waiting: Option<&str>,
    ) -> Vec<Fact> {
        let wanted = self.model.shards;
        let ready = usize::try_from(ready).unwrap_or_default();

        // During a replacement, more shards than desired can be ready.
        let total = wanted.max(ready);
        let message = match waiting {
            Some(waiting) => format!("{ready} of {total} shards are ready; waiting for {waiting}."),
            None => format!("{ready} of {total} shards are ready."),
        };

        let of_shards = |kind: &'static str| {
            let holding = owned.iter().filter(|shard| {
                let conditions = shard.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
                conditions.iter().any(|condition| condition.type_ == kind && condition.status == "True")
            });
            let number = holding.filter(|shard| kind != kinds::RECORDERS || takes_recordings(shard)).count();
            let holds = number > 0 || wanted == 0;
            let reason = if holds { "Available" } else { "NoneAvailable" };
            let mut text = format!("Available on {number} of {} shards.", owned.len());

            if kind == kinds::BRIDGES {
                let counts = owned.iter().filter_map(|shard| shard.status.as_ref()?.bridges.clone());
                let (ready, desired) =
                    counts.fold((0, 0), |(ready, desired), one| (ready + one.ready, desired + one.desired));
                text = format!("{ready} of {desired} bridges are ready. {text}");
            }
            let mut of_shards = owned.iter().filter_map(|shard| find(&shard.status.as_ref()?.conditions, kind));
            if let Some(unreachable) = of_shards.find(|condition| condition.reason == "SiteUnreachable") {
                text = format!("{text} {}", unreachable.message);
            }
            if kind == kinds::BRIDGES {
                text.extend(owned.iter().filter_map(|shard| additional_ports(shard)));
            }

            Fact::new(kind, holds, reason, text)
        };

        let mut facts = vec![
            self.available_condition(ready, proxy, message),
            of_shards(kinds::SIGNALLING),
            of_shards(kinds::BRIDGES),
            if self.model.sample.recorders.is_some() {
                of_shards(kinds::RECORDERS)
            } else {
                Fact::new(kinds::RECORDERS, true, "NotWanted", "Recording is disabled.")
            },
            match (phase, waiting) {
                (Phase::Paused, _) | (_, None) => {
                    Fact::new(kinds::PROGRESSING, false, "Settled", "No change is in progress.")
                }
                (_, Some(waiting)) => {
                    Fact::new(kinds::PROGRESSING, true, "Changing", format!("Waiting for {waiting}."))
                }
            },
            if self.model.paused {
                Fact::new(kinds::PAUSED, true, "Asked", "Paused by spec.paused.")
            } else {
                Fact::new(kinds::PAUSED, false, "NotAsked", "Reconciliation is active.")
            },
        ];

        facts.extend(self.model.sample.visitors.as_ref().map(|_| visitors_condition(owned)));
        facts.extend(warnings(&self.model.warnings));
        facts
    }
}

/// Returns whether the shard gets new rooms, and has recording enabled.
fn takes_recordings(shard: &JitsiShard) -> bool {
    shard.status.as_ref().is_some_and(|status| {
        let is_enabled = find(&status.conditions, kinds::RECORDERS).is_some_and(|one| one.reason != NOT_WANTED);
        let hosts_meetings = [kinds::SIGNALLING, kinds::BRIDGES].iter().all(|kind| holds(&status.conditions, kind));
        is_enabled && hosts_meetings && status.state == Some(ShardState::Ready)
    })
}

/// Returns the message of a shard's `BridgesAvailable` condition, prefixed with the shard's name, if the shard's
/// bridges use host ports other than the configured one.
fn additional_ports(shard: &JitsiShard) -> Option<String> {
    let condition = find(&shard.status.as_ref()?.conditions, kinds::BRIDGES)?;
    (condition.reason == ADDITIONAL_PORTS).then(|| format!(" {}: {}", shard.name_any(), condition.message))
}

/// Returns the `VisitorsAvailable` condition. It is true if at least one shard has all of its visitor nodes ready and
/// no shard has lost a visitor node. Visitor nodes that are starting together with their shard do not count as lost.
fn visitors_condition(shards: &[&JitsiShard]) -> Fact {
    let statuses = || shards.iter().filter_map(|shard| Some((shard, shard.status.as_ref()?)));
    let available = statuses().filter(|(_, status)| holds(&status.conditions, kinds::VISITORS)).count();
    let degraded: Vec<_> = statuses()
        .filter(|(_, status)| status.state.is_some() && false_since(&status.conditions, kinds::VISITORS).is_some())
        .map(|(shard, _)| shard.name_any())
        .collect();

    if !degraded.is_empty() {
        let text = format!("A visitor node is not ready in {}.", degraded.join(", "));
        return Fact::new(kinds::VISITORS, false, "NodesNotReady", text);
    }

    let reason = if available > 0 { "Available" } else { "NoneAvailable" };
    Fact::new(kinds::VISITORS, available > 0, reason, format!("Available on {available} of {} shards.", shards.len()))
}

fn web_tag(shard: &JitsiShard) -> Option<&str> {
    let template = &shard.spec.template;

    match template.web.as_ref().and_then(|web| web.pod.image.as_deref()).filter(|image| !image.is_empty()) {
        Some(image) => image.split('@').next()?.rsplit('/').next()?.split_once(':').map(|(_, tag)| tag),
        None => template.image.as_ref()?.tag.as_deref(),
    }
}
