//! Converts Services and EndpointSlices to shards. It does no I/O, so edge cases can be tested without a cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use k8s_openapi::api::{
    core::v1::{Pod, Service},
    discovery::v1::{Endpoint, EndpointPort, EndpointSlice},
};
use kube::ResourceExt;
use proxy_config::{KubernetesSource, ServicePort};
use router_core::{
    shard::{Label, Labels, ShardName, ShardSpec, ShardState},
    time::Timestamp,
};

use super::SERVICE_LABEL;
use crate::shards::discovery::{Annotations, DiscoveryError};

/// Maximum number of shards per source. Exceeding it is reported as an error.
const MAX_SHARDS: usize = 4096;
/// Maximum number of addresses per shard.
const MAX_ADDRESSES: usize = proxy_config::MAX_SHARD_ADDRESSES;
/// State label value of a shard that is still being created and must not be used yet.
const STARTING: &str = "starting";
/// Annotation on a Service with the Unix time, in seconds, at which its shard was created. The controller sets it.
const CREATED: &str = "apps.jit.si/shard-created";
/// Annotation on a draining Service whose shard has the current login. The controller sets it.
const LAST_RESORT: &str = "apps.jit.si/last-resort";
/// Annotation on a Service whose shard will be replaced. The controller sets it.
const AWAITS_REPLACEMENT: &str = "apps.jit.si/awaits-replacement";

/// The shards derived from the objects, and any problems with them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    pub(super) shards: BTreeMap<ShardName, ShardSpec>,
    pub(super) problems: Vec<DiscoveryError>,
}

/// Derives the shards from the objects.
///
/// A shard without a ready endpoint keeps those addresses from `before` that its pods still have. Detecting an
/// unavailable web server is left to the health checks, so discovery does not move the shard's rooms in that case. If
/// no such address remains, the shard is omitted and its hold-down starts, because the cluster may reassign the
/// addresses to unrelated pods.
pub(super) fn shards(
    services: &[Arc<Service>],
    slices: &[Arc<EndpointSlice>],
    pods: &[Arc<Pod>],
    source: &KubernetesSource,
    before: &BTreeMap<ShardName, ShardSpec>,
) -> View {
    let mut view = View::default();
    let mut by_service: BTreeMap<(&str, &str), Vec<&EndpointSlice>> = BTreeMap::new();
    for slice in slices {
        let name = slice.metadata.labels.as_ref().and_then(|labels| labels.get(SERVICE_LABEL));
        if let (Some(name), Some(namespace)) = (name, slice.metadata.namespace.as_deref()) {
            by_service.entry((namespace, name)).or_default().push(slice);
        }
    }

    let shards_of_pods: BTreeMap<&str, &str> = pods
        .iter()
        .filter_map(|pod| Some((pod.metadata.name.as_deref()?, pod.labels().get(source.pod_label.as_ref()?)?.as_str())))
        .collect();

    let mut services: Vec<&Service> = services.iter().map(AsRef::as_ref).collect();
    services.sort_by_key(|service| (&service.metadata.namespace, &service.metadata.name));
    for service in services {
        let meta = &service.metadata;
        let (Some(name), Some(namespace)) = (meta.name.as_deref(), meta.namespace.as_deref()) else { continue };
        let slices = by_service.get(&(namespace, name)).map(Vec::as_slice).unwrap_or_default();
        let groups = match &source.pod_label {
            Some(label) => group_by_pod(slices, &shards_of_pods, label, &mut view.problems),
            None => {
                let shard = service.labels().get(&source.shard_label).map_or(name, String::as_str);
                [(shard, slices.iter().flat_map(|slice| members(slice)).collect())].into()
            }
        };

        for (shard_name, members) in groups {
            match shard(service, shard_name, &members, source, before) {
                Ok(Found { shard, problem }) => {
                    view.problems.extend(problem);
                    shard.into_iter().for_each(|shard| add(&mut view, shard));
                }
                Err(problem) => view.problems.push(problem),
            }
        }
    }

    if view.shards.len() > MAX_SHARDS {
        view.problems.push(DiscoveryError::TooMany { found: view.shards.len(), taken: MAX_SHARDS });
        view.shards = std::mem::take(&mut view.shards).into_iter().take(MAX_SHARDS).collect();
    }
    view
}

/// An endpoint with the ports of its slice.
type Member<'a> = (&'a Endpoint, &'a [EndpointPort]);

fn members(slice: &EndpointSlice) -> impl Iterator<Item = Member<'_>> {
    slice.endpoints.iter().map(|endpoint| (endpoint, slice.ports.as_deref().unwrap_or_default()))
}

/// Groups a Service's endpoints by the shard that their pod's `label` names.
fn group_by_pod<'a>(
    slices: &[&'a EndpointSlice],
    shards_of_pods: &BTreeMap<&str, &'a str>,
    label: &str,
    problems: &mut Vec<DiscoveryError>,
) -> BTreeMap<&'a str, Vec<Member<'a>>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();

    for member @ (endpoint, _) in slices.iter().flat_map(|slice| members(slice)) {
        let pod = endpoint.target_ref.as_ref().and_then(|target| target.name.as_deref()).unwrap_or_default();
        match shards_of_pods.get(pod) {
            Some(shard) => groups.entry(*shard).or_default().push(member),
            // A deleted pod stays in the slice for a moment, but is no longer ready.
            None if matches!(serving(endpoint), Serving::Ready) => {
                problems.push(DiscoveryError::NoLabel { pod: pod.to_owned(), label: label.to_owned() });
            }
            None => {}
        }
    }
    groups
}

pub(super) fn annotations(
    services: &[Arc<Service>],
    shards: &BTreeMap<ShardName, ShardSpec>,
    source: &KubernetesSource,
    source_name: &Arc<str>,
) -> Annotations {
    let mut found = Annotations { source: Arc::clone(source_name), ..Annotations::default() };

    for service in services {
        let name = service.labels().get(&source.shard_label).cloned().unwrap_or_else(|| service.name_any());
        let Ok(name) = ShardName::new(&name) else { continue };

        if let Some(seconds) = service.annotations().get(CREATED).and_then(|text| text.parse::<u32>().ok()) {
            found.created.push((name.clone(), Timestamp(u64::from(seconds) * 1000)));
        }

        let is_ready =
            service.labels().get(&source.state_label).is_none_or(|word| state(word) == Some(ShardState::Ready));
        if !is_ready && service.annotations().get(LAST_RESORT).is_none_or(|value| value != "true") {
            found.barred.insert(name);
        }
    }

    if source.pod_label.is_some() && !found.barred.is_empty() {
        // These shards are not named after their Service.
        let withdrawn = shards.values().filter(|shard| shard.state != ShardState::Ready);
        found.barred = withdrawn.map(|shard| shard.name.clone()).collect();
    }
    found
}

struct Found {
    shard: Option<ShardSpec>,
    problem: Option<DiscoveryError>,
}

fn shard(
    service: &Service,
    name: &str,
    members: &[Member<'_>],
    source: &KubernetesSource,
    before: &BTreeMap<ShardName, ShardSpec>,
) -> Result<Found, DiscoveryError> {
    let label = |key: &str| service.metadata.labels.as_ref().and_then(|labels| labels.get(key)).map(String::as_str);
    let service_name = service.name_any();
    let invalid_name = |why: String| DiscoveryError::Name { target: format!("service {service_name}"), why };
    let name = ShardName::new(name).map_err(|error| invalid_name(error.to_string()))?;

    let known = before.get(&name);
    let (state, mut problem) = match label(&source.state_label) {
        Some(STARTING) => return Ok(Found { shard: None, problem: None }),
        None => (ShardState::Ready, None),
        Some(word) => match state(word) {
            Some(state) => (state, None),
            None => {
                let kept = known.map_or(ShardState::Ready, |shard| shard.state);
                let why = format!(
                    "label {} is {word:?}, not ready, draining, down or starting; using {}",
                    source.state_label,
                    kept.as_str()
                );
                (kept, Some(DiscoveryError::State { target: format!("service {service_name}"), why }))
            }
        },
    };

    let Pods { mut serving, all } = pods(service, members, source.port.as_ref());
    if serving.is_empty() {
        serving = known.into_iter().flat_map(|shard| &shard.addresses).copied().filter(|at| all.contains(at)).collect();
    }
    if serving.is_empty() {
        let problem = Some(DiscoveryError::NoAddress { target: format!("service {service_name}") });
        return Ok(Found { shard: None, problem });
    }

    if serving.len() > MAX_ADDRESSES {
        problem = Some(DiscoveryError::TooMany { found: serving.len(), taken: MAX_ADDRESSES });
    }
    let addresses = serving.into_iter().take(MAX_ADDRESSES).collect();

    // An empty Kubernetes label value is treated as absent. Every other value is a valid `Label`.
    let labelled = |key: &str| label(key).and_then(|text| Label::new(text).ok());
    let labels = Labels {
        release: labelled(&source.release_label).or_else(|| source.labels.release.clone()),
        region: labelled(&source.region_label).or_else(|| source.labels.region.clone()),
        awaits_replacement: service.annotations().get(AWAITS_REPLACEMENT).is_some_and(|value| value == "true"),
    };

    let weight = source.weight;
    let agent_port = source.agent_port;
    let shard = ShardSpec { name, addresses, weight, state, agent_port, labels };
    Ok(Found { shard: Some(shard), problem })
}

/// Parses a state label. HAProxy's `drain` and `maint` are accepted as aliases.
fn state(value: &str) -> Option<ShardState> {
    match value {
        "ready" => Some(ShardState::Ready),
        "draining" | "drain" => Some(ShardState::Draining),
        "down" | "maint" => Some(ShardState::Down),
        _ => None,
    }
}

/// Adds a shard. Two Services with the same shard name are merged, with the addresses of both and the stricter state.
fn add(view: &mut View, shard: ShardSpec) {
    let Some(known) = view.shards.get_mut(&shard.name) else {
        view.shards.insert(shard.name.clone(), shard);
        return;
    };

    known.state = known.state.max(shard.state);
    let both: BTreeSet<SocketAddr> = known.addresses.drain(..).chain(shard.addresses).collect();
    known.addresses = both.into_iter().take(MAX_ADDRESSES).collect();
}

/// The addresses of a Service's pods, in a stable order.
struct Pods {
    /// The ready endpoints or, if there are none, the terminating ones that still serve, as in kube-proxy.
    serving: BTreeSet<SocketAddr>,
    /// All endpoints, whether or not they are ready.
    all: BTreeSet<SocketAddr>,
}

fn pods(service: &Service, members: &[Member<'_>], wanted: Option<&ServicePort>) -> Pods {
    let mut ready = BTreeSet::new();
    let mut terminating = BTreeSet::new();
    let mut all = BTreeSet::new();

    for (endpoint, ports) in members {
        let Some(port) = port(service, ports, wanted) else { continue };
        // Kubernetes guarantees that all addresses of an endpoint belong to the same pod, so the first is enough.
        let address = endpoint.addresses.first().and_then(|address| address.parse::<IpAddr>().ok());
        let Some(address) = address.map(|ip| SocketAddr::new(ip, port)) else { continue };

        all.insert(address);
        match serving(endpoint) {
            Serving::Ready => _ = ready.insert(address),
            Serving::Terminating => _ = terminating.insert(address),
            Serving::No => {}
        }
    }

    Pods { serving: if ready.is_empty() { terminating } else { ready }, all }
}

enum Serving {
    Ready,
    Terminating,
    No,
}

/// Classifies an endpoint by its conditions. An absent condition means ready (`discovery/v1`, EndpointConditions).
fn serving(endpoint: &Endpoint) -> Serving {
    let Some(conditions) = &endpoint.conditions else { return Serving::Ready };
    match (conditions.ready.unwrap_or(true), conditions.serving, conditions.terminating) {
        (true, ..) => Serving::Ready,
        (false, Some(true), Some(true)) => Serving::Terminating,
        _ => Serving::No,
    }
}

/// Returns the pods' port number for the configured port `wanted`. If `wanted` is a number, it is matched against the
/// Service's ports first, and then against the pods' ports.
fn port(service: &Service, ports: &[EndpointPort], wanted: Option<&ServicePort>) -> Option<u16> {
    let tcp = |port: &&EndpointPort| port.protocol.as_deref().unwrap_or("TCP") == "TCP";
    let named = |name: &str| ports.iter().filter(tcp).find(|port| port.name.as_deref().unwrap_or("") == name);

    let found = match wanted {
        Some(ServicePort::Name(name)) => named(name),
        Some(ServicePort::Number(number)) => {
            let number = i32::from(*number);
            let declared = service.spec.as_ref().and_then(|spec| spec.ports.as_ref()).into_iter().flatten();
            let mut declared = declared.filter(|port| port.protocol.as_deref().unwrap_or("TCP") == "TCP");
            match declared.find(|port| port.port == number) {
                Some(declared) => named(declared.name.as_deref().unwrap_or("")),
                None => ports.iter().filter(tcp).find(|port| port.port == Some(number)),
            }
        }
        None => named("http").or_else(|| ports.iter().find(tcp)),
    };

    found.and_then(|port| port.port).and_then(|port| u16::try_from(port).ok()).filter(|&port| port > 0)
}

#[cfg(test)]
mod tests;
