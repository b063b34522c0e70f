//! Jicofo, the conference focus. Each shard has one pod, whose restart ends every conference of the shard.

mod objects;

use controller_api::SIGNALLING_REVISION;
use k8s_openapi::api::core::v1::PodTemplateSpec;

pub(crate) use self::objects::LOAD_REDISTRIBUTION;
use super::definition::Definition;
use crate::{
    checks::{
        input::SpecInput,
        pod::{requests, require_rest_api},
        problems::Problems,
    },
    model::{Component, ShardModel},
    resources::{
        input::ShardContext,
        object::Object,
        shard::WiredShard,
        wiring::{Budget, Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

pub(super) struct Jicofo;

impl Definition for Jicofo {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Jicofo,
            spec_path: "spec.jicofo",
            passwords: objects::PASSWORDS,
            variables: OwnVariables::None,
        }
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        let pod = input.spec.jicofo.as_ref().map(|jicofo| &jicofo.pod);
        model.jicofo = input.official_pod("jicofo", "spec.jicofo", pod, requests("100m", "512Mi"), problems);
        require_rest_api(input.spec, Component::Jicofo, &model.jicofo, "JICOFO_ENABLE_REST", problems);
    }

    fn shard_wiring(&self, _model: &ShardModel) -> Option<Wiring> {
        // Prosody needs access to Jicofo's port, because it notifies Jicofo when a bridge has restarted.
        let clients = [Client::Controller, Client::Prometheus, Client::Pods(Component::Prosody)];
        Some(Wiring {
            listeners: vec![Listener::tcp(objects::HTTP_PORT, &clients).with_metrics("http")],
            budget: Some(Budget::NoneWhileInUse),
            ..Wiring::default()
        })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        let deployment = objects::deployment(context.shard).annotated(SIGNALLING_REVISION, context.revision);
        vec![objects::service(context.shard.model), deployment]
    }

    fn signalling_template(&self, shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        Some(objects::template(shard, &[]))
    }
}
