//! User accounts. A custom Prosody module reads them from a Secret that all shards share.

use k8s_openapi::api::core::v1::{ConfigMap, EnvVar, Volume, VolumeMount};

use crate::{
    model::ShardModel,
    resources::{env, labels::shard_meta, object::Object, pod, references},
};

const MODULE: &str = "mod_auth_roompin.lua";

fn name(model: &ShardModel) -> String {
    format!("{}-accounts", model.name)
}

/// Returns the ConfigMap with the module, if accounts are enabled.
pub(super) fn config_map(model: &ShardModel) -> Option<Object> {
    model.accounts.as_ref()?;
    let data = Some([(MODULE.to_owned(), include_str!("mod_auth_roompin.lua").to_owned())].into());
    Some(ConfigMap { metadata: shard_meta(model, name(model), "accounts"), data, ..Default::default() }.into())
}

/// Adds the variables and volumes for accounts to Prosody's pod.
pub(super) fn add(model: &ShardModel, env: &mut Vec<EnvVar>, volumes: &mut Vec<(Volume, Vec<VolumeMount>)>) {
    let Some(secret) = &model.accounts else { return };

    // The image splits `GLOBAL_CONFIG` into lines at each literal backslash followed by `n`.
    let custom = model.variables.get("GLOBAL_CONFIG").map_or("", String::as_str).replace('$', "$$");
    env.push(env::value("GLOBAL_CONFIG", &format!(r#"authentication = "roompin"\n{custom}"#)));

    // Mount the module in `/prosody-plugins`, so that `/prosody-plugins-custom` remains available for a custom volume.
    volumes.push(pod::file("accounts-module", &name(model), MODULE, &format!("/prosody-plugins/{MODULE}"), None));
    volumes.push(pod::secret_directory(references::ACCOUNTS_VOLUME, secret, "/accounts"));
}
