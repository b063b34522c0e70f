//! Discovery in Kubernetes: of bridges, from pods with a label that holds the bridge's name, and of the other routers.

use std::{net::SocketAddr, sync::Arc};

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use kube::{Api, ResourceExt, runtime::reflector};
use proxy_base::liveness::TASKS;
use proxy_config::{BridgeSource, MediaPeers, defaults};
use proxy_routing::shards::discovery::{
    DiscoveryError, DiscoveryEvent, DiscoveryEvents, ProblemLog,
    kube_api::{self, WatchUpdate},
};
use router_core::media::{BridgeName, Bridges};
use tokio::{
    sync::mpsc,
    time::{MissedTickBehavior, sleep},
};

use super::known::Candidates;

/// Sends the complete list that `read` finds in the pods, tagged with `number`, whenever a pod changes. While the API
/// server is unreachable, the last list stays in effect.
pub(super) async fn watch<T>(
    source: BridgeSource,
    name: Arc<str>,
    events: DiscoveryEvents,
    number: usize,
    outbox: mpsc::Sender<(usize, Vec<T>)>,
    read: impl Fn(Vec<Arc<Pod>>, &BridgeSource) -> (Vec<T>, Vec<String>),
) {
    let mut log = ProblemLog::default();
    let failed = |log: &mut ProblemLog, error: DiscoveryError| {
        log.report(vec![error.to_string()], &name);
        events(DiscoveryEvent::Failed { source: Arc::clone(&name), error });
    };

    let client = loop {
        match kube_api::connect(source.kubeconfig.as_deref(), "media.bridges").await {
            Ok(client) => break client,
            Err(error) => failed(&mut log, error),
        }
        sleep(kube_api::SETUP_RETRY_DELAY).await;
    };

    let api = Api::<Pod>::namespaced(client.clone(), source.namespace.as_deref().unwrap_or(client.default_namespace()));
    let mut liveness_check = tokio::time::interval(kube_api::API_CHECK_INTERVAL);
    liveness_check.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        let (pods, writer) = reflector::store();
        let mut watch_event = kube_api::observe("pods", api.clone(), &source.selector, writer);
        let mut resync = std::pin::pin!(sleep(kube_api::RESYNC_INTERVAL));

        loop {
            let result = tokio::select! {
                watch_event = watch_event.next() => match watch_event {
                    Some(WatchUpdate::Changed(_)) => Ok(()),
                    Some(WatchUpdate::Failed(watch, error)) if !kube_api::is_gone(&error) => Err(kube_api::watch_error(watch, &error)),
                    _ => break,
                },
                _ = liveness_check.tick() => kube_api::check_api(&api, "pods", &source.selector).await,
                () = &mut resync => break,
            };

            if let Err(error) = result {
                failed(&mut log, error);
            } else if kube_api::is_synced(&pods) {
                let (found, problems) = read(pods.state(), &source);
                log.report(problems, &name);
                events(DiscoveryEvent::Answered { source: Arc::clone(&name), shards: found.len() });
                let _ = outbox.send((number, found)).await;
            }
        }

        sleep(kube_api::RELIST_DELAY).await;
    }
}

/// Returns the bridges and any problems with individual pods. If two pods have the same bridge name, the older one
/// keeps the name and its flows.
pub(super) fn bridges(mut pods: Vec<Arc<Pod>>, source: &BridgeSource) -> (Candidates, Vec<String>) {
    let label = &source.name_label;
    pods.sort_by_key(|pod| (pod.creation_timestamp(), pod.name_any()));

    let mut bridges = Bridges::new();
    let mut problems = Vec::new();
    for pod in pods {
        let (Some(name), Some(address)) = (pod.labels().get(label), address(&pod)) else { continue };
        match BridgeName::try_from(name.clone()) {
            Ok(name) if !bridges.contains_key(&name) => bridges.extend([(name, address)]),
            Ok(_) => {
                problems.push(format!("pod {}: an older pod already has the label {label}={name}", pod.name_any()));
            }
            Err(why) => problems.push(format!("pod {}: the label {label} {why}", pod.name_any())),
        }
    }

    (bridges.into_iter().collect(), problems)
}

/// Sends the addresses of all routers, including terminating ones, whenever a pod changes.
pub(crate) async fn watch_peers(
    peers: MediaPeers,
    events: DiscoveryEvents,
    outbox: mpsc::Sender<(usize, Vec<SocketAddr>)>,
) {
    let MediaPeers { selector, namespace, port } = peers;
    let source = BridgeSource { namespace, selector, ..BridgeSource::default() };
    let read = move |pods: Vec<Arc<Pod>>, _: &BridgeSource| {
        let ips = pods.iter().filter_map(|pod| live_status(pod)?.pod_ips.as_ref()).flatten();
        (ips.filter_map(|ip| Some(SocketAddr::new(ip.ip.parse().ok()?, port))).collect(), Vec::new())
    };

    let start = move || watch(source.clone(), "media.peers".into(), events.clone(), 0, outbox.clone(), read);
    TASKS.restarting("discovery media.peers", start).await;
}

/// Returns the status of a pod whose address cannot belong to another pod yet.
fn live_status(pod: &Pod) -> Option<&PodStatus> {
    pod.status.as_ref().filter(|status| !matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")))
}

/// Returns the pod's media address. Readiness and deletion are ignored, because a draining bridge is unready and
/// terminating but still has conferences.
fn address(pod: &Pod) -> Option<SocketAddr> {
    let status = live_status(pod)?;
    let mut ports = pod.spec.as_ref()?.containers.iter().flat_map(|container| container.ports.iter().flatten());
    let port = ports.find(|port| port.protocol.as_deref() == Some("UDP"));
    let port = port.map_or(Ok(defaults::MEDIA_PORT), |port| port.container_port.try_into());
    Some(SocketAddr::new(status.pod_ip.as_ref()?.parse().ok()?, port.ok()?))
}
