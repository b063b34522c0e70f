//! Validates a shard and lists its dependencies.

use std::time::Duration;

use controller_api::{JITSI_LABEL, JitsiShard, NetworkPolicySpec, ReconcileSettings, ShardTemplate, parse_time};
use k8s_openapi::{api::networking::v1::NetworkPolicyPeer, apimachinery::pkg::apis::meta::v1::LabelSelector};
use kube::ResourceExt;

use super::{account, overlay};
use crate::{
    build,
    checks::{
        defaults::Defaults,
        dependency::{self, Dependency, Existing},
        input::SpecInput,
        pod,
        problems::{Invalid, Problems},
        quoting, size, syntax, variables,
    },
    components,
    model::{NetworkModel, Owner, ShardModel},
    resources::wiring::unique_passwords,
};

/// Default maximum duration of a shard's drain.
const DEFAULT_DRAIN_DEADLINE: Duration = Duration::from_secs(4 * 3600);

/// Returns the Secrets and ConfigMaps that a shard refers to.
pub fn dependencies(template: &ShardTemplate) -> Vec<Dependency> {
    let enabled = || components::ALL.iter().filter(|component| component.is_enabled(template));
    let passwords = template.existing_secret.as_ref().map(|name| {
        let keys = unique_passwords(enabled().map(|component| component.descriptor()));
        dependency::secret("spec.existingSecret", name, &keys, dependency::UNSAFE_IN_SHELL)
    });

    passwords.into_iter().chain(enabled().flat_map(|component| component.dependencies(template))).collect()
}

/// Returns the desired state of a shard. `existing` lists the Secrets and ConfigMaps among its [`dependencies`] that
/// exist, with their keys. If `existing` is `None`, the dependencies are not checked.
///
/// # Errors
/// Returns all validation errors.
pub fn shard(shard: &JitsiShard, defaults: &Defaults, existing: Option<&Existing>) -> Result<ShardModel, Invalid> {
    let mut problems = Problems::default();
    let name = shard.name_any();
    problems.check(
        syntax::dns_label(&name, 44),
        "metadata.name",
        "must be at most 44 characters from a-z, 0-9 and '-', starting with a letter, such as 'meet-0'",
    );

    let owner = Owner::of(shard);
    let mut model = template(
        &SpecInput { spec: &shard.spec.template, groups: &shard.spec.groups, defaults, existing },
        ShardIdentity {
            name,
            namespace: shard.namespace().unwrap_or_else(|| "default".to_owned()),
            owner,
            jitsi: shard.labels().get(JITSI_LABEL).cloned(),
        },
        &mut problems,
    );

    // The spec of a Jitsi's shard is a little larger than the Jitsi's, which has been checked.
    if model.jitsi.is_none() {
        size::check(&shard.spec, &mut problems);
    }

    model.overlays.revisions.clone_from(&shard.spec.reference_revisions);
    model.drain = shard.spec.drain;
    model.retire = shard.spec.retire;
    (model.paused, model.graceful_upgrade, model.drain_deadline) =
        reconcile_settings(&shard.spec.reconcile, &mut problems);
    node_settings(&shard.spec.reconcile, &mut model, &mut problems);

    model.warnings = problems.finish()?;
    Ok(model)
}

/// Returns whether the resource is paused, whether upgrades are graceful, and the drain deadline.
pub(super) fn reconcile_settings(settings: &ReconcileSettings, problems: &mut Problems) -> (bool, bool, Duration) {
    let deadline =
        duration("spec.drainDeadline", settings.drain_deadline.as_deref(), problems).unwrap_or(DEFAULT_DRAIN_DEADLINE);
    (settings.paused || settings.suspend, !settings.disable_graceful_upgrade, deadline)
}

/// Validates `nodeDrainDeadline` and `disableDisruptionBudgets`, and stores them in `model`.
pub(super) fn node_settings(settings: &ReconcileSettings, model: &mut ShardModel, problems: &mut Problems) {
    model.node_drain_deadline = duration("spec.nodeDrainDeadline", settings.node_drain_deadline.as_deref(), problems);
    model.disable_disruption_budgets = settings.disable_disruption_budgets;
    if model.disable_disruption_budgets {
        problems.warn("spec.disableDisruptionBudgets", "draining a node interrupts its calls; remove it before that");
    }
}

fn duration(path: &str, text: Option<&str>, problems: &mut Problems) -> Option<Duration> {
    let duration = parse_time(text?);
    problems.check(duration.is_some(), path, "must be a duration from '1s' to '30d', such as '30m', '4h' or '1h30m'");
    duration
}

/// The name and owners of a shard.
pub(super) struct ShardIdentity {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) owner: Owner,
    pub(super) jitsi: Option<String>,
}

pub(super) fn template(input: &SpecInput<'_>, identity: ShardIdentity, problems: &mut Problems) -> ShardModel {
    let spec = input.spec;
    problems.check(
        syntax::host_name(&spec.domain),
        "spec.domain",
        "must be a lower-case host name, such as 'meet.example.org', without 'https://', port or path",
    );
    if let Some(region) = &spec.region {
        problems.check(
            syntax::label_value(region),
            "spec.region",
            "must be a valid label value, such as 'europe' or 'eu-west-1'",
        );
    }

    let timezone = spec.timezone.clone().unwrap_or_else(|| "UTC".to_owned());
    let is_valid_timezone =
        !timezone.is_empty() && timezone.chars().all(|c| c.is_ascii_alphanumeric() || "/_+-".contains(c));
    problems.check(is_valid_timezone, "spec.timezone", "must be a time zone, such as 'Europe/Paris'");

    variables::check(spec, problems);
    for (path, labels) in [("spec.monitorLabels", &spec.monitor_labels), ("spec.commonLabels", &spec.common_labels)] {
        pod::reject_reserved(path, labels, problems);
        for (key, value) in labels.iter().filter(|(key, value)| !syntax::label(key, value)) {
            problems.add(path, format!("'{key}: {value}' is not a valid label; use the form 'release: prometheus'"));
        }
    }

    pod::reject_reserved("spec.commonAnnotations", &spec.common_annotations, problems);
    for key in spec.common_annotations.keys().filter(|key| !syntax::label(&key.to_lowercase(), "")) {
        problems.add("spec.commonAnnotations", format!("'{key}' is not a valid key; use the form 'example.org/team'"));
    }

    for network in spec.trusted_proxies.iter().filter(|text| !syntax::network(text)) {
        problems.add(
            "spec.trustedProxies",
            format!("'{network}' is not an IP address or network; use the form '10.0.0.0/8'"),
        );
    }

    account::check(spec, &identity.namespace, input.defaults, problems);
    quoting::check(&spec.variables, problems);
    if let Some(existing) = input.existing {
        dependency::check(&dependencies(spec), existing, problems);
    }

    let mut model = ShardModel {
        secret: spec.existing_secret.as_ref().map_or_else(|| format!("{}-secrets", identity.name), ToString::to_string),
        owns_secret: spec.existing_secret.is_none(),
        cluster_domain: input.defaults.cluster_domain.clone(),
        domain: spec.domain.to_string(),
        region: spec.region.as_ref().map_or_else(|| "default".to_owned(), ToString::to_string),
        timezone,
        variables: spec.variables.clone(),
        trusted_proxies: if spec.trusted_proxies.is_empty() {
            private_networks()
        } else {
            spec.trusted_proxies.clone()
        },
        metrics: spec.metrics,
        common_labels: spec.common_labels.clone(),
        common_annotations: spec.common_annotations.clone(),
        monitor_labels: spec.monitor_labels.clone(),
        overlays: overlay::collect(spec, problems),
        network: network(spec.network_policy.as_ref(), input.defaults),
        graceful_upgrade: true,
        drain_deadline: DEFAULT_DRAIN_DEADLINE,
        name: identity.name,
        namespace: identity.namespace,
        owner: identity.owner,
        jitsi: identity.jitsi,
        ..ShardModel::default()
    };

    for component in components::ALL {
        component.validate_shard(input, &mut model, problems);
    }
    components::prosody::login::check(input, &model, problems);
    problems.warnings.extend(components::prosody::with_shard_module(&components::wire(&model)).err());
    build::check_shard_pods(&model, problems);

    model
}

fn private_networks() -> Vec<String> {
    ["127.0.0.1", "::1", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]
        .map(str::to_owned)
        .to_vec()
}

/// Returns the settings of the NetworkPolicies, which are enabled by default.
pub(super) fn network(spec: Option<&NetworkPolicySpec>, defaults: &Defaults) -> Option<NetworkModel> {
    let empty = NetworkPolicySpec::default();
    let spec = spec.unwrap_or(&empty);
    let home = defaults.namespace.as_deref().map(|name| selector(&[("kubernetes.io/metadata.name", name)]));

    spec.enabled.unwrap_or(true).then(|| NetworkModel {
        metrics_from: peers(
            &spec.metrics_from,
            Some(LabelSelector::default()),
            &[("app.kubernetes.io/name", "prometheus")],
        ),
        controller_from: peers(
            &spec.controller_from,
            home,
            &[("app.kubernetes.io/name", "roompin"), ("app.kubernetes.io/component", "controller")],
        ),
        web_from: spec.web_from.clone(),
    })
}

/// Returns the configured peers or, if there are none, the pods with `labels` in the selected namespaces. Without a
/// selector, that is the policy's own namespace.
fn peers(
    configured: &[NetworkPolicyPeer],
    namespace_selector: Option<LabelSelector>,
    labels: &[(&str, &str)],
) -> Vec<NetworkPolicyPeer> {
    if !configured.is_empty() {
        return configured.to_vec();
    }
    vec![NetworkPolicyPeer { namespace_selector, pod_selector: Some(selector(labels)), ip_block: None }]
}

fn selector(labels: &[(&str, &str)]) -> LabelSelector {
    let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    LabelSelector { match_labels: Some(labels), ..Default::default() }
}
