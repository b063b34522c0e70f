//! Constructors for the environment variables of a container.

mod escape;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    ConfigMapEnvSource, EnvFromSource, EnvVar, EnvVarSource, ObjectFieldSelector, SecretKeySelector,
};

pub(crate) use self::escape::{literal, with_references};
use crate::model::ShardModel;

pub(crate) type Variables = BTreeMap<String, String>;

/// Returns the name of the ConfigMap with the shared environment.
pub fn env_name(model: &ShardModel) -> String {
    format!("{}-env", model.name)
}

/// Returns the shared environment as an `envFrom` source.
pub(crate) fn from_shared(model: &ShardModel) -> EnvFromSource {
    EnvFromSource {
        config_map_ref: Some(ConfigMapEnvSource { name: env_name(model), optional: None }),
        ..Default::default()
    }
}

/// Returns a variable with a value. The kubelet expands `$(NAME)` and `$$` in `value`, so text from a Jitsi or
/// JitsiShard must first be escaped with [`literal`] or [`with_references`].
pub(crate) fn value(variable: &str, value: &str) -> EnvVar {
    EnvVar { name: variable.to_owned(), value: Some(value.to_owned()), value_from: None }
}

/// Returns a variable that reads `key` from a Secret.
pub(crate) fn secret(variable: &str, secret: &str, key: &str) -> EnvVar {
    from_secret(variable, SecretKeySelector { name: secret.to_owned(), key: key.to_owned(), optional: None })
}

/// Returns a variable that reads the selected key of a Secret.
pub(crate) fn from_secret(variable: &str, selector: SecretKeySelector) -> EnvVar {
    let source = EnvVarSource { secret_key_ref: Some(selector), ..Default::default() };
    EnvVar { name: variable.to_owned(), value: None, value_from: Some(source) }
}

/// Returns a variable that reads a field of the pod.
pub(crate) fn field(variable: &str, path: &str) -> EnvVar {
    let field_ref = ObjectFieldSelector { api_version: Some("v1".to_owned()), field_path: path.to_owned() };
    let source = EnvVarSource { field_ref: Some(field_ref), ..Default::default() };
    EnvVar { name: variable.to_owned(), value: None, value_from: Some(source) }
}

/// Adds `variable` unless one with the same name is already set.
pub(crate) fn set_default(env: &mut Vec<EnvVar>, variable: EnvVar) {
    if !env.iter().any(|existing| existing.name == variable.name) {
        env.push(variable);
    }
}

/// Prepends `item` to the list in the variable `name` of a component's custom `env`. If `env` lacks the variable, it is
/// first added with the value `shared`, which is the variable's value in the shared environment.
///
/// Returns false, and changes nothing, if the variable reads its value from another object.
pub(crate) fn prepend(env: &mut Vec<EnvVar>, name: &str, item: &str, separator: char, shared: Option<&String>) -> bool {
    // The kubelet does not expand values in the shared environment, but it does expand those in `env`. The copied value
    // must therefore be escaped.
    set_default(env, value(name, &literal(shared.map_or("", String::as_str))));
    let Some(variable) = env.iter_mut().find(|one| one.name == name && one.value_from.is_none()) else { return false };

    let item = literal(item);
    let rest = variable.value.take().unwrap_or_default();
    variable.value = Some(if rest.is_empty() { item } else { format!("{item}{separator}{rest}") });
    true
}

/// Returns variables that read the passwords with these keys from the shard's Secret.
pub(crate) fn passwords(model: &ShardModel, keys: &[&str]) -> Vec<EnvVar> {
    keys.iter().map(|key| secret(key, &model.secret, key)).collect()
}

/// Returns the XMPP domain of the shard.
pub(crate) fn xmpp_domain(model: &ShardModel) -> &str {
    model.variables.get("XMPP_DOMAIN").unwrap_or(&model.domain)
}

/// Returns the domain of the breweries, the rooms in which Jicofo discovers other components.
pub(crate) fn internal_muc_domain(model: &ShardModel) -> String {
    let custom = model.variables.get("XMPP_INTERNAL_MUC_DOMAIN").cloned();
    custom.unwrap_or_else(|| format!("internal-muc.{}", xmpp_domain(model)))
}
