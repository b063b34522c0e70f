//! The Deployment and Service of the web servers.

use controller_api::{REGION_LABEL, SHARD_STATE_LABEL, ShardState};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Affinity, Lifecycle},
};

use super::nginx;
use crate::{
    model::{Component, ShardModel},
    resources::{
        labels::{Target, shard_pods},
        object::{Object, checksum},
        placement,
        pod::{self, Parts},
        service::{cluster_ip, service_port},
        shard::WiredShard,
        workload::{self, Rollout},
    },
};

const WEB: Component = Component::Web;
pub(super) const HTTP_PORT: i32 = 8000;
/// Pod annotation that restarts a pod when the nginx files change, since nginx reads them only at startup.
const FILES_CHECKSUM: &str = "apps.jit.si/files-checksum";

/// Lines for `config.js` that restore the microphone and camera after a room has moved.
const REJOIN_SCRIPT: &str = include_str!("../../../../../deploy/shard/rejoin.js");

pub(super) fn deployment(shard: &WiredShard<'_>) -> Object {
    let model = shard.model;
    let bosh = nginx::prosody_url(model);
    let defaults = [
        // Hide the shard's name from clients. A client that knows which shard served its page leaves a meeting that is
        // on any other shard, even if the room started there or has moved there.
        ("DEPLOYMENTINFO_SHARD", ""),
        ("WEB_CONFIG_PREFIX", REJOIN_SCRIPT),
        ("DISABLE_HTTPS", "1"),
        ("ENABLE_HTTP_REDIRECT", "false"),
        ("NGINX_WORKER_CONNECTIONS", nginx::CONNECTIONS),
        ("XMPP_BOSH_URL_BASE", bosh.as_str()),
    ];

    let mut env = shard.container_env(WEB, &defaults);
    if model.variables.contains_key("WEB_CONFIG_PREFIX") {
        let custom = env.iter_mut().filter(|variable| variable.name == "WEB_CONFIG_PREFIX");
        custom.for_each(|variable| variable.value.get_or_insert_default().insert_str(0, REJOIN_SCRIPT));
    }
    nginx::qualify_service_names(model, &mut env);

    let mut volumes = pod::official_volumes("16Mi");
    volumes.push(pod::empty_dir("storage", "/storage", Some("256Mi"), false));
    let files = model.web.files.iter().cloned().chain(nginx::files(model));
    volumes.extend(files.map(|file| pod::file(file.volume, &file.config_map, file.key, file.path, None)));

    let mut annotations = pod::safe_to_evict("run,tmp,config,storage");
    annotations.insert(FILES_CHECKSUM.to_owned(), checksum(&nginx::data(model)));

    // A single web server is placed with the shard's other signalling pods instead.
    let is_single = placement::follows_rule(model, WEB).is_some();
    let affinity = if is_single { Affinity::default() } else { pod::prefer_away_from(shard_pods(model, WEB)) };

    let template = pod::template(
        &model.web.pod,
        Parts {
            ports: vec![pod::port("http", HTTP_PORT)],
            volumes,
            // nginx forwards this path to Prosody, so the probe also checks Prosody. No client can join a conference
            // without Prosody.
            readiness: Some(pod::http_get("http", "/http-bind", pod::READINESS)),
            liveness: Some(pod::tcp("http", pod::LIVENESS)),
            // A login has no session to resume yet, so it must finish after the proxies have stopped using the pod.
            lifecycle: Some(Lifecycle { pre_stop: Some(pod::hook("sleep 10")), ..Default::default() }),
            affinity,
            ..shard.pod_parts(WEB, env, annotations)
        },
    );

    // Tunnels run through these pods, so a new pod must be ready before an old one terminates.
    workload::deployment(Target::in_shard(model, WEB), model.web.replicas, Rollout::Surge, template)
}

/// Adds replicas to the Deployment, so that pods on cordoned nodes are replaced before they are evicted.
pub fn add_replicas(deployment: &mut Object, extra: i32) {
    if let Object::Deployment(Deployment { spec: Some(spec), .. }) = deployment {
        // At most double the replicas. The extra pods can be scheduled on a cordoned node too, for example if they
        // tolerate its taint, and each of them would then cause yet another replica.
        spec.replicas = spec.replicas.map(|replicas| replicas.saturating_add(extra.min(replicas)));
    }
}

/// Returns the web Service. The proxies read the shard's name and state from its labels, and ignore the shard if
/// `state` is `None`.
pub(super) fn service(model: &ShardModel, state: Option<ShardState>) -> Object {
    let mut port = service_port("http", 80);
    port.app_protocol = Some("http".to_owned());
    let mut service = cluster_ip(Target::in_shard(model, WEB), vec![port]);

    let labels = service.metadata.labels.get_or_insert_default();
    labels.insert(REGION_LABEL.to_owned(), model.region.clone());
    if let Some(state) = state {
        labels.insert(SHARD_STATE_LABEL.to_owned(), state.as_str().to_owned());
    }

    service.into()
}
