//! The generated XMPP passwords of a shard.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use rand::Rng;

use crate::{
    components,
    model::ShardModel,
    resources::{
        labels::shard_meta,
        object::Object,
        secrets::{keep_or_else, opaque, password},
    },
};

/// The XMPP passwords of one shard.
#[derive(Clone, PartialEq, Eq)]
pub struct Secrets(BTreeMap<String, String>);

// Prints only the keys, so that no password ends up in a log.
impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl Secrets {
    /// Generates passwords for a new shard.
    pub fn generate(rng: &mut impl Rng) -> Self {
        Self::keep_or_generate(None, rng)
    }

    /// Keeps the passwords in the `existing` Secret and generates the missing ones.
    pub fn keep_or_generate(existing: Option<&Secret>, rng: &mut impl Rng) -> Self {
        let keys: BTreeSet<_> = components::ALL.iter().flat_map(|component| component.descriptor().passwords).collect();
        Self(keys.into_iter().map(|key| ((*key).to_owned(), keep_or_else(existing, key, || password(rng)))).collect())
    }
}

/// Returns the Secret with the passwords of a shard.
pub(super) fn shard(model: &ShardModel, secrets: &Secrets) -> Object {
    let entries = secrets.0.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    opaque(shard_meta(model, model.secret.clone(), "secrets"), entries)
}
