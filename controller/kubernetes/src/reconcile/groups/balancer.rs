//! Manages the load balancer in front of the bridges: resolves its address, assigns a port to each bridge, and deletes
//! its Service.
//!
//! The Service is created together with the other objects that the shards share. This module adds the ports, under a
//! separate field manager. Ports are never removed, because many load balancers briefly interrupt traffic when their
//! ports change.

use std::collections::BTreeSet;

use controller_api::{ExposureType, GroupKind, JITSI_LABEL, SHARD_LABEL};
use controller_objects::build::{
    self, BalancerAddress, Component, Object, balanced_port, balancer_name, balancer_port,
};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, ListParams, Patch, PatchParams},
};
use serde_json::json;
use tokio::sync::MutexGuard;

use super::{state::GroupsState, status};
use crate::{
    apply::{LiveObjects, Target, Write, read, write},
    kube_client::reader::Reader,
    reconcile::{Context, Error},
};

/// Returns the label key and value that select all bridges behind one load balancer. The value is the name of the
/// Jitsi, or of the shard if the shard is standalone.
fn scope(observed: &GroupsState) -> (&'static str, &str) {
    match &observed.model.jitsi {
        Some(jitsi) => (JITSI_LABEL, jitsi),
        None => (SHARD_LABEL, &observed.model.name),
    }
}

/// What is known about the Service in front of the bridges.
#[derive(Default)]
pub(super) struct Balancer {
    /// The public address of the bridges or their media routers.
    pub(super) address: BalancerAddress,
    /// What the group waits for before it has an address.
    pub(super) awaits: Option<String>,
    /// The ports of existing bridges that the Service lacks, because it was deleted and recreated.
    pub(super) missing_ports: BTreeSet<i32>,
}

/// # Errors
/// Fails if a request to the API server fails.
pub(super) async fn observe(reader: &Reader, observed: &GroupsState) -> Result<Balancer, Error> {
    let routed = observed.model.bridges.exposure == ExposureType::Router;
    if !routed && observed.model.bridges.exposure != ExposureType::LoadBalancer {
        return Ok(Balancer::default());
    }

    let name = if routed { build::name(scope(observed).1, Component::Media) } else { balancer_name(scope(observed).1) };
    let Some(service) = reader.get(&reader.api::<Service>(&observed.model.namespace), &name).await? else {
        return Ok(Balancer { awaits: Some(format!("Service {name} to be created")), ..Balancer::default() });
    };

    let mut balancer = Balancer::default();
    if !routed {
        let own: BTreeSet<i32> = observed.pods_of(GroupKind::Jvb).filter_map(balanced_port).collect();
        balancer.missing_ports = &own - &ports(&service);
    }
    match address(observed, &service).await {
        Ok(address) => balancer.address = address,
        Err(what) => balancer.awaits = Some(what),
    }
    Ok(balancer)
}

/// Returns the address that the bridges advertise, or else what they wait for.
async fn address(observed: &GroupsState, service: &Service) -> Result<BalancerAddress, String> {
    let name = service.name_any();
    if !observed.model.bridges.advertise.is_empty() || observed.model.media.node_port {
        return Ok(BalancerAddress::default());
    }
    let ingress_hosts = ingress_hosts(service);
    if ingress_hosts.is_empty() {
        return Err(format!("an address for Service {name}, from your cluster's load balancer"));
    }

    let mut addresses = BTreeSet::new();
    for one in &ingress_hosts {
        // Bridges advertise IP addresses to clients, so host names must be resolved.
        match tokio::net::lookup_host((one.as_str(), 0)).await {
            Ok(found) => addresses.extend(found.map(|address| address.ip().to_string())),
            Err(error) => tracing::debug!(%error, name = one, "failed to resolve the load balancer's host name"),
        }
    }
    if addresses.is_empty() {
        return Err(format!("DNS to resolve {}, the host name of Service {name}", ingress_hosts.join(", ")));
    }

    Ok(BalancerAddress { ingress_hosts, addresses: addresses.into_iter().collect() })
}

/// Returns the IP address or host name of each ingress point in the Service's status, sorted.
pub(in crate::reconcile) fn ingress_hosts(service: &Service) -> Vec<String> {
    let balancer = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let entries = balancer.and_then(|balancer| balancer.ingress.as_deref()).unwrap_or_default();
    let mut ingress_hosts: Vec<_> =
        entries.iter().filter_map(|one| one.ip.clone().or_else(|| one.hostname.clone())).collect();
    ingress_hosts.sort();
    ingress_hosts
}

fn ports(service: &Service) -> BTreeSet<i32> {
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    ports.iter().map(|port| port.port).collect()
}

/// Allocates and opens a load balancer port for a new bridge. The returned guard blocks other allocations; hold it
/// until the pod that uses the port exists.
///
/// # Errors
/// Fails if the bridges cannot be listed or the Service cannot be updated.
pub(super) async fn allocate_port<'a>(
    context: &'a Context,
    observed: &GroupsState,
) -> Result<(MutexGuard<'a, ()>, i32), Error> {
    let guard = context.state.lock_ports().await;
    let (label, scope) = scope(observed);
    let taken = ports_in_use(context, &observed.model.namespace, &format!("{label}={scope}")).await?;
    let port = lowest_free_port(observed.model.bridges.port, &taken);

    open_ports(context, observed, &BTreeSet::from([port])).await?;
    Ok((guard, port))
}

pub(super) async fn restore_ports(
    context: &Context,
    observed: &GroupsState,
    missing: &BTreeSet<i32>,
) -> Result<(), Error> {
    if missing.is_empty() {
        return Ok(());
    }

    let _guard = context.state.lock_ports().await;
    open_ports(context, observed, missing).await
}

/// Returns the lowest free port that is at least `first`.
fn lowest_free_port(first: i32, taken: &BTreeSet<i32>) -> i32 {
    (first..i32::from(u16::MAX)).find(|port| !taken.contains(port)).unwrap_or(first)
}

/// Returns the load balancer ports that the selected bridges use.
async fn ports_in_use(context: &Context, namespace: &str, selector: &str) -> Result<BTreeSet<i32>, Error> {
    let api: Api<Pod> = Api::namespaced(context.client.clone(), namespace);
    let selector = format!("{selector},app.kubernetes.io/component={}", GroupKind::Jvb.as_str());
    let pods = read("list bridges", api.list(&ListParams::default().labels(&selector))).await?;
    Ok(pods.items.iter().filter_map(balanced_port).collect())
}

/// Adds ports to the Service. The caller must hold the port lock, or concurrent updates would overwrite each other's
/// ports.
async fn open_ports(context: &Context, observed: &GroupsState, more: &BTreeSet<i32>) -> Result<(), Error> {
    let name = &balancer_name(scope(observed).1);
    let api: Api<Service> = Api::namespaced(context.client.clone(), &observed.model.namespace);
    let service = read("get a Service", api.get(name)).await?;
    let all: Vec<_> = ports(&service).union(more).map(|port| balancer_port(*port)).collect();

    let document = json!({
        "apiVersion": "v1",
        "kind": "Service",
        // The UID prevents this server-side apply from creating the Service, or from changing a newer Service with the
        // same name.
        "metadata": {"name": name, "uid": service.uid()},
        "spec": {"ports": all},
    });

    let params = PatchParams::apply(status::MANAGER).force();
    let patch = Patch::Apply(&document);
    write(&context.leadership, &format!("open ports of Service {name}"), api.patch(name, &params, &patch)).await?;
    Ok(())
}

/// Deletes the load balancer Service of a Jitsi or shard once it is no longer desired and none of its `pods` uses it.
pub(in crate::reconcile) fn delete_if_unused(
    live: &LiveObjects,
    desired: &[&Object],
    owner_name: &str,
    pods: &[Pod],
) -> Option<Write> {
    let name = balancer_name(owner_name);
    let service = live.get("Service", &name)?;

    let is_desired = desired.iter().any(|object| object.kind() == "Service" && object.name() == name);
    let is_unused = !is_desired && pods.iter().all(|pod| balanced_port(pod).is_none());
    is_unused.then(|| Write::delete(Target::new(ApiResource::erase::<Service>(&()), &service.metadata), service.uid()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_from_load_balancer_status() {
        let of = |ingress: serde_json::Value| {
            let service = json!({"metadata": {"name": "meet-jvb"}, "status": {"loadBalancer": {"ingress": ingress}}});
            ingress_hosts(&serde_json::from_value(service).unwrap())
        };
        assert_eq!(of(json!([{"ip": "203.0.113.7"}, {"ip": "2001:db8::7"}])), ["2001:db8::7", "203.0.113.7"]);
        assert_eq!(of(json!([{"hostname": "lb.example.org"}])), ["lb.example.org"]);
        assert!(of(json!([])).is_empty() && ingress_hosts(&Service::default()).is_empty());
    }

    #[test]
    fn each_bridge_gets_lowest_free_port() {
        assert_eq!(lowest_free_port(10_000, &BTreeSet::new()), 10_000);
        assert_eq!(lowest_free_port(10_000, &BTreeSet::from([10_000, 10_001, 10_003])), 10_002);
    }
}
