//! Reports the readiness of a shard's visitor nodes, and determines which objects must stay unchanged while a restart
//! of Prosody is deferred.

use controller_api::{Counts, VISITOR_NODE_LABEL};
use controller_objects::build::{self, Component, Object};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;

use super::observe::ShardObservation;
use crate::status::{Fact, kinds};

/// Desired and ready counts of a shard's visitor nodes, and the number of visitors that they can hold.
pub(super) struct VisitorNodes {
    pub(super) counts: Counts,
    pub(super) capacity: Option<i64>,
}

impl VisitorNodes {
    pub(super) fn all_ready(&self) -> bool {
        self.counts.ready >= self.counts.desired
    }
}

impl ShardObservation {
    /// Returns the state of the visitor nodes, if the shard has any. The desired count and the capacity come from the
    /// current spec if that spec `is_applied`, and otherwise from the previous status.
    pub(super) fn visitor_nodes(&self, is_applied: bool) -> Option<VisitorNodes> {
        let (desired, capacity) = match &self.model {
            Some(model) if is_applied => model.visitors.as_ref().map(|all| (all.nodes, Some(all.capacity())))?,
            _ => (self.status.visitor_nodes.as_ref()?.desired, self.status.visitor_capacity),
        };

        let is_ready = |name: &String| {
            let found = self.live.typed::<StatefulSet>("StatefulSet", name);
            found.and_then(|found| found.status?.ready_replicas).is_some_and(|ready| ready > 0)
        };
        let nodes = self.live.of_kind("StatefulSet").filter(|one| {
            let index = one.labels().get(VISITOR_NODE_LABEL).and_then(|index| index.parse::<i32>().ok());
            index.is_some_and(|index| index < desired)
        });
        let ready = nodes.map(ResourceExt::name_any).filter(is_ready).count().try_into().unwrap_or(desired);

        Some(VisitorNodes { counts: Counts { desired, ready }, capacity })
    }

    /// Returns the reason that Kubernetes reports for a visitor node that is not ready, for appending to a sentence.
    pub(super) fn why_no_visitor_node(&self) -> String {
        self.activity.shard_pods.reasons([Component::Visitors.as_str()].into_iter())
    }

    /// Returns the `VisitorsAvailable` condition.
    pub(super) fn visitors_condition(&self, nodes: &VisitorNodes) -> Fact {
        let text = format!("{} of {} visitor nodes are ready", nodes.counts.ready, nodes.counts.desired);
        if nodes.all_ready() {
            let capacity = nodes.capacity.unwrap_or_default();
            Fact::new(kinds::VISITORS, true, "Available", format!("{text}, for {capacity} visitors of one conference."))
        } else {
            Fact::new(kinds::VISITORS, false, "NodesNotReady", format!("{text}{}.", self.why_no_visitor_node()))
        }
    }

    /// Returns whether `object` must not be written while a restart of Prosody is deferred.
    ///
    /// A new visitor node would start with the old shared environment and never reread it. Prosody's Service and
    /// NetworkPolicy must keep the ports and clients of the running pod, and a change of `spec.visitors` or
    /// `spec.outside` would alter those.
    pub(super) fn depends_on_prosody_restart(&self, object: &Object) -> bool {
        let prosody = build::name(&self.shard.name_any(), Component::Prosody);
        let exists = |kind: &str| self.live.get(kind, &prosody).is_some();
        let is_prosody = object.name() == prosody && exists(&object.kind()) && exists("StatefulSet");

        let loses_clients = self.model.as_ref().is_some_and(|model| {
            let has_machines = self.live.get("Service", &build::name(&model.name, Component::Outside)).is_some();
            (self.status.visitor_nodes.is_some() && model.visitors.is_none())
                || (has_machines && model.outside.is_none())
        });

        match object {
            Object::StatefulSet(workload) => workload.labels().contains_key(VISITOR_NODE_LABEL),
            Object::Service(_) => is_prosody,
            Object::NetworkPolicy(_) => is_prosody && loses_clients,
            _ => false,
        }
    }
}
