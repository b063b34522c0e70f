//! Validates `spec.outside`.

use std::net::IpAddr;

use controller_api::{JitsiSpec, ShardTemplate};
use ipnet::IpNet;
use serde_json::json;

use crate::{
    checks::problems::Problems,
    model::{Component, JitsiModel, OutsideModel},
};

const MAX_PORTS: i32 = 200;

pub(super) fn settings(template: &ShardTemplate, problems: &mut Problems) -> Option<OutsideModel> {
    let spec = template.outside.as_ref()?;
    problems.check(
        template.existing_secret.is_some(),
        "spec.outside",
        "machines use the same passwords for all shards, but generated passwords differ per shard; set \
         'existingSecret'",
    );
    problems.check(
        spec.ports.is_none_or(|ports| (1..=MAX_PORTS).contains(&ports)),
        "spec.outside.ports",
        &format!("must be a number from 1 to {MAX_PORTS}"),
    );

    let service = spec.service.clone().unwrap_or_default();
    let service_type = service.kind.unwrap_or_else(|| "LoadBalancer".to_owned());

    // A load balancer knows which nodes run a Prosody, but not which node serves which port, so every node must forward
    // every port.
    let default_policy = (service_type != "ClusterIP").then_some("Cluster");
    problems.check(
        service.external_traffic_policy.is_none() || default_policy.is_some(),
        "spec.outside.service.externalTrafficPolicy",
        "requires 'type: NodePort' or 'type: LoadBalancer'; set one of them or remove this field",
    );

    for (field, is_set) in [
        ("loadBalancerClass", service.balancer.load_balancer_class.is_some()),
        ("allocateLoadBalancerNodePorts", service.allocate_load_balancer_node_ports.is_some()),
    ] {
        problems.check(
            !is_set || service_type == "LoadBalancer",
            &format!("spec.outside.service.{field}"),
            "requires 'type: LoadBalancer'; set that or remove this field",
        );
    }

    Some(OutsideModel {
        from: networks(&spec.from, problems),
        ports: 1,
        service_type,
        external_traffic_policy: service.external_traffic_policy.or(default_policy.map(str::to_owned)),
        allocate_node_ports: service.allocate_load_balancer_node_ports,
        balancer: service.balancer,
    })
}

/// Returns the networks with a prefix length and without host bits, as Kubernetes requires.
fn networks(from: &[String], problems: &mut Problems) -> Vec<String> {
    const PATH: &str = "spec.outside.from";
    problems.check(!from.is_empty(), PATH, "must list the networks of the machines, such as '10.20.0.0/16'");

    let mut networks = Vec::new();
    for text in from {
        let Some(network) = text.parse::<IpNet>().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from)) else {
            problems.add(PATH, format!("'{text}' is not an IP address or network; use the form '10.20.0.0/16'"));
            continue;
        };

        if network.prefix_len() == 0 {
            let advice = "admits every address, but bridges do not verify Prosody's certificate; use a private network";
            problems.warn(PATH, format!("'{text}' {advice}"));
        }
        networks.push(network.trunc().to_string());
    }

    networks
}

/// Rejects a `podTemplate` overlay that refers to Prosody's XMPP port by a name such as `xmpp-0`. The overlay applies
/// to all shards, but each shard has a different name for that port.
pub(super) fn overlays(model: &JitsiModel, problems: &mut Problems) {
    let overlays = &model.sample.overlays;
    for overlay in overlays.all_pods.iter().chain(overlays.by_component.get(&Component::Prosody)) {
        let uses_port_name =
            model.sample.outside.is_some() && json!(overlay.patch).to_string().contains(r#""port":"xmpp-"#);
        problems.check(
            !uses_port_name,
            &overlay.path,
            "with 'outside', Prosody's XMPP port has a different name in each shard; use 'port: 5222'",
        );
    }
}

/// Sets the number of ports of a Jitsi's Service.
pub(super) fn ports(spec: &JitsiSpec, model: &mut JitsiModel, problems: &mut Problems) {
    let (Some(settings), Some(outside)) = (&spec.template.outside, &mut model.sample.outside) else { return };

    let max_shards = spec.autoscaling.as_ref().map_or(spec.shards, |autoscaling| autoscaling.max_shards).max(1);
    // Two ports per shard are enough, because each active shard can have one draining predecessor, and a new shard
    // takes the lowest free ordinal.
    let recommended = max_shards.saturating_mul(2).min(MAX_PORTS);
    let ports = settings.ports.unwrap_or(recommended).clamp(1, MAX_PORTS);

    if ports < max_shards.saturating_add(i32::from(model.graceful_upgrade)) {
        problems.warn(
            "spec.outside.ports",
            format!(
                "every shard needs a port, also one that replaces another in an upgrade; set this to {recommended}"
            ),
        );
    }

    outside.ports = ports.unsigned_abs();
}
