//! Pods and the ConfigMap of the recorders.

use std::collections::BTreeMap;

use controller_api::{BUCKET, GroupKind, PROTECTED_UNTIL, RECORDING_OUTCOME, TEMPLATE_REVISION};
use controller_plan::{recorders::mark::eviction, report::Busy};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Lifecycle, Pod, PodTemplateSpec, Toleration};

use super::disk;
use crate::{
    model::{Component, RecordersModel, ShardModel},
    resources::{
        bare_pod::UNSETTLED,
        env,
        labels::{name, shard_meta, shard_pods},
        object::{Object, checksum},
        pod::{self, Parts},
        references,
        shard::WiredShard,
    },
    webhook::Webhook,
};

/// Seconds added to the recording deadline to get the pod's termination grace period.
const EXIT_MARGIN_SECONDS: i64 = 60;

/// Custom Jibri configuration that exposes the external HTTP API to the controller. By default, Jibri's internal and
/// external APIs both bind to loopback. No other client may reach the external API, because it starts and stops
/// recordings without authentication.
///
/// ffmpeg writes the file in fragments of two seconds, so that it plays even if the process is killed. It is started by
/// `supervise.sh`, which replaces `MOVFLAGS` with the flags that this ffmpeg knows.
const CONFIG: &str = r#"jibri.api.http.external-api-host = "0.0.0.0"
jibri.ffmpeg.command-linux-recording = ["sh", "/config/supervise.sh", "capture"] ${?jibri.ffmpeg.command-linux-recording} [
  "-movflags", "MOVFLAGS", "-frag_duration", "2000000", "-flush_packets", "1"
]
"#;

/// Script that stores a recording.
// This script stays at the path that `.ci/lint-exempt` lists.
const FINALIZE: &str = include_str!("../../../../src/components/jibri/finalize.sh");
/// Script that reports the outcome of a session, handles a crash of Jibri, and delays the pod's termination.
const SUPERVISE: &str = include_str!("supervise.sh");
/// Shell command that starts `supervise.sh` in the background. The script's output goes to the container's log if that
/// is writable.
const START_SUPERVISOR: &str = "log=/proc/1/fd/1; [ -w $log ] || log=/dev/null; \
    setsid sh /config/supervise.sh start </dev/null >>$log 2>&1 &";

/// Shell command for the probes. It succeeds if Jibri is healthy and can still record, and also while the outcome of a
/// session is pending. The second case keeps the pod ready while a partial recording is being stored, because the
/// controller deletes an unready pod whose Jibri does not respond.
const HEALTH_CHECK: &str = "{ [ -e /run/roompin/used ] && ! flock -n /run/roompin/supervising true; } || \
    curl -sf -m 4 http://localhost:2222/jibri/api/v1.0/health | \
    grep '\"healthStatus\":\"HEALTHY\"' | grep -vq '\"busyStatus\":\"EXPIRED\"'";

/// The variable that names the room in which Jicofo discovers recorders.
pub(crate) const BREWERY_MUC: &str = "JIBRI_BREWERY_MUC";
/// The room in which Jicofo discovers Jibri instances that dial out by SIP.
pub(super) const SIP_BREWERY: &str = "sipjibribrewery";
/// The variable with the full XMPP address of [`SIP_BREWERY`].
pub(crate) const SIP_BREWERY_MUC: &str = "JIBRI_SIP_BREWERY_MUC";

pub(super) const HTTP_PORT: i32 = 2222;
pub(super) const PASSWORDS: &[&str] = &["JIBRI_XMPP_PASSWORD", "JIBRI_RECORDER_PASSWORD"];

/// Returns the settings of the recorders of this kind, if they are enabled.
pub fn of_kind(model: &ShardModel, kind: GroupKind) -> Option<&RecordersModel> {
    match kind {
        GroupKind::Jibri => model.recorders.as_ref(),
        GroupKind::SipJibri => model.sip_recorders.as_ref(),
        GroupKind::Jvb | GroupKind::Jigasi => None,
    }
}

/// Returns the ConfigMap with Jibri's configuration and the scripts.
pub(super) fn config_map(model: &ShardModel, kind: GroupKind) -> Object {
    let metadata = shard_meta(model, name(&model.name, kind.into()), kind.as_str());
    ConfigMap { metadata, data: Some(files()), ..Default::default() }.into()
}

fn files() -> BTreeMap<String, String> {
    [("custom-jibri.conf", CONFIG), ("finalize.sh", FINALIZE), ("supervise.sh", SUPERVISE)]
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// The settings that are specific to one recorder pod.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecorderSettings<'a> {
    /// Name of the pod.
    pub name: &'a str,
    /// The webhook to which the pod's scripts report.
    pub webhook: Option<&'a Webhook>,
    /// Time until which the pod is protected from scale-down.
    pub protected_until: Option<Timestamp>,
    /// Whether the shared environment in the cluster is outdated.
    pub unsettled: bool,
}

/// Builds the pod of one recorder, if recorders of this kind are enabled.
pub(crate) fn recorder(shard: &WiredShard<'_>, kind: GroupKind, settings: &RecorderSettings<'_>) -> Option<Pod> {
    let model = shard.model;
    let template = with_overlays(shard, kind)?;
    let meta = template.metadata.unwrap_or_default();
    let mut spec = template.spec.unwrap_or_default();

    // The kubelet restarts a crashed process with back-off. A process that exits successfully stays stopped.
    spec.restart_policy = Some("OnFailure".to_owned());
    tolerate_node_failure(spec.tolerations.get_or_insert_default());
    if let (Some(webhook), Some(container)) = (settings.webhook, spec.containers.first_mut()) {
        let subscriber = webhook.subscriber(&model.namespace, settings.name);
        container.env.get_or_insert_default().push(env::value("ROOMPIN_WEBHOOK", &subscriber));
    }

    let mut metadata = shard_meta(model, settings.name.to_owned(), kind.as_str());
    metadata.labels.get_or_insert_default().extend(meta.labels.unwrap_or_default());
    let annotations = metadata.annotations.get_or_insert_default();
    annotations.extend(meta.annotations.unwrap_or_default());
    annotations.extend(eviction(Busy::Idle));
    if settings.webhook.is_some() {
        annotations.insert(RECORDING_OUTCOME.to_owned(), String::new());
    }

    let revision = if settings.unsettled { UNSETTLED.to_owned() } else { revision(shard, kind)? };
    annotations.insert(TEMPLATE_REVISION.to_owned(), revision);
    if let Some(until) = settings.protected_until {
        annotations.insert(PROTECTED_UNTIL.to_owned(), until.to_string());
    }

    Some(Pod { metadata, spec: Some(spec), status: None })
}

/// Keeps a recorder on a failed node, so that it stores its recording when the node returns. By default, Kubernetes
/// would evict it after five minutes. The controller replaces idle recorders itself.
fn tolerate_node_failure(tolerations: &mut Vec<Toleration>) {
    for key in ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"] {
        if tolerations.iter().any(|own| own.key.as_deref() == Some(key)) {
            continue;
        }

        tolerations.push(Toleration {
            key: Some(key.to_owned()),
            operator: Some("Exists".to_owned()),
            effect: Some("NoExecute".to_owned()),
            ..Toleration::default()
        });
    }
}

/// Returns the checksum of the pod template.
pub(crate) fn revision(shard: &WiredShard<'_>, kind: GroupKind) -> Option<String> {
    with_overlays(shard, kind).map(|template| checksum(&template))
}

fn with_overlays(shard: &WiredShard<'_>, kind: GroupKind) -> Option<PodTemplateSpec> {
    template(shard, kind).map(|template| shard.finish(kind.into(), template))
}

pub(super) fn template(shard: &WiredShard<'_>, kind: GroupKind) -> Option<PodTemplateSpec> {
    let model = shard.model;
    let recorders = of_kind(model, kind)?;
    let component = Component::from(kind);
    let files = files();

    let mut defaults = vec![
        ("JIBRI_RECORDING_DIR", "/storage/recordings"),
        ("JIBRI_FINALIZE_RECORDING_SCRIPT_PATH", "/config/finalize.sh"),
        ("JIBRI_ENABLE_PROMETHEUS", if model.metrics { "true" } else { "false" }),
        // Each recorder records once and is then replaced, so deleting a used recorder loses nothing.
        ("JIBRI_SINGLE_USE_MODE", "true"),
        ("XMPP_ENV_NAME", model.name.as_str()),
        ("DISPLAY", ":0"),
    ];
    if let Some(bucket) = &recorders.bucket {
        defaults.extend([
            ("S3_URL", bucket.url.as_str()),
            ("S3_BUCKET", bucket.name.as_str()),
            ("S3_REGION", bucket.region.as_str()),
        ]);
    }

    let mut env = shard.container_env(component, &defaults);
    env::set_default(&mut env, env::field("JIBRI_INSTANCE_ID", "metadata.name"));
    if kind == GroupKind::SipJibri {
        // SIP Jibri instances join their own brewery room, so override `JIBRI_BREWERY_MUC` from the shared environment.
        let room = shard.shared_env.get(SIP_BREWERY_MUC).and_then(|room| room.split('@').next()).unwrap_or(SIP_BREWERY);
        env.push(env::value(BREWERY_MUC, &env::with_references(room)));
    }

    env.push(disk::limit_variable());
    env.extend(env::passwords(model, PASSWORDS));
    if let Some(bucket) = &recorders.bucket {
        env.push(env::secret("S3_ACCESS_KEY", &bucket.secret, "ACCESS_KEY"));
        env.push(env::secret("S3_SECRET_KEY", &bucket.secret, "SECRET_KEY"));
    }

    let config_map_name = name(&model.name, component);
    // Chrome keeps its profile and its cache in /tmp.
    let mut volumes = pod::official_volumes_with_tmpfs("256Mi");
    volumes.push(pod::empty_dir("recordings", "/storage", None, false));
    if kind == GroupKind::Jibri && !disk::has_volume(&recorders.pod) {
        // With a file in this volume, `supervise.sh` makes the kubelet delete unused images in time.
        volumes.push(pod::empty_dir("roompin-ballast", "/ballast", None, false));
    }
    // Chrome stores video frames in shared memory, and the image does not start with less than 2 GiB.
    volumes.push(pod::empty_dir("shm", "/dev/shm", Some("2Gi"), true));
    volumes.push(pod::file("settings", &config_map_name, "custom-jibri.conf", "/config/custom-jibri.conf", None));
    volumes.push(pod::file("finalize", &config_map_name, "finalize.sh", "/config/finalize.sh", Some(0o555)));
    volumes.push(pod::file("roompin-supervise", &config_map_name, "supervise.sh", "/config/supervise.sh", None));
    if let Some(script) = &recorders.finalize {
        let (volume, mut mounts) =
            pod::file("roompin-finalize", script, "finalize.sh", "/config/custom-finalize.sh", Some(0o555));
        // Unlike the file, this directory follows the ConfigMap, so that a waiting recording gets a corrected script.
        mounts.push(pod::mount(&volume.name, "/custom-finalize"));
        volumes.push((volume, mounts));
    }

    // Mount the bucket's keys as files, which follow changes to the Secret. If an operator corrects the keys, a
    // recording that is waiting to be uploaded then gets them without a restart of the pod.
    let has_custom_keys = recorders.pod.env.iter().any(|variable| variable.name == "S3_SECRET_KEY");
    if let Some(bucket) = recorders.bucket.as_ref()
        && !has_custom_keys
    {
        volumes.push(pod::secret_directory(references::BUCKET_KEYS_VOLUME, &bucket.secret, "/bucket-keys"));
        volumes.push(pod::annotation_file("roompin-bucket", BUCKET, "/bucket", "address"));
    }

    let annotations = [("apps.jit.si/files-checksum".to_owned(), checksum(&files))].into();
    let health = ["/bin/sh", "-c", HEALTH_CHECK];
    let deadline = i64::try_from(recorders.deadline.as_secs()).unwrap_or(i64::MAX);

    Some(pod::template(
        &recorders.pod,
        Parts {
            ports: vec![pod::port("http", HTTP_PORT)],
            volumes,
            readiness: Some(pod::exec(&health, pod::ProbeTiming { period: 10, failures: 3 })),
            startup: Some(pod::exec(&health, pod::STARTUP)),
            lifecycle: Some(Lifecycle {
                post_start: Some(pod::hook(START_SUPERVISOR)),
                pre_stop: Some(pod::hook("exec sh /config/supervise.sh stop")),
                ..Lifecycle::default()
            }),
            grace: Some(deadline.saturating_add(EXIT_MARGIN_SECONDS)),
            affinity: pod::prefer_away_from(shard_pods(model, Component::Jvb)),
            ..shard.pod_parts(component, env, annotations)
        },
    ))
}
