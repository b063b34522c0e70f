//! Checks the environment variables that a spec sets, in `variables`, `env` or `podTemplate`.

use controller_api::ShardTemplate;
use k8s_openapi::api::core::v1::EnvVar;

use super::{problems::Problems, syntax};

/// Placeholder for the value of a variable that is set through `valueFrom`.
pub const UNKNOWN: &str = "unknown";

/// Variables that a spec should not override, because their values differ between shards or pods, or must match the
/// generated Services and probes.
const WIRING: [&str; 13] = [
    "DEPLOYMENTINFO_SHARD",
    "JIBRI_HTTP_API_EXTERNAL_PORT",
    "JIBRI_HTTP_API_INTERNAL_PORT",
    "JIBRI_INSTANCE_ID",
    "JIGASI_INSTANCE_ID",
    "JVB_MUC_NICKNAME",
    "JVB_OCTO_RELAY_ID",
    "JVB_PORT",
    "JVB_XMPP_SERVER",
    "PROSODY_HTTP_PORT",
    "XMPP_BOSH_URL_BASE",
    "XMPP_PORT",
    "XMPP_SERVER",
];

/// Returns the value of a variable in a container's `env`.
pub(crate) fn value<'a>(env: &'a [EnvVar], name: &str) -> Option<&'a str> {
    let variable = env.iter().rev().find(|variable| variable.name == name)?;
    Some(if variable.value_from.is_some() { UNKNOWN } else { variable.value.as_deref().unwrap_or_default() })
}

/// Returns whether the Jitsi images read the value as true.
pub(crate) fn is_true(value: &str) -> bool {
    matches!(value, "1" | "t" | "T" | "true" | "TRUE" | "True")
}

/// Returns whether the value is anything other than what the Jitsi images read as false. Quotes in the value are
/// ignored, as they are by the images.
pub fn may_be_true(value: &str) -> bool {
    !matches!(&*value.replace(['"', '\''], ""), "" | "0" | "f" | "F" | "false" | "FALSE" | "False")
}

pub(crate) fn is_confidential(name: &str) -> bool {
    [
        "_AUTH_TOKEN",
        "_BINDPW",
        "_PASS",
        "_PASSWORD",
        "_PRIVATE_KEY",
        "_SECRET",
        "_SECRET_ACCESS_KEY",
        "_SECRET_KEY",
        "TURN_CREDENTIALS",
    ]
    .iter()
    .any(|suffix| name.ends_with(suffix))
}

/// Checks `spec.variables`.
pub(crate) fn check(spec: &ShardTemplate, problems: &mut Problems) {
    for (name, value) in &spec.variables {
        let path = format!("spec.variables.{name}");
        problems.check(
            syntax::variable(name),
            &path,
            "the name must consist of letters, digits and '_', and must not start with a digit",
        );
        advise(&path, name, Some(value), problems);

        let host = value.strip_prefix("https://").and_then(|rest| rest.split([':', '/']).next());
        if name == "PUBLIC_URL" && host != Some(&spec.domain) {
            problems.warn(
                path,
                "browsers and recorders connect to this URL, which is not 'https://' followed by 'domain'; remove it",
            );
        }
    }
}

/// Warns if a variable exposes a secret or defeats the controller's own settings. `value` is `None` if it comes from
/// another object.
pub(crate) fn advise(path: &str, name: &str, value: Option<&str>, problems: &mut Problems) {
    const NEEDS_TLS: &str = "cannot work, because the web servers receive only plain HTTP from the proxies; remove it";

    let advice = match (name, value) {
        _ if WIRING.contains(&name) => "overrides a value with which the controller connects the components; remove it",
        ("ENABLE_HTTP_REDIRECT" | "ENABLE_LETSENCRYPT", Some(value)) if may_be_true(value) => NEEDS_TLS,
        ("DISABLE_HTTPS", Some(value)) if !may_be_true(value) => NEEDS_TLS,
        ("JIBRI_SINGLE_USE_MODE", Some(value)) if value != "true" => {
            "must be 'true', because each recorder is deleted after one recording; remove it"
        }
        ("JIBRI_FINALIZE_RECORDING_SCRIPT_PATH", Some(value)) if value != "/config/finalize.sh" => {
            "bypasses 'bucket' and the reports of lost recordings; use 'finalizeScriptCM'"
        }
        (_, Some(value)) if is_confidential(name) && !value.is_empty() && !value.starts_with("$(") => {
            "is readable by anyone who can read the resource; store it in a Secret, and name that in 'existingSecret', \
             'jwt', 'ldap', 'turn' or the component's 'env'"
        }
        _ => return,
    };

    problems.warn(path, format!("{name} {advice}"));
}
