//! Validates `spec.jvb`.

use controller_api::{BridgeSpec, ExposureType, GroupKind, JitsiSpec};

use super::heap;
use crate::{
    checks::{
        input::{DEFAULT_SHUTDOWN_TIMEOUT, SpecInput, duration},
        problems::Problems,
        scaling, strategy, syntax,
    },
    model::{BridgesModel, JitsiModel, Strategy},
};

/// The Jitsi project's STUN server, which is also the default of jitsi-kubernetes-operator.
const DEFAULT_STUN_SERVER: &str = "meet-jit-si-turnrelay.jitsi.net:443";

pub(super) fn settings(input: &SpecInput<'_>, problems: &mut Problems) -> BridgesModel {
    let empty = BridgeSpec::default();
    let jvb = input.spec.jvb.as_ref().unwrap_or(&empty);
    let strategy = strategy::resolve("spec.jvb", jvb.strategy.as_ref(), problems);

    let ports = jvb.ports.clone().unwrap_or_default();
    if ports.tcp.is_some() {
        problems.warn(
            "spec.jvb.ports.tcp",
            "has no effect: bridges have no TCP port for media; use 'turn' with 'tls: true'",
        );
    }
    let port = ports.udp.unwrap_or(10_000);
    problems.check((1..=65_535).contains(&port), "spec.jvb.ports.udp", "must be a port from 1 to 65535");

    for address in jvb.advertise_ips.iter().filter(|text| !syntax::advertised(text)) {
        problems.add(
            "spec.jvb.advertiseIPs",
            format!("'{address}' is not an IP address; use the form '203.0.113.7' or '203.0.113.7#10000'"),
        );
    }

    let timeout = duration(
        jvb.graceful_shutdown_timeout.as_ref(),
        "spec.jvb.gracefulShutdownTimeout",
        DEFAULT_SHUTDOWN_TIMEOUT,
        problems,
    );
    let group = strategy::group("spec.jvb", GroupKind::Jvb, strategy, jvb.scaling.as_ref(), input.groups, problems);
    problems.check(
        ports.per_node.is_none_or(|number| (1..=100).contains(&number) && port + number <= 65_536),
        "spec.jvb.ports.perNode",
        "must be a number from 1 to 100, and 'udp' + 'perNode' must not exceed 65536",
    );

    let exposure = jvb.exposure.unwrap_or_default();
    let balanced = exposure == ExposureType::LoadBalancer;
    problems.check(
        jvb.service.is_none() || balanced,
        "spec.jvb.service",
        "requires 'exposure: loadBalancer'; set that or remove this field",
    );
    problems.check(
        !balanced || !matches!(strategy, Strategy::Daemonset),
        "spec.jvb.exposure",
        "a load balancer needs a separate port for each bridge, which a DaemonSet cannot provide; set 'type: static' \
         or 'type: autoscaled' in 'strategy'",
    );

    problems.check(
        !jvb.shared || input.spec.existing_secret.is_some(),
        "spec.jvb.shared",
        "a shared bridge uses the same password for all shards, but generated passwords differ per shard; set \
         'existingSecret'",
    );
    for server in jvb.stun_servers.iter().flatten().filter(|server| server.contains(['"', '\\', '\n', '\r'])) {
        problems.add(
            "spec.jvb.stunServers",
            format!("{server:?} is not a valid server address; use the form 'stun.example.org:3478'"),
        );
    }

    let service = jvb.service.clone().unwrap_or_default();
    let (resources, heap) = heap::heap(&jvb.pod, &input.spec.variables, problems);
    BridgesModel {
        per_node: ports.per_node,
        service_annotations: service.annotations,
        load_balancer_class: service.load_balancer_class,
        heap,
        step: scaling::bridge_step(jvb, &group, problems),
        group,
        move_endpoints: jvb.move_endpoints.unwrap_or_default(),
        shared: jvb.shared,
        pod: input.official_pod("jvb", "spec.jvb", Some(&jvb.pod), resources, problems),
        strategy,
        port,
        exposure,
        stun: jvb.stun_servers.clone().unwrap_or_else(|| {
            // Behind a load balancer or router, STUN would discover the cluster's egress address, which clients cannot
            // use.
            let direct = !balanced && exposure != ExposureType::Router;
            if jvb.advertise_ips.is_empty() && direct { vec![DEFAULT_STUN_SERVER.to_owned()] } else { Vec::new() }
        }),
        advertise: jvb.advertise_ips.clone(),
        deadline: timeout,
    }
}

/// Warns about bridge settings that conflict with the number of shards.
pub(super) fn across_shards(spec: &JitsiSpec, model: &JitsiModel, problems: &mut Problems) {
    let bridges = &model.sample.bridges;

    let one_per_shard_and_node = bridges.strategy == Strategy::Daemonset && bridges.exposure == ExposureType::HostPort;
    if spec.autoscaling.is_some() && bridges.shared {
        problems.warn(
            "spec.jvb.shared",
            "all shared bridges are replaced whenever 'autoscaling' adds a shard; remove this field",
        );
    }

    let max_shards = spec.autoscaling.as_ref().map_or(spec.shards, |autoscaling| autoscaling.max_shards);
    // One additional shard exists while a shard is being replaced.
    let concurrent_shards = max_shards.saturating_add(i32::from(model.graceful_upgrade));
    if one_per_shard_and_node && bridges.per_node.unwrap_or(1) < concurrent_shards {
        let advice = "with 'type: daemonset' every node runs a bridge of each shard, and each needs its own port; \
                      set this to the number of shards, plus one for a replacement shard";
        problems.warn("spec.jvb.ports.perNode", advice);
    }
}
