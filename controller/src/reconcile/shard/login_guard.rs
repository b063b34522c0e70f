//! Keeps Prosody from restarting while a Secret or ConfigMap would give it broken login settings, such as an empty JWT
//! key.
//!
//! A Prosody that is already running has read the earlier, valid settings, and is left running.

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{Api, Resource, ResourceExt, api::Patch};
use serde_json::json;

use super::reconciler::ShardReconciler;
use crate::{
    apply::{Error, MANAGER, patching, write},
    build::{self, Component},
    observe::PodView,
    plan::{Note, elapsed},
    status::{kinds, true_since},
};

/// Time within which the controller notices a restart of Prosody. A Prosody that has run for longer is assumed to have
/// read valid login settings. Comparing its start time with the `Stalled` condition is not enough, because that
/// condition can be older than the broken settings.
const DETECTION_TIME: Duration = Duration::from_secs(120);

impl ShardReconciler<'_> {
    /// Scales Prosody to zero replicas if it would run with broken login settings, and back to one replica once they
    /// are valid. Returns whether Prosody must stay stopped.
    pub(super) async fn guard_login(&self) -> Result<bool, Error> {
        let name = build::name(&self.shard.name_any(), Component::Prosody);
        let is_broken = self.rejection.as_ref().is_some_and(|rejection| rejection.breaks_login);
        let Some(workload) = self.live.get("StatefulSet", &name) else { return Ok(is_broken) };

        let is_stopped = workload.data["spec"]["replicas"] == 0;
        let must_stop = is_broken && (is_stopped || !self.prosody_has_earlier_login());
        if must_stop == is_stopped {
            return Ok(must_stop);
        }

        let api: Api<StatefulSet> = Api::namespaced(self.context.client.clone(), &self.namespace());
        let patch = Patch::Merge(json!({"spec": {"replicas": u8::from(!must_stop)}}));
        write(&self.context.leadership, &format!("scale {name}"), api.patch(&name, &patching(MANAGER), &patch)).await?;

        if must_stop {
            let note = Note::warning("ProsodyStopped", "Prosody is stopped until its login settings are valid again.");
            self.context.events.publish(&self.shard.object_ref(&()), &[note]).await;
        }
        Ok(must_stop)
    }

    fn prosody_has_earlier_login(&self) -> bool {
        let now = self.context.now();
        let stalled_since = true_since(&self.status.conditions, kinds::STALLED);

        let pods = self.observation.pods.iter().map(PodView);
        let prosody = pods.filter(|pod| pod.component() == Some(Component::Prosody.as_str()) && !pod.is_deleting());
        prosody
            .filter_map(PodView::main_started_at)
            .any(|started| stalled_since.is_none_or(|since| started <= since) || elapsed(started, now) > DETECTION_TIME)
    }
}
