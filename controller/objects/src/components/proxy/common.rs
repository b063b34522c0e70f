//! Parts that proxies and media routers have in common, since both run roompin-proxy.

use k8s_openapi::api::{
    core::v1::{ConfigMap, ConfigMapVolumeSource, SecretVolumeSource, ServiceAccount, Volume, VolumeMount},
    rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject},
};
use serde_json::Value;

use crate::{
    model::{Component, JitsiModel},
    resources::{
        labels::{jitsi_meta, jitsi_pods, name, of_jitsi},
        object::{Object, checksum},
        overlay,
        pod::{self, Parts},
        wiring::{Client, Listener},
    },
};

pub(super) const CONFIG_FILE: &str = "/etc/roompin/config/roompin.yaml";
pub(crate) const ADMIN_PORT: i32 = 9090;
/// User ID of the roompin-proxy image.
const USER: i64 = 65_532;

/// Returns the listener of the admin API, which also serves metrics.
pub(crate) fn admin_listener() -> Listener {
    Listener::tcp(ADMIN_PORT, &[Client::Controller, Client::Prometheus]).with_metrics("admin")
}

fn config_name(model: &JitsiModel, component: Component) -> String {
    format!("{}-config", name(&model.name, component))
}

/// Formats the configuration as YAML for readability. JSON, which is also valid YAML, is the fallback.
pub(super) fn to_yaml(config: &Value) -> String {
    serde_saphyr::to_string(config).unwrap_or_else(|_| config.to_string())
}

pub(crate) fn config_map(model: &JitsiModel, component: Component, config: &Value) -> Object {
    ConfigMap {
        metadata: jitsi_meta(model, config_name(model, component), component.as_str()),
        data: Some([("roompin.yaml".to_owned(), to_yaml(config))].into()),
        ..Default::default()
    }
    .into()
}

/// Returns a ServiceAccount, Role and RoleBinding that allow only reading the `watched` resources, given by API group
/// and name, in the Jitsi's namespace. The Role is also bound to the account that the spec gives the `workload`.
pub(crate) fn access(
    model: &JitsiModel,
    component: Component,
    workload: &Object,
    watched: &[(&str, &str)],
) -> Vec<Object> {
    let account_name = || name(&model.name, component);
    let template = workload.pod_template().map(|template| overlay::apply(&model.overlays, component, template.clone()));
    let used = template.and_then(|template| template.spec?.service_account_name);
    // The generated account stays bound, because the old pods use it during a rollout.
    let accounts = [account_name()].into_iter().chain(used.filter(|used| !used.is_empty() && *used != account_name()));
    let subject = |name| Subject {
        kind: "ServiceAccount".to_owned(),
        name,
        namespace: Some(model.namespace.clone()),
        api_group: None,
    };

    let meta = || jitsi_meta(model, account_name(), component.as_str());
    let strings = |list: &[&str]| Some(list.iter().map(|item| (*item).to_owned()).collect::<Vec<_>>());
    let rule = |&(group, resource): &(&str, &str)| PolicyRule {
        api_groups: strings(&[group]),
        resources: strings(&[resource]),
        verbs: vec!["get".to_owned(), "list".to_owned(), "watch".to_owned()],
        ..Default::default()
    };

    vec![
        ServiceAccount { metadata: meta(), automount_service_account_token: Some(false), ..Default::default() }.into(),
        Role { metadata: meta(), rules: Some(watched.iter().map(rule).collect()) }.into(),
        RoleBinding {
            metadata: meta(),
            role_ref: RoleRef {
                api_group: "rbac.authorization.k8s.io".to_owned(),
                kind: "Role".to_owned(),
                name: account_name(),
            },
            subjects: Some(accounts.map(subject).collect()),
        }
        .into(),
    ]
}

/// Returns a volume for a Secret, with files that only their owner and group can read.
pub(crate) fn secret_volume(volume: &str, secret: String) -> Volume {
    let source = SecretVolumeSource { secret_name: Some(secret), default_mode: Some(0o440), ..Default::default() };
    Volume { name: volume.to_owned(), secret: Some(source), ..Default::default() }
}

/// Returns the settings that every pod of roompin-proxy has, whether it serves browsers or routes media.
pub(crate) fn parts(
    model: &JitsiModel,
    component: Component,
    config: &Value,
    secrets: Vec<(Volume, Vec<VolumeMount>)>,
) -> Parts {
    let settings = Volume {
        name: "settings".to_owned(),
        config_map: Some(ConfigMapVolumeSource { name: config_name(model, component), ..Default::default() }),
        ..Default::default()
    };
    let settings = (settings, vec![pod::mount("settings", "/etc/roompin/config")]);

    // This volume survives a process crash but is lost when the pod is deleted. That is sufficient, because other
    // replicas also have the pins, and media flows cannot outlive the pod's IP address.
    let data = pod::empty_dir("data", "/var/lib/roompin", Some("1Gi"), false);

    Parts {
        container: component.as_str(),
        labels: of_jitsi(model, component.as_str()),
        annotations: [("apps.jit.si/config-checksum".to_owned(), checksum(config))].into(),
        volumes: [settings].into_iter().chain(secrets).chain([data]).collect(),
        readiness: Some(pod::http_get("admin", "/readyz", pod::READINESS)),
        liveness: Some(pod::http_get("admin", "/healthz", pod::LIVENESS)),
        affinity: pod::prefer_away_from(jitsi_pods(model, component)),
        args: Some(["run", "--config", CONFIG_FILE].map(str::to_owned).to_vec()),
        token: true,
        service_account: Some(name(&model.name, component)),
        user: USER,
        ..Default::default()
    }
}
