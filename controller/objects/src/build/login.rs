//! The login settings of a shard, and its own copies of the Secrets and ConfigMaps that hold their values.
//!
//! A container reads its variables whenever it starts. With the copies, a Prosody that restarts gets the values with
//! which its shard was created, even if the originals have since been changed, emptied or deleted.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::{
    ByteString,
    api::core::v1::{Container, EnvFromSource, EnvVar, EnvVarSource, Secret, SecretEnvSource, SecretKeySelector},
};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::templates;
use crate::{
    model::{Component, ShardModel},
    resources::{
        labels::shard_meta,
        object::{Object, checksum},
        overlay,
        references::{self, Reference},
    },
};

pub const COMPONENT: &str = "login";
/// Annotation on a copy, with a checksum of its source and of the source's revisions.
const SOURCE: &str = "apps.jit.si/source-checksum";

/// The components that decide who may join a conference.
const COMPONENTS: [Component; 3] = [Component::Prosody, Component::Visitors, Component::Jicofo];
/// The beginnings and the endings of the names of login variables. Those for modules and for Lua configuration count,
/// because a module can admit or refuse participants.
const PREFIXES: [&str; 3] = ["JWT_", "LDAP_", "MATRIX_"];
const SUFFIXES: [&str; 8] = [
    "ENABLE_AUTH",
    "ENABLE_GUESTS",
    "AUTH_TYPE",
    "GLOBAL_CONFIG",
    "GLOBAL_MODULES",
    "XMPP_MODULES",
    "XMPP_MUC_MODULES",
    "_CONFIGURATION",
];
/// Prosody's volumes that are part of the login.
const VOLUMES: [&str; 3] = ["prosody-config", "ldap-ca", references::ACCOUNTS_VOLUME];

pub type Data = BTreeMap<String, ByteString>;

fn is_login_variable(name: &str) -> bool {
    PREFIXES.iter().any(|prefix| name.starts_with(prefix)) || SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Calls `visit` with the variables and the volumes of each pod that decides who may join. `envFrom` is included whole,
/// because it can set any variable.
fn visit(model: &ShardModel, mut visit: impl FnMut(Component, Value, Value)) {
    templates::visit_shard(&templates::with_placeholder_name(model), |descriptor, template| {
        let component = descriptor.component;
        if !COMPONENTS.contains(&component) {
            return;
        }
        let Some(pod) = overlay::apply(&model.overlays, component, template.clone()).spec else { return };
        let Some(main) = pod.containers.first() else { return };

        let env: Vec<_> = main.env.iter().flatten().filter(|variable| is_login_variable(&variable.name)).collect();
        let volumes: Vec<_> = pod.volumes.iter().flatten().filter(|volume| VOLUMES.contains(&&*volume.name)).collect();
        visit(component, json!([env, main.env_from]), json!(volumes));
    });
}

/// Returns a value that changes exactly when the login settings do.
pub fn settings(model: &ShardModel) -> Value {
    let mut shared = super::shared_env(model);
    shared.retain(|name, _| is_login_variable(name));

    let mut pods = Vec::new();
    visit(model, |component, variables, volumes| {
        // Visitor nodes have the login of the main Prosody, and adding one does not change it.
        if component != Component::Visitors {
            pods.push([variables, volumes]);
        }
    });

    let pods = json!(pods);
    let revisions: Vec<_> = references::within(&pods).iter().map(|reference| revision(model, reference)).collect();
    json!([shared, pods, revisions])
}

fn revision(model: &ShardModel, reference: &Reference) -> i64 {
    model.overlays.revisions.get(&reference.to_string()).copied().unwrap_or(0)
}

/// A Secret or ConfigMap from which login variables take their values.
pub struct Source {
    pub is_secret: bool,
    pub name: String,
    /// The keys that are read. `None` stands for all keys.
    keys: BTreeSet<Option<String>>,
    checksum: String,
}

/// The sources of a shard's login values, each with its data, or with `None` if it does not exist.
pub struct LoginValues(pub Vec<(Source, Option<Data>)>);

/// Returns the sources that a shard's spec names.
pub fn sources(model: &ShardModel) -> Vec<Source> {
    let mut found = BTreeSet::new();
    visit(model, |_, variables, _| found.extend(references::within(&variables)));

    let found: Vec<_> =
        found.into_iter().filter(|reference| !templates::is_generated(model, &reference.name)).collect();
    let by_object = found.chunk_by(|one, next| (one.is_secret, &one.name) == (next.is_secret, &next.name));

    let source = |references: &[Reference]| {
        let revisions: Vec<_> = references.iter().map(|one| (one.to_string(), revision(model, one))).collect();
        Source {
            is_secret: references[0].is_secret,
            name: references[0].name.clone(),
            keys: references.iter().map(|reference| reference.key.clone()).collect(),
            checksum: checksum(&revisions),
        }
    };
    by_object.map(source).collect()
}

impl Source {
    pub fn copy_name(&self, model: &ShardModel) -> String {
        format!("{}-{COMPONENT}-{:.8}", model.name, checksum(&(self.is_secret, &self.name)))
    }

    /// Returns whether `copy`, which may be another shard's, has the values of this revision of the source.
    pub fn is_copied_in(&self, copy: &Secret) -> bool {
        copy.annotations().get(SOURCE) == Some(&self.checksum)
    }

    fn has_key(&self, key: &str) -> bool {
        self.keys.iter().any(|read| read.as_deref().is_none_or(|read| read == key))
    }

    /// Returns the `current` data of the source, with the login values replaced by the `copied` ones.
    pub fn restore(&self, copied: &Data, mut current: Data) -> Data {
        current.retain(|key, _| !self.has_key(key));
        current.extend(copied.clone());
        current
    }

    /// Builds the shard's copy from the source's data.
    pub fn copy(&self, model: &ShardModel, mut data: Data) -> Object {
        data.retain(|key, _| self.has_key(key));

        let metadata = shard_meta(model, self.copy_name(model), COMPONENT);
        let copy = Secret { metadata, data: (!data.is_empty()).then_some(data), ..Secret::default() };
        Object::from(copy).annotated(SOURCE, &self.checksum)
    }

    /// Returns whether a container reads a login variable from the source itself.
    pub fn is_read_by(&self, container: &Container) -> bool {
        let mut redirected = container.clone();
        self.redirect(&mut redirected, "");
        redirected != *container
    }

    /// Makes a container read its login variables from the Secret `copy` instead of the source.
    pub fn redirect(&self, container: &mut Container, copy: &str) {
        for variable in container.env.iter_mut().flatten().filter(|variable| is_login_variable(&variable.name)) {
            if let Some((key, optional)) = self.key_of(variable) {
                let secret_key_ref = Some(SecretKeySelector { name: copy.to_owned(), key, optional });
                variable.value_from = Some(EnvVarSource { secret_key_ref, ..EnvVarSource::default() });
            }
        }

        for entry in container.env_from.iter_mut().flatten().filter(|entry| self.is_named_in(entry)) {
            entry.config_map_ref = None;
            entry.secret_ref = Some(SecretEnvSource { name: copy.to_owned(), optional: None });
        }
    }

    /// Returns the key that a variable reads from this source, and whether that is optional.
    fn key_of(&self, variable: &EnvVar) -> Option<(String, Option<bool>)> {
        let from = variable.value_from.as_ref()?;
        let (name, key, optional) = if self.is_secret {
            from.secret_key_ref.as_ref().map(|one| (&one.name, &one.key, one.optional))?
        } else {
            from.config_map_key_ref.as_ref().map(|one| (&one.name, &one.key, one.optional))?
        };

        (*name == self.name).then(|| (key.clone(), optional))
    }

    fn is_named_in(&self, entry: &EnvFromSource) -> bool {
        if self.is_secret {
            entry.secret_ref.as_ref().is_some_and(|one| one.name == self.name)
        } else {
            entry.config_map_ref.as_ref().is_some_and(|one| one.name == self.name)
        }
    }
}

/// Returns whether an object is a workload whose pods decide who may join.
pub fn is_login_workload(object: &Object) -> bool {
    object.pod_template().is_some() && COMPONENTS.iter().any(|one| component(object) == Some(one.as_str()))
}

pub fn is_copy(object: &Object) -> bool {
    component(object) == Some(COMPONENT)
}

fn component(object: &Object) -> Option<&str> {
    object.meta().labels.as_ref()?.get("app.kubernetes.io/component").map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::{self, Defaults};

    fn model(changes: &Value) -> ShardModel {
        let mut spec =
            json!({"domain": "meet.example.org", "jwt": {"appId": "meet", "secret": {"name": "jwt", "key": "key"}}});
        spec.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

        let shard = serde_json::from_value(json!({"metadata": {"name": "meet-0"}, "spec": spec})).unwrap();
        validate::shard(&shard, &Defaults::default(), None).unwrap()
    }

    #[test]
    fn only_settings_that_decide_who_may_join_change_the_login() {
        let before = settings(&model(&json!({})));

        for (changes, is_changed) in [
            (json!({"jwt": null}), true),
            (json!({"jwt": {"appId": "other", "secret": {"name": "jwt", "key": "key"}}}), true),
            (json!({"jwt": {"appId": "meet", "secret": {"name": "jwt", "key": "key"}, "guests": true}}), true),
            (json!({"jwt": null, "accounts": {"secretName": "users"}}), true),
            (json!({"referenceRevisions": {"Secret/jwt/key": 1}}), true),
            (json!({"variables": {"JWT_ACCEPTED_ISSUERS": "a"}}), true),
            (json!({"variables": {"XMPP_MUC_MODULES": "token_affiliation"}}), true),
            (json!({"prosody": {"envFrom": [{"configMapRef": {"name": "more"}}]}}), true),
            (json!({"prosody": {"customProsodyConfigCM": {"name": "own"}}}), true),
            (json!({"image": {"tag": "stable-11300"}}), false),
            (json!({"variables": {"ENABLE_BREAKOUT_ROOMS": "0"}}), false),
            (json!({"existingSecret": "keys", "referenceRevisions": {"Secret/keys/JVB_AUTH_PASSWORD": 1}}), false),
            (json!({"jibri": {"enabled": true}, "timezone": "Europe/Paris"}), false),
        ] {
            assert_eq!(settings(&model(&changes)) != before, is_changed, "{changes}");
        }
    }
}
