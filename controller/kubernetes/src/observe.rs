//! Reads the current state of the cluster, and interprets its objects.

pub(crate) mod admission;
pub(crate) mod images;
mod outside;
pub(crate) mod placement;
mod pod_view;
pub mod recorder;
pub(crate) mod rollout;
mod shard_pods;

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{Counts, JITSI_LABEL, Jitsi, JitsiShard, SHARD_STATE_LABEL, SIGNALLING_REVISION, ShardState};
use controller_objects::{
    build::{Component, Kinds, name},
    resources::secrets::{ADMIN_TOKEN_KEY, admin_secret_name},
    validate::{Dependency, DependencyKind, Existing},
};
use controller_plan::{
    drain::ProxyReport,
    shard::{ComponentHealth, JicofoStats},
    verdict::ProxyViews,
};
use futures_util::future::join_all;
use k8s_openapi::{
    ByteString,
    api::{
        apps::v1::{DaemonSet, Deployment, StatefulSet},
        core::v1::{ConfigMap, Pod, Secret, Service},
    },
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta},
};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject},
};

pub(crate) use self::shard_pods::ShardPods;
pub(crate) use self::{outside::outside_status, pod_view::PodView};
use crate::{
    apply::{Error, LiveObjects, ownership::COMPONENT, read},
    clients::PodClient,
    kube_client::reader::Reader,
    status::{kinds, true_since},
};

/// State of the Jitsi resource that owns a shard.
#[derive(Clone, Debug)]
pub enum OwnerState {
    /// The shard is standalone and has no owner.
    None,
    /// The owner exists.
    Alive(Owner),
    /// The owner was deleted or is being deleted, so the shard is deleted too.
    Gone,
}

/// The fields of a Jitsi resource that its shards need. Nothing else is parsed, so that an error elsewhere in the
/// resource does not block the reconciliation of its shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// Name of the Jitsi resource.
    pub name: String,
    /// Whether the Jitsi resource runs its own proxies.
    pub proxies: bool,
    /// The number of shards that the Jitsi wants, according to its status.
    pub desired_shards: Option<u64>,
    /// Whether some shards still have the login of an earlier spec.
    pub has_outdated_login: bool,
}

/// Fetches the Jitsi resource that controls this shard.
///
/// # Errors
/// Fails if the request to the API server fails.
pub async fn owner(reader: &Reader, shard: &JitsiShard) -> Result<OwnerState, Error> {
    let owner = shard.owner_references().iter().find(|owner| owner.kind == "Jitsi" && owner.controller == Some(true));
    let Some(owner) = owner else { return Ok(OwnerState::None) };

    let namespace = shard.namespace().unwrap_or_default();
    let resource = ApiResource::erase::<Jitsi>(&());
    let api: Api<DynamicObject> = Api::namespaced_with(reader.client.clone(), &namespace, &resource);

    Ok(match reader.get(&api, &owner.name).await? {
        Some(jitsi) if jitsi.uid().as_deref() == Some(&owner.uid) && jitsi.metadata.deletion_timestamp.is_none() => {
            let proxy = &jitsi.data["spec"]["proxy"];
            let proxies = proxy["enabled"].as_bool().unwrap_or(true) && proxy["replicas"].as_i64().unwrap_or(1) > 0;

            let status = &jitsi.data["status"];
            let conditions: Vec<Condition> = serde_json::from_value(status["conditions"].clone()).unwrap_or_default();
            OwnerState::Alive(Owner {
                name: owner.name.clone(),
                proxies,
                desired_shards: status["desiredShards"].as_u64(),
                has_outdated_login: true_since(&conditions, kinds::OUTDATED_LOGIN).is_some(),
            })
        }
        _ => OwnerState::Gone,
    })
}

/// Fetches the Secrets and ConfigMaps that a resource refers to, and returns the keys of those that exist.
///
/// # Errors
/// Fails if a request to the API server fails.
pub async fn existing(reader: &Reader, namespace: &str, dependencies: &[Dependency]) -> Result<Existing, Error> {
    let mut existing = Existing::default();
    for dependency in dependencies {
        if let Some((_, data)) = data(reader, namespace, dependency.kind, &dependency.name).await? {
            existing.insert(dependency, &data);
        }
    }
    Ok(existing)
}

/// Fetches the metadata and the data of a Secret or ConfigMap.
pub(crate) async fn data(
    reader: &Reader,
    namespace: &str,
    kind: DependencyKind,
    name: &str,
) -> Result<Option<(ObjectMeta, BTreeMap<String, ByteString>)>, Error> {
    // Treat an invalid name as a missing object. No object can have such a name, and characters such as `/` would
    // change the meaning of the request's path.
    let is_invalid = !name.starts_with(|c: char| c.is_ascii_alphanumeric())
        || name.contains(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c));
    if is_invalid {
        return Ok(None);
    }

    Ok(match kind {
        DependencyKind::Secret => {
            let secret = reader.get(&reader.api::<Secret>(namespace), name).await?;
            secret.map(|secret| (secret.metadata, secret.data.unwrap_or_default()))
        }
        DependencyKind::ConfigMap => reader.get(&reader.api::<ConfigMap>(namespace), name).await?.map(|map| {
            let text = map.data.into_iter().flatten().map(|(key, text)| (key, ByteString(text.into_bytes())));
            (map.metadata, text.chain(map.binary_data.into_iter().flatten()).collect())
        }),
    })
}

/// Discovers which optional kinds (`PodMonitor` and `HTTPRoute`) the cluster supports.
///
/// # Errors
/// Fails if the API groups cannot be listed.
pub async fn kinds(client: &Client) -> Result<Kinds, Error> {
    let groups = read("list the API groups", client.list_api_groups()).await?;
    let known = |name: &str| groups.groups.iter().any(|group| group.name == name);

    let mut kinds = Kinds::default();
    if known("monitoring.coreos.com") {
        let list = read("list monitoring kinds", client.list_api_group_resources("monitoring.coreos.com/v1")).await;
        kinds.pod_monitor = list.is_ok_and(|list| list.resources.iter().any(|kind| kind.kind == "PodMonitor"));
    }
    if known("gateway.networking.k8s.io") {
        let list = read("list gateway kinds", client.list_api_group_resources("gateway.networking.k8s.io/v1")).await;
        kinds.http_route = list.is_ok_and(|list| list.resources.iter().any(|kind| kind.kind == "HTTPRoute"));
    }

    Ok(kinds)
}

/// Returns which components of a shard have a ready pod, according to the status of their workloads.
#[must_use]
pub(crate) fn component_health(live: &LiveObjects, shard: &str) -> ComponentHealth {
    let deployment = |component| {
        let found: Option<Deployment> = live.typed("Deployment", &name(shard, component));
        found.and_then(|found| found.status?.ready_replicas).unwrap_or_default() > 0
    };
    let prosody: Option<StatefulSet> = live.typed("StatefulSet", &name(shard, Component::Prosody));

    ComponentHealth {
        web: deployment(Component::Web),
        prosody: prosody.and_then(|found| found.status?.ready_replicas).unwrap_or_default() > 0,
        jicofo: deployment(Component::Jicofo),
        // The caller takes the health of the bridges from Jicofo.
        bridges: false,
    }
}

/// Returns the signalling revision from the annotations of the Prosody and Jicofo workloads. If the two revisions
/// differ, they are joined with `+`, so that the result matches no desired revision. `before` is the fallback for
/// workloads from releases that did not set the annotation.
#[must_use]
pub fn signalling_revision(live: &LiveObjects, shard: &str, before: Option<&str>) -> Option<String> {
    let workloads = [("StatefulSet", Component::Prosody), ("Deployment", Component::Jicofo)];
    let found = workloads.iter().filter_map(|(kind, component)| live.get(kind, &name(shard, *component)));
    let revisions: BTreeSet<&str> = found
        .filter_map(|object| object.annotations().get(SIGNALLING_REVISION).map(String::as_str).or(before))
        .collect();
    (!revisions.is_empty()).then(|| revisions.into_iter().collect::<Vec<_>>().join("+"))
}

/// Returns the ready and desired pod counts of a component.
#[must_use]
pub fn counts(live: &LiveObjects, shard: &str, component: Component) -> Option<Counts> {
    let name = name(shard, component);
    if let Some(found) = live.typed::<Deployment>("Deployment", &name) {
        let desired = found.spec.and_then(|spec| spec.replicas).unwrap_or(1);
        return Some(Counts {
            desired,
            ready: found.status.and_then(|status| status.ready_replicas).unwrap_or_default(),
        });
    }

    if let Some(found) = live.typed::<StatefulSet>("StatefulSet", &name) {
        let desired = found.spec.and_then(|spec| spec.replicas).unwrap_or(1);
        return Some(Counts {
            desired,
            ready: found.status.and_then(|status| status.ready_replicas).unwrap_or_default(),
        });
    }

    let found = live.typed::<DaemonSet>("DaemonSet", &name)?;
    let status = found.status.unwrap_or_default();
    Some(Counts { desired: status.desired_number_scheduled, ready: status.number_ready })
}

/// Returns why the workload of a component cannot create its pods, for example because Pod Security or a quota rejects
/// them.
pub(crate) fn replica_failure(live: &LiveObjects, owner: &str, component: &str) -> Option<String> {
    let name = format!("{owner}-{component}");
    admission::refusal(live, live.get("Deployment", &name).or(live.get("StatefulSet", &name))?)
}

/// Returns a problem description if the bridge DaemonSet has eligible nodes but no pods. Kubernetes reports the cause
/// only in events.
pub(crate) fn daemon_set_failure(live: &LiveObjects, shard: &str) -> Option<String> {
    let name = name(shard, Component::Jvb);
    let status = live.typed::<DaemonSet>("DaemonSet", &name)?.status?;

    let has_no_pods = status.desired_number_scheduled > 0 && status.current_number_scheduled == 0;
    has_no_pods.then(|| format!("the DaemonSet has created no pod; see `kubectl describe daemonset {name}`"))
}

/// Returns the shard state that the label on the web Service currently publishes to the proxies.
#[must_use]
pub(crate) fn published_state(live: &LiveObjects, shard: &str) -> Option<ShardState> {
    let service: Service = live.typed("Service", &name(shard, Component::Web))?;
    match service.labels().get(SHARD_STATE_LABEL)?.as_str() {
        "ready" => Some(ShardState::Ready),
        "draining" => Some(ShardState::Draining),
        "down" => Some(ShardState::Down),
        _ => None,
    }
}

/// Fetches Jicofo's statistics from each of the given pod addresses.
pub(crate) async fn jicofo_stats(pod_client: &dyn PodClient, addresses: &[String]) -> Vec<Result<JicofoStats, String>> {
    join_all(addresses.iter().map(|ip| pod_client.focus(ip))).await
}

/// The proxies of a Jitsi resource, and what they report about one shard.
#[derive(Default)]
pub struct Proxies {
    pub(crate) reports: Vec<ProxyReport>,
    /// The addresses of the ready proxies, sorted by the names of their pods.
    pub(crate) ready: Vec<String>,
    /// The token of their admin API.
    pub(crate) token: String,
}

/// Queries all proxies of a Jitsi resource for the state of a shard.
///
/// # Errors
/// Fails if the proxy pods cannot be listed.
pub async fn proxies(
    reader: &Reader,
    pod_client: &dyn PodClient,
    namespace: &str,
    shard: &str,
    jitsi: &Owner,
) -> Result<Proxies, Error> {
    let pods = pods(reader, namespace, &format!("{JITSI_LABEL}={},{COMPONENT}=proxy", jitsi.name)).await?;
    if pods.is_empty() {
        return Ok(Proxies::default());
    }
    let secret = reader.get(&reader.api(namespace), &admin_secret_name(&jitsi.name)).await?;
    let token = &admin_token(secret);

    let with_address = pods.iter().filter_map(|pod| Some((pod, PodView(pod).assigned_address()?.to_owned())));
    let proxies = join_all(with_address.map(|(pod, ip)| async move {
        ProxyReport {
            pod: pod.name_any(),
            ready: PodView(pod).is_ready(),
            response: pod_client.shard(&ip, token, shard).await,
        }
    }));

    let ready = pods.iter().map(PodView).filter(|pod| pod.is_ready()).filter_map(PodView::assigned_address);
    let ready = ready.map(str::to_owned).collect();
    Ok(Proxies { reports: proxies.await, ready, token: token.clone() })
}

/// Queries the ready ones of the proxies' `pods` for their shards and findings. Returns `None` if `pod_client` does not
/// support that.
pub(crate) async fn proxy_views(pod_client: &dyn PodClient, pods: &[Pod], token: &str) -> Option<ProxyViews> {
    let ready = pods.iter().map(PodView).filter(|pod| pod.is_ready() && !pod.is_deleting());
    let requests: Option<Vec<_>> =
        ready.filter_map(PodView::assigned_address).map(|ip| pod_client.proxy_view(ip, token)).collect();

    Some(join_all(requests?).await.into_iter().collect())
}

/// Returns the token of the proxies' admin API. It is empty while its Secret is missing.
pub(crate) fn admin_token(secret: Option<Secret>) -> String {
    let token = secret.and_then(|secret| secret.data?.remove(ADMIN_TOKEN_KEY)).unwrap_or_default();
    String::from_utf8_lossy(&token.0).trim().to_owned()
}

/// Lists the pods that match a label selector, sorted by name.
pub(crate) async fn pods(reader: &Reader, namespace: &str, selector: &str) -> Result<Vec<Pod>, Error> {
    reader.list(&reader.api(namespace), selector).await
}
