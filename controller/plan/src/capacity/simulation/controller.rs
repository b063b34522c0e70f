//! Calls the planners as the three reconcilers do, and executes their plans.

use std::{collections::BTreeSet, time::Duration};

use controller_api::{GroupKind, GroupStatus, JitsiShard, Phase, ShardState, ShardStatus, condition_types as types};
use serde_json::json;

use super::{
    cluster::{Cluster, Kind, Pod, SIGNALLING},
    people::People,
};
use crate::{
    bridge_group::BridgeGroup,
    bridges::{self, Bridge, PodPhase, simulation::timestamp},
    capacity::{self, Allowance, Placement, Placements, Shortage},
    recorders::{self, Recorder},
    report::{Busy, Report},
    scaling::{self, Basis, GroupModel, Options, Sample, Samples, ScalingInput, ScalingState, Step},
    shards::{self, DesiredShards, NODE_UNREACHABLE, NewShard},
    verdict::ShardVerdict,
};

/// What the controller knows about a shard, apart from its resource.
#[derive(Default)]
struct Shard {
    uid: u64,
    ordinal: u32,
    origin: NewShard,
    bridges: ScalingState,
    recorders: ScalingState,
    samples: Samples,
    refused: BTreeSet<Kind>,
    used_at: i64,
}

pub(super) struct Controller {
    pub(super) wanted: usize,
    pub(super) surge: usize,
    pub(super) template: u32,
    pub(super) bridges: GroupModel,
    pub(super) step: Step,
    pub(super) drain_deadline: Duration,
    /// Whether pods are created without regard to each other.
    pub(super) ignores_capacity: bool,
    /// The time since which a proxy has not fitted on any node.
    pub(super) proxy_waits_since: Option<i64>,
    shards: Vec<Shard>,
    /// The resource of each of `shards`.
    resources: Vec<JitsiShard>,
}

impl Controller {
    pub(super) fn new() -> Self {
        let model = scaling::testing::bridges();
        Self {
            wanted: 1,
            surge: 1,
            template: 0,
            bridges: GroupModel { options: Options { min: 1, max: 20, ..model.options }, ..model },
            step: Step::Proportional,
            drain_deadline: Duration::from_secs(600),
            ignores_capacity: false,
            proxy_waits_since: None,
            shards: Vec::new(),
            resources: Vec::new(),
        }
    }

    pub(super) fn in_service(&self) -> impl Iterator<Item = u64> {
        self.shards.iter().zip(&self.resources).filter(|(_, resource)| !resource.spec.drain).map(|(shard, _)| shard.uid)
    }

    /// Returns whether the limit of the surge may prevent a replacement.
    pub(super) fn is_at_shard_limit(&self) -> bool {
        self.shards.len() > 2 * self.wanted
    }

    pub(super) fn outdated(&self) -> Vec<u64> {
        self.with_status(|status| status.signalling_revision != Some(self.template.to_string()))
    }

    pub(super) fn drained(&self) -> Vec<u64> {
        self.with_status(|status| status.phase == Some(Phase::Drained))
    }

    fn with_status(&self, matches: impl Fn(&ShardStatus) -> bool) -> Vec<u64> {
        let shards = self.shards.iter().zip(&self.resources);
        shards
            .filter(|(_, resource)| resource.status.as_ref().is_some_and(&matches))
            .map(|(shard, _)| shard.uid)
            .collect()
    }

    pub(super) fn desired_bridges(&self) -> i32 {
        self.shards.iter().filter_map(|shard| shard.bridges.desired).sum()
    }

    pub(super) fn reconcile(&mut self, cluster: &mut Cluster, people: &mut People) {
        self.reconcile_jitsi(cluster, people);

        for index in 0..self.shards.len() {
            self.shards[index].create_signalling(cluster);
            self.write_status(index, cluster, people);

            let placements = self.shards[index].placements(cluster);
            let shortage =
                Shortage::of(&self.resources[index], &self.resources, Some(self.wanted), timestamp(cluster.now));
            if self.ignores_capacity {
                self.shards[index].reconcile_recorders(cluster, Allowance::ALL);
                self.reconcile_bridges(index, cluster, people, Allowance::ALL);
            } else {
                let creates =
                    self.reconcile_bridges(index, cluster, people, Allowance::of_bridges(&placements, shortage));
                let allowance = Allowance::of_recorders(&placements, shortage, creates, true);
                self.shards[index].reconcile_recorders(cluster, allowance);
            }
        }
    }

    fn reconcile_jitsi(&mut self, cluster: &mut Cluster, people: &People) {
        let revision = self.template.to_string();
        let observe = |(shard, resource): (&Shard, &JitsiShard)| {
            let mut observed = shards::Shard::observe(resource, &revision, None, timestamp(cluster.now));
            observed.ordinal = Some(shard.ordinal);
            observed.differs = !observed.current;
            observed.load = cluster.has_signalling(shard.uid).then(|| people.load(shard.uid));
            observed.apply_verdict(&ShardVerdict::Accepted);
            observed
        };
        let observed: Vec<_> = self.shards.iter().zip(&self.resources).map(observe).collect();

        let wanted = DesiredShards { shards: self.wanted, surge: self.surge, ..DesiredShards::default() };
        let proxy_wait = self.proxy_waits_since.map(|since| Duration::from_secs(cluster.now.abs_diff(since)));
        let plan = shards::plan(wanted, &observed, &BTreeSet::new(), proxy_wait);

        for action in plan.actions {
            cluster.trace(|| format!("{action:?}, with {} shards of template {revision} wanted", self.wanted));
            let index = |name: &str| self.shards.iter().position(|shard| shard.ordinal.to_string() == name).unwrap();

            match action {
                shards::Action::Create(ordinal) => {
                    let resource = json!({"metadata": {"name": ordinal.to_string()}, "spec": {"domain": "example.org"},
                        "status": {"signallingRevision": revision}});
                    let origin = plan.new_shards[&ordinal].clone();
                    self.resources.push(serde_json::from_value(resource).unwrap());
                    self.shards.push(Shard { uid: cluster.next_uid(), ordinal, origin, ..Shard::default() });
                }
                shards::Action::Update(name) => {
                    self.resources[index(&name)].status.as_mut().unwrap().signalling_revision = Some(revision.clone());
                }
                shards::Action::Drain(name) => self.resources[index(&name)].spec.drain = true,
                shards::Action::Undrain(name) => self.resources[index(&name)].spec.drain = false,
                shards::Action::StandBy(_) => unreachable!("the shards are not autoscaled"),
                shards::Action::Delete(name) => {
                    let index = index(&name);
                    self.resources.remove(index);
                    let uid = self.shards.remove(index).uid;

                    let pods: Vec<_> = cluster.pods.iter().filter(|pod| pod.shard == uid).map(|pod| pod.uid).collect();
                    pods.into_iter().for_each(|pod| cluster.delete(pod, false));
                }
            }
        }
    }

    fn write_status(&mut self, index: usize, cluster: &Cluster, people: &People) {
        let shard = &mut self.shards[index];
        let JitsiShard { spec, status: Some(status), .. } = &mut self.resources[index] else { unreachable!() };
        let is_up = cluster.hosts_meetings(shard.uid);
        let conferences = people.load(shard.uid).conferences;

        let has_used_pod = cluster.pods.iter().any(|pod| pod.shard == shard.uid && pod.is_in_use(cluster.now));
        if has_used_pod || conferences > 0 || (!spec.drain && status.state.is_some()) {
            shard.used_at = cluster.now;
        }
        if is_up {
            status.state = Some(ShardState::Ready);
        }
        status.conferences = conferences.try_into().ok();
        status.phase = Some(match (spec.drain, is_up, status.state) {
            (true, ..) if cluster.now >= shard.used_at + 30 => Phase::Drained,
            (true, ..) => Phase::Draining,
            (false, true, _) => Phase::Ready,
            (false, false, Some(_)) => Phase::Degraded,
            (false, false, None) => Phase::Starting,
        });

        let group = |kind, state: &ScalingState| GroupStatus {
            kind,
            desired: state.desired.unwrap_or(1),
            ..GroupStatus::default()
        };
        let idle = cluster.of(shard.uid, Kind::Recorder).filter(|pod| pod.records_until.is_none()).count();
        let recorders = GroupStatus { idle: idle.try_into().unwrap(), ..group(GroupKind::Jibri, &shard.recorders) };
        let stresses = cluster.of(shard.uid, Kind::Bridge).filter(|pod| pod.is_running());
        let (total, number) = stresses.fold((0.0, 0.0), |(total, n), pod| (total + pod.process.stress(), n + 1.0));
        let stress = (number > 0.0).then(|| format!("{:.2}", total / number));
        status.groups = vec![GroupStatus { stress, ..group(GroupKind::Jvb, &shard.bridges) }, recorders];

        let placements = shard.placements(cluster);
        let mut facts = vec![
            (types::SIGNALLING, cluster.has_signalling(shard.uid), ""),
            (types::BRIDGES, cluster.has_bridge(shard.uid), ""),
        ];
        if !self.ignores_capacity {
            let lack = placements.condition(status.groups[0].desired);
            facts.extend(lack.map(|kind| (kind, true, capacity::reason(kind, status))));
        }

        let condition = |(kind, holds, reason)| {
            let holds = if holds { "True" } else { "False" };
            let mut same = status.conditions.iter().filter(|old| old.type_ == kind && old.status == holds);
            same.find(|old| kind == types::SIGNALLING || old.reason == reason).cloned().unwrap_or_else(|| {
                cluster.trace(|| format!("shard {}: {kind} is {holds} {reason}", shard.ordinal));
                let since = timestamp(cluster.now);
                let new = json!({"type": kind, "status": holds, "reason": reason, "lastTransitionTime": since});
                serde_json::from_value(new).unwrap()
            })
        };
        status.conditions = facts.into_iter().map(condition).collect();
        status.conditions[0].reason = if placements.is_lost() { NODE_UNREACHABLE } else { "" }.to_owned();
    }

    /// Returns whether bridges were created.
    fn reconcile_bridges(
        &mut self,
        index: usize,
        cluster: &mut Cluster,
        people: &mut People,
        allowance: Allowance,
    ) -> bool {
        let shard = &mut self.shards[index];
        let now = timestamp(cluster.now);

        let measure = self.step.measure(Some(50_000.0));
        for pod in cluster.of(shard.uid, Kind::Bridge).filter(|pod| pod.is_running()) {
            let instance = pod.uid.to_string();
            let value = measure.load(&pod.process.report(now)).unwrap();
            match pod.drain_state.drain_since {
                Some(_) => shard.samples.retain(|other| other != instance),
                None => _ = shard.samples.push(Sample { instance, at: now, value }),
            }
        }
        shard.samples.prune(self.step.retention(&self.bridges), now);

        let prefix = format!("{}-Bridge", shard.ordinal);
        let group = BridgeGroup {
            model: &shard.with_initial_size(self.bridges.clone()),
            step: self.step,
            state: &shard.bridges,
            rules: &bridges::Rules { prefix, drain_deadline: self.drain_deadline, ..bridges::tests::rules(0, 0) },
            bridges: &cluster.of(shard.uid, Kind::Bridge).map(|pod| bridge(pod, cluster.now)).collect::<Vec<_>>(),
            samples: &shard.samples.list(),
            allowance,
            is_draining: self.resources[index].spec.drain,
            exceeds_quota: shard.refused.remove(&Kind::Bridge),
        };
        let outcome = group.plan(now);
        shard.bridges = outcome.decision.state;

        let mut has_created = false;
        for action in outcome.plan.actions {
            let pod = cluster.of(shard.uid, Kind::Bridge).find(|pod| Some(&*pod.name) == action.name());
            let uid = pod.map_or(0, |pod| pod.uid);

            match action {
                bridges::Action::Create { name, .. } => has_created |= shard.create(cluster, Kind::Bridge, name),
                bridges::Action::StoreDrainState { drain_state, .. } => cluster.pod(uid).drain_state = drain_state,
                bridges::Action::Drain { .. } => cluster.pod(uid).process.drain = Some(cluster.now),
                bridges::Action::Undrain { .. } => cluster.pod(uid).process.drain = None,
                bridges::Action::Shutdown { .. } => cluster.pod(uid).process.graceful = true,
                // Some bridges cannot be emptied, as with a Jicofo that is too old to move participants.
                bridges::Action::Move { .. } => people.move_off(uid, if uid % 2 == 0 { usize::MAX } else { 0 }),
                bridges::Action::Delete { grace, .. } => cluster.delete(uid, grace == 0),
                bridges::Action::Note { note, .. } => cluster.trace(|| note.text),
            }
        }
        has_created
    }
}

impl Shard {
    fn create(&mut self, cluster: &mut Cluster, kind: Kind, name: String) -> bool {
        let is_created = cluster.create(self.uid, kind, name);
        if !is_created {
            self.refused.insert(kind);
        }
        is_created
    }

    /// Does the work of the StatefulSet and the Deployments. Only a web server on a lost node is replaced.
    fn create_signalling(&mut self, cluster: &mut Cluster) {
        let is_lost = self.placements(cluster).is_lost();

        for kind in SIGNALLING {
            self.refused.remove(&kind);
            let is_replaced = |pod: &Pod| !is_lost && pod.placement(cluster.now) == Placement::Unreachable;
            if cluster.of(self.uid, kind).all(is_replaced) {
                self.create(cluster, kind, format!("{}-{kind:?}", self.ordinal));
            }
        }
    }

    fn placements(&self, cluster: &Cluster) -> Placements {
        let of = |kind| {
            let pods = cluster.of(self.uid, kind).filter(|pod| pod.gone_at.is_none());
            let refused = self.refused.contains(&kind).then_some(Placement::NoCapacity);
            pods.map(|pod| pod.placement(cluster.now)).chain(refused).collect()
        };
        Placements {
            prosody: of(Kind::Prosody),
            jicofo: of(Kind::Jicofo),
            web: of(Kind::Web),
            bridges: of(Kind::Bridge),
        }
    }

    fn with_initial_size(&self, model: GroupModel) -> GroupModel {
        let size = self.origin.sizes.get(&model.kind).filter(|size| **size > model.options.min);
        GroupModel { count_override: size.map(|size| (*size, String::new())).or(model.count_override.clone()), ..model }
    }

    fn reconcile_recorders(&mut self, cluster: &mut Cluster, allowance: Allowance) {
        let now = timestamp(cluster.now);
        let found: Vec<_> = cluster.of(self.uid, Kind::Recorder).map(|pod| recorder(pod, cluster.now)).collect();
        let (_, tally) = recorders::classify_all(&found, now);

        let model = Controller::new().bridges;
        let model = GroupModel { kind: GroupKind::Jibri, basis: Basis::Availability, spares: Some(1), ..model };
        let decision = scaling::decide(&ScalingInput {
            model: &self.with_initial_size(model),
            step: Step::Fixed,
            state: &self.recorders,
            count: tally.count(),
            busy: tally.taken(),
            samples: &[],
            now,
        });
        let rules = recorders::Rules { desired: decision.desired, max: 20, launch: true, protect_until: None };
        self.recorders = decision.state;

        for action in allowance.plan_recorders(&format!("{}-Recorder", self.ordinal), &found, &rules, now) {
            match action {
                recorders::Action::Create { name, .. } => _ = self.create(cluster, Kind::Recorder, name),
                recorders::Action::Delete { uid, why, .. } => {
                    cluster.delete(uid.parse().unwrap(), why.grace() == Some(0));
                }
                recorders::Action::Mark { .. } | recorders::Action::Note(_) => {}
            }
        }
    }
}

fn bridge(pod: &Pod, now: i64) -> Bridge {
    let is_unreachable = pod.placement(now) == Placement::Unreachable;
    Bridge {
        name: pod.name.clone(),
        uid: pod.uid.to_string(),
        created: timestamp(pod.created),
        pod: pod.phase,
        served: pod.phase == PodPhase::Ready,
        deleting: pod.gone_at.is_some(),
        current: true,
        lost: if is_unreachable { pod.lost_at.map(timestamp) } else { None },
        drain_state: pod.drain_state.clone(),
        report: pod.is_running().then(|| pod.process.report(timestamp(now))),
        ..Bridge::default()
    }
}

fn recorder(pod: &Pod, now: i64) -> Recorder {
    let has_started = pod.phase == PodPhase::Ready;
    let busy = pod.records_until.map_or(Busy::Idle, |until| if now < until { Busy::Busy } else { Busy::Expired });
    let report = Report { at: Some(timestamp(pod.lost_at.unwrap_or(now))), busy: Some(busy), ..Report::default() };

    Recorder {
        name: pod.name.clone(),
        uid: pod.uid.to_string(),
        created: timestamp(pod.created),
        pod: pod.phase,
        unready_since: (!has_started).then(|| timestamp(pod.created)),
        deleting: pod.gone_at.is_some(),
        current: true,
        unreachable: pod.placement(now) == Placement::Unreachable,
        label: has_started.then_some(if busy == Busy::Idle { busy } else { Busy::Busy }),
        response: pod.is_running().then(|| report.clone()),
        report: has_started.then_some(report),
        ..Recorder::default()
    }
}
