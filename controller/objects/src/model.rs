//! The desired state: a validated spec with all defaults applied.

mod bridges;
mod component;
mod outside;
mod overlay;
mod pod;
mod recorders;
mod services;
mod turn;
mod visitors;

use std::{collections::BTreeMap, fmt, time::Duration};

use controller_api::{
    ExposureType, GROUP, GatewayParent, JITSI_LABEL, JitsiShardSpec, LdapSpec, MaxSurge, ReconcileSettings,
    SHARD_LABEL, ShardTemplate, TimeText, VERSION, write_time,
};
use controller_plan::demand::Autoscaling;
use k8s_openapi::{
    api::{core::v1::SecretKeySelector, networking::v1::NetworkPolicyPeer},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{Resource, ResourceExt};

pub(crate) use self::overlay::Overlay;
pub use self::{bridges::Strategy, component::Component, recorders::RecordersModel, visitors::VisitorsModel};
pub(crate) use self::{
    bridges::{BridgesModel, MediaModel},
    outside::OutsideModel,
    overlay::Overlays,
    pod::PodModel,
    recorders::{BucketModel, JigasiModel},
    services::{EtherpadModel, ServicesModel, SubtitlesModel, SubtitlesServerModel},
    turn::TurnServerModel,
};

/// A validation error or warning.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// Path of the field: `spec.jvb.strategy.maxReplicas`.
    pub path: String,
    /// Description of the problem and how to fix it.
    pub advice: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path, self.advice)
    }
}

/// The resource that owns the built objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// Kind of the resource: `Jitsi` or `JitsiShard`.
    pub kind: String,
    /// Name of the resource.
    pub name: String,
    /// UID of the resource.
    pub uid: String,
}

impl Owner {
    pub fn of<K: Resource<DynamicType = ()>>(resource: &K) -> Self {
        Self { kind: K::kind(&()).into_owned(), name: resource.name_any(), uid: resource.uid().unwrap_or_default() }
    }

    /// Returns the reference for an object that this resource controls.
    pub fn reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: format!("{GROUP}/{VERSION}"),
            kind: self.kind.clone(),
            name: self.name.clone(),
            uid: self.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }

    /// Returns an owner reference without the `controller` flag. Kubernetes deletes an object that has it together with
    /// this resource, but the controller does not prune the object when it is no longer desired.
    pub fn weak_reference(&self) -> OwnerReference {
        OwnerReference { controller: None, block_owner_deletion: None, ..self.reference() }
    }

    /// Returns the key of the label that holds this resource's name on the objects that it owns.
    pub fn label(&self) -> &'static str {
        if self.kind == "Jitsi" { JITSI_LABEL } else { SHARD_LABEL }
    }
}

/// A file from a ConfigMap that is mounted into the web server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebFile {
    /// Name of the volume.
    pub volume: &'static str,
    /// Name of the ConfigMap.
    pub config_map: String,
    /// Key of the file in the ConfigMap.
    pub key: &'static str,
    /// Mount path in the container.
    pub path: &'static str,
}

/// Desired state of the web servers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WebModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Number of pods.
    pub replicas: i32,
    /// Whether an autoscaler owns the number of pods, so that `replicas` is only the initial number.
    pub external_scaling: bool,
    /// Custom files to mount.
    pub files: Vec<WebFile>,
}

/// Settings of the NetworkPolicies.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NetworkModel {
    /// Peers that may read metrics.
    pub metrics_from: Vec<NetworkPolicyPeer>,
    /// Peers that match the controller's pods.
    pub controller_from: Vec<NetworkPolicyPeer>,
    /// Further peers that may connect to the web servers.
    pub web_from: Vec<NetworkPolicyPeer>,
}

/// Desired state of one shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShardModel {
    /// Name of the shard, which is the prefix of its objects' names.
    pub name: String,
    /// Namespace of the shard.
    pub namespace: String,
    /// The JitsiShard resource.
    pub owner: Owner,
    /// Name of the Jitsi that the shard belongs to, or `None` for a standalone shard.
    pub jitsi: Option<String>,
    /// DNS domain of the cluster.
    pub cluster_domain: String,
    /// Public host name.
    pub domain: String,
    /// Region, or `default` if the spec names none.
    pub region: String,
    /// Time zone.
    pub timezone: String,
    /// Custom environment variables, passed to all components that read them.
    pub variables: BTreeMap<String, String>,
    /// Name of the Secret with the XMPP passwords.
    pub secret: String,
    /// Whether the controller generates the Secret with the XMPP passwords.
    pub owns_secret: bool,
    /// The TURN server: variable prefix (`TURN` or `TURNS`), host and port.
    pub turn: Option<(&'static str, String, i32)>,
    /// The shared secret of the TURN server.
    pub turn_secret: Option<SecretKeySelector>,
    /// The TURN server that the controller runs, if enabled.
    pub turn_server: Option<TurnServerModel>,
    /// Environment variables that configure authentication.
    pub admission: BTreeMap<String, String>,
    /// Name of the Secret with the user accounts.
    pub accounts: Option<String>,
    /// The directory against which users are authenticated.
    pub ldap: Option<Box<LdapSpec>>,
    /// The shared key that verifies tokens.
    pub jwt_secret: Option<SecretKeySelector>,
    /// Networks whose `X-Forwarded-For` header the web server and Prosody trust.
    pub trusted_proxies: Vec<String>,
    /// Bridges.
    pub bridges: BridgesModel,
    /// Media routers. They exist only with `exposure: router` or `turn.server`.
    pub media: MediaModel,
    /// Recorders, if enabled.
    pub recorders: Option<RecordersModel>,
    /// Jibri instances that dial out by SIP, if enabled.
    pub sip_recorders: Option<RecordersModel>,
    /// Jigasi, if enabled.
    pub gateways: Option<JigasiModel>,
    /// Web servers.
    pub web: WebModel,
    /// Pod settings of Prosody.
    pub prosody: PodModel,
    /// Name of a ConfigMap with a custom `jitsi-meet.cfg.lua`.
    pub prosody_config: Option<String>,
    /// Pod settings of Jicofo.
    pub jicofo: PodModel,
    /// Visitor nodes, if enabled.
    pub visitors: Option<VisitorsModel>,
    /// Subtitles, if enabled.
    pub subtitles: Option<SubtitlesModel>,
    /// Access to Prosody from outside the cluster, if enabled.
    pub outside: Option<OutsideModel>,
    /// Whether metrics and PodMonitors are enabled.
    pub metrics: bool,
    /// Custom labels of the PodMonitors.
    pub monitor_labels: BTreeMap<String, String>,
    /// Labels of all objects except pods.
    pub common_labels: BTreeMap<String, String>,
    /// Annotations of all objects except pods.
    pub common_annotations: BTreeMap<String, String>,
    /// Maximum time that a shard, bridge or Jigasi instance may drain while its node is being removed.
    pub node_drain_deadline: Option<Duration>,
    /// Whether the PodDisruptionBudgets are omitted.
    pub disable_disruption_budgets: bool,
    /// Overlays for the pods of the shard.
    pub overlays: Overlays,
    /// Settings of the NetworkPolicies, or `None` if they are disabled.
    pub network: Option<NetworkModel>,
    /// Copy of `spec.drain`: the shard accepts no new conferences. The controller does not read this field.
    pub drain: bool,
    /// Copy of `spec.retire`: the shard is removed before others. The controller does not read this field.
    pub retire: bool,
    /// Whether reconciliation of the shard is paused. The controller does not read this field.
    pub paused: bool,
    /// Whether restarts of Prosody and Jicofo wait until the shard has no conferences.
    pub graceful_upgrade: bool,
    /// Maximum duration of a drain.
    pub drain_deadline: Duration,
    /// Settings that are accepted but have no effect, or probably not the intended one.
    pub warnings: Vec<Problem>,
}

impl ShardModel {
    /// Returns the fully qualified name of a Service, because the resolvers of Prosody and nginx ignore search domains.
    pub(crate) fn service_host(&self, service: &str) -> String {
        format!("{service}.{}.svc.{}", self.namespace, self.cluster_domain)
    }

    /// Returns the pods without which the shard hosts no meeting.
    pub fn essential_pods(&self) -> [&PodModel; 4] {
        [&self.web.pod, &self.prosody, &self.jicofo, &self.bridges.pod]
    }

    /// Returns whether the bridges receive media through routers, from all participants or only from TURN clients.
    pub(crate) fn uses_routers(&self) -> bool {
        self.bridges.exposure == ExposureType::Router || self.turn_server.is_some()
    }
}

/// Desired state of the proxies.
#[derive(Clone, Debug, PartialEq)]
pub struct ProxyModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Number of pods.
    pub replicas: i32,
    /// Type of the Service.
    pub service_type: String,
    /// Annotations of the Service.
    pub service_annotations: BTreeMap<String, String>,
    /// Node port of the Service.
    pub node_port: Option<i32>,
    /// External traffic policy of the Service.
    pub external_traffic_policy: Option<String>,
    /// Custom configuration, merged over the generated one.
    pub config: serde_json::Map<String, serde_json::Value>,
    /// Time over which a terminating proxy closes its tunnels.
    pub drain_window: Duration,
}

/// Desired state of the Ingress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IngressModel {
    /// Name of the ingress class.
    pub class: Option<String>,
    /// Name of the Secret with the TLS certificate.
    pub tls_secret: Option<String>,
    /// Host names.
    pub hosts: Vec<String>,
    /// Custom annotations.
    pub annotations: BTreeMap<String, String>,
}

/// Desired state of the HTTPRoute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayModel {
    /// The Gateways that the route attaches to.
    pub parents: Vec<GatewayParent>,
    /// Host names.
    pub hosts: Vec<String>,
    /// Custom annotations.
    pub annotations: BTreeMap<String, String>,
}

/// The proxies and the routes that lead to them.
#[derive(Clone, Debug, PartialEq)]
pub struct EdgeModel {
    /// Proxies.
    pub proxy: ProxyModel,
    /// The Ingress, if enabled.
    pub ingress: Option<IngressModel>,
    /// The HTTPRoute, if enabled.
    pub gateway: Option<GatewayModel>,
}

/// Desired state of a Jitsi.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JitsiModel {
    /// Name of the Jitsi.
    pub name: String,
    /// Namespace of the Jitsi.
    pub namespace: String,
    /// The Jitsi resource.
    pub owner: Owner,
    /// Public host name.
    pub domain: String,
    /// Number of shards, unless `autoscaling` is set.
    pub shards: usize,
    /// Settings for scaling the number of shards with load.
    pub autoscaling: Option<Autoscaling>,
    /// Regions that are assigned to shards in round-robin order. There is at least one entry, which is `None` if the
    /// spec names no region.
    pub regions: Vec<Option<String>>,
    /// The spec of each shard.
    pub template: ShardTemplate,
    /// Whether reconciliation is paused.
    pub paused: bool,
    /// Whether shards are replaced instead of being restarted.
    pub graceful_upgrade: bool,
    /// Maximum number of additional shards during a rollout.
    pub max_surge: MaxSurge,
    /// Maximum duration of a shard's drain.
    pub drain_deadline: Duration,
    /// The proxies and their routes, or `None` if the user runs their own proxies.
    pub edge: Option<EdgeModel>,
    /// The services that all shards share.
    pub services: ServicesModel,
    /// Whether metrics and PodMonitors are enabled.
    pub metrics: bool,
    /// Settings of the NetworkPolicies, or `None` if they are disabled.
    pub network: Option<NetworkModel>,
    /// Overlays for the pods that exist once per Jitsi.
    pub overlays: Overlays,
    /// The model of a representative shard, built from `template`.
    pub sample: Box<ShardModel>,
    /// Settings that are accepted but have no effect, or probably not the intended one.
    pub warnings: Vec<Problem>,
}

impl JitsiModel {
    /// Returns the name of the shard with this ordinal.
    pub fn shard_name(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.name)
    }

    /// Returns the region for the shard at index `position`. The regions are assigned in round-robin order.
    pub fn region(&self, position: usize) -> Option<&str> {
        self.regions.get(position % self.regions.len().max(1)).and_then(Option::as_deref)
    }

    /// Returns the desired spec of a JitsiShard in this region, with `drain` and `retire` unset. A shard is paused
    /// whenever its Jitsi is.
    pub fn shard_spec(&self, region: Option<&str>) -> JitsiShardSpec {
        let mut template = self.template.clone();
        template.region = region.map(Into::into);
        JitsiShardSpec {
            template,
            drain: false,
            standby: false,
            retire: false,
            groups: Vec::new(),
            reference_revisions: self.overlays.revisions.clone(),
            reconcile: ReconcileSettings {
                paused: self.paused,
                suspend: false,
                disable_graceful_upgrade: !self.graceful_upgrade,
                drain_deadline: Some(TimeText(write_time(self.drain_deadline))),
                node_drain_deadline: self.sample.node_drain_deadline.map(|time| TimeText(write_time(time))),
                disable_disruption_budgets: self.sample.disable_disruption_budgets,
            },
        }
    }
}
