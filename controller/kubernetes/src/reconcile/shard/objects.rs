//! Builds the objects of a shard, and decides which of them are written. No I/O.

use controller_api::{GroupKind, SHARD_CREATED, SHARD_STATE_LABEL, ShardState};
use controller_objects::{
    build::{self, Component, Secrets, ShardInput, ShardObjects, login, name},
    model::{ShardModel, Strategy},
};
use controller_plan::shard::Signalling;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;

use super::{cordon::SIGNALLING, observe::ShardObservation, web_scaling};
use crate::{
    apply::{self, Target, Write, ownership},
    observe::{PodView, rollout::blocking_pods},
    reconcile::{disruption, groups::balancer::delete_if_unused, retained, step::Step},
};

impl ShardObservation {
    /// Returns the desired objects, or `None` if the shard has no valid spec, neither a current nor an earlier one.
    pub(super) fn desired_objects(&self, state: Option<ShardState>) -> Option<Box<ShardObjects>> {
        let model = &*web_scaling::with_current_replicas(self.model.as_ref()?, &self.live);
        let copy = self.live.typed("Secret", &build::passwords::name(model));
        let backup = copy.clone().filter(|copy| build::passwords::is_current(copy, model));
        let existing = self.live.typed("Secret", &model.secret).or(backup);
        let secrets = Secrets::keep_or_generate(existing.as_ref(), &mut common::random::generator());

        let in_use = self.eviction().is_refused();
        let mut objects = build::shard(ShardInput { model, secrets: &secrets, state, in_use, kinds: self.kinds });

        if let Some(values) = &self.login_values {
            self.read_login_from_copies(&mut objects, model, values);
        }
        if !model.owns_secret {
            objects.secret = build::passwords::copy(model, copy.as_ref(), self.passwords.as_ref());
            self.read_passwords_from_copy(&mut objects, model);
        }
        if !model.web.external_scaling {
            let cordoned = self.activity.cordoned.as_ref().map_or(0, |cordoned| cordoned.web_pods);
            build::add_web_replicas(&mut objects.web, cordoned);
        }

        self.state_creation_time(&mut objects, model);
        Some(Box::new(objects))
    }

    fn state_creation_time(&self, objects: &mut ShardObjects, model: &ShardModel) {
        let Some(created) = self.shard.creation_timestamp() else { return };

        for service in objects.services.iter_mut().filter(|service| service.name() == name(&model.name, Component::Web))
        {
            let annotations = service.meta_mut().annotations.get_or_insert_default();
            annotations.insert(SHARD_CREATED.to_owned(), created.0.as_second().to_string());
        }
    }

    fn read_passwords_from_copy(&self, objects: &mut ShardObjects, model: &ShardModel) {
        let Some(build::Object::Secret(copy)) = &objects.secret else { return };

        let workloads = [&mut objects.prosody, &mut objects.jicofo].into_iter().chain(&mut objects.bridges);
        for workload in workloads.chain(&mut objects.others) {
            let running = self.running_pod(workload);
            build::passwords::redirect_workload(workload, running, model, copy);
        }
    }

    pub(super) fn object_writes(
        &self,
        objects: Option<Box<ShardObjects>>,
        state: Option<ShardState>,
        signalling: &Signalling,
    ) -> Step {
        let (Some(model), Some(mut objects)) = (&self.model, objects) else {
            return Step::sequence(self.publish_state(state));
        };

        let mut steps = Vec::new();
        if model.web.external_scaling {
            steps.extend(web_scaling::release_replicas(model, &self.live, &mut objects.web));
        }

        let is_held = matches!(signalling, Signalling::Hold(_));
        let mut together = objects.held_together();
        if !model.owns_secret {
            together.extend(&objects.secret);
        }
        together.extend(objects.modules.iter().filter(|object| login::is_copy(object)));
        let waits = |object: &build::Object| {
            (together.contains(&object) && self.live.get(&object.kind(), object.name()).is_some())
                || self.depends_on_prosody_restart(object)
        };

        let backup = match &objects.secret {
            Some(build::Object::Secret(secret)) if model.owns_secret => {
                build::passwords::copy(model, None, Some(secret))
            }
            _ => None,
        };
        let mut kept = objects.all();
        kept.extend(&backup);

        let mut due: Vec<_> = kept.iter().copied().filter(|object| !(is_held && waits(object))).collect();
        let lacks_login = self.login_values.is_none();
        if lacks_login {
            due.retain(|object| !login::is_login_workload(object));
        }

        steps.push(Step::sequence(ownership::adopt_all(&model.owner, &self.live, &kept)));
        steps.push(Step::Apply(apply::changes(&self.live, &due)));

        let mut writes = Vec::new();
        if !is_held && !lacks_login {
            let mut in_use = Vec::from_iter(self.old_bridges(model));
            if self.activity.shard_pods.recordings > 0 {
                in_use.extend(retained::objects(&self.live));
            }
            kept.extend(&in_use);

            writes.extend(delete_if_unused(&self.live, &kept, &model.name, &self.activity.pods));
            writes.extend(apply::prune(&self.live, &model.owner.uid, &kept));
            writes.extend(blocking_pods(&self.live, &self.activity.pods).into_iter().map(apply::delete_pod));
        }

        let evictable = if self.eviction().is_refused() { None } else { self.activity.cordoned.as_ref() };
        let pods = self.activity.pods.iter().map(PodView);
        for pod in pods.filter(|pod| SIGNALLING.iter().any(|one| pod.component() == Some(one.as_str()))) {
            let may_leave = evictable.zip(pod.node_name()).is_some_and(|(on, node)| on.signalling_nodes.contains(node));
            writes.extend(disruption::allow(pod.0, may_leave));
        }

        steps.push(Step::sequence(writes));
        Step::Sequence(steps)
    }

    /// Returns the bridge DaemonSet of an earlier strategy if that workload must still be kept. The
    /// workload is pruned once a new bridge is ready, or once no new bridge can start because the old pods occupy the
    /// nodes. The old pods then wait for their conferences to end.
    fn old_bridges(&self, model: &ShardModel) -> Option<build::Object> {
        let mut groups = self.status_groups();
        let replaced = groups.any(|group| {
            group.kind == GroupKind::Jvb && (group.ready > 0 || group.limited.is_some() || group.desired == 0)
        });

        if replaced || model.bridges.strategy == Strategy::Daemonset {
            return None;
        }

        self.live.get("DaemonSet", &name(&model.name, Component::Jvb)).cloned().map(build::Object::from)
    }

    /// Updates only the web Service's state label, which the proxies read. This is used for a shard without any valid
    /// spec, whose objects cannot be built.
    fn publish_state(&self, state: Option<ShardState>) -> Option<Write> {
        let service: Service = self.live.typed("Service", &name(&self.shard.name_any(), Component::Web))?;
        let patch = json!({"metadata": {"labels": {SHARD_STATE_LABEL: state?.as_str()}}});

        (self.published_state != state).then(|| Write::merge("label", Target::of(&service), patch))
    }
}
