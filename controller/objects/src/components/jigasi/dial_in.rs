//! Sends telephone callers to the shard of their room.
//!
//! The Jigasi instances of all shards register the same SIP account, so any of them can receive a call for any room.
//! They therefore join rooms by BOSH through the proxies, and log in with a password that all shards accept. The
//! controller writes the BOSH URL and the reference to that password into each shard's spec, so that an old shard keeps
//! its previous settings until it is replaced.

use serde_json::Value;

use super::validate;
use crate::{
    checks::problems::Problems,
    components::prosody::with_shard_module,
    model::{Component, EdgeModel, JitsiModel, ProxyModel, ShardModel},
    resources::{
        env,
        input::JitsiInput,
        labels::{jitsi_meta, name},
        object::Object,
        secrets::{JIGASI_PASSWORD_KEY as PASSWORD, jigasi_secret_name, opaque},
        shard::WiredShard,
    },
};

/// The variable with the URL through which Jigasi joins a room.
pub(super) const URL_PATTERN: &str = "BOSH_URL_PATTERN";
/// The query parameter that marks a BOSH session as a telephone call. The shard module needs it to keep a caller from
/// following a moved room that has lost its lobby and password.
const CALL_MARK: &str = "roompin=gateway";

/// Returns the BOSH URL pattern for the server at `origin`. The pattern avoids Jigasi's `{host}` placeholder, because a
/// caller could choose that host with a SIP header.
fn url_pattern(origin: &str) -> String {
    format!("{origin}{{subdomain}}/http-bind?room={{roomName}}")
}

/// Returns the BOSH URL pattern for the proxies at `origin`, which includes `CALL_MARK`.
fn routed_pattern(origin: &str) -> String {
    format!("{}&{CALL_MARK}", url_pattern(origin))
}

/// Returns whether a URL pattern lets Jigasi follow a room to another shard without identifying the session as a call.
/// That is the case if the pattern contains the room's name but not `CALL_MARK`.
fn is_unguarded(pattern: &str) -> bool {
    pattern.contains("{roomName}") && !pattern.split(['?', '&']).any(|pair| pair == CALL_MARK)
}

fn proxy_pattern(jitsi: &str) -> String {
    routed_pattern(&format!("http://{}", name(jitsi, Component::Proxy)))
}

/// Adds the proxies' BOSH URL and the common Jigasi password to the shards' spec. If the user has set no URL and Jigasi
/// cannot use the proxies, reports a warning instead.
pub(super) fn configure(model: &mut JitsiModel, problems: &mut Problems) {
    let Some(jigasi) = validate::enabled(&model.template) else { return };
    if validate::is_transcriber(&model.template, jigasi) {
        return;
    }

    let custom_url = validate::variable(&model.template, jigasi, URL_PATTERN);
    if custom_url.is_some_and(is_unguarded) {
        let advice = format!(
            "a caller who waits in a lobby can follow a moved room that has lost its protection, and be heard there; \
             append '&{CALL_MARK}'"
        );
        problems.warn(format!("spec.variables.{URL_PATTERN}"), advice);
    }

    if custom_url.is_none() {
        if let Some(obstacle) = obstacle(model) {
            let example = routed_pattern(&format!("https://{}", model.domain));
            let advice = format!(
                "incoming calls do not pass through the proxies, because {obstacle}, so a caller can end up alone in \
                 a second copy of the room; set this to a URL that Jigasi can reach, such as '{example}'"
            );
            problems.warn(format!("spec.variables.{URL_PATTERN}"), advice);
            return;
        }

        // The shared environment has the lowest precedence, so a URL in `envFrom` or `sipSecret` still applies.
        model.template.variables.insert(URL_PATTERN.to_owned(), proxy_pattern(&model.name));
    }

    if model.template.existing_secret.is_none() {
        share_password(model);
    }
}

/// Returns the reason why Jigasi cannot join by plain HTTP through the proxies, or should not.
fn obstacle(model: &JitsiModel) -> Option<&'static str> {
    let Some(EdgeModel { proxy, .. }) = &model.edge else { return Some("'proxy.enabled' is false") };
    let front = proxy.config.get("front").unwrap_or(&Value::Null);
    let routes = proxy.config.get("routes").and_then(Value::as_array);

    if is_on(&front["redirect_https"]) || proxy.config.get("tls").is_some_and(is_on) {
        Some("'proxy.config' requires HTTPS")
    } else if is_on(&front["accept_proxy"]) {
        Some("'proxy.config' requires the PROXY protocol")
    } else if routes.into_iter().flatten().any(may_intercept_bosh) {
        Some("a route in 'proxy.config' applies to /http-bind")
    } else if !has_shard_module(&model.sample, proxy) {
        Some("a restart of a proxy would interrupt them without the shard module")
    } else {
        None
    }
}

fn has_shard_module(shard: &ShardModel, proxy: &ProxyModel) -> bool {
    let is_in_proxies = proxy.config.get("shard_module").is_none_or(is_on);
    is_in_proxies && with_shard_module(&WiredShard::new(shard, Vec::new())).is_ok()
}

fn is_on(setting: &Value) -> bool {
    match setting {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => text != "off",
        Value::Array(items) => !items.is_empty(),
        _ => true,
    }
}

fn may_intercept_bosh(route: &Value) -> bool {
    let has_effect = ["allow", "to", "redirect", "respond"].iter().any(|field| is_on(&route[field]));
    let is_prefix =
        |path: &Value| path.as_str().is_some_and(|path| "/http-bind".starts_with(&path.replace("/*/", "/")));
    let matches_path = match route.get("path").or(route.get("exact_path")) {
        None => true,
        Some(Value::Array(paths)) => paths.iter().any(is_prefix),
        Some(path) => is_prefix(path),
    };
    let is_root_only = route["exact_path"] == "/";

    has_effect && matches_path && !is_root_only && !is_on(&route["host"])
}

fn share_password(model: &mut JitsiModel) {
    let password = env::secret(PASSWORD, &jigasi_secret_name(&model.name), PASSWORD);
    let template = &mut model.template;

    env::set_default(&mut template.prosody.get_or_insert_default().pod.env, password.clone());
    if let Some(jigasi) = &mut template.jigasi {
        env::set_default(&mut jigasi.pod.env, password);
    }
}

/// Returns the Secret with the Jigasi password that all shards accept, or `None` if the shards' spec does not refer to
/// it.
pub(super) fn secret(input: &JitsiInput<'_>) -> Option<Object> {
    let model = input.model;
    let secret_name = jigasi_secret_name(&model.name);
    let is_used = model.template.jigasi.as_ref()?.pod.env.contains(&env::secret(PASSWORD, &secret_name, PASSWORD));

    let metadata = jitsi_meta(model, secret_name, Component::Jigasi.as_str());
    is_used.then(|| opaque(metadata, [(PASSWORD, input.secrets.jigasi_password())]))
}

/// Returns the Jigasi property that sends outgoing calls directly to Jigasi's own shard. Returns `None` unless `url` is
/// the BOSH URL pattern that the controller has generated.
///
/// Jigasi's own shard is always the right one, because Jicofo asks only the Jigasi instances of the room's shard to
/// dial. The proxies could choose another shard, because Jigasi does not recognise the tenant of an outgoing call if
/// the XMPP domain differs from the public one.
pub(super) fn dial_out_property(model: &ShardModel, url: Option<&str>) -> Option<String> {
    let is_generated = url? == proxy_pattern(model.jitsi.as_ref()?);
    let own_shard = url_pattern(&format!("http://{}", name(&model.name, Component::Web)));

    is_generated.then(|| format!("net.java.sip.communicator.impl.protocol.jabber.acc-0.{URL_PATTERN}={own_shard}"))
}
