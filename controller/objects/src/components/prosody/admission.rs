//! Authentication settings: conferences can be open to all, or require a token, an account or an LDAP login.

use std::collections::BTreeMap;

use controller_api::{JwtSpec, ShardTemplate};

use super::ldap;
use crate::checks::{
    problems::Problems,
    quoting::{javascript, lua},
};

/// Returns the variables that configure authentication in the images.
pub(super) fn variables(spec: &ShardTemplate, problems: &mut Problems) -> BTreeMap<String, String> {
    if let Some(ldap) = &spec.ldap {
        problems.check(
            spec.jwt.is_none() && spec.accounts.is_none(),
            "spec.ldap",
            "Prosody supports only one authentication method; set one of 'ldap', 'accounts' and 'jwt'",
        );
        return ldap::variables(ldap, problems);
    }
    let Some(accounts) = &spec.accounts else {
        return spec.jwt.as_ref().map(|jwt| jwt_variables(jwt, problems)).unwrap_or_default();
    };

    problems.check(
        spec.jwt.is_none(),
        "spec.accounts",
        "Prosody supports only one authentication method; set either 'accounts' or 'jwt'",
    );
    problems.check(
        spec.prosody.iter().flat_map(|prosody| &prosody.pod.env).all(|variable| variable.name != "GLOBAL_CONFIG"),
        "spec.prosody.env",
        "setting GLOBAL_CONFIG here would disable 'accounts'; move it to 'variables'",
    );

    // Prosody's image does not know the type `roompin`, so it configures no authentication provider for it. Prosody
    // then uses the provider that `accounts` sets in `GLOBAL_CONFIG`.
    let required = [("ENABLE_AUTH", "1"), ("AUTH_TYPE", "internal"), ("PROSODY_AUTH_TYPE", "roompin")];
    for (name, value) in required {
        let agrees =
            spec.variables.get(name).is_none_or(|custom| custom == value || (value, &**custom) == ("1", "true"));
        problems.check(agrees, "spec.variables", &format!("{name} would disable 'accounts'; remove it"));
    }

    let guests = ("ENABLE_GUESTS", if accounts.guests { "1" } else { "0" });
    required.into_iter().chain([guests]).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn jwt_variables(jwt: &JwtSpec, problems: &mut Problems) -> BTreeMap<String, String> {
    problems.check(
        jwt.secret.is_some() != jwt.asap_key_server.is_some(),
        "spec.jwt",
        "set either 'secret' (a key shared with the issuer) or 'asapKeyServer' (the URL of its public keys)",
    );

    let mut all = BTreeMap::new();
    let mut set = |name: &str, value: String| all.insert(name.to_owned(), value);
    set("ENABLE_AUTH", "1".to_owned());
    set("AUTH_TYPE", "jwt".to_owned());
    set("ENABLE_GUESTS", if jwt.guests { "1" } else { "0" }.to_owned());
    set("JWT_APP_ID", lua(&jwt.app_id));
    set("JWT_ALLOW_EMPTY", if jwt.allow_empty { "1" } else { "0" }.to_owned());

    if let Some(server) = &jwt.asap_key_server {
        set("JWT_ASAP_KEYSERVER", lua(server));
    }
    if !jwt.accepted_issuers.is_empty() {
        set("JWT_ACCEPTED_ISSUERS", lua(&jwt.accepted_issuers.join(",")));
    }
    if !jwt.accepted_audiences.is_empty() {
        set("JWT_ACCEPTED_AUDIENCES", lua(&jwt.accepted_audiences.join(",")));
    }
    if let Some(url) = &jwt.auth_url {
        set("TOKEN_AUTH_URL", javascript(url));
    }

    all
}
