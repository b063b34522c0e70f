//! Discovery of bridges in Kubernetes, from pods with a label that holds the bridge's name.

use std::{net::SocketAddr, sync::Arc};

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, runtime::reflector};
use proxy_config::{BridgeSource, defaults};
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

/// Sends the complete bridge list, tagged with `number`, whenever a pod changes. While the API server is unreachable,
/// the last list stays in effect.
pub(super) async fn watch(
    source: BridgeSource,
    name: Arc<str>,
    events: DiscoveryEvents,
    number: usize,
    outbox: mpsc::Sender<(usize, Candidates)>,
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
                let (bridges, problems) = bridges(pods.state(), &source.name_label);
                log.report(problems, &name);
                events(DiscoveryEvent::Answered { source: Arc::clone(&name), shards: bridges.len() });
                let _ = outbox.send((number, bridges.into_iter().collect())).await;
            }
        }

        sleep(kube_api::RELIST_DELAY).await;
    }
}

/// Returns the bridges and any problems with individual pods. If two pods have the same bridge name, the older one
/// keeps the name and its flows.
fn bridges(mut pods: Vec<Arc<Pod>>, label: &str) -> (Bridges, Vec<String>) {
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

    (bridges, problems)
}

/// Returns the pod's media address. Readiness and deletion are ignored, because a draining bridge is unready and
/// terminating but still has conferences.
fn address(pod: &Pod) -> Option<SocketAddr> {
    let status =
        pod.status.as_ref().filter(|status| !matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")))?;
    let mut ports = pod.spec.as_ref()?.containers.iter().flat_map(|container| container.ports.iter().flatten());
    let port = ports.find(|port| port.protocol.as_deref() == Some("UDP"));
    let port = port.map_or(Ok(defaults::MEDIA_PORT), |port| port.container_port.try_into());
    Some(SocketAddr::new(status.pod_ip.as_ref()?.parse().ok()?, port.ok()?))
}
