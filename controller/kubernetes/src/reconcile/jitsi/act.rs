//! Creates, updates, drains and deletes the shards of a Jitsi resource.

use controller_api::{
    COPY_OF, INITIAL_SIZES, JITSI_LABEL, JitsiShard, JitsiShardSpec, MANAGER, REGION_LABEL, SHARD_LABEL,
    SHARD_STATE_LABEL, SIGNALLING_REVISION,
};
use controller_objects::build;
use controller_plan::{
    Note,
    shards::{Action, NewShard, Plan},
};
use k8s_openapi::api::core::v1::Service;
use kube::{
    Api, Resource, ResourceExt,
    api::{ApiResource, DeleteParams, PartialObjectMeta, Patch, PatchParams, Preconditions},
};
use serde_json::{Value, json};

use super::reconciler::JitsiReconciler;
use crate::{
    apply::{self, Refusals, drift, ownership, patching, write},
    kube_client::pass,
};

type Annotations = Vec<(&'static str, String)>;

/// The regions of the shards that stay in service, and of those created so far.
pub(super) type Regions = Vec<Option<String>>;

/// Returns the annotations from a shard's creation that an update keeps.
pub(super) fn kept_annotations(shard: &JitsiShard) -> Annotations {
    shard.annotations().get(INITIAL_SIZES).map(|sizes| (INITIAL_SIZES, sizes.clone())).into_iter().collect()
}

impl JitsiReconciler<'_> {
    /// Adopts the shards that have lost their owner reference, as happens in a restore from a backup. If a JitsiShard
    /// is missing but its web Service remains, the JitsiShard is created again, because the proxies still route to that
    /// Service. Returns whether anything was written.
    pub(super) async fn adopt_shards(&self) -> Result<bool, apply::Error> {
        let client = &self.context.client;
        let model = &self.model;
        let mut written = false;

        for shard in self.shards_in_namespace.iter().filter(|shard| ownership::is_orphan(&shard.metadata)) {
            if shard.labels().get(JITSI_LABEL) == Some(&model.name) {
                let resource = ApiResource::erase::<JitsiShard>(&());
                let owner = model.owner.reference();
                ownership::adopt(client, &self.context.leadership, &resource, &shard.metadata, &owner).await?;
                written = true;
            }
        }

        let services: Api<PartialObjectMeta<Service>> = Api::namespaced(client.clone(), &model.namespace);
        let selector = format!("{JITSI_LABEL}={},{SHARD_STATE_LABEL}", model.name);
        for service in apply::read("list the web Services", pass::list(&services, &selector)).await? {
            let Some(name) = service.labels().get(SHARD_LABEL) else { continue };
            let exists = self.reserved_names.contains(name)
                || self.shards_in_namespace.iter().any(|shard| shard.name_any() == *name);
            let is_left_over = !exists
                && ownership::is_orphan(&service.metadata)
                && service.name_any() == build::name(name, build::Component::Web);

            if is_left_over {
                let mut regions = model.regions.iter().flatten();
                let region = regions.find(|region| service.labels().get(REGION_LABEL) == Some(region));
                let desired = self.desired_spec(region.map(String::as_str).or(model.region(0)));
                self.apply_shard(name, None, self.document(name, desired, &Vec::new())).await?;
                written = true;
            }
        }

        Ok(written)
    }

    /// Executes the plan. Events for successful actions are published even if another action fails, because the
    /// successful actions are not planned again.
    pub(super) async fn execute(&self, plan: &Plan, regions: Regions) -> Result<(), apply::Error> {
        let mut notes_to_publish = Vec::new();
        let done = self.act_all(plan, regions, &mut notes_to_publish).await;
        self.context.events.publish(&self.jitsi.object_ref(&()), &notes_to_publish).await;
        done
    }

    async fn act_all(
        &self,
        plan: &Plan,
        mut regions: Regions,
        notes_to_publish: &mut Vec<Note>,
    ) -> Result<(), apply::Error> {
        let mut refusals = Refusals::default();
        for (number, action) in (1..).zip(&plan.actions) {
            if refusals.keep(self.act(plan, action, &mut regions).await)?.is_some() {
                let notes = plan.notes.iter().filter(|(after, _)| *after == number).map(|(_, note)| note.clone());
                notes_to_publish.extend(notes);
            }
        }
        refusals.end()
    }

    async fn act(&self, plan: &Plan, action: &Action, regions: &mut Regions) -> Result<(), apply::Error> {
        let named = |name: &String| self.shard_named(name);
        match action {
            Action::Create(ordinal) => self.create(*ordinal, &plan.new_shards[ordinal], regions).await?,
            Action::Update(name) => {
                let Some(shard) = named(name) else { return Ok(()) };
                let document = self.document(name, self.desired_spec(self.region(shard)), &kept_annotations(shard));
                self.apply_shard(name, Some(shard), document).await?;
            }
            Action::Drain(name) | Action::StandBy(name) | Action::Undrain(name) => {
                let Some(shard) = named(name) else { return Ok(()) };
                // Patch only `drain` and `standby` instead of applying the desired spec, because an outdated shard must
                // keep its old template.
                let drain = matches!(action, Action::Drain(_));
                let patch = json!({
                    "metadata": {"resourceVersion": shard.resource_version()},
                    "spec": {"drain": drain, "standby": matches!(action, Action::StandBy(_)).then_some(true)},
                });

                let params = patching(MANAGER);
                let what = format!("set spec.drain of {name} to {drain}");
                let patch = Patch::Merge(&patch);
                write(&self.context.leadership, &what, self.shards().patch(name, &params, &patch)).await?;
            }
            Action::Delete(name) => {
                let Some(shard) = named(name) else { return Ok(()) };
                let params = DeleteParams {
                    preconditions: Some(Preconditions { uid: shard.uid(), resource_version: shard.resource_version() }),
                    ..DeleteParams::background()
                };
                let what = format!("delete {name}");
                write(&self.context.leadership, &what, self.shards().delete(name, &params)).await?;
            }
        }
        Ok(())
    }

    async fn create(&self, ordinal: u32, new: &NewShard, regions: &mut Regions) -> Result<(), apply::Error> {
        let name = self.model.shard_name(ordinal as usize);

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

        let region = spec.template.region.as_ref().map(ToString::to_string);
        self.apply_shard(&name, None, self.document(&name, (spec, revision), &annotations)).await?;
        regions.push(region);
        Ok(())
    }

    pub(super) fn shard_named(&self, name: &str) -> Option<&JitsiShard> {
        self.shards_in_namespace.iter().find(|shard| shard.name_any() == name)
    }

    pub(super) fn shards(&self) -> Api<JitsiShard> {
        Api::namespaced(self.context.client.clone(), &self.model.namespace)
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

    /// Creates or updates a shard with server-side apply. An update fails if the shard has changed since `old` was
    /// read.
    async fn apply_shard(&self, name: &str, old: Option<&JitsiShard>, desired: Value) -> Result<(), apply::Error> {
        let mut document = desired.clone();
        if let Some(old) = old {
            document["metadata"]["resourceVersion"] = json!(old.resource_version());
        }

        let params = PatchParams::apply(MANAGER).force();
        let what = format!("apply JitsiShard {name}");
        let patch = Patch::Apply(&document);
        let response = write(&self.context.leadership, &what, self.shards().patch(name, &params, &patch)).await?;

        drift::accept(&self.shards(), &self.context.leadership, &response, &desired).await
    }
}
