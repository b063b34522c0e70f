//! Validates `spec.jigasi`.

use controller_api::{GroupKind, JigasiSpec, ShardTemplate};

use crate::{
    checks::{
        dependency::Existing,
        input::{DEFAULT_SHUTDOWN_TIMEOUT, SpecInput, duration},
        pod::requests,
        problems::Problems,
        strategy, variables,
    },
    model::{JigasiModel, Strategy},
};

/// Returns Jigasi's settings if it is enabled.
pub(super) fn enabled(spec: &ShardTemplate) -> Option<&JigasiSpec> {
    spec.jigasi.as_ref().filter(|jigasi| jigasi.enabled)
}

/// Returns the non-empty value that Jigasi's `env` or `spec.variables` gives to a variable.
pub(super) fn variable<'a>(spec: &'a ShardTemplate, jigasi: &'a JigasiSpec, name: &str) -> Option<&'a str> {
    let shared = spec.variables.get(name).map(String::as_str);
    variables::value(&jigasi.pod.env, name).or(shared).filter(|value| !value.is_empty())
}

/// Returns whether Jigasi transcribes conferences instead of connecting calls.
pub(super) fn is_transcriber(spec: &ShardTemplate, jigasi: &JigasiSpec) -> bool {
    variable(spec, jigasi, "JIGASI_MODE").is_some_and(|mode| mode.eq_ignore_ascii_case("transcriber"))
}

/// Warns if Jigasi has no usable SIP account. `existing` lists the keys of the Secrets in the cluster. If it is `None`,
/// the keys of `sipSecret` are not checked.
pub(super) fn sip_account(spec: &ShardTemplate, existing: Option<&Existing>, problems: &mut Problems) {
    let Some(jigasi) = enabled(spec) else { return };
    // The contents of custom `envFrom` sources are unknown, so they are assumed to set the variable.
    let is_set = |name: &str| variable(spec, jigasi, name).is_some() || !jigasi.pod.env_from.is_empty();
    if is_transcriber(spec, jigasi) {
        return;
    }

    let Some(secret) = &jigasi.sip_secret else {
        if !is_set("JIGASI_SIP_URI") || !is_set("JIGASI_SIP_SERVER") {
            problems.warn(
                "spec.jigasi.sipSecret",
                "Jigasi cannot make or receive calls without a SIP account; specify a Secret with JIGASI_SIP_URI, \
                 JIGASI_SIP_PASSWORD and JIGASI_SIP_SERVER",
            );
        }
        return;
    };

    let keys = existing.and_then(|existing| existing.secrets.get(&secret.name));
    if !is_set("JIGASI_SIP_SERVER") && keys.is_some_and(|keys| !keys.contains("JIGASI_SIP_SERVER")) {
        problems.warn(
            "spec.jigasi.sipSecret",
            format!(
                "Secret '{}' has no key 'JIGASI_SIP_SERVER', so Jigasi cannot register or receive calls; add the \
                 key, usually with the domain of the SIP account",
                secret.name
            ),
        );
    }
}

pub(super) fn settings(spec: &JigasiSpec, input: &SpecInput<'_>, problems: &mut Problems) -> JigasiModel {
    let strategy = strategy::resolve("spec.jigasi", spec.strategy.as_ref(), problems);
    if strategy == Strategy::Daemonset {
        problems
            .add("spec.jigasi.strategy.type", "must be 'static' or 'autoscaled', because Jigasi is not tied to a node");
    }

    JigasiModel {
        pod: input.official_pod("jigasi", "spec.jigasi", Some(&spec.pod), requests("500m", "1Gi"), problems),
        group: strategy::group(
            "spec.jigasi",
            GroupKind::Jigasi,
            strategy,
            spec.scaling.as_ref(),
            input.groups,
            problems,
        ),
        graceful: duration(
            spec.graceful_shutdown_timeout.as_ref(),
            "spec.jigasi.gracefulShutdownTimeout",
            DEFAULT_SHUTDOWN_TIMEOUT,
            problems,
        ),
        sip_secret: spec.sip_secret.as_ref().map(|secret| secret.name.clone()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn missing_sip_server_causes_a_warning() {
        let warnings = |keys: &[&str], variables: &Value| {
            let jigasi = json!({"enabled": true, "sipSecret": {"name": "sip"}});
            let spec = json!({"domain": "m.org", "jigasi": jigasi, "variables": variables});
            let keys = keys.iter().map(|key| (*key).to_owned()).collect();
            let existing = Existing { secrets: [("sip".to_owned(), keys)].into(), ..Existing::default() };
            let mut problems = Problems::default();
            sip_account(&serde_json::from_value(spec).unwrap(), Some(&existing), &mut problems);
            problems.warnings.into_iter().map(|one| one.advice).collect::<Vec<_>>()
        };
        let without_server = warnings(&["JIGASI_SIP_URI", "JIGASI_SIP_PASSWORD"], &json!({}));
        assert!(without_server[0].contains("Secret 'sip' has no key 'JIGASI_SIP_SERVER'"), "{without_server:?}");
        assert_eq!(warnings(&["JIGASI_SIP_URI"], &json!({"JIGASI_SIP_SERVER": "sip.org"})), [""; 0]);
        assert_eq!(warnings(&["JIGASI_SIP_URI", "JIGASI_SIP_SERVER"], &json!({})), [""; 0]);
    }
}
