//! Defines the bridge group, and manages the per-bridge Services of the `nodePort` exposure.

use std::time::Duration;

use controller_api::{ExposureType, GroupKind, JITSI_LABEL, JitsiShard, MANAGER, SHARD_LABEL};
use controller_objects::{
    build::{self, BalancerAddress, Component, InstanceSettings},
    checks::scaling::{bridge_measure, bridge_step},
    model::Strategy,
};
use controller_plan::bridges::Rules;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, Preconditions},
    core::PartialObjectMeta,
};
use serde_json::json;
use tokio::sync::MutexGuard;

use super::{
    balancer,
    context::GroupContext,
    group::{Group, scaled_to_zero},
};
use crate::{
    apply::{self, creating, ownership, patching, read, write},
    kube_client::pass,
    observe::PodView,
    reconcile::Error,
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
pub(super) async fn group<'a>(ctx: &GroupContext<'a>) -> Result<Option<Group<'a>>, Error> {
    let bridges = &ctx.model.bridges;
    let is_daemon_set = matches!(bridges.strategy, Strategy::Daemonset);
    if is_daemon_set && ctx.pods_of(GroupKind::Jvb).next().is_none() {
        return Ok(None);
    }

    let scaling = if is_daemon_set { scaled_to_zero(&bridges.group) } else { bridges.group.clone() };
    let (balancer, awaits) = match balancer::address(ctx).await? {
        Ok(balancer) => (balancer, None),
        Err(what) => (BalancerAddress::default(), Some(what)),
    };

    let rules = Rules {
        prefix: build::name(&ctx.model.name, Component::Jvb),
        desired: scaling.options.min,
        max: scaling.options.max,
        launch: scaling.launch,
        waits_for_calls: false,
        drain_deadline: bridges.deadline,
        stop_deadline: SHUTDOWN_TIMEOUT,
        move_endpoints: bridges.move_endpoints,
        ports: (bridges.exposure == ExposureType::HostPort).then(|| bridges.ports()),
        awaits,
        protect_until: ctx.protect_until(&scaling),
    };

    Ok(Some(Group {
        kind: GroupKind::Jvb,
        scaling,
        step: bridge_step(&ctx.shard.spec),
        measure: bridge_measure(&ctx.shard.spec, build::packet_capacity(bridges)),
        user_annotations: &bridges.pod.annotations,
        revision: build::bridge_revision(ctx.model),
        serves: served_shards(ctx).await?,
        balancer,
        rules,
    }))
}

/// Returns the names of the Jitsi's other shards if bridges are shared between shards.
async fn served_shards(ctx: &GroupContext<'_>) -> Result<Vec<String>, Error> {
    let (true, Some(jitsi)) = (ctx.model.bridges.shared, &ctx.model.jitsi) else { return Ok(Vec::new()) };

    // List metadata only: just the names matter, and this also works for shards with a malformed spec.
    let api: Api<PartialObjectMeta<JitsiShard>> = Api::namespaced(ctx.context.client.clone(), &ctx.model.namespace);
    let selector = format!("{JITSI_LABEL}={jitsi}");
    let all = read("list the shards of the Jitsi", pass::list(&api, &selector)).await?;

    let others = all.iter().filter(|shard| shard.metadata.deletion_timestamp.is_none());
    let mut names: Vec<_> = others.map(ResourceExt::name_any).filter(|name| *name != ctx.model.name).collect();
    names.sort();
    Ok(names)
}

fn services(ctx: &GroupContext<'_>) -> Api<Service> {
    Api::namespaced(ctx.context.client.clone(), &ctx.model.namespace)
}

/// Allocates the Service port that a bridge needs before its pod is created. Hold the returned guard until the pod
/// exists.
pub(super) async fn prepare<'a>(
    ctx: &GroupContext<'a>,
    settings: &mut InstanceSettings,
) -> Result<Option<MutexGuard<'a, ()>>, Error> {
    match ctx.model.bridges.exposure {
        ExposureType::HostPort | ExposureType::PodIp | ExposureType::Router => return Ok(None),
        ExposureType::LoadBalancer => {
            let (guard, port) = balancer::allocate_port(ctx).await?;
            settings.port = Some(port);
            return Ok(Some(guard));
        }
        ExposureType::NodePort => {}
    }

    let desired = build::bridge_service(ctx.model, &settings.name);
    let params = creating(MANAGER);
    let api = services(ctx);
    let what = format!("create Service {}", settings.name);

    let service = match write(&ctx.context.leadership, &what, api.create(&params, &desired)).await {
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
                return Err(Error::Untold {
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
        return Err(Error::Untold { pod: settings.name.clone(), why: "its Service has no port".to_owned() });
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
pub(super) async fn transfer_service_to_pod(ctx: &GroupContext<'_>, pod: &Pod) -> Result<(), Error> {
    if ctx.model.bridges.exposure != ExposureType::NodePort {
        return Ok(());
    }

    let name = pod.name_any();
    let uid = pod.uid().unwrap_or_default();
    let owner = json!([{"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid, "controller": true}]);
    let params = patching(MANAGER);
    let patch = Patch::Merge(json!({"metadata": {"ownerReferences": owner}}));

    let api = services(ctx);
    write(&ctx.context.leadership, &format!("patch Service {name}"), api.patch(&name, &params, &patch)).await?;
    Ok(())
}

/// Repairs the per-bridge Services. Orphans that a controller crash left behind are attached to their pod or deleted,
/// and Services that were deleted by hand are recreated.
pub(super) async fn repair_services(ctx: &GroupContext<'_>) -> Result<(), Error> {
    if ctx.model.bridges.exposure != ExposureType::NodePort {
        return Ok(());
    }

    let selector =
        format!("{SHARD_LABEL}={},app.kubernetes.io/component=jvb,{}", ctx.model.name, build::controller_selector());
    let api = services(ctx);
    let found = read("list Services", pass::list(&api, &selector)).await?;

    for service in found.iter().filter(|service| is_unowned(service)) {
        let name = service.name_any();
        if !ownership::is_pod_name(&name, &ctx.model.name, GroupKind::Jvb) {
            continue;
        }

        // A Service that was restored from a backup can have a different node port from the one that its bridge
        // advertises. Such a Service is deleted, and the next reconcile creates it with the advertised port.
        let has_its_port =
            |pod: &Pod| build::advertised_port(&ctx.model.bridges, pod).is_none_or(|own| Some(own) == port(service));
        match ctx.pods_of(GroupKind::Jvb).find(|pod| pod.name_any() == name && has_its_port(pod)) {
            Some(pod) => transfer_service_to_pod(ctx, pod).await?,
            None => {
                let params = DeleteParams {
                    preconditions: Some(Preconditions { uid: service.uid(), resource_version: None }),
                    ..DeleteParams::background()
                };
                write(&ctx.context.leadership, &format!("delete Service {name}"), api.delete(&name, &params)).await?;
            }
        }
    }

    for pod in ctx.pods_of(GroupKind::Jvb).filter(|pod| !PodView(pod).is_deleting()) {
        let name = pod.name_any();
        let missing = !found.iter().any(|service| service.name_any() == name);
        // A bridge that was created before the exposure changed does not advertise a node port.
        if missing && let Some(port) = build::advertised_port(&ctx.model.bridges, pod) {
            restore(ctx, pod, port).await?;
        }
    }
    Ok(())
}

/// Recreates the Service of a running bridge, with the node port that the bridge advertises.
async fn restore(ctx: &GroupContext<'_>, pod: &Pod, port: i32) -> Result<(), Error> {
    let name = pod.name_any();
    let mut desired = build::bridge_service(ctx.model, &name);
    let ports = desired.spec.iter_mut().flat_map(|spec| spec.ports.iter_mut().flatten());
    ports.for_each(|one| one.node_port = Some(port));

    let params = creating(MANAGER);
    let what = format!("create Service {name} again");
    write(&ctx.context.leadership, &what, services(ctx).create(&params, &desired)).await?;

    tracing::warn!(service = name, port, "recreated the missing Service of a bridge");
    transfer_service_to_pod(ctx, pod).await
}
