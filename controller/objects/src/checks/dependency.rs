//! Secrets and ConfigMaps that a resource refers to.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::{
    ByteString,
    api::core::v1::{EnvFromSource, EnvVar, LocalObjectReference, SecretKeySelector},
};

use super::{problems::Problems, variables};

/// The keys of each referenced Secret and ConfigMap that exists, by object name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Existing {
    /// Keys of each Secret that exists.
    pub secrets: BTreeMap<String, BTreeSet<String>>,
    /// For each Secret, the keys whose values contain characters that would break a configuration file.
    pub unsafe_keys: BTreeMap<String, BTreeSet<String>>,
    /// Keys of each ConfigMap that exists.
    pub config_maps: BTreeMap<String, BTreeSet<String>>,
    /// The variables in each Secret or ConfigMap from which Prosody loads its environment. Confidential values are
    /// replaced by a placeholder.
    pub variables: BTreeMap<(DependencyKind, String), BTreeMap<String, String>>,
}

/// A Secret or ConfigMap that a resource refers to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dependency {
    /// Path of the field that refers to the object.
    pub path: String,
    /// Kind of the object.
    pub kind: DependencyKind,
    /// Name of the object.
    pub name: String,
    /// Keys that the object must have.
    pub keys: Vec<String>,
    /// Characters that the values must not contain, because they are pasted unescaped into a configuration file.
    pub breaking: &'static str,
}

/// The `path` of dependencies from which Prosody loads its environment. The controller reads these objects only to
/// learn which login method they configure, so a missing one is not an error.
const ENV_SOURCES: &str = "spec.prosody.envFrom";
/// Paths of the spec fields that refer to a Secret whose required keys must not have empty values.
const REQUIRED_VALUES: [&str; 3] = ["spec.existingSecret", "spec.jwt.secret", "spec.turn.secret"];

impl Existing {
    /// Returns the value of a key in a dependency's object, if it has been recorded.
    pub(crate) fn value(&self, dependency: &Dependency, key: &str) -> Option<&str> {
        self.variables.get(&(dependency.kind, dependency.name.clone()))?.get(key).map(String::as_str)
    }

    /// Records that the object of a dependency exists and has this data.
    pub fn insert(&mut self, dependency: &Dependency, data: &BTreeMap<String, ByteString>) {
        let name = || dependency.name.clone();
        if dependency.path == ENV_SOURCES {
            let variable = |(name, value): (&String, &ByteString)| {
                let hide = variables::is_confidential(name) && !value.0.trim_ascii().is_empty();
                (name.clone(), if hide { "hidden".to_owned() } else { String::from_utf8_lossy(&value.0).into_owned() })
            };
            self.variables.insert((dependency.kind, name()), data.iter().map(variable).collect());
        }

        if REQUIRED_VALUES.contains(&&*dependency.path) {
            for (key, _) in data.iter().filter(|(_, value)| value.0.trim_ascii().is_empty()) {
                self.variables.entry((dependency.kind, name())).or_default().insert(key.clone(), String::new());
            }
        }

        let keys = data.keys().cloned().collect();
        match dependency.kind {
            DependencyKind::Secret => {
                self.unsafe_keys.entry(name()).or_default().extend(dependency.unsafe_keys(data));
                self.secrets.insert(name(), keys)
            }
            DependencyKind::ConfigMap => self.config_maps.insert(name(), keys),
        };
    }
}

impl Dependency {
    /// Returns the required keys whose values contain a forbidden character. The values themselves are not retained.
    pub(crate) fn unsafe_keys(&self, data: &BTreeMap<String, ByteString>) -> BTreeSet<String> {
        let breaks = |value: &ByteString| value.0.iter().any(|byte| self.breaking.as_bytes().contains(byte));
        self.keys.iter().filter(|key| data.get(*key).is_some_and(breaks)).cloned().collect()
    }
}

/// Kinds of object that a resource refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DependencyKind {
    /// A Secret.
    Secret,
    /// A ConfigMap.
    ConfigMap,
}

/// Characters that break a string between double quotes.
pub(crate) const UNSAFE_IN_QUOTES: &str = "\"\\\r\n";

/// Characters that an XMPP password must not contain, because a shell script passes the password unquoted when it
/// creates the account.
pub(crate) const UNSAFE_IN_SHELL: &str = " \t\r\n\"'`$\\";

/// Returns a dependency on `keys` of the Secret `name`. Their values must not contain any of `forbidden`.
pub(crate) fn secret(path: &str, name: &str, keys: &[&str], forbidden: &'static str) -> Dependency {
    let keys = keys.iter().map(|key| (*key).to_owned()).collect();
    Dependency { path: path.to_owned(), kind: DependencyKind::Secret, name: name.to_owned(), keys, breaking: forbidden }
}

/// Returns a dependency on one key of a Secret whose value is pasted between double quotes.
pub(crate) fn secret_key(path: &str, selector: &SecretKeySelector) -> Dependency {
    secret(path, &selector.name, &[&selector.key], UNSAFE_IN_QUOTES)
}

/// Returns a dependency on one key of a ConfigMap.
pub(crate) fn config_map(path: &str, reference: &LocalObjectReference, key: &str) -> Dependency {
    Dependency {
        path: path.to_owned(),
        kind: DependencyKind::ConfigMap,
        name: reference.name.clone(),
        keys: vec![key.to_owned()],
        breaking: "",
    }
}

/// Returns a dependency on the Secret or ConfigMap that an entry of Prosody's `envFrom` names.
pub(crate) fn env_source(source: &EnvFromSource) -> Option<Dependency> {
    let (kind, name) = match &source.secret_ref {
        Some(secret) => (DependencyKind::Secret, &secret.name),
        None => (DependencyKind::ConfigMap, &source.config_map_ref.as_ref()?.name),
    };
    Some(Dependency { kind, ..secret(ENV_SOURCES, name, &[], "") })
}

/// Returns the object and the key from which one of Prosody's variables takes its value.
pub(crate) fn value_source(variable: &EnvVar) -> Option<Dependency> {
    let source = variable.value_from.as_ref()?;
    if let Some(selector) = &source.secret_key_ref {
        return Some(secret(ENV_SOURCES, &selector.name, &[&selector.key], ""));
    }

    let selector = source.config_map_key_ref.as_ref()?;
    Some(config_map(ENV_SOURCES, &LocalObjectReference { name: selector.name.clone() }, &selector.key))
}

/// Checks that every dependency exists and has the required keys, and warns about unusable values.
pub(crate) fn check(dependencies: &[Dependency], existing: &Existing, problems: &mut Problems) {
    for dependency in dependencies.iter().filter(|dependency| dependency.path != ENV_SOURCES) {
        let (kind, keys_found) = match dependency.kind {
            DependencyKind::Secret => ("Secret", existing.secrets.get(&dependency.name)),
            DependencyKind::ConfigMap => ("ConfigMap", existing.config_maps.get(&dependency.name)),
        };
        match keys_found {
            None => problems.add(
                &dependency.path,
                format!("there is no {kind} '{}' in this namespace; create it or correct the name", dependency.name),
            ),
            Some(keys) => {
                for key in dependency.keys.iter().filter(|key| !keys.contains(*key)) {
                    problems.add(&dependency.path, format!("{kind} '{}' has no key '{key}'; add it", dependency.name));
                }
            }
        }

        let is_empty = |key| existing.value(dependency, key).is_some_and(|value| value.trim().is_empty());
        let needs_values = REQUIRED_VALUES.contains(&&*dependency.path);
        for key in dependency.keys.iter().filter(|key| needs_values && is_empty(key)) {
            problems.add(
                &dependency.path,
                format!("the key '{key}' of {kind} '{}' is empty; set its value", dependency.name),
            );
        }

        let unusable = existing
            .unsafe_keys
            .get(&dependency.name)
            .into_iter()
            .flatten()
            .filter(|key| dependency.keys.contains(key));
        let unusable: Vec<&str> = unusable.map(String::as_str).collect();
        if dependency.kind == DependencyKind::Secret && !unusable.is_empty() {
            problems.warn(
                &dependency.path,
                format!(
                    "the Jitsi images cannot read {} of Secret '{}'; use letters and digits, without spaces, \
                     line breaks, quotes, '$' or '\\'",
                    unusable.join(" and "),
                    dependency.name
                ),
            );
        }
    }
}
