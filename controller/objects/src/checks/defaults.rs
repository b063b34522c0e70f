//! Settings of the controller itself, as opposed to those of a resource.

use std::collections::BTreeMap;

/// Settings of the controller that apply to all resources.
#[derive(Clone, Debug, PartialEq)]
pub struct Defaults {
    /// Registry and repository prefix of the Jitsi images.
    pub registry: String,
    /// Tag of the Jitsi images.
    pub tag: String,
    /// Whether the operator has chosen `tag`. Otherwise it applies only to new resources.
    pub is_tag_explicit: bool,
    /// Image whose entry point is roompin-proxy.
    pub proxy_image: String,
    /// DNS domain of the cluster.
    pub cluster_domain: String,
    /// Namespace in which the controller runs. If `None`, it is taken to run beside each resource.
    pub namespace: Option<String>,
    /// Namespace and name of the controller's own ServiceAccount, which no spec may use.
    pub service_account: Option<(String, String)>,
    /// The webhook URL for recorders and the key that authenticates them. If `None`, recorders are only polled.
    pub webhook: Option<crate::webhook::Webhook>,
    /// Settings for managing recorders of Deployments that the controller does not own.
    pub adoption: Option<Adoption>,
}

/// Settings for managing the recorders of external Deployments, as jibri-pod-controller does.
#[derive(Clone, Debug, PartialEq)]
pub struct Adoption {
    /// Label selector that matches both busy and idle recorder pods.
    pub selector: kube::core::Selector,
    /// Labels that are set on a busy pod, so that its ReplicaSet releases it.
    pub busy_labels: BTreeMap<String, String>,
    /// Port of the recorders' HTTP API.
    pub port: u16,
    /// Polling interval.
    pub interval: std::time::Duration,
    /// Whether webhooks are accepted on the basis of the caller's address alone.
    pub unauthenticated: bool,
}

impl Default for Defaults {
    fn default() -> Self {
        Self {
            registry: "ghcr.io/jitsi".to_owned(),
            tag: "stable-11509-1".to_owned(),
            is_tag_explicit: false,
            proxy_image: concat!("ghcr.io/roompin/roompin:", env!("CARGO_PKG_VERSION")).to_owned(),
            cluster_domain: "cluster.local".to_owned(),
            namespace: None,
            service_account: None,
            webhook: None,
            adoption: None,
        }
    }
}
