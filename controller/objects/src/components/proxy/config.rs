//! The configuration file of the proxies.

use controller_api::{JITSI_LABEL, SHARD_STATE_LABEL};
use ipnet::IpNet;
use proxy_config::Shutdown;
use serde_json::{Map, Value, json};

use super::common::ADMIN_PORT;
use crate::{
    checks::syntax,
    model::{Component, JitsiModel, ProxyModel},
    resources::{
        labels::name,
        secrets::{ADMIN_TOKEN_KEY, MESH_KEY_KEY, ROOM_KEY_KEY, SHARD_KEY_KEY},
    },
};

pub(super) const HTTP_PORT: i32 = 8080;
pub(super) const MESH_PORT: i32 = 7946;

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
        }] },
        "jitsi": { "domain": public_host(model) },
        "shard_module": { "key_file": format!("/etc/roompin/shard/{SHARD_KEY_KEY}") },
        "admin": { "address": format!("[::]:{ADMIN_PORT}"), "token_file": format!("/etc/roompin/admin/{ADMIN_TOKEN_KEY}") },
        "cluster": {
            "listen": format!("[::]:{MESH_PORT}"),
            "peers": [format!("{}:{MESH_PORT}", model.sample.service_host(&mesh_name(model)))],
            "key_file": format!("/etc/roompin/mesh/{MESH_KEY_KEY}"),
        },
        "log": { "format": "json" },
    });

    if proxy.drain_window != Shutdown::default().drain_window {
        generated["shutdown"] = json!({ "drain_window": format!("{}s", proxy.drain_window.as_secs()) });
    }

    // A copy of the default list would count as the operator's, and let any private host choose its address.
    let trusted = &model.template.trusted_proxies;
    if (1..=MAX_TRUSTED_PROXIES).contains(&trusted.len()) {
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
