//! Runs the leader's watches, and determines which reconciler each change concerns.

use std::{fmt::Debug, time::Duration};

use common::backoff::Backoff;
use controller_api::{JITSI_LABEL, Jitsi, JitsiShard, SHARD_LABEL};
use controller_kubernetes::{
    apply::{ownership, scoped},
    kube_client::{
        cache::{WatchCache, plural},
        describe,
    },
    reconcile::Context,
};
use controller_objects::{build, validate};
use futures_util::{FutureExt, Stream, future::join_all, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod, Secret};
use kube::{
    Api, Resource,
    api::{ApiResource, DynamicObject, ObjectMeta, PartialObjectMeta, TypeMeta},
    core::DeserializeGuard,
    runtime::{
        reflector::{ObjectRef, Store},
        watcher,
    },
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::{sync::mpsc, time::Instant};

/// Initial and maximum delay before a failed watch lists its objects again. During the delay, reads of these objects
/// bypass the cache.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(30));
/// Delay before retrying the watch of an optional kind (Node, PodMonitor or HTTPRoute) that the cluster lacks, or that
/// the controller has no permission to watch.
const OPTIONAL_RETRY_DELAY: Duration = Duration::from_secs(300);

/// Requests reconciles from one controller.
pub(super) struct Trigger<K: Resource<DynamicType = ()> + 'static> {
    store: Store<DeserializeGuard<K>>,
    requests: mpsc::UnboundedSender<ObjectRef<DeserializeGuard<K>>>,
}

impl<K: Resource<DynamicType = ()> + Clone> Trigger<K> {
    /// Returns the trigger for the controller with this store, and the stream of its requests.
    pub(super) fn new(store: Store<DeserializeGuard<K>>) -> (Self, impl Stream<Item = ObjectRef<DeserializeGuard<K>>>) {
        let (requests, mut receiver) = mpsc::unbounded_channel();
        (Self { store, requests }, stream::poll_fn(move |context| receiver.poll_recv(context)))
    }

    /// Requests a reconcile of the resource with this name, in the namespace of `meta`.
    fn named(&self, name: Option<&String>, meta: &ObjectMeta) {
        if let Some((name, namespace)) = name.zip(meta.namespace.as_deref()) {
            let _ = self.requests.send(ObjectRef::new(name).within(namespace));
        }
    }

    /// Requests a reconcile of all resources that pass a test.
    pub(super) fn matching(&self, test: impl Fn(&K) -> bool) {
        for resource in self.store.state().iter().filter(|one| one.0.as_ref().is_ok_and(&test)) {
            self.named(resource.meta().name.as_ref(), resource.meta());
        }
    }
}

/// The watches that run while this replica is the leader. They are created again each time it becomes the leader.
pub(super) struct Watches<'a> {
    pub(super) context: &'a Context,
    pub(super) namespace: Option<&'a str>,
    pub(super) cache: &'a WatchCache,
    pub(super) jitsis: Trigger<Jitsi>,
    pub(super) shards: Trigger<JitsiShard>,
    pub(super) groups: Trigger<JitsiShard>,
}

impl Watches<'_> {
    /// Keeps the cache up to date. Never completes.
    pub(super) async fn run(&self) {
        let client = &self.context.client;

        let managed = watcher::Config::default().labels(&build::controller_selector());
        let owned = controller_objects::kinds::owned_kinds(build::Kinds { pod_monitor: true, http_route: true });
        let owned = owned.iter().filter(|gvk| !matches!(&*gvk.kind, "ConfigMap" | "Secret")).map(ApiResource::from_gvk);
        let owned = owned.chain([ApiResource::erase::<Pod>(&())]).map(|resource| (resource, managed.clone()));
        let others =
            [ApiResource::erase::<Jitsi>(&()), ApiResource::erase::<JitsiShard>(&()), ApiResource::erase::<Node>(&())];

        let complete =
            owned.chain(others.map(|resource| (resource, watcher::Config::default()))).map(|(resource, config)| {
                let api = match self.namespace.filter(|_| resource.kind != "Node") {
                    Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
                    None => Api::all_with(client.clone(), &resource),
                };
                self.watch(api, config, move |object| content(object, &resource)).boxed()
            });
        let mut all: Vec<_> = complete.collect();

        // A spec can name any Secret or ConfigMap, so all of them are watched. Only their metadata is requested,
        // because other applications' data must not be transferred or stored.
        let secrets = scoped::<PartialObjectMeta<Secret>>(client, self.namespace);
        all.push(self.watch(secrets, watcher::Config::default(), |_| None).boxed());
        let config_maps = scoped::<PartialObjectMeta<ConfigMap>>(client, self.namespace);
        all.push(self.watch(config_maps, watcher::Config::default(), |_| None).boxed());

        join_all(all).await;
    }

    async fn watch<K>(&self, api: Api<K>, config: watcher::Config, content: impl Fn(K) -> Option<String>)
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let resource = plural(&api);
        let mut backoff = RETRY_BACKOFF;
        let kind = if resource == "pods" { "Fleet" } else { "JitsiShard" };
        let failures = self.context.metrics.failures(kind, "watch");

        loop {
            let started = Instant::now();
            let result = self.cache.watch(&api, config.clone(), &content, |meta| self.changed(resource, meta)).await;
            if started.elapsed() > backoff.max {
                backoff.reset();
            }
            let mut delay = backoff.next_delay();

            match result {
                Err(watcher::Error::InitialListFailed(kube::Error::Api(status)))
                    if matches!(status.code, 403 | 404)
                        && matches!(resource, "nodes" | "podmonitors" | "httproutes") =>
                {
                    tracing::debug!(resource, reason = status.message, "not watching an optional kind");
                    delay = OPTIONAL_RETRY_DELAY;
                }
                Err(error) => {
                    failures.inc();
                    tracing::warn!(error = describe(&error), resource, "watch failed, retrying");
                }
                Ok(()) => {}
            }

            tokio::time::sleep(delay).await;
        }
    }

    fn changed(&self, resource: &str, meta: &ObjectMeta) {
        let jitsi = owner(meta, "Jitsi", JITSI_LABEL);
        let shard = owner(meta, "JitsiShard", SHARD_LABEL);

        match resource {
            "jitsis" => self.jitsis.named(meta.name.as_ref(), meta),
            "jitsishards" => {
                self.jitsis.named(jitsi, meta);
                self.shards.named(meta.name.as_ref(), meta);
                self.groups.named(meta.name.as_ref(), meta);
            }
            "pods" => self.groups.named(shard, meta),
            _ => {
                self.jitsis.named(jitsi, meta);
                self.shards.named(shard, meta);
            }
        }

        // A Secret or ConfigMap that still belongs to a shard is skipped, because the controller removes the owner
        // reference of a generated object as soon as a spec names it.
        let may_be_referenced =
            matches!(resource, "secrets" | "configmaps") && (shard.is_none() || ownership::is_orphan(meta));
        if may_be_referenced {
            let name = meta.name.as_deref().unwrap_or_default();
            self.jitsis.matching(|one| one.metadata.namespace == meta.namespace && mentions(&json!(one.spec), name));
            self.shards.matching(|one| one.metadata.namespace == meta.namespace && refers_to(one, name));
        }
    }
}

/// Returns the name of the object's owner of the given `kind`. For a generated object that has lost its owner, returns
/// the value of `label`, which names the resource that has to adopt it.
fn owner<'a>(meta: &'a ObjectMeta, kind: &str, label: &str) -> Option<&'a String> {
    let owner = meta.owner_references.iter().flatten().find(|owner| owner.kind == kind).map(|owner| &owner.name);
    owner.or_else(|| meta.labels.as_ref()?.get(label).filter(|_| ownership::is_orphan(meta)))
}

fn refers_to(shard: &JitsiShard, name: &str) -> bool {
    // If a Jitsi generated the shard, the Jitsi's reconciler tracks the names elsewhere in the spec, so only the
    // shard's dependencies are checked here.
    validate::dependencies(&shard.spec.template).iter().any(|dependency| dependency.name == name)
        || (!ownership::is_generated(&shard.metadata) && mentions(&json!(shard.spec), name))
}

/// Returns whether a spec contains the name. A spec can name a Secret or ConfigMap anywhere in a pod's settings.
fn mentions(spec: &Value, name: &str) -> bool {
    match spec {
        Value::Array(items) => items.iter().any(|item| mentions(item, name)),
        Value::Object(fields) => fields.values().any(|field| mentions(field, name)),
        _ => spec == name,
    }
}

/// Returns the text to cache for an object, without the large fields that no reconcile reads.
fn content(mut object: DynamicObject, resource: &ApiResource) -> Option<String> {
    object.types = Some(TypeMeta { api_version: resource.api_version.clone(), kind: resource.kind.clone() });
    // Only Deployments keep their `managedFields`, because `web.externalScaling` depends on which field manager owns
    // `spec.replicas`.
    if resource.kind != "Deployment" {
        object.metadata.managed_fields = None;
    }
    if resource.kind == "Node" {
        object.data["status"] = json!({"conditions": object.data["status"]["conditions"]});
    }
    serde_json::to_string(&object).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_found_anywhere_in_a_spec() {
        let spec = json!({"web": {"env": [{"valueFrom": {"secretKeyRef": {"name": "keys"}}}]}});
        assert_eq!(["keys", "key", "web"].map(|name| mentions(&spec, name)), [true, false, false]);
    }
}
