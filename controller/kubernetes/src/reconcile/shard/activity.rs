//! Observes a shard through its pods, Jicofo and the proxies.

use std::collections::BTreeSet;

use controller_api::{Counts, GroupKind, JitsiShard, Phase, SHARD_LABEL, ShardState, ShardStatus};
use controller_objects::build::Component;
use controller_plan::{
    cordon::Cordoned,
    drain::{self, Reports},
    shard::{Bridges, ComponentHealth, JicofoStats},
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, core::DeserializeGuard};

use super::cordon;
use crate::{
    apply::{self, LiveObjects, ownership},
    kube_client::reader::Reader,
    observe::{self, OwnerState, Proxies, ShardPods},
    reconcile::Context,
    status::{false_since, kinds},
};

/// A shard's pods, and what its Jicofo and the proxies report.
pub(super) struct Activity {
    pub(super) pods: Vec<Pod>,
    pub(super) shard_pods: ShardPods,
    pub(super) health: ComponentHealth,
    pub(super) bridges: Bridges,
    /// Whether the shard has ready bridges, or uses external bridges that may still be logging in.
    pub(super) bridges_run: bool,
    /// Number of bridges that are shutting down.
    pub(super) stopping_bridges: u64,
    /// The shard's pods on cordoned nodes, or `None` if the controller is not allowed to read nodes.
    pub(super) cordoned: Option<Cordoned>,
    /// The unreachable nodes that have pods of the shard.
    pub(super) unreachable_nodes: BTreeSet<String>,
    /// The unreachable node on which Prosody or Jicofo has failed.
    pub(super) unreachable_node: Option<String>,
    /// Time at which a component became unavailable.
    pub(super) silent_since: Option<Timestamp>,
    /// Whether Jicofo may have conferences: it has reported some, and it has not been confirmed that they ended.
    pub(super) occupied: bool,
    /// Whether the shard is empty, and the leader did not know that.
    pub(super) has_become_empty: bool,
    pub(super) participants: Option<u64>,
    pub(super) visitors: Option<u64>,
    /// Reports from Jicofo and the proxies, or `None` if the shard has not been published to the proxies.
    pub(super) reports: Option<Reports>,
    /// The addresses of the ready proxies, and the token of their admin API.
    pub(super) proxy_access: (Vec<String>, String),
}

/// Queries the shard's pods, Jicofo and the proxies. `published_state` is the state that the web Service's label shows
/// to the proxies. The caller reads it before these queries, so that no response predates that state.
pub(super) async fn read(
    context: &Context,
    reader: &Reader,
    shard: &JitsiShard,
    owner: &OwnerState,
    live: &LiveObjects,
    published_state: Option<ShardState>,
) -> Result<Activity, apply::Error> {
    let name = shard.name_any();
    let namespace = shard.namespace().unwrap_or_default();
    let now = context.now();

    let none = ShardStatus::default();
    let status = shard.status.as_ref().unwrap_or(&none);
    let pod_client = &*context.pod_client;
    let since = |kind| false_since(&status.conditions, kind);

    let mut pods = observe::pods(reader, &namespace, &format!("{SHARD_LABEL}={name}")).await?;
    pods.retain(|pod| !ownership::is_left_over(pod, &shard.metadata));
    let shard_pods = ShardPods::of(&pods, since(kinds::SIGNALLING), now);
    let all = observe::jicofo_stats(pod_client, &shard_pods.jicofo).await;
    let jicofo = JicofoStats::any(&all);
    let conferences = JicofoStats::conferences(&all);

    // A shard that was never published to the proxies cannot have participants.
    let confirmed_empty = published_state.is_none() || (conferences == Ok(0) && shard_pods.steady);
    let uid = shard.uid().unwrap_or_default();
    let poller = &context.state.jicofo;
    let has_become_empty = confirmed_empty && !poller.is_empty(&uid);
    let known = poller.record_reconcile(&uid, &shard_pods, &jicofo, confirmed_empty && reader.is_fresh(), now);
    let conferences = drain::trusted_conference_count(conferences, known.busy == Some(false));

    let reported_stopping = jicofo.as_ref().map_or(0, |jicofo| jicofo.stopping_bridges);
    let bridges = Bridges {
        known: jicofo
            .as_ref()
            .ok()
            .and_then(|jicofo| jicofo.bridges)
            .map(|number| if known.outdated { 0 } else { number }),
        dead: shard_pods.dead + known.vanished + shard_pods.stopping.saturating_sub(reported_stopping),
        ready: shard_pods.bridges,
        wanted: counts(status, live, &name, GroupKind::Jvb, Component::Jvb)
            .and_then(|counts| u64::try_from(counts.desired).ok()),
    };

    let logging_in = known.outdated || !shard_pods.has_lost_bridges(known.degraded_since);
    let bridges_run = bridges.ready > 0 || (bridges.wanted == Some(0) && logging_in);
    let health = observe::component_health(live, &name).with_jicofo_poll(jicofo.is_ok(), known.has_responded, &bridges);
    let silent_since = since(if health.signalling() { kinds::BRIDGES } else { kinds::SIGNALLING });

    let (proxies, proxies_expected) = match (owner, published_state) {
        (OwnerState::Alive(jitsi), Some(_)) => {
            (observe::proxies(reader, pod_client, &namespace, &name, jitsi).await?, jitsi.proxies)
        }
        _ => (Proxies::default(), false),
    };
    let reports = published_state.map(|_| Reports { conferences, proxies: proxies.reports, proxies_expected });

    let nodes = context.state.nodes.states(reader, &pods, now).await;
    let unreachable_nodes = cordon::unreachable_nodes(&nodes);
    Ok(Activity {
        stopping_bridges: shard_pods.stopping.max(reported_stopping),
        cordoned: (!context.state.nodes.is_forbidden(now)).then(|| cordon::cordoned(&pods, &nodes)),
        unreachable_node: cordon::node_of_failure(&pods, health, &unreachable_nodes),
        unreachable_nodes,
        pods,
        shard_pods,
        health,
        bridges,
        bridges_run,
        silent_since: silent_since.into_iter().chain(known.degraded_since).min(),
        // Assume that the shard is occupied unless it was reported as empty.
        occupied: known.busy.unwrap_or_else(|| status.conferences.is_none_or(|number| number > 0)),
        visitors: jicofo.as_ref().ok().map(|jicofo| jicofo.visitors),
        participants: jicofo.ok().and_then(|jicofo| jicofo.people),
        reports,
        has_become_empty,
        proxy_access: (proxies.ready, proxies.token),
    })
}

/// Returns the counts of a component from its group status, or from its workload if it has no group.
pub(super) fn counts(
    status: &ShardStatus,
    live: &LiveObjects,
    shard: &str,
    kind: GroupKind,
    component: Component,
) -> Option<Counts> {
    let group = status.groups.iter().find(|group| group.kind == kind);
    group
        .map(|group| Counts { desired: group.desired, ready: group.ready })
        .or_else(|| observe::counts(live, shard, component))
}

/// Returns the other shards that can accept the participants of this shard if it fails.
pub(super) async fn alternatives(reader: &Reader, failed_shard: &JitsiShard) -> Result<Vec<JitsiShard>, apply::Error> {
    let api = reader.api::<DeserializeGuard<JitsiShard>>(&failed_shard.namespace().unwrap_or_default());
    let all = reader.list(&api, "").await?;
    Ok(all.into_iter().filter_map(|other| other.0.ok()).filter(|other| can_take_over(other, failed_shard)).collect())
}

/// Returns whether `other` accepts conferences and can replace `failed_shard`. Both must have the same owner and
/// domain.
fn can_take_over(other: &JitsiShard, failed_shard: &JitsiShard) -> bool {
    let jitsi = |shard: &JitsiShard| {
        let owner = shard.owner_references().iter().find(|owner| owner.controller == Some(true));
        owner.map(|owner| owner.uid.clone())
    };
    let is_ready = |status: &ShardStatus| (status.phase, status.state) == (Some(Phase::Ready), Some(ShardState::Ready));

    let is_sibling = other.uid() != failed_shard.uid()
        && jitsi(other) == jitsi(failed_shard)
        && other.spec.template.domain == failed_shard.spec.template.domain;
    let is_in_service = !other.spec.drain && !other.spec.standby && other.metadata.deletion_timestamp.is_none();

    is_sibling && is_in_service && other.status.as_ref().is_some_and(is_ready)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shard(name: &str, jitsi: Option<&str>, phase: &str, state: &str) -> JitsiShard {
        let owner = jitsi.map(|uid| {
            json!([{"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "name": "j", "uid": uid, "controller": true}])
        });
        serde_json::from_value(json!({
            "apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard",
            "metadata": {"name": name, "uid": name, "ownerReferences": owner.unwrap_or_else(|| json!([]))},
            "spec": {"domain": "meet.example.org"},
            "status": {"phase": phase, "state": state},
        }))
        .unwrap()
    }

    #[test]
    fn only_ready_shard_of_same_installation_takes_over() {
        let lost = shard("a", Some("one"), "Degraded", "ready");
        let good = shard("b", Some("one"), "Ready", "ready");
        assert!(can_take_over(&good, &lost));
        assert!(!can_take_over(&lost, &lost));
        for other in [
            shard("b", Some("two"), "Ready", "ready"),
            shard("b", None, "Ready", "ready"),
            shard("b", Some("one"), "Degraded", "ready"),
            shard("b", Some("one"), "Degraded", "down"),
            shard("b", Some("one"), "Draining", "draining"),
        ] {
            assert!(!can_take_over(&other, &lost), "{other:?}");
        }
        let mut draining = good.clone();
        draining.spec.drain = true;
        assert!(!can_take_over(&draining, &lost));
        let mut elsewhere = shard("b", None, "Ready", "ready");
        assert!(can_take_over(&elsewhere, &shard("a", None, "Degraded", "ready")));
        elsewhere.spec.template.domain = serde_json::from_value(json!("other.example.org")).unwrap();
        assert!(!can_take_over(&elsewhere, &shard("a", None, "Degraded", "ready")));
    }
}
