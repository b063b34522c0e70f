//! Changes the proxies' StatefulSet so that one proxy always has the pins.

use std::time::Duration;

use controller_objects::build::{self, Component, Object};
use controller_plan::elapsed;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;

use super::observe::JitsiObservation;
use crate::observe::{PodView, rollout::is_rolled_out};

/// Time for which a starting proxy delays the next change. That change may be the repair of a proxy that cannot start.
const PROXY_START_TIMEOUT: Duration = Duration::from_secs(60);

impl JitsiObservation {
    /// Adds a second proxy while the only one is replaced, because a StatefulSet stops a pod before it starts the next.
    pub(super) fn with_surge(&self, desired: Object) -> Object {
        let Object::StatefulSet(set) = &desired else { return desired };
        let mut surged = set.clone();
        let Some(spec) = surged.spec.as_mut().filter(|spec| spec.replicas == Some(1)) else { return desired };
        spec.replicas = Some(2);
        let surged = Object::from(surged);

        let pods = self.pods_of(Component::Proxy);
        let first_name = format!("{}-0", desired.name());
        let first = pods.iter().find(|pod| pod.name_any() == first_name).map(PodView);
        let needs_second = if self.live.is_applied(&desired) {
            first.is_some_and(PodView::is_deleting)
        } else if self.live.is_applied(&surged) {
            !first.is_some_and(|pod| pod.is_ready() && !pod.is_deleting() && self.is_updated(pod, desired.name()))
        } else {
            pods.iter().any(|pod| PodView(pod).is_ready())
        };
        if needs_second { surged } else { desired }
    }

    /// Returns whether a pod has the current template of the StatefulSet `name`.
    fn is_updated(&self, pod: PodView<'_>, name: &str) -> bool {
        let Some(set) = self.live.typed::<StatefulSet>("StatefulSet", name) else { return false };
        let status = set.status.filter(|status| status.observed_generation >= set.metadata.generation);
        status.is_some_and(|status| status.update_revision.as_deref() == pod.label("controller-revision-hash"))
    }

    /// Returns the proxies' StatefulSet if its change must wait, because a proxy is restarting. Kubernetes starts a new
    /// revision with the last pod, even if that is the only one that is ready.
    pub(super) fn restarting_proxies<'a>(&self, desired: &[&'a Object]) -> Option<&'a Object> {
        let name = build::name(&self.model.name, Component::Proxy);
        let set = desired.iter().copied().find(|object| object.kind() == "StatefulSet" && object.name() == name);
        let (set, running) = set.zip(self.live.get("StatefulSet", &name))?;
        if self.live.is_applied(set) {
            return None;
        }

        let now = self.now;
        let is_rolling = !is_rolled_out("StatefulSet", running);
        let is_restarting = |pod: PodView<'_>| match &pod.0.metadata.deletion_timestamp {
            Some(deadline) => now < deadline.0,
            None => is_rolling && pod.created_at().is_some_and(|created| elapsed(created, now) < PROXY_START_TIMEOUT),
        };

        let pods = self.pods_of(Component::Proxy);
        let has_ready_pod = pods.iter().map(PodView).any(|pod| pod.is_ready() && !pod.is_deleting());
        (has_ready_pod && pods.iter().map(PodView).any(is_restarting)).then_some(set)
    }
}
