//! Validates `spec.turn.server`. The bridge settings that TURN needs are validated in `media_router`.

use controller_api::ShardTemplate;
use k8s_openapi::api::core::v1::SecretKeySelector;

use super::CREDENTIALS;
use crate::{
    checks::{
        dependency::{self, Dependency},
        pod::requests,
        problems::Problems,
    },
    components::ADVERTISED,
    model::{ShardModel, TurnServerModel},
    resources::secrets::turn_secret_name,
};

const DEFAULT_IMAGE: &str = "docker.io/coturn/coturn:4.17.0-r0";
const HTTPS_PORT: i32 = 443;

pub(super) fn dependencies(spec: &ShardTemplate) -> Vec<Dependency> {
    let Some(server) = spec.turn_server() else { return Vec::new() };
    let certificate =
        dependency::secret("spec.turn.server.tlsSecretName", &server.tls_secret_name, &["tls.crt", "tls.key"], "");
    let credentials = spec
        .existing_secret
        .as_ref()
        .map(|name| dependency::secret("spec.existingSecret", name, &[CREDENTIALS], dependency::UNSAFE_IN_SHELL));
    [certificate].into_iter().chain(credentials).collect()
}

pub(super) fn settings(spec: &ShardTemplate, model: &mut ShardModel, problems: &mut Problems) {
    let (Some(turn), Some(server)) = (&spec.turn, spec.turn_server()) else { return };
    let port = turn.port.unwrap_or(HTTPS_PORT);

    problems.check(
        turn.secret.is_none(),
        "spec.turn.secret",
        "applies only to an external TURN server; remove this field or 'server'",
    );
    problems.check(
        turn.host != spec.domain || port != HTTPS_PORT,
        "spec.turn.host",
        "port 443 of 'domain' serves the web application; use a separate name, such as 'turn.example.org'",
    );
    problems.check(
        !spec.jvb.iter().flat_map(|jvb| &jvb.pod.env).any(|variable| variable.name == ADVERTISED),
        "spec.jvb.env",
        &format!("{ADVERTISED} would replace the address that 'turn.server' needs; use 'jvb.advertiseIPs' instead"),
    );

    let service = server.service.clone().unwrap_or_default();
    let service_type = service.kind.unwrap_or_else(|| "LoadBalancer".to_owned());
    problems.check(
        service.node_port.is_none() || service_type != "ClusterIP",
        "spec.turn.server.service.nodePort",
        "requires 'type: NodePort' or 'type: LoadBalancer'; set one of them or remove this field",
    );
    problems.check(
        service.balancer.load_balancer_class.is_none() || service_type == "LoadBalancer",
        "spec.turn.server.service.loadBalancerClass",
        "requires 'type: LoadBalancer'; set that or remove this field",
    );

    let generated = || turn_secret_name(model.jitsi.as_deref().unwrap_or_default());
    let credentials = SecretKeySelector {
        name: spec.existing_secret.as_ref().map_or_else(generated, ToString::to_string),
        key: CREDENTIALS.to_owned(),
        optional: None,
    };

    model.turn = Some(("TURNS", turn.host.to_string(), port));
    model.turn_secret = Some(credentials.clone());
    model.turn_server = Some(TurnServerModel {
        host: turn.host.to_string(),
        port,
        tls_secret: server.tls_secret_name.to_string(),
        credentials,
        image: server.image.clone().filter(|image| !image.is_empty()).unwrap_or_else(|| DEFAULT_IMAGE.to_owned()),
        resources: server.resources.clone().unwrap_or_else(|| requests("100m", "128Mi")),
        service_type,
        node_port: service.node_port,
        balancer: service.balancer,
    });
}
