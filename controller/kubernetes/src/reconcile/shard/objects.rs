//! Builds and writes the objects of a shard.

use controller_api::{GroupKind, MANAGER, SHARD_CREATED, SHARD_LABEL, SHARD_STATE_LABEL, ShardState};
use controller_objects::{
    build::{self, Component, Secrets, ShardInput, ShardObjects, login, name},
    model::{ShardModel, Strategy},
};
use controller_plan::shard::Signalling;
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;

use super::{cordon::SIGNALLING, reconciler::ShardReconciler, web_scaling};
use crate::{
    apply::{self, apply, ownership, patching, prune, write},
    observe::{PodView, rollout::blocking_pods},
    reconcile::{Error, disruption, groups::balancer::delete_if_unused, retained},
};

impl ShardReconciler<'_> {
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
        if !model.secret_is_ours {
            objects.secret = build::passwords::copy(model, copy.as_ref(), self.passwords.as_ref());
            self.read_passwords_from_copy(&mut objects, model);
        }
        if !model.web.external_scaling {
            let cordoned = self.observation.cordoned.as_ref().map_or(0, |cordoned| cordoned.web_pods);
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

    pub(super) async fn write_objects(
        &self,
        objects: Option<Box<ShardObjects>>,
        state: Option<ShardState>,
        signalling: &Signalling,
    ) -> Result<(), Error> {
        let context = self.context;
        let name = self.shard.name_any();

        let (Some(model), Some(mut objects)) = (&self.model, objects) else { return self.publish_state(state).await };
        if model.web.external_scaling {
            let model = web_scaling::with_current_replicas(model, &self.live);
            web_scaling::release_replicas(context, &model, &self.live, &mut objects.web).await?;
        }

        let is_held = matches!(signalling, Signalling::Hold(_));
        let mut together = objects.held_together();
        if !model.secret_is_ours {
            together.extend(&objects.secret);
        }
        together.extend(objects.modules.iter().filter(|object| login::is_copy(object)));
        let waits = |object: &build::Object| {
            (together.contains(&object) && self.live.get(&object.kind(), object.name()).is_some())
                || self.depends_on_prosody_restart(object)
        };

        let backup = match &objects.secret {
            Some(build::Object::Secret(secret)) if model.secret_is_ours => {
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

        let client = &context.client;
        let leadership = &context.leadership;
        ownership::adopt_all(client, leadership, &model.owner, &self.live, &kept).await?;
        let written = apply(client, leadership, &self.live, &due).await?;

        let mut deleted = 0;
        if !is_held && !lacks_login {
            let mut in_use = Vec::from_iter(self.old_bridges(model));
            if self.observation.shard_pods.recordings > 0 {
                in_use.extend(retained::objects(&self.live));
            }
            kept.extend(&in_use);

            let scope = (model.namespace.as_str(), name.as_str(), &*format!("{SHARD_LABEL}={name}"));
            delete_if_unused(context, &self.live, &kept, scope).await?;
            deleted = prune(client, leadership, &self.live, &model.owner.uid, &kept).await?;
            for pod in blocking_pods(&self.live, &self.observation.pods) {
                apply::delete_pod(client, leadership, pod).await?;
            }
        }

        let evictable = if self.eviction().is_refused() { None } else { self.observation.cordoned.as_ref() };
        let pods = self.observation.pods.iter().map(PodView);
        for pod in pods.filter(|pod| SIGNALLING.iter().any(|one| pod.component() == Some(one.as_str()))) {
            let may_leave = evictable.zip(pod.node_name()).is_some_and(|(on, node)| on.signalling_nodes.contains(node));
            disruption::allow(context, pod.0, may_leave).await?;
        }

        if written + deleted > 0 {
            tracing::info!(shard = name, written, deleted, "applied changes");
        }
        Ok(())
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
    async fn publish_state(&self, state: Option<ShardState>) -> Result<(), Error> {
        let service = name(&self.shard.name_any(), Component::Web);
        let (Some(state), true) = (state, self.live.get("Service", &service).is_some()) else { return Ok(()) };
        if self.published_state == Some(state) {
            return Ok(());
        }

        let api: Api<k8s_openapi::api::core::v1::Service> =
            Api::namespaced(self.context.client.clone(), &self.shard.namespace().unwrap_or_default());
        let patch = Patch::Merge(json!({"metadata": {"labels": {SHARD_STATE_LABEL: state.as_str()}}}));
        let params = patching(MANAGER);
        let patched = api.patch(&service, &params, &patch);
        write(&self.context.leadership, "label the web Service", patched).await?;
        Ok(())
    }
}
