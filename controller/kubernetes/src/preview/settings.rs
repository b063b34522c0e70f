//! Finds the controller's flags in its Deployment: the one in the manifest, or else the one in the cluster.

use std::env;

use controller_objects::validate::Defaults;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Client, api::ListParams};
use serde_json::{Value, json};

use super::Manifest;
use crate::apply::{read, scoped};

const LABELS: [(&str, &str); 2] =
    [("app.kubernetes.io/name", "roompin"), ("app.kubernetes.io/component", "controller")];
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The controller that reconciles a Jitsi once the manifest has been applied.
pub(super) struct Controller {
    pub(super) defaults: Defaults,
    /// The flags that the manifest changes.
    pub(super) changes: Vec<String>,
    pub(super) notes: Vec<String>,
}

pub(super) fn is_controller(deployment: &Value) -> bool {
    LABELS.iter().all(|(key, value)| deployment["metadata"]["labels"][key] == *value)
}

pub(super) async fn find(client: &Client, manifest: &Manifest, namespace: &str) -> Controller {
    let running = running(client, namespace).await;
    let new = manifest.of_kind("Deployment").next();
    let deployment = new.or(running.as_ref());

    let mut changes = Vec::new();
    let mut setting = |name: &str| {
        let Some(deployment) = deployment else { return env::var(variable(name)).ok() };
        let value = flag(deployment, name);
        if running.as_ref().is_some_and(|running| flag(running, name) != value) {
            changes.push(format!("the controller's --{name}"));
        }
        value
    };

    let home = deployment.map_or(namespace, |deployment| manifest.namespace_of(deployment));
    let account = deployment.and_then(|one| one["spec"]["template"]["spec"]["serviceAccountName"].as_str());
    let (built_in, tag) = (Defaults::default(), setting("image-tag"));
    let defaults = Defaults {
        registry: setting("image-registry").unwrap_or(built_in.registry),
        is_tag_explicit: tag.is_some(),
        tag: tag.unwrap_or(built_in.tag),
        proxy_image: setting("proxy-image").unwrap_or(built_in.proxy_image),
        cluster_domain: setting("cluster-domain").unwrap_or(built_in.cluster_domain),
        service_account: account.map(|account| (home.to_owned(), account.to_owned())),
        namespace: Some(home.to_owned()),
        webhook: None,
        adoption: None,
    };

    let version = deployment.and_then(|one| one["metadata"]["labels"]["app.kubernetes.io/version"].as_str());
    let has_new_image =
        new.zip(running.as_ref()).is_some_and(|(new, old)| container(new)["image"] != container(old)["image"]);
    let note = match deployment {
        None => {
            Some("The controller's Deployment was not found, so it is assumed to run here with default flags.".into())
        }
        Some(deployment) if has_new_image || version.is_some_and(|version| version != VERSION) => {
            let image = container(deployment)["image"].as_str().unwrap_or_default();
            Some(format!(
                "This preview is of version {VERSION}. It holds only if {image} is the same program, because another \
                 one may also replace the shards."
            ))
        }
        Some(_) => None,
    };
    Controller { defaults, changes, notes: note.into_iter().collect() }
}

/// Returns the Deployment of the controller that manages a namespace, if this user can find it.
async fn running(client: &Client, namespace: &str) -> Option<Value> {
    let manages = |deployment: &Value| {
        let given = flag(deployment, "namespace");
        let own = given.as_deref().or(deployment["metadata"]["namespace"].as_str());
        own == Some(namespace) || arguments(deployment).any(|one| matches!(one, "-A" | "--all-namespaces"))
    };

    let params = ListParams::default().labels(&LABELS.map(|(key, value)| format!("{key}={value}")).join(","));
    for scope in [Some(namespace), Some(client.default_namespace()), None] {
        let list = read("list deployments", scoped::<Deployment>(client, scope).list(&params)).await;
        if let Some(found) = list.into_iter().flatten().map(|deployment| json!(deployment)).find(manages) {
            return Some(found);
        }
    }
    None
}

fn container(deployment: &Value) -> &Value {
    &deployment["spec"]["template"]["spec"]["containers"][0]
}

fn arguments(deployment: &Value) -> impl Iterator<Item = &str> {
    container(deployment)["args"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn variable(flag: &str) -> String {
    format!("ROOMPIN_{}", flag.to_uppercase().replace('-', "_"))
}

/// Returns the value of a flag or of its variable. A variable from a Secret or ConfigMap is taken from this process,
/// which has it if it runs in the controller's pod.
fn flag(deployment: &Value, name: &str) -> Option<String> {
    let mut words = arguments(deployment).flat_map(|argument| argument.splitn(2, '='));
    if words.any(|word| word.strip_prefix("--") == Some(name)) {
        return words.next().map(str::to_owned);
    }

    let (container, variable) = (container(deployment), variable(name));
    match container["env"].as_array().into_iter().flatten().rfind(|entry| entry["name"] == *variable) {
        Some(entry) if entry["valueFrom"].is_null() => entry["value"].as_str().map(str::to_owned),
        None if container["envFrom"].is_null() => None,
        _ => env::var(variable).ok(),
    }
}
