//! Rejects visitor nodes in a deployment that admits only authenticated users.
//!
//! A node accepts anonymous clients, whatever Prosody requires. The check reads the variables that Prosody's container
//! actually receives, so it covers `jwt`, `accounts`, `variables`, `env` and `podTemplate` alike.

use k8s_openapi::api::core::v1::EnvVar;

use crate::{
    api::ShardTemplate,
    checks::problems::Problems,
    components::prosody::objects as prosody,
    model::{Component, PodModel, ShardModel},
    resources::{overlay, shard::WiredShard},
};

/// Placeholder for a value that comes from another object. It requires a login and allows no guests.
const UNKNOWN: &str = "unknown";

fn value<'a>(env: &'a [EnvVar], name: &str) -> Option<&'a str> {
    let variable = env.iter().rev().find(|variable| variable.name == name)?;
    Some(if variable.value_from.is_some() { UNKNOWN } else { variable.value.as_deref().unwrap_or_default() })
}

fn is_true(value: &str) -> bool {
    matches!(value, "1" | "t" | "T" | "true" | "TRUE" | "True")
}

fn may_be_true(value: &str) -> bool {
    !matches!(value, "" | "0" | "f" | "F" | "false" | "FALSE" | "False")
}

pub(super) fn check(spec: &ShardTemplate, model: &ShardModel, nodes: &PodModel, problems: &mut Problems) {
    let shard = WiredShard::new(model, Vec::new());
    let template = overlay::apply(&model.overlays, Component::Prosody, prosody::template(&shard, false));
    let container = template.spec.and_then(|pod| pod.containers.into_iter().next()).unwrap_or_default();
    let own = container.env.unwrap_or_default();
    // The first source is the shared environment. Custom sources override it, and their contents are not known.
    let has_custom_sources = container.env_from.is_some_and(|sources| sources.len() > 1);
    let get = |name: &str| value(&own, name).or(shard.shared_env.get(name).map(String::as_str)).unwrap_or_default();
    let switch = |name: &str| if has_custom_sources { value(&own, name).unwrap_or(UNKNOWN) } else { get(name) };

    let method = Some(get("PROSODY_AUTH_TYPE")).filter(|method| !method.is_empty()).unwrap_or(get("AUTH_TYPE"));
    let allows_empty_token = matches!(method, "jwt" | "hybrid_matrix_token") && is_true(switch("JWT_ALLOW_EMPTY"));
    let allows_guests = is_true(switch("ENABLE_GUESTS"))
        && matches!(get("PROSODY_GUEST_AUTH_TYPE"), "" | "jitsi-anonymous" | "anonymous");
    let mut in_other_pods =
        [&model.jicofo, &model.web.pod, nodes].into_iter().filter_map(|pod| value(&pod.env, "ENABLE_AUTH"));
    let requires_login = may_be_true(switch("ENABLE_AUTH")) || in_other_pods.any(may_be_true);
    if requires_login && !allows_guests && !allows_empty_token {
        let advice = match (&spec.jwt, &spec.accounts) {
            _ if has_custom_sources => {
                "set ENABLE_GUESTS to '1' or ENABLE_AUTH to '0' in 'prosody.env', because 'prosody.envFrom' can \
                 override all other settings"
            }
            (Some(jwt), _) if !jwt.guests => "set 'guests: true' in 'jwt'",
            (_, Some(accounts)) if !accounts.guests => "set 'guests: true' in 'accounts'",
            _ => "set ENABLE_GUESTS to '1' in 'variables', and override neither it nor PROSODY_GUEST_AUTH_TYPE",
        };
        let verb = if has_custom_sources { "may be" } else { "is" };
        problems.add(
            "spec.visitors",
            format!(
                "a login {verb} required, but visitor nodes check none, so anyone could watch a conference; to allow \
                 that, {advice}; otherwise remove 'visitors'"
            ),
        );
    }
    if model.prosody_config.is_some() {
        problems.warn(
            "spec.visitors",
            "visitor nodes check no login; make sure that 'prosody.customProsodyConfigCM' does not require one",
        );
    }
}
