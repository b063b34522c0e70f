//! Specs of a shard's components, and the pod settings that they have in common.

mod bridge;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, EnvFromSource, EnvVar, LocalObjectReference, ResourceRequirements, Toleration,
    TopologySpreadConstraint, Volume, VolumeMount,
};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

pub use self::bridge::{
    BridgeServiceSpec, BridgeSpec, BridgeStrategy, ExposureType, MoveEndpoints, ScalingRule, StrategyType,
};
use super::{
    PodOverlay, ScalingSpec,
    pod_template::only_main_container,
    schema::{self, ObjectName, TimeText},
};

/// Pod settings that every component accepts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodSettings {
    /// Full image reference, such as `ghcr.io/jitsi/jvb:stable-11509-1`. Overrides the default image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// Image pull policy. Defaults to `spec.image.pullPolicy` for Jitsi components, and to `IfNotPresent` for the
    /// others, such as proxies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['Always', 'IfNotPresent', 'Never']").message("write 'Always', 'IfNotPresent' or 'Never'"))]
    pub image_pull_policy: Option<String>,

    /// Resource requests and limits for the main container. Setting this field replaces the default CPU and memory
    /// requests, even those that you omit. There are no default limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<ResourceRequirements>")]
    pub resources: Option<ResourceRequirements>,

    /// Affinity rules for the pods, which are merged with the component's default affinity. The rules are not validated
    /// until the pods are created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    // The full schema would double the size of the CRD.
    #[schemars(schema_with = "schema::any_object")]
    pub affinity: Option<Affinity>,

    /// Omits the component's default affinity, so that only `affinity` applies. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub disable_default_affinity: bool,

    /// Labels that a node must have to run the pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub node_selector: BTreeMap<String, String>,

    /// Tolerations for the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<Toleration>>")]
    pub tolerations: Vec<Toleration>,

    /// Topology spread constraints for the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<TopologySpreadConstraint>>")]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,

    /// Name of the pods' PriorityClass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,

    /// Name of the pods' ServiceAccount. A shard's components do not need one. The controller grants the account of
    /// the proxies or media routers the permissions that they need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<ObjectName>,

    /// Environment variables for this component. They take precedence over `variables` and `envFrom`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<EnvVar>>")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub env: Vec<EnvVar>,

    /// ConfigMaps and Secrets from which to load environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<EnvFromSource>>")]
    pub env_from: Vec<EnvFromSource>,

    /// Additional volumes for the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::named_objects")]
    pub volumes: Vec<Volume>,

    /// Additional volume mounts for the main container. A mount that you add replaces any built-in mount at the same
    /// path.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<VolumeMount>>")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["mountPath".into()]))]
    pub volume_mounts: Vec<VolumeMount>,

    /// Additional init containers for the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::named_objects")]
    pub init_containers: Vec<Container>,

    /// Additional annotations for the pods. Keys that start with `apps.jit.si/` are reserved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub pod_annotations: BTreeMap<String, String>,

    /// Additional labels for the pods. You cannot use keys that start with `apps.jit.si/`, or override the
    /// `app.kubernetes.io` labels that the controller sets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub pod_labels: BTreeMap<String, String>,

    /// Overlay that is merged into the finished pod template. See docs/reference/pod-template.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<PodOverlay>,
}

/// Settings for the recorders (Jibri).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = only_main_container(&["jibri", "sip-jibri"]))]
pub struct RecorderSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Enables the recorders. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// Number of idle recorders to keep ready. Each recorder handles one conference at a time. When a recorder starts
    /// recording, the controller creates another idle recorder. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of recorders", 0..=1000))]
    pub replicas: Option<i32>,

    /// Maximum number of recorders, including busy ones. The value must not be less than `replicas`. If 0 or unset,
    /// defaults to 10 times `replicas`, with a minimum of 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of recorders", 0..=1000))]
    pub max_replicas: Option<i32>,

    /// Scaling rules based on the number of idle recorders, as in jitsi-autoscaler. If you set anything here other than
    /// a schedule of counts, `replicas` becomes the minimum number of recorders, idle or busy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<ScalingSpec>,

    /// Maximum time that a terminating recorder may take to finish and store its recording. Defaults to `6h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recording_deadline: Option<TimeText>,

    /// S3 bucket that finished recordings are uploaded to. Without this field or `finalizeScriptCM`, a recording waits
    /// in its pod until you remove its files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<BucketSpec>,

    /// ConfigMap whose `finalize.sh` key contains a script that replaces the upload to `bucket`. The script receives
    /// the recording's directory, and is repeated until it succeeds. The pod is then deleted with its files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "finalizeScriptCM")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub finalize_script: Option<LocalObjectReference>,
}

/// S3-compatible bucket for recordings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BucketSpec {
    /// S3 endpoint, such as `s3.example.org` or `http://minio.example.org:9000`. If you omit the scheme, HTTPS is used.
    #[schemars(length(min = 1, max = 2048))]
    pub host: String,

    /// Name of the bucket.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// Region used to sign requests. Defaults to `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,

    /// Secret that contains the S3 credentials in the `ACCESS_KEY` and `SECRET_KEY` keys.
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub secret: LocalObjectReference,
}

/// Settings for the web server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Number of web pods per shard. Defaults to 1. With `externalScaling`, this is only a new shard's initial number,
    /// and the default is 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of web pods", 1..=100))]
    pub replicas: Option<i32>,

    /// Leaves the number of web pods to a HorizontalPodAutoscaler or another tool that scales each shard's Deployment
    /// `SHARD-web`. See docs/scaling.md. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub external_scaling: bool,

    /// ConfigMap with a `custom-config.js` key, whose content is appended to `config.js`.
    #[serde(default, rename = "customConfigCM", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub custom_config: Option<LocalObjectReference>,

    /// ConfigMap with a `custom-interface_config.js` key, whose content is appended to `interface_config.js`.
    #[serde(default, rename = "customInterfaceConfigCM", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub custom_interface_config: Option<LocalObjectReference>,

    /// ConfigMap with a `custom-title.html` key, whose content replaces `title.html`.
    #[serde(default, rename = "customTitleConfigCM", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub custom_title: Option<LocalObjectReference>,

    /// ConfigMap with a `custom-body.html` key, whose content replaces `body.html`.
    #[serde(default, rename = "customBodyConfigCM", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub custom_body: Option<LocalObjectReference>,

    /// ConfigMap with a `custom-close.html` key, whose content replaces `static/close3.html`. That page is shown after
    /// a conference only if `enableClosePage` is true in `config.js` and `SHOW_PROMOTIONAL_CLOSE_PAGE` is true in
    /// `interface_config.js`.
    #[serde(default, rename = "customCloseConfigCM", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub custom_close: Option<LocalObjectReference>,
}

/// Settings for the XMPP server (Prosody).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProsodySpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// ConfigMap with a `jitsi-meet.cfg.lua` key, whose content replaces the Prosody configuration template of the same
    /// name.
    #[serde(default, rename = "customProsodyConfigCM", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub custom_config: Option<LocalObjectReference>,
}

/// Settings for the conference focus (Jicofo).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct JicofoSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,
}

/// Settings for the SIP telephony gateway (Jigasi).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = only_main_container(&["jigasi"]))]
pub struct JigasiSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Enables Jigasi. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// Strategy that determines the number of Jigasi pods. The `daemonset` type is not allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<BridgeStrategy>,

    /// Scaling rules for the `autoscaled` strategy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<ScalingSpec>,

    /// Maximum time that a draining or terminating Jigasi pod waits for its calls to end. Defaults to `4h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub graceful_shutdown_timeout: Option<TimeText>,

    /// Secret that contains the SIP account details. Required keys: `JIGASI_SIP_URI`, `JIGASI_SIP_PASSWORD` and
    /// `JIGASI_SIP_SERVER`. Optional keys: `JIGASI_SIP_PORT` and `JIGASI_SIP_TRANSPORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<LocalObjectReference>")]
    pub sip_secret: Option<LocalObjectReference>,
}
