//! Validates `spec.prosody` and the other settings that Prosody implements: an external `turn` server, `jwt`,
//! `accounts` and `ldap`.

use controller_api::ShardTemplate;

use super::{admission, ldap};
use crate::{
    checks::{
        dependency::{self, Dependency},
        input::SpecInput,
        pod::requests,
        problems::Problems,
    },
    model::{PodModel, ShardModel},
};

pub(super) fn dependencies(spec: &ShardTemplate) -> Vec<Dependency> {
    let turn = spec.turn.as_ref().and_then(|turn| turn.secret.as_ref());
    let jwt = spec.jwt.as_ref().and_then(|jwt| jwt.secret.as_ref());
    let config = spec.prosody.as_ref().and_then(|prosody| prosody.custom_config.as_ref());

    [
        turn.map(|selector| dependency::secret_key("spec.turn.secret", selector)),
        jwt.map(|selector| dependency::secret_key("spec.jwt.secret", selector)),
        spec.accounts
            .as_ref()
            .map(|accounts| dependency::secret("spec.accounts.secretName", &accounts.secret_name, &[], "")),
        config.map(|config| dependency::config_map("spec.prosody.customProsodyConfigCM", config, "jitsi-meet.cfg.lua")),
    ]
    .into_iter()
    .flatten()
    .chain(spec.ldap.as_deref().into_iter().flat_map(ldap::dependencies))
    .chain(spec.prosody.iter().flat_map(|prosody| &prosody.pod.env_from).filter_map(dependency::env_source))
    .chain(spec.prosody.iter().flat_map(|prosody| &prosody.pod.env).filter_map(dependency::value_source))
    .collect()
}

pub(super) fn settings(input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
    let spec = input.spec;
    let prosody = spec.prosody.as_ref();
    let turn = spec.turn.as_ref().filter(|turn| turn.server.is_none());

    model.turn = turn.map(|turn| {
        let (prefix, port) = if turn.tls { ("TURNS", 5349) } else { ("TURN", 3478) };
        (prefix, turn.host.to_string(), turn.port.unwrap_or(port))
    });
    model.turn_secret = turn.and_then(|turn| turn.secret.clone());

    model.admission = admission::variables(spec, problems);
    model.accounts = spec.accounts.as_ref().map(|accounts| accounts.secret_name.to_string());
    model.ldap.clone_from(&spec.ldap);
    model.jwt_secret = spec.jwt.as_ref().and_then(|jwt| jwt.secret.clone());

    model.prosody_config = prosody.and_then(|prosody| prosody.custom_config.as_ref()).map(|config| config.name.clone());
    let pod = prosody.map(|prosody| &prosody.pod);
    model.prosody = input.official_pod("prosody", "spec.prosody", pod, requests("100m", "256Mi"), problems);
    warn_about_broken_release(spec, &model.prosody, problems);
}

fn warn_about_broken_release(spec: &ShardTemplate, pod: &PodModel, problems: &mut Problems) {
    let custom_image =
        spec.prosody.as_ref().and_then(|prosody| prosody.pod.image.as_ref()).is_some_and(|image| !image.is_empty());

    let tag = pod.image.split('@').next().and_then(|image| image.rsplit_once(':')).map(|(_, tag)| tag);
    let advice = match tag {
        Some("stable-11146" | "stable-11146-1") => {
            "Prosody in this release creates no certificates in a directory that its user does not own, so Jicofo \
             and the bridges cannot log in; use stable-11146-2 or later"
        }
        Some("stable-11248-1") => "token logins are reported to fail in this release; use stable-11248-2 or later",
        _ => return,
    };

    problems.warn(if custom_image { "spec.prosody.image" } else { "spec.image.tag" }, advice);
}
