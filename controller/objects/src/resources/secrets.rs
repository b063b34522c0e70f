//! Generated secrets. They are never rotated: existing values are kept and missing ones are added.

use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use rand::{Rng, RngExt};

use super::{labels::jitsi_meta, object::Object};
use crate::model::JitsiModel;

/// Name of the Secret entry that holds the mesh key.
pub(crate) const MESH_KEY_KEY: &str = "mesh.key";

/// Name of the entry, in the mesh key's Secret, that holds the secret with which room names are hashed.
pub(crate) const ROOM_KEY_KEY: &str = "room.key";

/// Annotation on the proxies that use the generated room key. The proxies of an older site have the built-in key.
pub(crate) const ROOM_KEY_ANNOTATION: &str = "apps.jit.si/room-key";

/// Name of the Secret entry that holds the admin token.
pub const ADMIN_TOKEN_KEY: &str = "token";

/// Name of the Secret entry that holds the keys that the proxies share with Prosody's shard module, one on each line.
pub(crate) const SHARD_KEY_KEY: &str = "shard.key";

/// Name of the Secret entry, and of the variable, that holds Jigasi's XMPP password.
pub(crate) const JIGASI_PASSWORD_KEY: &str = "JIGASI_XMPP_PASSWORD";

/// Name of the Secret entry, and of the variable, that holds the secret from which TURN credentials are derived.
pub(crate) const TURN_CREDENTIALS_KEY: &str = "TURN_CREDENTIALS";

/// Returns the names of the Secrets whose values would be lost if they were overlooked. All others have a copy.
pub fn jitsi_secret_names(jitsi: &str) -> [String; 4] {
    [copies_name(jitsi), mesh_key_name(jitsi), admin_secret_name(jitsi), shard_key_name(jitsi)]
}

fn copies_name(jitsi: &str) -> String {
    format!("{jitsi}-key-copies")
}

pub(crate) fn mesh_key_name(jitsi: &str) -> String {
    format!("{jitsi}-proxy-mesh-key")
}

/// Returns the name of the Secret with the TURN credentials, which is generated unless the spec has `existingSecret`.
pub(crate) fn turn_secret_name(jitsi: &str) -> String {
    format!("{jitsi}-turn-credentials")
}

/// Returns the name of the Secret with the password that Jigasi uses on all shards.
pub(crate) fn jigasi_secret_name(jitsi: &str) -> String {
    format!("{jitsi}-jigasi-password")
}

/// Returns the name of the Secret with the key that the proxies share with the shard module.
pub(crate) fn shard_key_name(jitsi: &str) -> String {
    format!("{jitsi}-shard-key")
}

/// Returns the name of the Secret with the token of the proxies' admin API.
pub fn admin_secret_name(jitsi: &str) -> String {
    format!("{jitsi}-proxy-admin")
}

/// Mesh key, room key, admin token, shard key, TURN secret and Jigasi password of one Jitsi.
#[derive(Clone, PartialEq, Eq)]
pub struct JitsiSecrets {
    mesh_key: String,
    room_key: Option<String>,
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
        Self::keep_or_generate("", |_| None, None, rng)
    }

    /// Keeps the values of the existing Secrets, which `find` returns by name, and generates the missing ones.
    ///
    /// `proxy` is the metadata of a serving proxy or, if there is none, of the proxies' pod template. Another room key
    /// would discard the pins, so a site gets one only if it has neither proxies nor their Secrets.
    pub fn keep_or_generate(
        jitsi: &str,
        find: impl Fn(&str) -> Option<Secret>,
        proxy: Option<&ObjectMeta>,
        rng: &mut impl Rng,
    ) -> Self {
        let [copies, mesh, admin, shard] = jitsi_secret_names(jitsi).map(|name| find(&name));
        let (turn, jigasi) = (find(&turn_secret_name(jitsi)), find(&jigasi_secret_name(jitsi)));
        let own_or_copy = |own: &Option<Secret>, key| entry(own.as_ref(), key).or_else(|| entry(copies.as_ref(), key));

        let room_key = own_or_copy(&mesh, ROOM_KEY_KEY);
        let has_room_key = match proxy {
            Some(proxy) => proxy.annotations.as_ref().is_some_and(|all| all.contains_key(ROOM_KEY_ANNOTATION)),
            None => room_key.is_some() || (mesh.is_none() && admin.is_none()),
        };

        Self {
            room_key: has_room_key.then(|| room_key.unwrap_or_else(|| hex(rng))),
            mesh_key: keep_or_else(mesh.as_ref(), MESH_KEY_KEY, || hex(rng)),
            admin_token: keep_or_else(admin.as_ref(), ADMIN_TOKEN_KEY, || password(rng)),
            shard_key: keep_or_else(shard.as_ref(), SHARD_KEY_KEY, || hex(rng)),
            turn_credentials: own_or_copy(&turn, TURN_CREDENTIALS_KEY).unwrap_or_else(|| hex(rng)),
            jigasi_password: own_or_copy(&jigasi, JIGASI_PASSWORD_KEY).unwrap_or_else(|| hex(rng)),
        }
    }

    /// Returns the Secret with copies of the values that running pods cannot change. No pod mounts it. If the Secret of
    /// such a value is deleted, the value is restored from its copy.
    pub(crate) fn copies(&self, model: &JitsiModel) -> Object {
        // With a weak reference, the Secret survives a controller that prunes the Secrets that it does not know.
        let owner_references = Some(vec![model.owner.weak_reference()]);
        let metadata = ObjectMeta { owner_references, ..jitsi_meta(model, copies_name(&model.name), "key-copies") };

        let entries = [(TURN_CREDENTIALS_KEY, self.turn_credentials()), (JIGASI_PASSWORD_KEY, self.jigasi_password())];
        opaque(metadata, entries.into_iter().chain(self.room_key_entry()))
    }

    /// Returns the bearer token for the proxies' admin API.
    pub fn admin_token(&self) -> &str {
        &self.admin_token
    }

    pub(crate) fn mesh_key(&self) -> &str {
        &self.mesh_key
    }

    /// Returns the Secret entry with the room key, unless the site has the built-in key.
    pub(crate) fn room_key_entry(&self) -> Option<(&'static str, &str)> {
        Some((ROOM_KEY_KEY, self.room_key.as_deref()?))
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
            room_key: None,
            admin_token: String::new(),
            shard_key: String::new(),
            turn_credentials: String::new(),
            jigasi_password: String::new(),
        }
    }
}

/// Returns the value of `key`. An empty value counts as missing, because Prosody does not start with it.
fn entry(secret: Option<&Secret>, key: &str) -> Option<String> {
    let bytes = secret?.data.as_ref()?.get(key)?;
    String::from_utf8(bytes.0.clone()).ok().filter(|value| !value.is_empty())
}

/// Returns the existing value of `key`, or generates one.
pub(crate) fn keep_or_else(existing: Option<&Secret>, key: &str, generate: impl FnOnce() -> String) -> String {
    entry(existing, key).unwrap_or_else(generate)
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
