//! The state that one reconcile of a Jitsi resource reads, and the ordinals, regions and specs derived from it.

use controller_api::{JITSI_LABEL, Jitsi, JitsiShard, JitsiShardSpec, SHARD_LABEL, SIGNALLING_LABEL};
use controller_objects::{
    build::{self, signalling_revision},
    checks::limit_range,
    model::{JitsiModel, ShardModel},
    resources::secrets::jitsi_secret_names,
    validate,
};
use controller_plan::verdict::ProxyViews;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    core::{DeserializeGuard, GroupVersionKind},
};
use serde_json::json;

use crate::{
    apply::{self, LiveObjects, read},
    kube_client::pass,
    observe,
    reconcile::{Context, Error, retained::is_retained},
    status::{Fact, Rejection},
};

/// State of one reconcile of a Jitsi resource.
pub(super) struct JitsiReconciler<'a> {
    pub(super) context: &'a Context,
    pub(super) jitsi: &'a Jitsi,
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
    /// What the proxies report, or `None` if the Jitsi has no proxies or no shards.
    pub(super) proxies: Option<ProxyViews>,
    pub(super) proxy_pods: Vec<Pod>,
    /// The recorders of all shards, including deleted ones.
    pub(super) recorders: Vec<Pod>,
    /// The `ShardsShareNode` condition, if it is true.
    pub(super) shared_node: Option<Fact>,
}

impl<'a> JitsiReconciler<'a> {
    pub(super) async fn new(
        context: &'a Context,
        jitsi: &'a Jitsi,
        model: JitsiModel,
        rejection: Option<Rejection>,
        revision: String,
    ) -> Result<Self, Error> {
        let kinds = context.kinds().await?;
        let selector = format!("{JITSI_LABEL}={},!{SHARD_LABEL}", model.name);
        let mut live = LiveObjects::list(
            &context.client,
            &model.namespace,
            &controller_objects::kinds::owned_kinds(kinds),
            &selector,
        )
        .await?
        .trimmed();

        let secrets = jitsi_secret_names(&model.name).map(|name| (GroupVersionKind::gvk("", "v1", "Secret"), name));
        live.look_for(&context.client, &model.namespace, &secrets).await?;
        live.retain_own(&model.owner);
        context.fleet.refusals.find_refused_pods(&context.client, &mut live, context.now()).await;

        let api: Api<DeserializeGuard<JitsiShard>> = Api::namespaced(context.client.clone(), &model.namespace);
        let mut all = Vec::new();
        let mut reserved_names = Vec::new();
        for shard in read("list the JitsiShards", pass::list(&api, "")).await? {
            match shard.0 {
                Ok(shard) if is_retained(&shard) => reserved_names.push(shard.name_any()),
                Ok(shard) => all.push(with_images(context, &model, shard).await?),
                Err(invalid) => reserved_names.extend(invalid.metadata.name),
            }
        }

        let proxy_pods = observe::proxy_pods(&context.client, &model.namespace, &model.name).await?;
        let has_proxies = model.edge.as_ref().is_some_and(|edge| edge.proxy.replicas > 0);
        let mut proxies = None;
        if has_proxies && (model.shards > 0 || model.autoscaling.is_some()) {
            proxies = observe::proxy_views(&context.client, &*context.media, &model.namespace, &model.name).await?;
        }

        let selector = format!("{JITSI_LABEL}={},app.kubernetes.io/component=jibri", model.name);
        let recorders = observe::pods(&context.client, &model.namespace, &selector).await?;
        let selector = format!("{JITSI_LABEL}={},{SIGNALLING_LABEL}", model.name);
        let signalling = observe::pods(&context.client, &model.namespace, &selector).await?;

        let mut reconciler = Self {
            context,
            jitsi,
            model,
            rejection,
            revision,
            kinds,
            live,
            shards_in_namespace: all,
            reserved_names,
            proxies,
            proxy_pods,
            recorders,
            shared_node: None,
        };
        reconciler.live.has_calls = reconciler.may_have_calls();
        reconciler.model.warnings.extend(apply::drift::warnings(&reconciler.live));

        let pods: Vec<_> = signalling.iter().chain(&reconciler.recorders).collect();
        reconciler.model.warnings.extend(limit_range::warnings(&pods));
        reconciler.shared_node = reconciler.shared_node_condition(&signalling).await?;
        Ok(reconciler)
    }

    fn may_have_calls(&self) -> bool {
        let mut statuses = self.own_shards().filter_map(|shard| shard.status.as_ref());
        statuses.any(|status| status.state.is_some() && status.conferences != Some(0))
    }

    pub(super) fn own_shards(&self) -> impl Iterator<Item = &JitsiShard> {
        self.shards_in_namespace.iter().filter(|shard| self.owns(shard))
    }

    pub(super) fn owns(&self, shard: &JitsiShard) -> bool {
        let uid = self.jitsi.uid().unwrap_or_default();
        shard.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid == uid)
    }

    pub(super) fn ordinal(&self, shard: &JitsiShard) -> Option<u32> {
        self.ordinal_in(&shard.name_any())
    }

    pub(super) fn ordinal_in(&self, name: &str) -> Option<u32> {
        let number = name.strip_prefix(&self.model.name)?.strip_prefix('-')?;
        number.parse().ok().filter(|ordinal: &u32| ordinal.to_string() == number)
    }

    /// Returns the desired spec of a shard in this region, and its signalling revision: the checksum of the settings
    /// whose change restarts Prosody or Jicofo.
    pub(super) fn desired_spec(&self, region: Option<&str>) -> (JitsiShardSpec, String) {
        let mut spec = self.model.shard_spec(region);

        // With these in its spec, a shard keeps its images when a controller with other defaults takes over.
        let image = spec.template.image.get_or_insert_default();
        image.registry.get_or_insert_with(|| self.context.defaults.registry.clone());
        image.tag.get_or_insert_with(|| self.context.defaults.tag.clone());

        // Validation should succeed, because the template was already validated as part of the Jitsi.
        let revision = signalling_revision(self.model_of(&spec).as_ref().unwrap_or(&self.model.sample));
        (spec, revision)
    }

    /// Returns the desired state of a shard with this spec, if the spec is valid.
    pub(super) fn model_of(&self, spec: &JitsiShardSpec) -> Option<ShardModel> {
        let mut sample = JitsiShard::new(&self.model.shard_name(0), spec.clone());
        sample.metadata.namespace = Some(self.model.namespace.clone());
        // Without this label, the shard would be standalone and could not use media routers.
        sample.labels_mut().insert(JITSI_LABEL.to_owned(), self.model.name.clone());

        validate::shard(&sample, &self.context.defaults, None).ok()
    }

    /// Returns the region of a shard. A shard keeps its current region as long as the spec lists it.
    pub(super) fn region<'b>(&'b self, shard: &'b JitsiShard) -> Option<&'b str> {
        let own = shard.spec.template.region.as_deref();
        if self.model.regions.iter().any(|region| region.as_deref() == own) {
            own
        } else {
            self.model.region(self.ordinal(shard).map_or(0, |ordinal| ordinal as usize))
        }
    }

    /// Returns the region for a new shard. Each existing shard fills one entry of the configured sequence of regions,
    /// and the new shard gets the first unfilled entry.
    pub(super) fn region_of_new(&self, present: &[Option<String>]) -> Option<String> {
        let mut present = present.to_vec();
        for position in 0..self.model.shards {
            let region = self.model.region(position).map(str::to_owned);
            match present.iter().position(|one| *one == region) {
                Some(found) => {
                    present.swap_remove(found);
                }
                None => return region,
            }
        }
        self.model.region(self.model.shards).map(str::to_owned)
    }
}

/// Completes the spec of one of the Jitsi's shards with the images that it runs.
async fn with_images(context: &Context, jitsi: &JitsiModel, mut shard: JitsiShard) -> Result<JitsiShard, Error> {
    if shard.labels().get(JITSI_LABEL) != Some(&jitsi.name) {
        return Ok(shard);
    }

    let mut spec = json!(shard.spec);
    observe::images::complete(&context.client, &jitsi.namespace, &shard.name_any(), &mut spec).await?;

    shard.spec.template.image = serde_json::from_value(spec["image"].take()).unwrap_or_default();
    Ok(shard)
}
