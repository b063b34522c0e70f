//! Determines which steps remain until a shard's spec has been rolled out to all of its objects and pods.

use controller_api::GroupKind;
use controller_objects::{
    build::{self, Object, ShardObjects},
    model::Strategy,
};
use controller_plan::shard::Signalling;
use k8s_openapi::api::apps::v1::Deployment;

use super::observe::ShardObservation;
use crate::observe::rollout::Rollout;

impl ShardObservation {
    /// Returns the steps that remain until the current spec is rolled out.
    ///
    /// Once the status records the current revision as rolled out, only a rejected write or a deferred restart of
    /// Prosody and Jicofo counts as a step. Later scaling and pod failures therefore do not appear as a new rollout.
    pub(super) fn rollout(&self, objects: Option<&ShardObjects>, signalling: &Signalling) -> Rollout {
        let mut rollout = Rollout::default();
        let (Some(model), Some(objects)) = (&self.model, objects) else { return rollout };

        if let Some(obstacle) = self.refused_write.clone() {
            rollout.add(obstacle, true);
        }
        if let Signalling::Hold(why) = signalling {
            rollout.add(why.clone(), false);
        }
        if self.status.rolled_out.as_ref() == Some(&self.revision) {
            return rollout;
        }

        let mut web = objects.web.clone();
        // Once an external autoscaler has taken over `replicas`, the web Deployment is applied without that field.
        // Remove the field here too, or the Deployment would never count as applied.
        if model.web.external_scaling
            && !self.live.is_applied(&web)
            && let Object::Deployment(Deployment { spec: Some(spec), .. }) = &mut web
        {
            spec.replicas = None;
        }

        let desired: Vec<_> =
            objects.all().into_iter().map(|object| if *object == objects.web { &web } else { object }).collect();
        let pods = &self.activity.pods;
        rollout.add_objects(&self.live, &desired, pods, self.now);

        let bridges = (model.bridges.strategy != Strategy::Daemonset)
            .then(|| (&model.bridges.group, build::bridge_revision(model)));
        let jigasi = model.gateways.as_ref().map(|jigasi| (&jigasi.group, build::jigasi_revision(model, jigasi)));
        let recorders = |kind| Some((&build::recorders_of(model, kind)?.group, build::recorder_revision(model, kind)?));
        let groups = [bridges, jigasi, recorders(GroupKind::Jibri), recorders(GroupKind::SipJibri)];

        for (group, revision) in groups.into_iter().flatten().filter(|(group, _)| group.launch) {
            // A schedule can lower the desired count below the group's minimum. Wait only for the lower number then.
            let scheduled = self.status_groups().find(|status| status.kind == group.kind && group.schedule.is_some());
            let minimum = group.options.min.min(scheduled.map_or(i32::MAX, |status| status.desired));
            rollout.add_group(
                group.kind,
                (&revision, minimum),
                pods,
                self.refused_groups.get(&group.kind).cloned(),
                self.now,
            );
        }
        rollout
    }
}
