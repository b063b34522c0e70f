//! Cluster-specific configuration of nginx in the web image.

use std::{collections::BTreeMap, path::Path};

use k8s_openapi::api::core::v1::{ConfigMap, EnvVar};

use crate::{
    components::visitors,
    model::{Component, ShardModel, WebFile},
    resources::{
        labels::{name, shard_meta},
        object::Object,
    },
};

/// Maximum connections of each of the four nginx workers. A participant needs two: one to nginx and one from there to
/// Prosody.
pub(super) const CONNECTIONS: &str = "16384";
/// The nginx directive that raises the limit on open files. containerd's default limit is 1024, unless a process raises
/// it.
const OPEN_FILES: &str = "worker_rlimit_nofile 65536;\n";
const PROSODY_PATH: &str = "/config/nginx-custom/roompin-prosody.conf";

/// Variables with URLs whose host names nginx resolves at run time.
const RESOLVED_VARIABLES: [&str; 2] = ["WHITEBOARD_COLLAB_SERVER_URL_BASE", "XMPP_BOSH_URL_BASE"];

/// Makes the Service names in `RESOLVED_VARIABLES` fully qualified, because the nginx resolver ignores search domains.
pub(super) fn qualify_service_names(model: &ShardModel, env: &mut [EnvVar]) {
    for variable in env.iter_mut().filter(|variable| RESOLVED_VARIABLES.contains(&variable.name.as_str())) {
        variable.value = variable.value.take().map(|url| fully_qualified(model, &url).unwrap_or(url));
    }
}

/// Returns the URL with a fully qualified host name, if the host is the short name of a Service.
fn fully_qualified(model: &ShardModel, url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let host = rest.split([':', '/']).next().filter(|host| !host.is_empty() && *host != "localhost")?;

    let domain = &model.cluster_domain;
    let qualified = if host.ends_with(".svc") {
        format!("{host}.{domain}")
    } else if host.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
        model.service_host(host)
    } else {
        return None;
    };

    Some(format!("{scheme}://{}", rest.replacen(host, &qualified, 1)))
}

/// Returns the configuration files by their keys in the ConfigMap.
pub(super) fn data(model: &ShardModel) -> BTreeMap<&'static str, String> {
    // Pass on each client's own address. Otherwise Prosody would apply its per-address limits to all clients together.
    let trusted: String = model.trusted_proxies.iter().map(|net| format!("set_real_ip_from {net};\n")).collect();
    let real_ip = format!("{trusted}real_ip_header X-Forwarded-For;\nreal_ip_recursive on;\n");

    let visitors = visitors::nginx::content(model).map(|content| (visitors::nginx::KEY, content));
    let prosody = prosody_upstream(model).map(|content| ("prosody.conf", content));
    let files = [("open-files.conf", OPEN_FILES.to_owned()), ("real-ip.conf", real_ip)];
    files.into_iter().chain(prosody).chain(visitors).collect()
}

/// Returns the URL of the shard's Prosody, with the short name of its Service.
pub(super) fn prosody_url(model: &ShardModel) -> String {
    format!("http://{}:5280", name(&model.name, Component::Prosody))
}

/// Makes nginx resolve Prosody's name once, at its start. Otherwise, all shards would fail with the node that runs the
/// cluster's DNS. The image's locations contain variables, but use the address of any `proxy_pass` without them.
///
/// A standalone shard keeps resolving the name, because nothing would replace it if its Service got another address.
fn prosody_upstream(model: &ShardModel) -> Option<String> {
    let url = fully_qualified(model, &prosody_url(model)).filter(|_| model.jitsi.is_some())?;
    Some(format!("location @roompin_prosody {{ proxy_pass {url}; }}\n"))
}

fn config_name(model: &ShardModel) -> String {
    name(&model.name, Component::Web)
}

pub(super) fn config_map(model: &ShardModel) -> Object {
    let data = data(model).into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    let metadata = shard_meta(model, config_name(model), Component::Web.as_str());
    ConfigMap { metadata, data: Some(data), ..Default::default() }.into()
}

/// Returns the generated nginx files to mount. The files for the open-file limit and for client addresses are omitted
/// if the user mounts their own nginx configuration in that part of the file system, because nginx does not start if
/// one of these directives appears twice. The file that routes visitors is never omitted.
pub(super) fn files(model: &ShardModel) -> impl Iterator<Item = WebFile> {
    let all = [
        ("/etc/nginx", "roompin-open-files", "open-files.conf", "/etc/nginx/modules-enabled/open-files.conf"),
        ("/config/nginx", "roompin-real-ip", "real-ip.conf", "/config/nginx-custom/real-ip.conf"),
    ];
    let is_overridden = |part: &str, path: &str| {
        let mut mounts = model.web.pod.mounts.iter().map(|mount| &mount.mount_path);
        mounts.any(|mount| mount.starts_with(part) || Path::new(path).starts_with(mount))
    };

    let optional = all.into_iter().filter(move |(part, _, _, path)| !is_overridden(part, path));
    let visitors = model.visitors.as_ref().map(|_| ("roompin-visitors", visitors::nginx::KEY, visitors::nginx::PATH));
    let prosody = prosody_upstream(model).filter(|_| !is_overridden(PROSODY_PATH, PROSODY_PATH));
    let prosody = prosody.map(|_| ("roompin-prosody", "prosody.conf", PROSODY_PATH));
    let files = optional.map(|(_, volume, key, path)| (volume, key, path)).chain(prosody).chain(visitors);
    files.map(|(volume, key, path)| WebFile { volume, config_map: config_name(model), key, path })
}
