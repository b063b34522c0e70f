//! Validates `spec.proxy`, `spec.ingress` and `spec.gateway`.

use controller_api::{HostName, JitsiSpec, ProxySpec, parse_time};
use proxy_config::Shutdown;

use super::{
    common::to_yaml,
    config::{MAX_TRUSTED_PROXIES, config},
};
use crate::{
    checks::{
        defaults::Defaults,
        pod::{self, Source, requests},
        problems::Problems,
        syntax,
    },
    model::{EdgeModel, GatewayModel, IngressModel, JitsiModel, ProxyModel},
};

/// Sections of the proxy configuration that the controller generates and the spec must not set.
const GENERATED_SECTIONS: &[&str] = &["listen", "admin", "shards", "cluster", "snapshot"];

pub(super) fn edge(spec: &JitsiSpec, defaults: &Defaults, problems: &mut Problems) -> Option<EdgeModel> {
    let empty = ProxySpec::default();
    let settings = spec.proxy.as_ref().unwrap_or(&empty);
    let ingress = spec.ingress.as_ref().filter(|ingress| ingress.enabled);
    let gateway = spec.gateway.as_ref().filter(|gateway| gateway.enabled);

    if !settings.enabled.unwrap_or(true) {
        for (is_set, field) in [(ingress.is_some(), "ingress"), (gateway.is_some(), "gateway")] {
            problems.check(
                !is_set,
                &format!("spec.{field}"),
                "routes traffic to the proxies, but 'proxy.enabled' is false; enable the proxies or disable this",
            );
        }
        return None;
    }

    Some(EdgeModel {
        proxy: proxy(settings, spec, defaults, problems),
        ingress: ingress.map(|ingress| IngressModel {
            class: ingress.class_name.clone(),
            tls_secret: ingress.tls.then(|| {
                ingress
                    .tls_secret_name
                    .as_ref()
                    .map_or_else(|| format!("{}-tls", spec.template.domain), ToString::to_string)
            }),
            hosts: hosts(spec, &ingress.hosts, "spec.ingress.hosts", problems),
            annotations: ingress.annotations.clone(),
        }),
        gateway: gateway.map(|gateway| {
            problems.check(
                !gateway.parent_refs.is_empty(),
                "spec.gateway.parentRefs",
                "a route requires a Gateway; set 'parentRefs: [{name: NAME-OF-THE-GATEWAY}]'",
            );
            GatewayModel {
                parents: gateway.parent_refs.clone(),
                hosts: hosts(spec, &gateway.hosts, "spec.gateway.hosts", problems),
                annotations: gateway.annotations.clone(),
            }
        }),
    })
}

/// Returns the domain followed by the additional host names, without duplicates.
fn hosts(spec: &JitsiSpec, additional: &[HostName], path: &str, problems: &mut Problems) -> Vec<String> {
    let mut all = vec![spec.template.domain.to_string()];
    for host in additional {
        problems.check(syntax::host_name(host), path, "must be lower-case host names, such as 'www.example.org'");
        if !all.iter().any(|known| *known == **host) {
            all.push(host.to_string());
        }
    }
    all
}

fn proxy(settings: &ProxySpec, spec: &JitsiSpec, defaults: &Defaults, problems: &mut Problems) -> ProxyModel {
    let replicas = settings.replicas.unwrap_or(2);
    problems.check((1..=16).contains(&replicas), "spec.proxy.replicas", "must be a number from 1 to 16");

    let config = settings.config.clone().unwrap_or_default();
    for key in GENERATED_SECTIONS.iter().filter(|key| config.contains_key(**key)) {
        problems.add(format!("spec.proxy.config.{key}"), "the controller generates this section; remove it");
    }

    if spec.template.trusted_proxies.len() > MAX_TRUSTED_PROXIES {
        let advice = format!(
            "the proxies accept at most {} networks, so they use their default instead; merge networks",
            MAX_TRUSTED_PROXIES
        );
        problems.warn("spec.trustedProxies", advice);
    }

    let drain_window = match &settings.drain_window {
        None => Shutdown::default().drain_window,
        Some(text) => parse_time(text).filter(|time| time.as_secs() <= 3600).unwrap_or_else(|| {
            problems.add("spec.proxy.drainWindow", "must be a duration from '1s' to '1h', such as '20s'");
            Shutdown::default().drain_window
        }),
    };

    let service = settings.service.clone().unwrap_or_default();
    let service_type = service.kind.unwrap_or_else(|| "ClusterIP".to_owned());
    if service_type == "ClusterIP" {
        for (is_set, field) in [
            (service.node_port.is_some(), "nodePort"),
            (service.external_traffic_policy.is_some(), "externalTrafficPolicy"),
        ] {
            problems.check(
                !is_set,
                &format!("spec.proxy.service.{field}"),
                "requires 'type: NodePort' or 'type: LoadBalancer'; set one of them or remove this field",
            );
        }
    }

    let source = Source::proxy(&spec.template, defaults);
    ProxyModel {
        pod: pod::resolve("spec.proxy", &settings.pod, source, requests("100m", "128Mi"), problems),
        replicas,
        service_type,
        service_annotations: service.annotations,
        node_port: service.node_port,
        external_traffic_policy: service.external_traffic_policy,
        config,
        drain_window,
    }
}

/// Checks `proxy.config` with the proxy's own parser.
pub(super) fn custom_config(model: &JitsiModel, defaults: &Defaults, problems: &mut Problems) {
    let Some(proxy) = model.edge.as_ref().map(|edge| &edge.proxy).filter(|proxy| !proxy.config.is_empty()) else {
        return;
    };

    let check = |proxy: &ProxyModel| proxy_config::check_without_files(&to_yaml(&config(model, proxy, false)));
    let (errors, warnings) = check(proxy);

    // The files that the configuration refers to are not available here, so even the generated configuration has
    // findings. Collect those, so that only the findings caused by `proxy.config` are reported.
    let generated = <[_; 2]>::from(check(&ProxyModel { config: Default::default(), ..proxy.clone() })).concat();

    // Errors become warnings if the spec selects another release of the proxy, because that release may accept other
    // fields than this parser.
    let tag = |image: &str| image.split('@').next()?.rsplit_once(':').map(|(_, tag)| tag.to_owned());
    let is_our_release = tag(&proxy.pod.image) == tag(&defaults.proxy_image);

    for (findings, is_error) in [(errors, is_our_release), (warnings, false)] {
        for finding in findings {
            let is_in_generated =
                generated.iter().any(|one| (&one.field, &one.message) == (&finding.field, &finding.message));
            if !is_in_generated {
                let path = format!("spec.proxy.config.{}", finding.field);
                if is_error { problems.add(path, finding.message) } else { problems.warn(path, finding.message) }
            }
        }
    }
}
