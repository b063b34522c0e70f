//! Copies settings whose change restarts no pod (`paused`, drain and scaling settings) from a Jitsi to all of its
//! shards. This includes outdated shards, which otherwise keep their old template until they are replaced.

use controller_api::{JitsiShard, JitsiShardSpec};
use controller_objects::{build::signalling_revision, validate};
use controller_plan::shards::{Action, Plan};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::observe::JitsiObservation;
use crate::{
    apply::{Target, Write, merge_patch},
    reconcile::step::Step,
};

const DRAIN_SETTINGS: [&str; 3] = ["drainDeadline", "nodeDrainDeadline", "disableDisruptionBudgets"];
const SCALED_COMPONENTS: [&str; 5] = ["jvb", "jibri", "sipJibri", "jigasi", "web"];
const SCALING_SETTINGS: [&str; 5] = ["strategy", "replicas", "maxReplicas", "scaling", "scalingRule"];

impl JitsiObservation {
    pub(super) fn propagate_settings(&self, plan: &Plan) -> Step {
        let desired = json!(self.model.shard_spec(None));
        let mut writes = Vec::new();

        for shard in self.own_shards() {
            let name = shard.name_any();
            let current = json!(shard.spec);

            let mut next = current.clone();
            copy(&["paused"], &desired, &mut next);
            if !self.model.paused && !plan.actions.contains(&Action::Update(name.clone())) {
                copy(&DRAIN_SETTINGS, &desired, &mut next);
                self.copy_scaling(shard, &desired, &mut next);
            }
            if next == current {
                continue;
            }

            let patch = json!({"spec": merge_patch::between(&current, &next)});
            writes.push(Write::merge("patch", Target::of(shard), patch).unless_changed(&shard.metadata));
        }
        Step::independent(writes)
    }

    /// Copies each component's scaling settings from `desired` to the shard's `spec`. Settings that depend on the rest
    /// of the new template are skipped, such as those of a component that is being enabled or disabled.
    fn copy_scaling(&self, shard: &JitsiShard, desired: &Value, spec: &mut Value) {
        for component in SCALED_COMPONENTS {
            let old = &spec[component];
            let new = &desired[component];

            let differs = SCALING_SETTINGS.iter().any(|field| old[field] != new[field]);
            let has_daemon_set = [old, new].iter().any(|settings| settings["strategy"]["type"] == "daemonset");
            // Zero replicas are not copied, because the new template may get its bridges from a source that the old
            // template lacks.
            let removes_all_pods = new["strategy"]["replicas"] == 0;
            if !differs || shard.spec.drain || old["enabled"] != new["enabled"] || has_daemon_set || removes_all_pods {
                continue;
            }

            let mut candidate = spec.clone();
            copy(&SCALING_SETTINGS, new, &mut candidate[component]);
            if self.revision_with(shard, &candidate) == self.revision_with(shard, spec) {
                *spec = candidate;
            }
        }
    }

    /// Returns the signalling revision that a shard would have with another spec, if that spec is valid.
    fn revision_with(&self, shard: &JitsiShard, spec: &Value) -> Option<String> {
        let spec: JitsiShardSpec = serde_json::from_value(spec.clone()).ok()?;
        let shard = JitsiShard { metadata: shard.metadata.clone(), spec, status: None };

        validate::shard(&shard, &self.defaults, None).ok().as_ref().map(signalling_revision)
    }
}

fn copy(fields: &[&str], from: &Value, to: &mut Value) {
    for field in fields {
        match from.get(field) {
            Some(value) => to[field] = value.clone(),
            None => _ = to.as_object_mut().map(|to| to.remove(*field)),
        }
    }
}
