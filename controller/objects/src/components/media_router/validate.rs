//! Validates `spec.media` and the bridge settings that media routers depend on.

use controller_api::{ExposureType, ShardTemplate, StrategyType};

use crate::{
    checks::{
        defaults::Defaults,
        input::{DEFAULT_SHUTDOWN_TIMEOUT, duration},
        pod::{self, Source, requests},
        problems::Problems,
    },
    components::JAVA_OPTIONS,
    model::MediaModel,
};

pub(super) fn settings(
    spec: &ShardTemplate,
    has_jitsi: bool,
    defaults: &Defaults,
    problems: &mut Problems,
) -> MediaModel {
    let media = spec.media.clone().unwrap_or_default();
    if spec.jvb.as_ref().is_some_and(|jvb| jvb.exposure == Some(ExposureType::Router)) {
        check_bridges(spec, has_jitsi, "spec.jvb.exposure", "use 'loadBalancer' here", problems);
    } else if spec.turn_server().is_some() {
        check_bridges(spec, has_jitsi, "spec.turn.server", "use an external TURN server", problems);
        // Routers that serve only TURN clients have no public UDP port, so reject the fields that configure it.
        for (is_set, path) in [
            (media.port.is_some(), "spec.media.port"),
            (media.service.is_some(), "spec.media.service"),
            (media.failover.is_some(), "spec.media.failover"),
        ] {
            problems.check(!is_set, path, "requires 'jvb.exposure: router'; set that or remove this field");
        }
    } else {
        problems.check(
            spec.media.is_none(),
            "spec.media",
            "requires 'jvb.exposure: router' or 'turn.server'; set one of them or remove this field",
        );
    }

    let service = media.service.unwrap_or_default();
    let node_port = service.kind.as_deref() == Some("NodePort");
    let port = media.port.unwrap_or(if node_port { 30_000 } else { 10_000 });
    if node_port && !(30_000..=32_767).contains(&port) {
        problems.warn("spec.media.port", "most clusters accept only node ports from 30000 to 32767");
    }
    problems.check(
        !node_port || service.balancer.load_balancer_class.is_none(),
        "spec.media.service.loadBalancerClass",
        "requires 'type: LoadBalancer'; set that or remove this field",
    );

    MediaModel {
        pod: pod::resolve("spec.media", &media.pod, Source::proxy(spec, defaults), requests("100m", "128Mi"), problems),
        replicas: media.replicas.unwrap_or(2),
        port,
        node_port,
        balancer: service.balancer,
        failover: media.failover.unwrap_or_default(),
        drain: duration(media.drain.as_ref(), "spec.media.drain", DEFAULT_SHUTDOWN_TIMEOUT, problems),
    }
}

/// Checks that the bridges can run behind routers. `path` is the field that enables the routers. A standalone shard
/// cannot have routers, and `alternative` is what the error message suggests instead.
fn check_bridges(spec: &ShardTemplate, has_jitsi: bool, path: &str, alternative: &str, problems: &mut Problems) {
    problems.check(
        has_jitsi,
        path,
        &format!("media routers require a Jitsi; create one with 'shards: 1', or {alternative}"),
    );

    let jvb = spec.jvb.as_ref();
    problems.check(
        jvb.and_then(|jvb| jvb.strategy.as_ref()?.kind) != Some(StrategyType::Daemonset),
        path,
        "media routers need a separate label for each bridge, which a DaemonSet cannot provide; set 'type: static' or \
         'type: autoscaled' in 'strategy'",
    );

    let in_env = jvb.is_some_and(|jvb| jvb.pod.env.iter().any(|variable| variable.name == JAVA_OPTIONS));
    for (is_set, path) in [(in_env, "spec.jvb.env"), (spec.variables.contains_key(JAVA_OPTIONS), "spec.variables")] {
        problems.check(
            !is_set,
            path,
            &format!(
                "{JAVA_OPTIONS} is set by the controller for bridges behind media routers; use JAVA_TOOL_OPTIONS \
                 instead"
            ),
        );
    }
}
