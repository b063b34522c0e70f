//! Turns the plan for a Jitsi's shards into writes. No I/O.

use controller_api::{
    AWAITS_REPLACEMENT, COPY_OF, INITIAL_SIZES, JITSI_LABEL, JitsiShard, JitsiShardSpec, LAST_RESORT, REGION_LABEL,
    SHARD_LABEL, SIGNALLING_REVISION,
};
use controller_objects::build;
use controller_plan::shards::{Action, DesiredShards, NewShard, Plan, Shard, has_replacements};
use kube::{Resource, ResourceExt, api::ApiResource};
use serde_json::{Value, json};

use super::observe::JitsiObservation;
use crate::{
    apply::{self, Error, Target, Write, ownership},
    reconcile::step::Step,
};

type Annotations = Vec<(&'static str, String)>;

/// The regions of the shards that stay in service, and of those created so far.
type Regions = Vec<Option<String>>;

/// Returns the annotations from a shard's creation that an update keeps.
pub(super) fn kept_annotations(shard: &JitsiShard) -> Annotations {
    shard.annotations().get(INITIAL_SIZES).map(|sizes| (INITIAL_SIZES, sizes.clone())).into_iter().collect()
}

impl JitsiObservation {
    /// Adopts the shards that have lost their owner reference, as happens in a restore from a backup. If a JitsiShard
    /// is missing but its web Service remains, the JitsiShard is created again, because the proxies still route to that
    /// Service.
    pub(super) fn adopt_shards(&self) -> Step {
        let model = &self.model;
        if model.paused {
            return Step::default();
        }

        let mut writes = Vec::new();
        for shard in self.shards_in_namespace.iter().filter(|shard| ownership::is_orphan(&shard.metadata)) {
            if shard.labels().get(JITSI_LABEL) == Some(&model.name) {
                writes.push(ownership::adopt(Target::of(shard), &shard.metadata, &model.owner.reference()));
            }
        }

        for service in &self.web_services {
            let Some(name) = service.labels().get(SHARD_LABEL) else { continue };
            let exists = self.reserved_names.contains(name) || self.shard_named(name).is_some();
            let is_left_over = !exists
                && ownership::is_orphan(&service.metadata)
                && service.name_any() == build::name(name, build::Component::Web);

            if is_left_over {
                let mut regions = model.regions.iter().flatten();
                let region = regions.find(|region| service.labels().get(REGION_LABEL) == Some(region));
                let desired = self.desired_spec(region.map(String::as_str).or(model.region(0)));
                writes.push(self.apply_shard(name, desired, &Vec::new()));
            }
        }
        Step::sequence(writes)
    }

    /// Returns the plan's writes. Each is followed by its events, because a successful action is not planned again.
    pub(super) fn shard_writes(&self, plan: &Plan, wanted: DesiredShards, shards: &[Shard]) -> Step {
        let staying = shards.iter().filter(|one| !one.drains() && !one.standby && !one.needs_replacement(wanted));
        let mut regions = staying.map(|shard| shard.region.clone()).collect();

        Step::independent((1..).zip(&plan.actions).map(|(number, action)| {
            let write = Step::sequence(self.write_for(plan, action, &mut regions));
            let notes = plan.notes.iter().filter(|(after, _)| *after == number).map(|(_, note)| note.clone());
            Step::Sequence(vec![write, Step::sequence(notes)])
        }))
    }

    /// Tells the proxies which shards the plan could return to service, so that a failover need not wait for this
    /// controller, and which it will replace, so that an evacuation avoids them.
    pub(super) fn annotate_web_services(&self, shards: &[Shard]) -> Step {
        let wanted = self.wanted(None);
        let has_replacements = has_replacements(wanted, shards);

        Step::sequence(self.web_services.iter().filter_map(|service| {
            let shard = shards.iter().find(|shard| service.labels().get(SHARD_LABEL) == Some(&shard.name))?;
            let is_last_resort = (shard.drain || shard.standby) && !shard.deleting && !shard.has_outdated_login;
            let is_avoided = has_replacements && shard.needs_replacement(wanted);
            let marks = [(LAST_RESORT, is_last_resort), (AWAITS_REPLACEMENT, is_avoided)];
            if marks.iter().all(|(key, is_set)| *is_set == service.annotations().contains_key(*key)) {
                return None;
            }

            let annotations: Value = marks.into_iter().map(|(key, is_set)| (key, is_set.then_some("true"))).collect();
            let patch = json!({"metadata": {"annotations": annotations}});
            Some(Write::merge("annotate", Target::of(service), patch).ignoring(Error::is_not_found))
        }))
    }

    fn write_for(&self, plan: &Plan, action: &Action, regions: &mut Regions) -> Option<Write> {
        Some(match action {
            Action::Create(ordinal) => self.create(*ordinal, &plan.new_shards[ordinal], regions),
            Action::Update(name) => {
                let shard = self.shard_named(name)?;
                let desired = self.desired_spec(self.region(shard));
                self.apply_shard(name, desired, &kept_annotations(shard)).unless_changed(&shard.metadata)
            }
            Action::Drain(name) | Action::StandBy(name) | Action::Undrain(name) => {
                let shard = self.shard_named(name)?;
                // Patch only `drain` and `standby` instead of applying the desired spec, because an outdated shard must
                // keep its old template.
                let drain = matches!(action, Action::Drain(_));
                let patch =
                    json!({"spec": {"drain": drain, "standby": matches!(action, Action::StandBy(_)).then_some(true)}});

                let verb = format!("set spec.drain to {drain} in");
                Write::merge(&verb, Target::of(shard), patch).unless_changed(&shard.metadata)
            }
            Action::Delete(name) => {
                let shard = self.shard_named(name)?;
                Write::delete(Target::of(shard), shard.uid()).unless_changed(&shard.metadata)
            }
        })
    }

    fn create(&self, ordinal: u32, new: &NewShard, regions: &mut Regions) -> Write {
        let mut annotations = Vec::new();
        if !new.sizes.is_empty() {
            annotations.push((INITIAL_SIZES, json!(new.sizes).to_string()));
        }

        let (spec, revision) = match new.copy_of.as_ref().and_then(|original| self.shard_named(original)) {
            Some(original) => {
                annotations.push((COPY_OF, original.name_any()));
                let spec = original.spec.clone();
                let spec = JitsiShardSpec { drain: false, standby: false, retire: false, groups: Vec::new(), ..spec };
                (spec, original.labels().get(SIGNALLING_REVISION).cloned().unwrap_or_default())
            }
            None => self.desired_spec(self.region_of_new(regions).as_deref()),
        };

        regions.push(spec.template.region.as_ref().map(ToString::to_string));
        self.apply_shard(&self.model.shard_name(ordinal as usize), (spec, revision), &annotations)
    }

    fn apply_shard(&self, name: &str, desired: (JitsiShardSpec, String), annotations: &Annotations) -> Write {
        let resource = ApiResource::erase::<JitsiShard>(&());
        let target = Target { resource, namespace: self.model.namespace.clone(), name: name.to_owned() };
        Write::apply_shard(target, self.document(name, desired, annotations))
    }

    /// Builds the document to apply for a shard. `drain` is patched separately, so that it survives a template change.
    pub(super) fn document(
        &self,
        name: &str,
        (spec, revision): (JitsiShardSpec, String),
        annotations: &Annotations,
    ) -> Value {
        let owner = self.jitsi.controller_owner_ref(&());
        let mut spec = serde_json::to_value(spec).unwrap_or_default();
        // `paused` is patched separately, like `drain`.
        spec.as_object_mut().map(|spec| spec.remove("paused"));

        let mut document: Value = json!({
            "apiVersion": JitsiShard::api_version(&()),
            "kind": JitsiShard::kind(&()),
            "metadata": {
                "name": name,
                "labels": {
                    "app.kubernetes.io/name": "jitsi",
                    "app.kubernetes.io/instance": name,
                    "app.kubernetes.io/component": "shard",
                    "app.kubernetes.io/managed-by": "roompin-controller",
                    "app.kubernetes.io/part-of": "jitsi",
                    JITSI_LABEL: self.model.name,
                    SHARD_LABEL: name,
                    SIGNALLING_REVISION: revision,
                },
                "ownerReferences": [owner],
            },
            "spec": spec,
        });

        let template = &self.model.template;
        for (field, entries) in [("labels", &template.common_labels), ("annotations", &template.common_annotations)] {
            entries.iter().for_each(|(key, value)| document["metadata"][field][key] = json!(value));
        }

        for (key, value) in annotations {
            document["metadata"]["annotations"][key] = json!(value);
        }

        document["metadata"]["annotations"][apply::CHECKSUM] = json!(build::checksum(&document));
        document
    }
}
