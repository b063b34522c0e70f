//! The configuration file of the proxies.

use controller_api::{JITSI_LABEL, SHARD_LABEL, SHARD_STATE_LABEL};
use ipnet::IpNet;
use serde_json::{Map, Value, json};

use super::common::ADMIN_PORT;
use crate::{
    checks::syntax,
    model::{Component, JitsiModel, ProxyModel},
    resources::{
        env,
        labels::name,
        secrets::{ADMIN_TOKEN_KEY, MESH_KEY_KEY, ROOM_KEY_KEY, SHARD_KEY_KEY},
    },
};

pub(super) const HTTP_PORT: i32 = 8080;
pub(super) const MESH_PORT: i32 = 7946;
/// Seconds for which a terminating proxy reports not ready but keeps serving, so that load balancers have time to
/// remove it.
pub(super) const DRAIN_DELAY_SECONDS: u64 = 5;

/// Maximum number of entries in `front.trusted_proxies`. The proxy refuses to start with more.
pub(super) const MAX_TRUSTED_PROXIES: usize = 1024;

/// Returns the name of the headless Service through which the proxies find each other.
pub(super) fn mesh_name(model: &JitsiModel) -> String {
    format!("{}-mesh", name(&model.name, Component::Proxy))
}

/// Returns the generated configuration with `spec.proxy.config` merged over it.
pub(super) fn config(model: &JitsiModel, proxy: &ProxyModel, has_room_key: bool) -> Value {
    let mut generated = json!({
        "listen": format!("[::]:{HTTP_PORT}"),
        "shards": { "kubernetes": [{
            "namespace": model.namespace,
            "selector": format!("{SHARD_STATE_LABEL},{JITSI_LABEL}={}", model.name),
            "port": "http",
            "shard_label": SHARD_LABEL,
            "state_label": SHARD_STATE_LABEL,
        }] },
        "jitsi": { "domain": public_host(model) },
        "rooms": { "fail_over_to_drained": true },
        "tunnels": { "rejoin": rejoin(model, proxy) },
        "shard_module": { "key_file": format!("/etc/roompin/shard/{SHARD_KEY_KEY}") },
        "probes": { "http": { "path": "/http-bind" } },
        "admin": { "address": format!("[::]:{ADMIN_PORT}"), "token_file": format!("/etc/roompin/admin/{ADMIN_TOKEN_KEY}") },
        "snapshot": { "path": "/var/lib/roompin/pins.snapshot" },
        "cluster": {
            "listen": format!("[::]:{MESH_PORT}"),
            "peers": [format!("{}.{}.svc.{}:{MESH_PORT}", mesh_name(model), model.namespace, proxy.cluster_domain)],
            "key_file": format!("/etc/roompin/mesh/{MESH_KEY_KEY}"),
        },
        "shutdown": {
            "drain_delay": format!("{DRAIN_DELAY_SECONDS}s"),
            "drain_window": format!("{}s", proxy.drain_window.as_secs()),
        },
        "log": { "format": "json" },
    });

    let trusted = &model.sample.trusted_proxies;
    if trusted.len() <= MAX_TRUSTED_PROXIES {
        generated["front"] =
            json!({ "trusted_proxies": trusted.iter().filter_map(|text| network(text)).collect::<Vec<_>>() });
    }

    if has_room_key {
        generated["rooms"]["key_file"] = json!(format!("/etc/roompin/mesh/{ROOM_KEY_KEY}"));
    }

    if let Some(generated) = generated.as_object_mut() {
        merge_into(generated, &proxy.config);
    }
    generated
}

/// Returns the host to which the shards' `config.js` sends clients.
fn public_host(model: &JitsiModel) -> &str {
    let url = model.sample.variables.get("PUBLIC_URL");
    let host = url.and_then(|url| url.strip_prefix("https://")?.split('/').next());

    let is_valid = |host: &&str| {
        let (name, port) = host.split_once(':').unwrap_or((host, "443"));
        syntax::host_name(name) && port.parse::<u16>().is_ok()
    };
    host.filter(is_valid).unwrap_or(&model.sample.domain)
}

/// Returns the value of `tunnels.rejoin`. With a custom web image, the proxies find out whether its application can
/// rejoin, which they can do only with the meeting check.
fn rejoin(model: &JitsiModel, proxy: &ProxyModel) -> Value {
    match rejoin_domain(model) {
        Some(domain) => json!({ "muc_domains": [domain] }),
        None => json!(proxy.config.get("jitsi").is_none_or(Value::is_object)),
    }
}

/// Returns the MUC domain for `tunnels.rejoin`, or `None` unless the web image has the tag of an official release.
///
/// Every official release that the controller accepts can rejoin a room without the participant noticing. An older web
/// application would end the meeting instead.
fn rejoin_domain(model: &JitsiModel) -> Option<String> {
    let shard = &model.sample;
    let (_, tag) = shard.web.pod.image.rsplit('/').next()?.split_once(':')?;
    let domain =
        shard.variables.get("XMPP_MUC_DOMAIN").cloned().unwrap_or_else(|| format!("muc.{}", env::xmpp_domain(shard)));

    let is_official = tag.starts_with("stable") || tag.starts_with("unstable");
    Some(domain.to_ascii_lowercase()).filter(|domain| is_official && syntax::host_name(domain))
}

/// Returns the network with its host bits cleared. nginx ignores host bits, but the proxy rejects a network that has
/// any set.
fn network(text: &str) -> Option<String> {
    let Some((address, prefix)) = text.split_once('/') else { return Some(text.to_owned()) };
    Some(IpNet::new(address.parse().ok()?, prefix.parse().ok()?).ok()?.trunc().to_string())
}

fn merge_into(base: &mut Map<String, Value>, overrides: &Map<String, Value>) {
    for (key, value) in overrides {
        match (base.get_mut(key), value) {
            (Some(Value::Object(base)), Value::Object(overrides)) => merge_into(base, overrides),
            _ => {
                base.insert(key.clone(), value.clone());
            }
        }
    }
}
