//! Generated secrets. They are never rotated: existing values are kept and missing ones are added.

use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use rand::{Rng, RngExt};

use super::object::Object;

/// Name of the Secret entry that holds the mesh key.
pub const MESH_KEY_KEY: &str = "mesh.key";

/// Name of the Secret entry that holds the admin token.
pub const ADMIN_TOKEN_KEY: &str = "token";

/// Name of the Secret entry that holds the keys that the proxies share with Prosody's shard module, one on each line.
pub(crate) const SHARD_KEY_KEY: &str = "shard.key";

/// Name of the Secret entry, and of the variable, that holds Jigasi's XMPP password.
pub(crate) const JIGASI_PASSWORD_KEY: &str = "JIGASI_XMPP_PASSWORD";

/// Returns the name of the Secret with the password that Jigasi uses on all shards.
pub fn jigasi_secret_name(jitsi: &str) -> String {
    format!("{jitsi}-jigasi-password")
}

/// Returns the name of the Secret with the key that the proxies share with the shard module.
pub fn shard_key_name(jitsi: &str) -> String {
    format!("{jitsi}-shard-key")
}

/// Returns the name of the Secret with the token of the proxies' admin API.
pub fn admin_secret_name(jitsi: &str) -> String {
    format!("{jitsi}-proxy-admin")
}

/// Mesh key, admin token, shard key, TURN secret and Jigasi password of one Jitsi.
#[derive(Clone, PartialEq, Eq)]
pub struct JitsiSecrets {
    mesh_key: String,
    admin_token: String,
    shard_key: String,
    turn_credentials: String,
    jigasi_password: String,
}

impl std::fmt::Debug for JitsiSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JitsiSecrets")
    }
}

impl JitsiSecrets {
    /// Generates the secrets of a new Jitsi.
    pub fn generate(rng: &mut impl Rng) -> Self {
        Self::keep_or_generate(None, None, rng)
    }

    /// Keeps the values in the Secrets `NAME-proxy-mesh-key` and `NAME-proxy-admin`, and generates the missing ones.
    pub fn keep_or_generate(mesh_key: Option<&Secret>, admin: Option<&Secret>, rng: &mut impl Rng) -> Self {
        let mesh_key = keep_or_else(mesh_key, MESH_KEY_KEY, || hex(rng));
        // Values that are derived from the mesh key come out the same if their Secret is deleted and created again, so
        // they still match the values in the running pods.
        let derive = |purpose| blake3::Hash::from(blake3::derive_key(purpose, mesh_key.as_bytes())).to_string();

        Self {
            admin_token: keep_or_else(admin, ADMIN_TOKEN_KEY, || password(rng)),
            shard_key: derive("roompin shard key"),
            turn_credentials: derive("roompin TURN secret"),
            jigasi_password: derive("roompin Jigasi password"),
            mesh_key,
        }
    }

    /// Keeps the TURN secret that `existing` holds in its entry `key`, if there is one.
    #[doc(hidden)]
    pub fn keep_turn_credentials(self, existing: Option<&Secret>, key: &str) -> Self {
        Self { turn_credentials: keep_or_else(existing, key, || self.turn_credentials), ..self }
    }

    /// Keeps the shard key that `existing` holds, if there is one.
    #[doc(hidden)]
    pub fn keep_shard_key(self, existing: Option<&Secret>) -> Self {
        Self { shard_key: keep_or_else(existing, SHARD_KEY_KEY, || self.shard_key), ..self }
    }

    /// Keeps the Jigasi password that `existing` holds, if there is one.
    #[doc(hidden)]
    pub fn keep_jigasi_password(self, existing: Option<&Secret>) -> Self {
        Self { jigasi_password: keep_or_else(existing, JIGASI_PASSWORD_KEY, || self.jigasi_password), ..self }
    }

    /// Returns the bearer token for the proxies' admin API.
    pub fn admin_token(&self) -> &str {
        &self.admin_token
    }

    pub(crate) fn mesh_key(&self) -> &str {
        &self.mesh_key
    }

    pub(crate) fn shard_key(&self) -> &str {
        &self.shard_key
    }

    pub(crate) fn turn_credentials(&self) -> &str {
        &self.turn_credentials
    }

    pub(crate) fn jigasi_password(&self) -> &str {
        &self.jigasi_password
    }

    /// Returns empty values, for objects that are only inspected and never applied.
    pub(crate) fn empty() -> Self {
        Self {
            mesh_key: String::new(),
            admin_token: String::new(),
            shard_key: String::new(),
            turn_credentials: String::new(),
            jigasi_password: String::new(),
        }
    }
}

/// Returns the existing value of `key`, or generates one. An empty value counts as missing, because Prosody does not
/// start with it.
pub(crate) fn keep_or_else(existing: Option<&Secret>, key: &str, generate: impl FnOnce() -> String) -> String {
    existing
        .and_then(|secret| secret.data.as_ref()?.get(key))
        .and_then(|bytes| String::from_utf8(bytes.0.clone()).ok())
        .filter(|value| !value.is_empty())
        .unwrap_or_else(generate)
}

/// Generates 32 letters and digits. They have 190 bits of entropy and need no quoting in a shell or configuration file.
pub(crate) fn password(rng: &mut impl Rng) -> String {
    const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    (0..32).map(|_| char::from(ALPHABET[rng.random_range(0..ALPHABET.len())])).collect()
}

/// Generates 32 random bytes as 64 hex digits.
fn hex(rng: &mut impl Rng) -> String {
    (0..32).map(|_| format!("{:02x}", rng.random::<u8>())).collect()
}

/// Returns a Secret of type `Opaque` with these keys and values.
pub fn opaque<'a>(metadata: ObjectMeta, entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Object {
    let data = entries.into_iter().map(|(key, value)| (key.to_owned(), ByteString(value.as_bytes().to_vec())));
    Secret { metadata, data: Some(data.collect()), type_: Some("Opaque".to_owned()), ..Default::default() }.into()
}
