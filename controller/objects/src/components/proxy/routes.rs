//! The Ingress and HTTPRoute in front of the proxies.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, Ingress, IngressBackend, IngressRule, IngressServiceBackend, IngressSpec,
    IngressTLS, ServiceBackendPort,
};
use kube::core::{ApiResource, DynamicObject};
use serde_json::json;

use crate::{
    model::{Component, EdgeModel, GatewayModel, IngressModel, JitsiModel},
    resources::{
        labels::{jitsi_meta, name},
        object::{Kinds, Object},
    },
};

/// Timeout annotations of ingress-nginx. Tunnels can be idle for a long time, so the timeouts are set to an hour, as in
/// jitsi-kubernetes-operator.
const TIMEOUT_ANNOTATIONS: [&str; 2] =
    ["nginx.ingress.kubernetes.io/proxy-read-timeout", "nginx.ingress.kubernetes.io/proxy-send-timeout"];

pub fn route_name(jitsi: &str) -> String {
    format!("{jitsi}-web")
}

pub(super) fn all(model: &JitsiModel, edge: &EdgeModel, kinds: Kinds) -> Vec<Object> {
    let ingress = edge.ingress.as_ref().map(|desired| ingress(model, desired));
    let route = edge.gateway.as_ref().filter(|_| kinds.http_route).map(|desired| route(model, desired));
    ingress.into_iter().chain(route).collect()
}

fn ingress(model: &JitsiModel, desired: &IngressModel) -> Object {
    let service = name(&model.name, Component::Proxy);
    let mut metadata = jitsi_meta(model, route_name(&model.name), "ingress");
    let mut annotations: BTreeMap<String, String> =
        TIMEOUT_ANNOTATIONS.iter().map(|key| ((*key).to_owned(), "3600".to_owned())).collect();
    annotations.extend(desired.annotations.clone());
    metadata.annotations = Some(annotations);

    let rules = desired.hosts.iter().map(|host| IngressRule {
        host: Some(host.clone()),
        http: Some(HTTPIngressRuleValue {
            paths: vec![HTTPIngressPath {
                path: Some("/".to_owned()),
                path_type: "Prefix".to_owned(),
                backend: IngressBackend {
                    service: Some(IngressServiceBackend {
                        name: service.clone(),
                        port: Some(ServiceBackendPort { name: Some("http".to_owned()), number: None }),
                    }),
                    resource: None,
                },
            }],
        }),
    });

    Ingress {
        spec: Some(IngressSpec {
            ingress_class_name: desired.class.clone(),
            rules: Some(rules.collect()),
            tls: desired.tls_secret.as_ref().map(|secret| {
                vec![IngressTLS { hosts: Some(desired.hosts.clone()), secret_name: Some(secret.clone()) }]
            }),
            default_backend: None,
        }),
        metadata,
        ..Default::default()
    }
    .into()
}

fn route(model: &JitsiModel, desired: &GatewayModel) -> Object {
    let mut metadata = jitsi_meta(model, route_name(&model.name), "route");
    metadata.annotations = (!desired.annotations.is_empty()).then(|| desired.annotations.clone());

    let backend =
        json!({ "group": "", "kind": "Service", "name": name(&model.name, Component::Proxy), "port": 80, "weight": 1 });
    let parents: Vec<_> = desired
        .parents
        .iter()
        .map(|parent| {
            let mut reference = serde_json::to_value(parent).unwrap_or_default();
            if let Some(map) = reference.as_object_mut() {
                map.insert("group".to_owned(), json!("gateway.networking.k8s.io"));
                map.insert("kind".to_owned(), json!("Gateway"));
            }
            reference
        })
        .collect();

    let data = json!({ "spec": {
        "parentRefs": parents,
        "hostnames": desired.hosts,
        "rules": [{
            "matches": [{ "path": { "type": "PathPrefix", "value": "/" } }],
            // Disable the timeout: BOSH holds a request open for a minute, but some gateways time out after 15 seconds
            // by default.
            "timeouts": { "request": "0s" },
            "backendRefs": [backend],
        }],
    } });

    let kind = ApiResource::from_gvk(&Kinds::http_route_gvk());
    let mut object = DynamicObject::new("", &kind).data(data);
    object.metadata = metadata;
    object.into()
}
