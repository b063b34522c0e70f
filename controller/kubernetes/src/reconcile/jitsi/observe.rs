//! Reads everything on which the decision about a Jitsi resource depends.

use std::{collections::BTreeMap, time::Duration};

use controller_api::{JITSI_LABEL, Jitsi, JitsiShard, SHARD_LABEL, SHARD_STATE_LABEL, SIGNALLING_LABEL};
use controller_objects::{
    build::{self, Component},
    checks::limit_range,
    kinds::owned_kinds,
    model::JitsiModel,
    resources::secrets::{admin_secret_name, jitsi_secret_names},
    validate::Defaults,
};
use controller_plan::{demand::Load, scaling::Samples, verdict::ProxyViews};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{
    ResourceExt,
    api::{ObjectMeta, PartialObjectMeta},
    core::{DeserializeGuard, GroupVersionKind},
};
use serde_json::json;

use super::{
    decide::{JitsiDecision, decide},
    pads::Claim,
};
use crate::{
    apply::{self, LiveObjects, ownership::COMPONENT},
    kube_client::reader::Reader,
    observe::{self, PodView},
    reconcile::{
        Context, Error,
        in_force::{self, Access, Found, InForce, Malformed},
        nodes::NodeState,
        refusal::Subject,
        retained::is_retained,
        runner::Observation,
        stored_state::StateUpdate,
    },
    status::Rejection,
};

pub(super) enum Observed {
    /// The Jitsi is deleted. The garbage collector deletes the objects that it owns.
    Gone,
    Malformed(Box<Malformed>),
    /// The Jitsi has no valid spec, neither a current nor an earlier one.
    Invalid {
        jitsi: Box<Jitsi>,
        rejection: Rejection,
        now: Timestamp,
    },
    Valid(Box<JitsiObservation>, StateUpdate),
}

impl Observation for Observed {
    type Decision = JitsiDecision;

    async fn read(context: &Context, reader: &Reader, meta: &ObjectMeta) -> Result<Self, Error> {
        let found = match in_force::read::<Jitsi>(context, reader, meta, Access::ReadWrite).await? {
            Found::InForce(found) if found.resource.metadata.deletion_timestamp.is_none() => found,
            Found::Malformed(malformed) => return Ok(Self::Malformed(malformed)),
            Found::InForce(_) | Found::Gone => return Ok(Self::Gone),
        };

        let InForce { resource: jitsi, model, rejection, revision, state_update } = found;
        let Some(model) = model else {
            return Ok(rejection.map_or(Self::Gone, |rejection| Self::Invalid {
                jitsi,
                rejection,
                now: context.now(),
            }));
        };

        let observation = JitsiObservation::read(context, reader, jitsi, *model, rejection, revision).await?;
        Ok(Self::Valid(Box::new(observation), state_update))
    }

    fn decide(self) -> JitsiDecision {
        decide(self)
    }
}

/// A Jitsi resource with its objects, shards and pods.
pub(super) struct JitsiObservation {
    pub(super) now: Timestamp,
    pub(super) defaults: Defaults,
    pub(super) jitsi: Box<Jitsi>,
    pub(super) model: JitsiModel,
    pub(super) rejection: Option<Rejection>,
    /// Checksum of the settings that are in force.
    pub(super) revision: String,
    pub(super) kinds: build::Kinds,
    pub(super) live: LiveObjects,
    /// All shards in the namespace. Shards of other owners are included, because a new shard cannot use their names.
    pub(super) shards_in_namespace: Vec<JitsiShard>,
    /// Names of the shards that cannot be parsed, or that are deleted and remain only for their recordings. The plan
    /// ignores these shards, so that they do not block the others, but a new shard cannot use their names.
    pub(super) reserved_names: Vec<String>,
    /// The Services through which the proxies find the shards.
    pub(super) web_services: Vec<PartialObjectMeta<Service>>,
    /// The pods of the Jitsi and of its shards, including deleted shards, but without the bridges.
    pub(super) pods: Vec<Pod>,
    /// The bridges of all shards. There can be a thousand, so they are read only if the decision depends on them.
    pub(super) bridges: Option<Vec<Pod>>,
    /// The pods of shards that no longer exist. They matter only for creating a shard, and so only if they are fresh.
    pub(super) left_over_pods: Vec<Pod>,
    /// The nodes of the media routers and of `left_over_pods`.
    pub(super) nodes: BTreeMap<String, NodeState>,
    pub(super) claim: Claim,
    /// What the proxies report, or `None` if the Jitsi has no proxies or no shards.
    pub(super) proxies: Option<ProxyViews>,
    /// The load of each shard whose Jicofo has responded, by name.
    pub(super) loads: BTreeMap<String, Load>,
    pub(super) demand: Samples,
    /// Why the API server refused a write of the previous reconcile.
    pub(super) refused_write: Option<String>,
    /// The time since this leader last wrote the status.
    pub(super) counts_age: Option<Duration>,
}

impl JitsiObservation {
    async fn read(
        context: &Context,
        reader: &Reader,
        jitsi: Box<Jitsi>,
        model: JitsiModel,
        rejection: Option<Rejection>,
        revision: String,
    ) -> Result<Self, Error> {
        let (namespace, uid) = (&model.namespace, &model.owner.uid);
        let own = format!("{JITSI_LABEL}={}", model.name);

        let kinds = context.kinds(reader).await?;
        let selector = format!("{own},!{SHARD_LABEL}");
        let mut live = LiveObjects::list(reader, namespace, &owned_kinds(kinds), &selector).await?.trimmed();

        let secrets = jitsi_secret_names(&model.name).map(|name| (GroupVersionKind::gvk("", "v1", "Secret"), name));
        live.look_for(reader, namespace, &secrets).await?;
        let token = observe::admin_token(live.typed("Secret", &admin_secret_name(&model.name)));
        live.retain_own(&model.owner);
        context.state.refusals.find_refused_pods(&context.client, &mut live, context.now()).await;

        let mut shards_in_namespace = Vec::new();
        let mut reserved_names = Vec::new();
        for shard in reader.list(&reader.api::<DeserializeGuard<JitsiShard>>(namespace), "").await? {
            match shard.0 {
                Ok(shard) if is_retained(&shard) => reserved_names.push(shard.name_any()),
                Ok(shard) => shards_in_namespace.push(with_images(reader, &model, shard).await?),
                Err(invalid) => reserved_names.extend(invalid.metadata.name),
            }
        }
        let load = |shard: &JitsiShard| Some((shard.name_any(), context.state.jicofo.load(&shard.uid()?)?));

        let now = context.now();
        let mut observation = Self {
            now,
            defaults: context.defaults.clone(),
            web_services: reader.list(&reader.api(namespace), &format!("{own},{SHARD_STATE_LABEL}")).await?,
            pods: observe::pods(reader, namespace, &format!("{own},{COMPONENT}!=jvb")).await?,
            bridges: None,
            left_over_pods: Vec::new(),
            nodes: BTreeMap::new(),
            claim: Claim::read(reader, &model, &live).await,
            proxies: None,
            loads: shards_in_namespace.iter().filter_map(load).collect(),
            demand: context.state.demand(uid),
            refused_write: context.state.refusals.get(uid, Subject::Objects),
            counts_age: context.state.counts_written(uid, now),
            jitsi,
            model,
            rejection,
            revision,
            kinds,
            live,
            shards_in_namespace,
            reserved_names,
        };
        observation.live.has_calls = observation.may_have_calls();
        observation.add_warnings();

        observation.read_dependencies(context, reader, &token).await?;
        Ok(observation)
    }

    /// Reads what matters only in some states of the Jitsi.
    async fn read_dependencies(&mut self, context: &Context, reader: &Reader, token: &str) -> Result<(), Error> {
        let model = &self.model;
        let has_proxies = model.edge.as_ref().is_some_and(|edge| edge.proxy.replicas > 0);
        if has_proxies && (model.shards > 0 || model.autoscaling.is_some()) {
            self.proxies = observe::proxy_views(&*context.pod_client, &self.pods_of(Component::Proxy), token).await;
        }

        let mut bridges = format!("{JITSI_LABEL}={},{COMPONENT}=jvb", model.name);
        if self.may_have_obsolete_entrance() || self.service_without_address().is_some() || self.is_on_one_node() {
            self.bridges = Some(observe::pods(reader, &model.namespace, &bridges).await?);
        }

        if reader.is_fresh() {
            let existing: Vec<_> =
                self.own_shards().filter_map(|shard| shard.labels().get(SHARD_LABEL)).cloned().collect();
            if !existing.is_empty() {
                bridges = format!("{bridges},{SHARD_LABEL} notin ({})", existing.join(","));
            }

            let is_left_over = |pod: &&Pod| pod.labels().get(SHARD_LABEL).is_some_and(|name| !existing.contains(name));
            self.left_over_pods = observe::pods(reader, &model.namespace, &bridges).await?;
            self.left_over_pods.extend(self.pods.iter().filter(is_left_over).cloned());
        }

        let pods = [self.pods_of(Component::Media), self.left_over_pods.clone()].concat();
        self.nodes = context.state.nodes.states(reader, &pods, context.now()).await;
        self.now = context.now();
        Ok(())
    }

    fn add_warnings(&mut self) {
        self.model.warnings.extend(apply::drift::warnings(&self.live));

        let recorders = self.pods_of(Component::Jibri);
        let pods: Vec<_> = self.signalling_pods().chain(&recorders).collect();
        let warnings = limit_range::warnings(&pods);
        self.model.warnings.extend(warnings);
    }

    fn may_have_calls(&self) -> bool {
        let mut statuses = self.own_shards().filter_map(|shard| shard.status.as_ref());
        statuses.any(|status| status.state.is_some() && status.conferences != Some(0))
    }

    pub(super) fn pods_of(&self, component: Component) -> Vec<Pod> {
        self.pods.iter().filter(|pod| PodView(pod).component() == Some(component.as_str())).cloned().collect()
    }

    /// Returns the pods without which a shard fails.
    pub(super) fn signalling_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| pod.labels().contains_key(SIGNALLING_LABEL))
    }

    pub(super) fn own_shards(&self) -> impl Iterator<Item = &JitsiShard> {
        self.shards_in_namespace.iter().filter(|shard| self.owns(shard))
    }

    pub(super) fn owns(&self, shard: &JitsiShard) -> bool {
        let uid = self.jitsi.uid().unwrap_or_default();
        shard.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid == uid)
    }

    pub(super) fn shard_named(&self, name: &str) -> Option<&JitsiShard> {
        self.shards_in_namespace.iter().find(|shard| shard.name_any() == name)
    }
}

/// Completes the spec of one of the Jitsi's shards with the images that it runs.
async fn with_images(reader: &Reader, jitsi: &JitsiModel, mut shard: JitsiShard) -> Result<JitsiShard, Error> {
    if shard.labels().get(JITSI_LABEL) != Some(&jitsi.name) {
        return Ok(shard);
    }

    let mut spec = json!(shard.spec);
    observe::images::complete(reader, &jitsi.namespace, &shard.name_any(), &mut spec).await?;

    shard.spec.template.image = serde_json::from_value(spec["image"].take()).unwrap_or_default();
    Ok(shard)
}
