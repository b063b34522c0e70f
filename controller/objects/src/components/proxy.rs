//! The proxies of a Jitsi, with their Services and the Ingress or HTTPRoute in front of them.

pub(super) mod common;
mod config;
mod objects;
mod routes;
mod validate;

use controller_api::JitsiSpec;

pub use self::routes::route_name;
use super::definition::Definition;
use crate::{
    checks::{defaults::Defaults, problems::Problems},
    model::{Component, JitsiModel},
    resources::{
        input::JitsiInput,
        object::Object,
        wiring::{Budget, Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

/// Resources that the proxies watch to discover shards, by API group and name.
const WATCHED: &[(&str, &str)] = &[("", "services"), ("discovery.k8s.io", "endpointslices")];

pub(super) struct Proxy;

impl Definition for Proxy {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Proxy,
            spec_path: "spec.proxy",
            passwords: &[],
            variables: OwnVariables::None,
        }
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        model.edge = validate::edge(spec, defaults, problems);
        validate::custom_config(model, defaults, problems);
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.edge.as_ref()?;
        Some(Wiring {
            listeners: vec![
                Listener::tcp(config::HTTP_PORT, &[Client::Anyone]),
                Listener::tcp(config::MESH_PORT, &[Client::Pods(Component::Proxy)]),
                common::admin_listener(),
            ],
            budget: Some(Budget::OneAtATime),
            ..Wiring::default()
        })
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        let model = input.model;
        let Some(edge) = &model.edge else { return Vec::new() };

        let stateful_set = objects::stateful_set(model, &edge.proxy, input.secrets);
        let mut all = objects::secrets(model, input.secrets);
        all.extend(common::access(model, Component::Proxy, &stateful_set, WATCHED));
        let config = config::config(model, &edge.proxy, input.secrets.room_key_entry().is_some());
        all.push(common::config_map(model, Component::Proxy, &config));
        all.extend(objects::services(model, &edge.proxy));
        all.push(stateful_set);
        all.extend(routes::all(model, edge, input.kinds));
        all
    }
}
