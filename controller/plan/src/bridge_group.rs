//! Combines the decisions for a group of bridges or Jigasi instances: the count that its load needs, the part of it
//! that the shard may have now, and the actions that lead there.

use jiff::Timestamp;

use crate::{
    bridges::{self, Bridge, Plan, PodPhase, Rules},
    capacity::Allowance,
    scaling::{self, Decision, GroupModel, Options, Sample, ScalingInput, ScalingState, Step},
};

/// The desired and observed state of a group.
pub struct BridgeGroup<'a> {
    /// The scaling settings.
    pub model: &'a GroupModel,
    /// The scaling rule.
    pub step: Step,
    /// The state from the previous decision.
    pub state: &'a ScalingState,
    /// The planning rules, whose `desired`, `max` and `waits_for_calls` are ignored.
    pub rules: &'a Rules,
    /// The group's pods.
    pub bridges: &'a [Bridge],
    /// Their recent load.
    pub samples: &'a [Sample],
    /// What the group may do with the cluster's capacity.
    pub allowance: Allowance,
    /// Whether the shard is draining, and so releases the pods that its calls do not need.
    pub is_draining: bool,
    /// Whether a quota has refused the group's latest pod.
    pub exceeds_quota: bool,
}

/// The result of [`BridgeGroup::plan`].
pub struct BridgeGroupOutcome {
    /// The scaling decision. Its count is stored even if the group runs fewer pods, so that it gets them back later.
    pub decision: Decision,
    /// The rules that the plan follows.
    pub rules: Rules,
    /// The actions.
    pub plan: Plan,
}

impl BridgeGroup<'_> {
    /// Plans one reconcile.
    pub fn plan(&self, now: Timestamp) -> BridgeGroupOutcome {
        let counted = bridges::counts(self.bridges, now).counted();
        let mut decision = self.decide(counted, now);
        let options = decision.options;

        let mut desired = decision.desired;
        if self.is_draining {
            desired = desired.min(bridges::needed_while_draining(self.bridges, &options, now));
            decision.why = format!("the shard is draining, and its calls need {desired}");
        }

        // In a group of fixed size, the maximum is only the desired size and not a capacity limit. Allow one extra pod,
        // so that a replacement can start before the old pod stops.
        let surge = i32::from(!self.model.autoscale && options.min == options.max);
        let max = options.max.max(decision.desired).saturating_add(surge);
        let allowed = desired.min(self.allowed(counted, &options, now));

        // A count that the operator has set keeps the operator's deadline.
        let waits_for_calls = self.model.autoscale || allowed < desired;
        let rules = Rules { desired: allowed, max, waits_for_calls, ..self.rules.clone() };
        let mut plan = bridges::plan(&rules, self.bridges, now);
        if rules.desired < desired {
            plan.waiting.extend(self.allowance.describe().map(str::to_owned));
        }

        BridgeGroupOutcome { decision, rules, plan }
    }

    fn decide(&self, counted: i32, now: Timestamp) -> Decision {
        // Pods that a quota refuses count like unschedulable ones. Otherwise, scaling would wait for them for ever.
        let refused = if self.exceeds_quota { (self.state.desired.unwrap_or(0) - counted).max(0) } else { 0 };
        let has_no_process = |bridge: &&Bridge| matches!(bridge.pod, PodPhase::Pending | PodPhase::Unschedulable(_));
        let pending: Vec<_> = self.bridges.iter().filter(has_no_process).cloned().collect();

        let input = ScalingInput {
            model: self.model,
            step: self.step,
            state: self.state,
            count: counted + refused,
            busy: bridges::counts(&pending, now).counted() + refused,
            samples: self.samples,
            now,
        };
        scaling::decide(&input)
    }

    /// Returns the number of pods that the allowance permits.
    fn allowed(&self, counted: i32, options: &Options, now: Timestamp) -> i32 {
        let mut allowed = if self.allowance.grow { i32::MAX } else { counted };
        if !self.allowance.idle {
            allowed = allowed.min(bridges::needed_for_calls(self.bridges, options, now));
        }

        allowed.max(self.allowance.first.into())
    }
}
