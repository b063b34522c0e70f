//! Runs the leader's watches, and determines which reconciler each change concerns.

use std::{fmt::Debug, time::Duration};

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

use crate::{
    api::{JITSI_LABEL, Jitsi, JitsiShard, SHARD_LABEL},
    apply::{self, ownership, scoped},
    build,
    kube_client::{
        cache::{WatchCache, plural},
        error_chain,
    },
    reconcile::Context,
    validate,
};

/// First and longest delay before a failed watch lists its objects again. Reads bypass the cache in the meantime.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));
/// Delay before a kind is tried again that the cluster lacks, or that the controller need not be allowed to watch.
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

/// The watches of one term as leader.
pub(super) struct Watches<'a> {
    pub(super) context: &'a Context,
    pub(super) namespace: Option<&'a str>,
    pub(super) cache: &'a WatchCache,
    pub(super) jitsis: Trigger<Jitsi>,
    pub(super) shards: Trigger<JitsiShard>,
    pub(super) fleets: Trigger<JitsiShard>,
}

impl Watches<'_> {
    /// Keeps the cache up to date. Never completes.
    pub(super) async fn run(&self) {
        let client = &self.context.client;

        let managed = watcher::Config::default().labels(&build::controller_selector());
        let owned = apply::owned_kinds(build::Kinds { pod_monitor: true, http_route: true });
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

        // A spec can name any Secret or ConfigMap, but other applications' data must not be transferred or stored.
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
        let (mut delay, longest_delay) = RETRY_BACKOFF;
        let failures = self.context.metrics.watch_failures(if resource == "pods" { "Fleet" } else { "JitsiShard" });

        loop {
            let started = Instant::now();
            let result = self.cache.watch(&api, config.clone(), &content, |meta| self.changed(resource, meta)).await;
            if started.elapsed() > longest_delay {
                delay = RETRY_BACKOFF.0;
            }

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
                    tracing::warn!(error = error_chain(&error), resource, "watch failed, retrying");
                }
                Ok(()) => {}
            }

            tokio::time::sleep(delay).await;
            delay = (2 * delay).min(longest_delay);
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
                self.fleets.named(meta.name.as_ref(), meta);
            }
            "pods" => self.fleets.named(shard, meta),
            _ => {
                self.jitsis.named(jitsi, meta);
                self.shards.named(shard, meta);
            }
        }

        // A generated object that a spec names is released from its owner.
        let may_be_referenced =
            matches!(resource, "secrets" | "configmaps") && (shard.is_none() || ownership::is_orphan(meta));
        if may_be_referenced {
            let name = meta.name.as_deref().unwrap_or_default();
            self.jitsis.matching(|one| one.metadata.namespace == meta.namespace && mentions(&json!(one.spec), name));
            self.shards.matching(|one| one.metadata.namespace == meta.namespace && refers_to(one, name));
        }
    }
}

/// Returns the name of the resource of this kind that owns an object, or that has to adopt it.
fn owner<'a>(meta: &'a ObjectMeta, kind: &str, label: &str) -> Option<&'a String> {
    let owner = meta.owner_references.iter().flatten().find(|owner| owner.kind == kind).map(|owner| &owner.name);
    owner.or_else(|| meta.labels.as_ref()?.get(label).filter(|_| ownership::is_orphan(meta)))
}

fn refers_to(shard: &JitsiShard, name: &str) -> bool {
    // A Jitsi tracks the other references of its shards.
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
    // The owner of a Deployment's replicas matters for `web.externalScaling`.
    object.metadata.managed_fields.take_if(|_| resource.kind != "Deployment");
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
