//! Rejects visitor nodes in a deployment that admits only authenticated users.
//!
//! A node accepts anonymous clients, whatever Prosody requires. The check reads the variables that Prosody's container
//! actually receives, so it covers `jwt`, `accounts`, `ldap`, `variables`, `env` and `podTemplate` alike.

use controller_api::ShardTemplate;

use crate::{
    checks::{
        problems::Problems,
        variables::{is_true, may_be_true, value},
    },
    components::prosody::login::Environment,
    model::{PodModel, ShardModel},
};

pub(super) fn check(spec: &ShardTemplate, model: &ShardModel, nodes: &PodModel, problems: &mut Problems) {
    let prosody = Environment::of_prosody(model, None);
    let has_custom_sources = prosody.has_unknown_sources;
    let get = |name: &str| prosody.get(name);
    // If a value is unknown, assume the strictest case: a login is required and guests are not allowed.
    let switch = |name: &str| prosody.get_or_unknown(name);

    let allows_empty_token =
        matches!(prosody.method(), "jwt" | "hybrid_matrix_token") && is_true(switch("JWT_ALLOW_EMPTY"));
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
            _ if spec.ldap.as_ref().is_some_and(|ldap| !ldap.guests) => "set 'guests: true' in 'ldap'",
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
