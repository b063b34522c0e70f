//! Defines the bridge group, and manages the per-bridge Services of the `nodePort` exposure.

use std::time::Duration;

use controller_api::{ExposureType, GroupKind, JITSI_LABEL, JitsiShard, MANAGER, SHARD_LABEL};
use controller_objects::{
    build::{self, Component, InstanceSettings},
    model::Strategy,
};
use controller_plan::bridges::Rules;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{Api, ResourceExt, api::ApiResource, core::PartialObjectMeta};
use serde_json::json;
use tokio::sync::MutexGuard;

use super::{
    balancer::{self, Balancer},
    group::{Group, scaled_to_zero},
    state::GroupsState,
};
use crate::{
    apply::{self, Target, Write, creating, ownership, read, write},
    kube_client::reader::Reader,
    observe::PodView,
    reconcile::{Context, Error, step::Step},
};

/// Maximum time from the shutdown request until the bridge's pod is deleted. It covers the minute in which Jicofo moves
/// the remaining participants, and the JVM's exit. The limit is needed because in some images the container keeps
/// running after the bridge has exited.
pub(super) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns the bridge group. Returns `None` if a DaemonSet runs the bridges and none of the pods remain that the
/// controller created itself under an earlier `strategy`.
///
/// # Errors
/// Fails if a request to the API server fails.
pub(super) async fn group(reader: &Reader, observed: &GroupsState) -> Result<Option<Group>, Error> {
    let bridges = &observed.model.bridges;
    let is_daemon_set = matches!(bridges.strategy, Strategy::Daemonset);
    if is_daemon_set && observed.pods_of(GroupKind::Jvb).next().is_none() {
        return Ok(None);
    }

    let scaling = if is_daemon_set { scaled_to_zero(&bridges.group) } else { bridges.group.clone() };
    let Balancer { address: balancer, awaits, missing_ports } = balancer::observe(reader, observed).await?;

    let rules = Rules {
        prefix: build::name(&observed.model.name, Component::Jvb),
        desired: scaling.options.min,
        max: scaling.options.max,
        launch: scaling.launch,
        waits_for_calls: false,
        drain_deadline: bridges.deadline,
        stop_deadline: SHUTDOWN_TIMEOUT,
        move_endpoints: bridges.move_endpoints,
        ports: (bridges.exposure == ExposureType::HostPort).then(|| bridges.ports()),
        awaits,
        protect_until: observed.protect_until(&scaling),
    };

    Ok(Some(Group {
        kind: GroupKind::Jvb,
        scaling,
        step: bridges.step,
        measure: bridges.step.measure(build::packet_capacity(bridges)),
        user_annotations: bridges.pod.annotations.clone(),
        revision: build::bridge_revision(&observed.model),
        serves: served_shards(reader, observed).await?,
        balancer,
        missing_ports,
        rules,
    }))
}

/// Returns the names of the Jitsi's other shards if bridges are shared between shards.
async fn served_shards(reader: &Reader, observed: &GroupsState) -> Result<Vec<String>, Error> {
    let (true, Some(jitsi)) = (observed.model.bridges.shared, &observed.model.jitsi) else { return Ok(Vec::new()) };

    // List metadata only: just the names matter, and this also works for shards with a malformed spec.
    let api = reader.api::<PartialObjectMeta<JitsiShard>>(&observed.model.namespace);
    let all = reader.list(&api, &format!("{JITSI_LABEL}={jitsi}")).await?;

    let others = all.iter().filter(|shard| shard.metadata.deletion_timestamp.is_none());
    let mut names: Vec<_> = others.map(ResourceExt::name_any).filter(|name| *name != observed.model.name).collect();
    names.sort();
    Ok(names)
}

/// Allocates the Service port that a bridge needs before its pod is created. Hold the returned guard until the pod
/// exists.
pub(super) async fn prepare<'a>(
    context: &'a Context,
    observed: &GroupsState,
    settings: &mut InstanceSettings,
) -> Result<Option<MutexGuard<'a, ()>>, Error> {
    match observed.model.bridges.exposure {
        ExposureType::HostPort | ExposureType::PodIp | ExposureType::Router => return Ok(None),
        ExposureType::LoadBalancer => {
            let (guard, port) = balancer::allocate_port(context, observed).await?;
            settings.port = Some(port);
            return Ok(Some(guard));
        }
        ExposureType::NodePort => {}
    }

    let desired = build::bridge_service(&observed.model, &settings.name);
    let params = creating(MANAGER);
    let api: Api<Service> = Api::namespaced(context.client.clone(), &observed.model.namespace);
    let what = format!("create Service {}", settings.name);

    let service = match write(&context.leadership, &what, api.create(&params, &desired)).await {
        Ok(service) => service,
        // The Service was left by a controller that crashed before creating the pod, or belongs to a terminating pod
        // with the same name. In the second case the garbage collector deletes it, and the next reconcile creates a new
        // one.
        Err(error) if error.is_already_exists() => {
            let found = read("get a Service", api.get(&settings.name)).await?;
            if !ownership::is_generated(&found.metadata) {
                return Err(apply::Error::Foreign(what).into());
            }
            if !is_unowned(&found) {
                return Err(Error::PodCommand {
                    pod: settings.name.clone(),
                    why: "its Service still belongs to an earlier pod".to_owned(),
                });
            }
            found
        }
        Err(error) => return Err(error.into()),
    };

    settings.port = port(&service);
    if settings.port.is_none() {
        return Err(Error::PodCommand { pod: settings.name.clone(), why: "its Service has no port".to_owned() });
    }
    Ok(None)
}

fn port(service: &Service) -> Option<i32> {
    service.spec.as_ref()?.ports.as_ref()?.first()?.node_port
}

/// Returns whether the Service has no owning pod and is not being deleted.
fn is_unowned(service: &Service) -> bool {
    let owned = service.owner_references().iter().any(|owner| owner.kind == "Pod");
    !owned && service.metadata.deletion_timestamp.is_none()
}

/// Makes the pod the owner of its Service, so that the Service is deleted with the pod.
pub(super) fn transfer_service_to_pod(pod: &Pod) -> Write {
    let owner =
        json!([{"apiVersion": "v1", "kind": "Pod", "name": pod.name_any(), "uid": pod.uid(), "controller": true}]);
    let service = Target::new(ApiResource::erase::<Service>(&()), &pod.metadata);
    Write::merge("patch", service, json!({"metadata": {"ownerReferences": owner}}))
}

/// Lists the bridges' own Services, if their exposure needs them.
pub(super) async fn own_services(
    reader: &Reader,
    observed: &GroupsState,
) -> Result<Option<Vec<Service>>, apply::Error> {
    if observed.model.bridges.exposure != ExposureType::NodePort {
        return Ok(None);
    }

    let selector = format!(
        "{SHARD_LABEL}={},app.kubernetes.io/component=jvb,{}",
        observed.model.name,
        build::controller_selector()
    );
    Ok(Some(reader.list(&reader.api(&observed.model.namespace), &selector).await?))
}

/// Repairs the per-bridge Services. Orphans that a controller crash left behind are attached to their pod or deleted,
/// unless one of the `new_pods` takes them. Services that were deleted by hand are recreated.
pub(super) fn repair_services(observed: &GroupsState, found: &[Service], new_pods: &[&str]) -> Step {
    let mut writes = Vec::new();
    for service in found.iter().filter(|service| is_unowned(service)) {
        let name = service.name_any();
        if !ownership::is_pod_name(&name, &observed.model.name, GroupKind::Jvb) || new_pods.contains(&name.as_str()) {
            continue;
        }

        // A Service that was restored from a backup can have a different node port from the one that its bridge
        // advertises. Such a Service is deleted, and the next reconcile creates it with the advertised port.
        let has_its_port = |pod: &Pod| {
            build::advertised_port(&observed.model.bridges, pod).is_none_or(|own| Some(own) == port(service))
        };
        writes.push(match observed.pods_of(GroupKind::Jvb).find(|pod| pod.name_any() == name && has_its_port(pod)) {
            Some(pod) => transfer_service_to_pod(pod),
            None => Write::delete(Target::of(service), service.uid()),
        });
    }

    for pod in observed.pods_of(GroupKind::Jvb).filter(|pod| !PodView(pod).is_deleting()) {
        let name = pod.name_any();
        let missing = !found.iter().any(|service| service.name_any() == name);

        // A bridge that was created before the exposure changed does not advertise a node port.
        if missing && let Some(port) = build::advertised_port(&observed.model.bridges, pod) {
            let mut service = build::bridge_service(&observed.model, &name);
            let ports = service.spec.iter_mut().flat_map(|spec| spec.ports.iter_mut().flatten());
            ports.for_each(|one| one.node_port = Some(port));

            writes.extend([Write::create(&service), transfer_service_to_pod(pod)]);
        }
    }
    Step::sequence(writes)
}
