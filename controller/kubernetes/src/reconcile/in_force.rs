//! Determines the spec that is in force: a resource's own spec if that is valid, and otherwise its last valid one.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{Jitsi, JitsiShard, ShardTemplate};
use controller_objects::{
    build::{self, templates},
    model::{JitsiModel, Owner, Problem, ShardModel},
    resources::references::Reference,
    validate::{self, Defaults, Existing, Invalid},
};
use controller_plan::Note;
use jiff::Timestamp;
use k8s_openapi::{api::core::v1::ObjectReference, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{
    Api, Resource, ResourceExt,
    api::{ApiResource, DynamicObject},
    core::NamespaceResourceScope,
    runtime::controller::Action,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    Context, Error,
    refusal::Subject,
    status,
    step::{Executor, Step},
    stored_state::{StateUpdate, StoredState},
};
use crate::{
    apply::{Target, ownership},
    kube_client::reader::Reader,
    observe,
    status::Rejection,
};

/// Spec fields whose current values apply even while the rest of the spec is invalid. This is safe because the API
/// server validates these fields completely.
const CONTROLS: [&str; 6] = ["paused", "suspend", "shards", "drain", "standby", "retire"];

/// The result of reading a resource.
pub(super) enum Found<K: Specified> {
    Gone,
    Malformed(Box<Malformed>),
    InForce(InForce<K>),
}

/// A resource that the API server accepts but the controller cannot parse, and that has no earlier spec. Parts of the
/// CRD schema accept arbitrary fields, and CRDs change between releases.
pub(super) struct Malformed {
    resource: ObjectReference,
    pub(super) why: String,
    /// Reports the error in the status and an event, unless the status already has it.
    pub(super) report: Step,
}

impl Malformed {
    fn new(kind: ApiResource, object: &DynamicObject, why: String, now: Timestamp) -> Self {
        let resource = object.object_ref(&kind);
        let rejection = Rejection::malformed(&why);
        let text = format!("{}. Reconciliation is suspended until this is fixed.", rejection.text);

        let target = Target::new(kind, &object.metadata);
        let report = status::rejection(target, &object.metadata, &object.data, &rejection, now).map(|write| {
            // The API server rejects status updates for a resource that violates its CRD schema.
            Step::Sequence(vec![Step::Optional(Box::new(write.into())), Note::warning("Malformed", text).into()])
        });
        Self { resource, why, report: report.unwrap_or_default() }
    }

    pub(super) async fn apply(self, context: &Context) -> Result<Action, Error> {
        Executor::new(context, self.resource).take(self.report).await?;
        Err(Error::Malformed(self.why))
    }
}

/// A resource with the spec that is in force.
pub(super) struct InForce<K: Specified> {
    pub(super) resource: Box<K>,
    /// The desired state, or `None` if the resource has never been valid.
    pub(super) model: Option<Box<K::Model>>,
    /// The reason why the resource's own spec is not in force.
    pub(super) rejection: Option<Rejection>,
    /// Checksum of all inputs whose change starts a rollout: the spec without `CONTROLS` and `groups`, the revisions of
    /// the referenced Secrets and ConfigMaps, and the default images.
    pub(super) revision: String,
    pub(super) state_update: StateUpdate,
}

/// Whether the caller of `read` stores the valid spec and the revisions of its references. Only one reconciler of each
/// resource does.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Access {
    ReadOnly,
    ReadWrite,
}

/// The operations that `read` needs from a resource, and that a Jitsi and a JitsiShard implement differently.
pub(super) trait Specified:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + DeserializeOwned
{
    type Model;

    fn template(&self) -> &ShardTemplate;
    fn validate(&self, defaults: &Defaults, existing: Option<&Existing>) -> Result<Self::Model, Invalid>;
    fn references(model: &Self::Model) -> BTreeSet<Reference>;
    fn complete(model: &mut Self::Model, revisions: &BTreeMap<String, i64>, warning: Option<Problem>);
}

impl Specified for Jitsi {
    type Model = JitsiModel;

    fn template(&self) -> &ShardTemplate {
        &self.spec.template
    }

    fn validate(&self, defaults: &Defaults, existing: Option<&Existing>) -> Result<JitsiModel, Invalid> {
        validate::jitsi(self, defaults, existing)
    }

    fn references(model: &JitsiModel) -> BTreeSet<Reference> {
        templates::jitsi_references(model)
    }

    fn complete(model: &mut JitsiModel, revisions: &BTreeMap<String, i64>, warning: Option<Problem>) {
        JitsiShard::complete(&mut model.sample, revisions, None);
        model.overlays.revisions.clone_from(revisions);
        model.warnings.extend(warning);
    }
}

impl Specified for JitsiShard {
    type Model = ShardModel;

    fn template(&self) -> &ShardTemplate {
        &self.spec.template
    }

    fn validate(&self, defaults: &Defaults, existing: Option<&Existing>) -> Result<ShardModel, Invalid> {
        validate::shard(self, defaults, existing)
    }

    fn references(model: &ShardModel) -> BTreeSet<Reference> {
        templates::shard_references(model)
    }

    fn complete(model: &mut ShardModel, revisions: &BTreeMap<String, i64>, warning: Option<Problem>) {
        model.overlays.revisions.clone_from(revisions);
        model.warnings.extend(warning);
    }
}

/// Fetches a resource, and returns it with the spec that is in force.
pub(super) async fn read<K: Specified>(
    context: &Context,
    reader: &Reader,
    meta: &ObjectMeta,
    access: Access,
) -> Result<Found<K>, Error> {
    let name = meta.name.as_deref().unwrap_or_default();
    let namespace = meta.namespace.as_deref().unwrap_or_default();
    let kind = ApiResource::erase::<K>(&());
    let api: Api<DynamicObject> = Api::namespaced_with(reader.client.clone(), namespace, &kind);
    let Some(object) = reader.get(&api, name).await? else { return Ok(Found::Gone) };

    let owner = Owner { kind: K::kind(&()).into_owned(), name: name.to_owned(), uid: object.uid().unwrap_or_default() };
    // A shard that belongs to a Jitsi needs no stored state of its own. The Jitsi stores the last valid spec, and gives
    // its shards only valid specs.
    let is_of_jitsi = owner.kind == "JitsiShard"
        && (ownership::is_generated(&object.metadata)
            || object.owner_references().iter().any(|one| one.kind == "Jitsi"));
    let mut state =
        if is_of_jitsi { StoredState::default() } else { StoredState::load(reader, namespace, &owner).await? };

    let mut spec = object.data["spec"].clone();
    if is_of_jitsi {
        observe::images::complete(reader, namespace, name, &mut spec).await?;
    } else {
        state.default_tag = complete_tag(&mut spec, state.default_tag.take(), &context.defaults);
    }

    let mut resource = with_spec::<K>(&object, &spec);
    let validated = match &resource {
        Ok(resource) => {
            let mut existing = None;
            if access == Access::ReadWrite || !is_of_jitsi {
                let dependencies = validate::dependencies(resource.template());
                existing = Some(observe::existing(reader, namespace, &dependencies).await?);
            }

            resource
                .validate(&context.defaults, existing.as_ref())
                .map(Box::new)
                .map_err(|invalid| Rejection::invalid(&invalid))
        }
        Err(error) => Err(Rejection::malformed(error)),
    };

    let mut rejection = validated.as_ref().err().cloned();
    let mut model = validated.ok();
    let mut has_usable_references = true;
    if let Some(rejection) = &mut rejection {
        // A Jitsi's shard has no stored spec. Its own spec serves as the last valid one, so that the shard can run with
        // its copies if one of its Secrets is emptied or deleted.
        let own = is_of_jitsi.then(|| spec.clone());
        if let Some(earlier) = state.spec.clone().or(own).map(|earlier| with_controls_of(earlier, &object.data))
            && let Ok(parsed) = with_spec::<K>(&object, &earlier)
            && let Ok(valid) = parsed.validate(&context.defaults, None)
        {
            let existing = observe::existing(reader, namespace, &validate::dependencies(parsed.template())).await?;
            has_usable_references = parsed.validate(&context.defaults, Some(&existing)).is_ok();

            spec = earlier;
            resource = Ok(parsed);
            model = Some(Box::new(valid));
            rejection.text.push_str(" (the last valid spec stays in force)");
        }
    }

    let resource = match resource {
        Ok(resource) => resource,
        Err(why) => return Ok(Found::Malformed(Box::new(Malformed::new(kind, &object, why, context.now())))),
    };

    let is_active = spec["paused"] != true && spec["suspend"] != true && object.metadata.deletion_timestamp.is_none();
    let mut settings = with_controls(spec, &Value::Null);
    let mut revisions = BTreeMap::new();
    let mut state_update = StateUpdate::default();
    if let Some(model) = model.as_mut()
        && !is_of_jitsi
    {
        let references: Vec<_> = K::references(model).into_iter().collect();
        let mut warning = None;
        let may_store = access == Access::ReadWrite && is_active && has_usable_references;
        if may_store {
            let mut next = state.clone();
            next.spec = Some(settings.clone());
            let releases = next.sync_references(reader, namespace, &references).await?;
            state_update = StateUpdate { releases, save: next.save(namespace, &owner) };

            match context.state.refusals.get(&owner.uid, Subject::StoredState) {
                Some(obstacle) => warning = Some(unsaved_state(&obstacle)),
                None => state = next,
            }
        }
        revisions = state.revisions(&references);
        K::complete(model, &revisions, warning.or_else(|| outdated_tag(&state, &context.defaults)));
    }

    // `groups` only overrides how the groups scale. Leave it out of the revision, so that a change starts no rollout.
    settings.as_object_mut().map(|settings| settings.remove("groups"));
    let Defaults { registry, tag, proxy_image, .. } = &context.defaults;
    let revision = build::checksum(&(settings, revisions, registry, tag, proxy_image));
    Ok(Found::InForce(InForce { resource, model, rejection, revision, state_update }))
}

/// Gives a spec without `image.tag` the default that it has had so far, so that an update of the controller does not
/// change the release of Jitsi Meet. Returns that default.
fn complete_tag(spec: &mut Value, stored: Option<String>, defaults: &Defaults) -> Option<String> {
    let image = spec.as_object_mut()?.entry("image").or_insert_with(|| json!({})).as_object_mut()?;
    if image.contains_key("tag") {
        return None;
    }

    let tag = stored.filter(|_| !defaults.is_tag_explicit).unwrap_or_else(|| defaults.tag.clone());
    image.insert("tag".to_owned(), json!(tag));
    Some(tag)
}

fn outdated_tag(state: &StoredState, defaults: &Defaults) -> Option<Problem> {
    let tag = state.default_tag.as_ref().filter(|tag| **tag != defaults.tag)?;
    let advice = format!("is unset, so the release stays at {tag}; set it to update, for example to {}", defaults.tag);
    Some(Problem { path: "spec.image.tag".to_owned(), advice })
}

fn unsaved_state(obstacle: &str) -> Problem {
    let advice = format!("changed Secrets and ConfigMaps are not rolled out; waiting for {obstacle}");
    Problem { path: "spec".to_owned(), advice }
}

fn with_spec<K: DeserializeOwned>(object: &DynamicObject, spec: &Value) -> Result<Box<K>, String> {
    let mut document = json!(object);
    document["spec"] = spec.clone();
    validate::parse(&document).map_err(|errors| errors.join("; "))
}

/// Returns the last `valid` spec with the current values of the resource's [`CONTROLS`].
///
/// `shards` has no meaning in a spec with `autoscaling`. It is therefore omitted if the valid spec has `autoscaling`.
/// If only the current spec has `autoscaling`, `shards` is taken from `status.desiredShards` or `minShards`.
fn with_controls_of(valid: Value, resource: &Value) -> Value {
    let mut current = resource["spec"].clone();

    if valid["autoscaling"].is_object() {
        current.as_object_mut().map(|fields| fields.remove("shards"));
    } else if let Some(autoscaling) = resource["spec"].get("autoscaling")
        && let Some(shards) = resource["status"].get("desiredShards").or(autoscaling.get("minShards"))
    {
        current["shards"] = shards.clone();
    }
    with_controls(valid, &current)
}

/// Returns `spec` with the [`CONTROLS`] of `current`.
fn with_controls(mut spec: Value, current: &Value) -> Value {
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|field, _| !CONTROLS.contains(&field.as_str()));
        fields.extend(CONTROLS.iter().filter_map(|field| Some(((*field).to_owned(), current.get(field)?.clone()))));
    }
    spec
}
