//! Facts about the environment variables of the docker-jitsi-meet images.

use std::{collections::BTreeMap, sync::LazyLock};

/// The components whose images read each variable.
static READERS: LazyLock<BTreeMap<&str, Vec<&str>>> = LazyLock::new(|| {
    let read: BTreeMap<&str, &str> = serde_json::from_str(include_str!("variables.json")).unwrap_or_default();

    let mut readers = BTreeMap::<_, Vec<_>>::new();
    for (component, names) in read.into_iter().chain(READ_DIRECTLY) {
        names.split(' ').for_each(|name| readers.entry(name).or_default().push(component));
    }
    readers
});

/// The variables that Jicofo and the bridge read directly. `variables.json` lacks them, because the images' templates
/// and scripts do not mention them.
const READ_DIRECTLY: [(&str, &str); 2] = [("jicofo", "TZ JICOFO_MAX_MEMORY"), ("jvb", "TZ VIDEOBRIDGE_MAX_MEMORY")];

/// The Prosody modules that the image contains, and that deployments enable by name.
const MODULES: &str = include_str!("modules.txt");

/// Words in the name of a setting that suggest that it restricts access.
const ACCESS_WORDS: &str = "auth jwt ldap token oidc keycloak saml sso_ matrix_ guest anonymous lobby reservation \
    _modules global_config xmpp_configuration _muc_configuration globalconfig globalmodules envfrom extravolume \
    ingress.annotations";

/// Returns whether a name suggests a setting that restricts access.
pub(crate) fn may_restrict_access(name: &str) -> bool {
    // Names such as `XMPP_AUTH_DOMAIN` contain one of the `ACCESS_WORDS`, but only set an XMPP domain.
    let name = name.to_ascii_lowercase();
    if name.starts_with("xmpp") && name.ends_with("domain") {
        return false;
    }

    name.ends_with("envs") || ACCESS_WORDS.split(' ').any(|word| name.contains(word))
}

/// Returns whether the Prosody image contains the module.
pub(crate) fn is_bundled_module(name: &str) -> bool {
    MODULES.split_whitespace().any(|module| module == name)
}

/// Returns the components whose images read the variable.
pub(crate) fn readers(name: &str) -> Vec<&'static str> {
    READERS.get(name).cloned().unwrap_or_default()
}

/// Returns whether the images treat the value as true.
pub(crate) fn is_true(value: &str) -> bool {
    !matches!(&*value.replace(['"', '\''], ""), "" | "0" | "f" | "F" | "false" | "FALSE" | "False")
}

/// Returns whether a variable's value belongs in a Secret.
pub(crate) fn is_confidential(name: &str, value: &str) -> bool {
    let suffixes = ["PASSWORD", "PASS", "PW", "SECRET", "TOKEN", "_KEY", "CREDENTIALS", "_DSN"];
    let is_free_form = name.contains("_CONFIG") && mentions(value, &["secret", "pass", "pw", "token", "key", "://"]);
    suffixes.iter().any(|suffix| name.ends_with(suffix)) || is_free_form || has_credentials(value)
}

/// Returns whether a text appears to contain credentials, in a URL or an HTTP header.
pub(crate) fn has_credentials(text: &str) -> bool {
    let mut authorities = text.split("://").skip(1).filter_map(|rest| rest.split(['/', ' ']).next());
    authorities.any(|authority| authority.contains('@'))
        || mentions(text, &["bearer ", "basic ", "password=", "secret=", "token=", "key="])
}

/// Returns whether a text contains one of the lower-case words, in any case.
pub(crate) fn mentions(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}
