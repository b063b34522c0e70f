//! A finite model of a Jitsi, its shards and their reconciler.

use std::collections::BTreeMap;

use controller_api::GroupKind;

use crate::shards::{Action, DesiredShards, NewShard};

const MAX_DESIRED: u8 = 3;
pub(super) const MAX_SHARDS: usize = 10;

/// The disturbances of a search. All of them together lead to too many states for a deep search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disturbances {
    /// Scaling, ordinary upgrades, and every change of a shard or its node.
    Operations,
    /// Every kind of upgrade, failing pods and silent proxies, with a first shard that has added bridges.
    Upgrades,
    /// Upgrades and changes of the login, in a cluster that holds only the desired number of shards.
    FullCluster,
    /// One upgrade, whose shards fail after they have served.
    LateFailures,
    All,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Template {
    #[default]
    First,
    Second,
    /// Shards with this template never start.
    Broken,
    /// Shards with this template become ready, but the proxies refuse them.
    Refused,
    /// The only template with another login.
    NewLogin,
}

impl Template {
    pub(super) fn works(self) -> bool {
        !matches!(self, Self::Broken | Self::Refused)
    }

    pub(super) fn has_login_of(self, other: Self) -> bool {
        (self == Self::NewLogin) == (other == Self::NewLogin)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Pods {
    #[default]
    Starting,
    Up,
    Failing,
    /// Restarting after an update in place.
    Restarting,
    Lost,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Node {
    #[default]
    Ready,
    Cordoned,
    Interrupted,
}

/// The state that the shard's reconciler last observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Status {
    pub(super) pods: Pods,
    pub(super) node: Node,
    pub(super) was_active: bool,
    pub(super) is_stalled: bool,
    /// Whether the spec has changed since.
    pub(super) is_stale: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Shard {
    pub(super) template: Template,
    pub(super) is_copy: bool,
    /// The number of bridges above the minimum.
    pub(super) added_bridges: u8,
    pub(super) pods: Pods,
    pub(super) node: Node,
    pub(super) drain: bool,
    pub(super) standby: bool,
    pub(super) deleting: bool,
    pub(super) announced: bool,
    pub(super) drained: bool,
    pub(super) lacks_capacity: bool,
    pub(super) status: Option<Status>,
}

impl Shard {
    pub(super) fn is_active(self) -> bool {
        !self.drain && !self.standby && !self.deleting
    }

    pub(super) fn reported(self) -> Status {
        self.status.unwrap_or_default()
    }

    pub(super) fn is_reported_serving(self) -> bool {
        self.reported().was_active && self.reported().pods == Pods::Up && self.template.works()
    }

    pub(super) fn has_current_status(self) -> bool {
        self == self.reconciled()
    }

    fn reconciled(self) -> Self {
        let is_stalled = self.template == Template::Broken;
        let status =
            Status { pods: self.pods, node: self.node, was_active: self.is_active(), is_stalled, is_stale: false };

        Self {
            announced: self.announced || (self.pods == Pods::Up && !self.drain && !self.deleting),
            drained: self.drained && self.drain,
            status: Some(status),
            ..self
        }
    }

    fn edited(self) -> Self {
        Self { status: self.status.map(|status| Status { is_stale: true, ..status }), ..self }
    }
}

/// A transition. The numbers are ordinals, except in `Scale`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Create { ordinal: u8, copy_of: Option<u8>, added_bridges: u8 },
    Update(u8),
    Drain(u8),
    StandBy(u8),
    Undrain(u8),
    Delete(u8),
    Reconcile(u8),
    Start(u8),
    FinishDrain(u8),
    SetPods(u8, Pods),
    SetNode(u8, Node),
    DeleteByHand(u8),
    EditInPlace(u8),
    LoseStatus(u8),
    Scale(u8),
    SetTemplate(Template),
    ToggleProxies,
}

impl Step {
    pub(super) fn of(action: &Action, new_shards: &BTreeMap<u32, NewShard>) -> Self {
        match action {
            Action::Create(ordinal) => {
                let NewShard { copy_of, sizes } = &new_shards[ordinal];
                Self::Create {
                    ordinal: (*ordinal).try_into().unwrap(),
                    copy_of: copy_of.as_ref().map(|name| name.parse().unwrap()),
                    added_bridges: sizes.get(&GroupKind::Jvb).map_or(0, |bridges| (bridges - 1).try_into().unwrap()),
                }
            }
            Action::Update(name) => Self::Update(name.parse().unwrap()),
            Action::Drain(name) => Self::Drain(name.parse().unwrap()),
            Action::StandBy(name) => Self::StandBy(name.parse().unwrap()),
            Action::Undrain(name) => Self::Undrain(name.parse().unwrap()),
            Action::Delete(name) => Self::Delete(name.parse().unwrap()),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct World {
    pub(super) desired: u8,
    pub(super) spares: Option<u8>,
    pub(super) surge: u8,
    pub(super) template: Template,
    /// Whether the controller gets no response from any proxy.
    pub(super) are_proxies_silent: bool,
    /// Whether the cluster holds only the desired number of shards.
    pub(super) is_full: bool,
    shards: [Option<Shard>; MAX_SHARDS],
}

impl World {
    pub(super) fn settled(desired: u8, spares: Option<u8>, surge: u8, disturbances: Disturbances) -> Self {
        let added_bridges = if disturbances == Disturbances::Operations { 0 } else { 4 };
        let is_full = disturbances == Disturbances::FullCluster;
        let world = (0..desired + spares.unwrap_or(0)).fold(
            Self { desired, spares, surge, is_full, ..Self::default() },
            |world, ordinal| {
                world.with(ordinal, |new| Shard { pods: Pods::Up, standby: ordinal >= desired, ..new }.reconciled())
            },
        );
        world.with(0, |first| Shard { added_bridges, ..first })
    }

    pub(super) fn wanted(self) -> DesiredShards {
        let spares = self.spares.map(usize::from);
        DesiredShards { shards: self.desired.into(), spares, surge: self.surge.into(), at_once: false }
    }

    pub(super) fn shards(self) -> impl Iterator<Item = (u8, Shard)> {
        (0..).zip(self.shards).filter_map(|(ordinal, shard)| Some((ordinal, shard?)))
    }

    pub(super) fn shard(&self, ordinal: u8) -> Shard {
        self.shards[usize::from(ordinal)].unwrap()
    }

    pub(super) fn count(&self, predicate: impl Fn(Shard) -> bool) -> usize {
        self.shards.iter().flatten().filter(|shard| predicate(**shard)).count()
    }

    pub(super) fn serving(&self) -> usize {
        self.count(|shard| shard.is_active() && shard.pods == Pods::Up && shard.template.works())
    }

    fn has_capacity(&self) -> bool {
        !self.is_full || self.count(|shard| !shard.lacks_capacity) < self.desired.into()
    }

    /// Returns the ordinary steps. A leader can stop or be refused at any write, so each action is a step of its own.
    pub(super) fn steps(self, actions: &[Step]) -> Vec<Step> {
        let mut steps = actions.to_vec();
        steps.dedup_by(|next, first| matches!((first, next), (Step::Create { .. }, Step::Create { .. })));

        for (ordinal, shard) in self.shards() {
            if !shard.has_current_status() {
                steps.push(Step::Reconcile(ordinal));
            } else if shard.deleting || (shard.drain && !shard.drained) {
                steps.push(Step::FinishDrain(ordinal));
            }

            match shard.pods {
                Pods::Starting if shard.lacks_capacity && !self.has_capacity() => {}
                Pods::Starting | Pods::Restarting if shard.template != Template::Broken => {
                    steps.push(Step::Start(ordinal));
                }
                Pods::Failing => steps.extend([Pods::Up, Pods::Lost].map(|pods| Step::SetPods(ordinal, pods))),
                _ => {}
            }
        }
        steps
    }

    pub(super) fn disturbances(self, kind: Disturbances) -> Vec<Step> {
        if kind == Disturbances::FullCluster {
            return [Template::First, Template::Second, Template::NewLogin].map(Step::SetTemplate).into();
        }

        if kind == Disturbances::LateFailures {
            let new = self.shards().filter(|(_, shard)| shard.template == Template::Second && shard.pods == Pods::Up);
            let failures = new.map(|(ordinal, _)| Step::SetPods(ordinal, Pods::Failing));
            return failures.chain([Step::SetTemplate(Template::Second)]).collect();
        }

        let mut steps = Vec::from([Template::First, Template::Second, Template::Broken].map(Step::SetTemplate));
        if kind != Disturbances::Upgrades {
            steps.extend((1..=MAX_DESIRED).map(Step::Scale));
        }
        if kind != Disturbances::Operations {
            steps.extend([
                Step::SetTemplate(Template::Refused),
                Step::SetTemplate(Template::NewLogin),
                Step::ToggleProxies,
            ]);
        }

        for (ordinal, shard) in self.shards() {
            let pods = match shard.pods {
                Pods::Up if shard.announced => Pods::Failing,
                Pods::Lost if shard.announced => Pods::Up,
                _ => Pods::Lost,
            };

            steps.push(Step::SetPods(ordinal, pods));
            if kind == Disturbances::Upgrades {
                continue;
            }

            steps.extend([Node::Ready, Node::Cordoned, Node::Interrupted].map(|node| Step::SetNode(ordinal, node)));
            steps.extend([Step::DeleteByHand(ordinal), Step::EditInPlace(ordinal), Step::LoseStatus(ordinal)]);
        }
        steps
    }

    pub(super) fn after(self, step: Step) -> Self {
        let template = self.template;

        match step {
            Step::Create { ordinal, copy_of, added_bridges } => {
                let template = copy_of.map_or(template, |original| self.shard(original).template);
                self.with(ordinal, |new| {
                    Shard { template, is_copy: copy_of.is_some(), added_bridges, lacks_capacity: self.is_full, ..new }
                        .reconciled()
                })
            }
            Step::Update(n) if self.shard(n).pods == Pods::Lost => {
                self.with(n, |old| Shard { template, ..old }.edited())
            }
            Step::Update(n) if self.shard(n).announced => {
                self.with(n, |old| Shard { template, pods: Pods::Restarting, ..old }.edited())
            }
            Step::Update(n) => self.with(n, |old| Shard { template, pods: Pods::Starting, ..old }.edited()),
            Step::Drain(n) => self.with(n, |old| Shard { drain: true, standby: false, ..old }.edited()),
            Step::StandBy(n) => self.with(n, |old| Shard { drain: false, standby: true, ..old }.edited()),
            Step::Undrain(n) => self.with(n, |old| Shard { drain: false, standby: false, ..old }.edited()),
            Step::DeleteByHand(n) if self.shard(n).announced => {
                self.with(n, |old| Shard { deleting: true, ..old }.edited())
            }
            Step::FinishDrain(n) if !self.shard(n).deleting => self.with(n, |old| Shard { drained: true, ..old }),
            Step::Delete(n) | Step::DeleteByHand(n) | Step::FinishDrain(n) => self.without(n),
            Step::Reconcile(n) => self.with(n, Shard::reconciled),
            Step::Start(n) => self.with(n, |old| Shard { pods: Pods::Up, lacks_capacity: false, ..old }.reconciled()),
            Step::SetPods(n, pods) => self.with(n, |old| Shard { pods, ..old }),
            Step::SetNode(n, node) => self.with(n, |old| Shard { node, ..old }),
            Step::EditInPlace(n) => self.with(n, Shard::edited),
            Step::LoseStatus(n) => self.with(n, |old| Shard { status: None, drained: false, ..old }),
            Step::Scale(desired) => Self { desired, ..self },
            Step::SetTemplate(template) => Self { template, ..self },
            Step::ToggleProxies => Self { are_proxies_silent: !self.are_proxies_silent, ..self },
        }
    }

    fn with(mut self, ordinal: u8, change: impl FnOnce(Shard) -> Shard) -> Self {
        let slot = &mut self.shards[usize::from(ordinal)];
        *slot = Some(change(slot.unwrap_or_default()));
        self
    }

    fn without(mut self, ordinal: u8) -> Self {
        self.shards[usize::from(ordinal)] = None;
        self
    }
}
