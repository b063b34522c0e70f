//! The shard template, which the specs of `Jitsi` and `JitsiShard` both embed.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::LocalObjectReference;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{
    AccountsSpec, BridgeSpec, JicofoSpec, JigasiSpec, JwtSpec, LdapSpec, MediaSpec, NetworkPolicySpec, OutsideSpec,
    PodOverlay, ProsodySpec, RecorderSpec, SubtitlesSpec, TurnServerSpec, TurnSpec, VisitorsSpec, WebSpec,
    pod_template::only_built_in_containers,
    schema,
    schema::{HostName, ObjectName, RegionName},
};

/// Components and settings of a shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShardTemplate {
    /// Public host name of the deployment, such as `meet.example.org`. It is also the XMPP domain, unless `variables`
    /// sets `XMPP_DOMAIN`.
    pub domain: HostName,

    /// Region of the shards and their bridges. In a Jitsi resource, `shardRegions` takes precedence over this field.
    /// Defaults to `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<RegionName>,

    /// Time zone of the containers, such as `Europe/Paris`. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub timezone: Option<String>,

    /// Registry, tag and pull policy for Jitsi components that do not set their own image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageSpec>,

    /// Secrets for pulling images from private registries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<LocalObjectReference>>")]
    pub image_pull_secrets: Vec<LocalObjectReference>,

    /// Environment variables for the docker-jitsi-meet images. Each variable is passed to the components that read it,
    /// and overrides the value that the controller generates, except for values from Secrets, such as the XMPP
    /// passwords. Values are not escaped. See "Special characters" in docs/reference/controller.md.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub variables: BTreeMap<String, String>,

    /// TURN server that Prosody advertises to clients: an external server, or one that the controller runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<TurnSpec>,

    /// Settings for authentication with JSON Web Tokens (JWT).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<JwtSpec>,

    /// Settings for authentication with a user name and password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accounts: Option<AccountsSpec>,

    /// Settings for authentication against an LDAP directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ldap: Option<Box<LdapSpec>>,

    /// Name of an existing Secret that contains the XMPP passwords. The Secret must have the keys
    /// `JICOFO_AUTH_PASSWORD` and `JVB_AUTH_PASSWORD`. Recorders also need `JIBRI_XMPP_PASSWORD` and
    /// `JIBRI_RECORDER_PASSWORD`, and Jigasi needs `JIGASI_XMPP_PASSWORD`. With `turn.server`, the Secret also needs
    /// `TURN_CREDENTIALS`. Use only letters and digits in the passwords, because the Jitsi images cannot handle spaces,
    /// quotes, `$` or backslashes. If unset, the controller generates passwords for each shard and never changes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub existing_secret: Option<ObjectName>,

    /// Trusted networks, in CIDR notation. For requests from these networks, the proxies, nginx and Prosody read the
    /// client address from the `X-Forwarded-For` header, so that limits apply per client. Set this field if your users
    /// have private addresses, or if your ingress has a public address. Your list replaces the default, so it must
    /// include the pod network and every ingress controller or load balancer. To use a different list for the proxies
    /// only, set `front.trusted_proxies` in `proxy.config`. Defaults to the loopback addresses, `10.0.0.0/8`,
    /// `172.16.0.0/12`, `192.168.0.0/16`, `100.64.0.0/10` and `fc00::/7`, with which a claimed address passes no
    /// `allow` rule of the proxies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusted_proxies: Vec<String>,

    /// Settings for each shard's bridges (JVB). By default, each bridge requests 500m CPU and 2Gi memory. Setting
    /// `resources` replaces both requests. The JVM heap size is derived from the memory settings in `resources`, unless
    /// you set the `VIDEOBRIDGE_MAX_MEMORY` variable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jvb: Option<BridgeSpec>,

    /// Settings for the media routers used by `jvb.exposure: router` and `turn.server`. All shards of a Jitsi share the
    /// routers. By default, each router requests 100m CPU and 128Mi memory. See docs/media.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media: Option<MediaSpec>,

    /// Settings for each shard's recorders (Jibri). By default, each recorder requests 1 CPU, 2Gi memory and 4Gi
    /// ephemeral storage. Setting `resources` replaces both the CPU and the memory request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jibri: Option<RecorderSpec>,

    /// Settings for the recorders that dial out over SIP. The defaults are the same as for `jibri`, but without the
    /// storage request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sip_jibri: Option<RecorderSpec>,

    /// Settings for each shard's SIP telephony gateway (Jigasi). By default, each pod requests 500m CPU and 1Gi memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jigasi: Option<JigasiSpec>,

    /// Settings for each shard's web server (nginx). By default, each pod requests 50m CPU and 64Mi memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<WebSpec>,

    /// Settings for each shard's XMPP server (Prosody). By default, Prosody requests 100m CPU and 256Mi memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prosody: Option<ProsodySpec>,

    /// Settings for each shard's conference focus (Jicofo). By default, Jicofo requests 100m CPU and 512Mi memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jicofo: Option<JicofoSpec>,

    /// Adds Prosody servers for visitors, who watch and chat in very large conferences. See
    /// docs/reference/visitors.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visitors: Option<VisitorsSpec>,

    /// Settings for live subtitles. See docs/reference/services.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subtitles: Option<Box<SubtitlesSpec>>,

    /// Allows bridges, recorders and gateways outside the cluster to connect to every shard's Prosody. Requires
    /// `existingSecret`. See docs/reference/machines.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<Box<OutsideSpec>>,

    /// Overlay that is merged into the template of every pod, before the `podTemplate` of the pod's component. See
    /// docs/reference/pod-template.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = only_built_in_containers())]
    pub pod_template: Option<PodOverlay>,

    /// Labels for all generated objects except pods. Changing them restarts nothing. For pods, use `podTemplate`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub common_labels: BTreeMap<String, String>,

    /// Annotations for all generated objects except pods. Changing them restarts nothing. For pods, use `podTemplate`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub common_annotations: BTreeMap<String, String>,

    /// Creates PodMonitors for Prometheus, if the PodMonitor CRD is installed. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub metrics: bool,

    /// Additional labels for the PodMonitors, such as the `release` label that kube-prometheus-stack uses to select
    /// them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub monitor_labels: BTreeMap<String, String>,

    /// Settings for the NetworkPolicies that isolate the components. The policies are enabled by default. For the ports
    /// that remain open, see docs/security.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkPolicySpec>,
}

impl ShardTemplate {
    /// Returns the settings of the TURN server that the controller runs, if it is enabled.
    pub fn turn_server(&self) -> Option<&TurnServerSpec> {
        self.turn.as_ref()?.server.as_ref()
    }
}

/// Default image settings of the Jitsi components.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageSpec {
    /// Registry and repository prefix of the images. Defaults to `ghcr.io/jitsi`. You can change the default with the
    /// controller's `--image-registry` flag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<String>,

    /// Tag to use for all Jitsi images. The tag must be `stable-11146-2` or later. Defaults to `stable-11509-1`. A
    /// resource keeps its first default when the controller is updated, unless that has the flag `--image-tag`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,

    /// Pull policy for the Jitsi images: `Always`, `IfNotPresent` or `Never`. Defaults to `IfNotPresent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['Always', 'IfNotPresent', 'Never']").message("write 'Always', 'IfNotPresent' or 'Never'"))]
    pub pull_policy: Option<String>,
}
