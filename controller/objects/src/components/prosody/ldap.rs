//! Authentication against an LDAP directory, through the `saslauthd` in Prosody's image.

use std::collections::BTreeMap;

use controller_api::LdapSpec;
use k8s_openapi::api::core::v1::{EnvVar, LocalObjectReference};

use crate::{
    checks::{
        dependency::{self, Dependency},
        problems::Problems,
    },
    model::ShardModel,
    resources::{env, pod, wiring::MountedVolume},
};

const CA_FILE: &str = "/ldap/ca.crt";

pub(super) fn dependencies(ldap: &LdapSpec) -> impl Iterator<Item = Dependency> {
    let password =
        ldap.bind_password.as_ref().map(|key| dependency::secret("spec.ldap.bindPassword", &key.name, &[&key.key], ""));
    let ca = ldap
        .ca
        .as_ref()
        .map(|key| dependency::config_map("spec.ldap.ca", &LocalObjectReference { name: key.name.clone() }, &key.key));
    password.into_iter().chain(ca)
}

/// Validates `spec.ldap`, and converts it to the environment variables that Jitsi's images read.
pub(super) fn variables(ldap: &LdapSpec, problems: &mut Problems) -> BTreeMap<String, String> {
    let has_scheme =
        |scheme| ldap.url.split(' ').all(|url| url.strip_prefix(scheme).is_some_and(|host: &str| !host.is_empty()));
    let is_encrypted = has_scheme("ldaps://") || ldap.start_tls;

    problems.check(
        has_scheme("ldaps://") || has_scheme("ldap://"),
        "spec.ldap.url",
        "must be a URL such as 'ldaps://ldap.example.org', or several URLs with the same scheme",
    );
    problems.check(
        !(has_scheme("ldaps://") && ldap.start_tls),
        "spec.ldap.startTLS",
        "applies only to 'ldap://'; remove it",
    );

    problems.check(ldap.ca.is_none() || is_encrypted, "spec.ldap.ca", "requires 'ldaps://' or 'startTLS: true'");
    problems.check(
        ldap.bind_dn.is_some() == ldap.bind_password.is_some(),
        "spec.ldap",
        "set both 'bindDN' and 'bindPassword', or neither",
    );
    problems.check(
        ldap.filter.as_ref().is_none_or(|filter| filter.to_ascii_lowercase().contains("%u")),
        "spec.ldap.filter",
        "must contain '%u', or every user name would match the same entry",
    );

    if !is_encrypted {
        problems.warn("spec.ldap.url", "passwords are sent unencrypted; use 'ldaps://' or set 'startTLS: true'");
    }

    let switch = |on| if on { "1" } else { "0" };
    let mut all = vec![
        ("ENABLE_AUTH", "1"),
        ("AUTH_TYPE", "ldap"),
        ("ENABLE_GUESTS", switch(ldap.guests)),
        ("LDAP_USE_TLS", switch(is_encrypted)),
        ("LDAP_TLS_CHECK_PEER", "1"),
        ("LDAP_START_TLS", switch(ldap.start_tls)),
    ];
    all.extend(ldap.ca.as_ref().map(|_| ("LDAP_TLS_CACERT_FILE", CA_FILE)));

    for (field, variable, value) in [
        ("url", "LDAP_URL", Some(&ldap.url)),
        ("baseDN", "LDAP_BASE", Some(&ldap.base_dn)),
        ("bindDN", "LDAP_BINDDN", ldap.bind_dn.as_ref()),
        ("filter", "LDAP_FILTER", ldap.filter.as_ref()),
    ] {
        let Some(value) = value.map(|value| value.trim()) else { continue };
        // Each value becomes one line of `saslauthd.conf`, which has no escape sequences.
        problems.check(
            !value.is_empty() && !value.contains(char::is_control),
            &format!("spec.ldap.{field}"),
            "must be one line of text",
        );
        all.push((variable, value));
    }

    all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Adds the LDAP bind password and the CA certificate to Prosody's pod.
pub(super) fn add(model: &ShardModel, env: &mut Vec<EnvVar>, volumes: &mut Vec<MountedVolume>) {
    let Some(ldap) = &model.ldap else { return };
    env.extend(ldap.bind_password.clone().map(|key| env::from_secret("LDAP_BINDPW", key)));
    volumes.extend(ldap.ca.as_ref().map(|ca| pod::file("ldap-ca", &ca.name, &ca.key, CA_FILE, None)));
}
