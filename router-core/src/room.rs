//! Normalised room names, and the keys that identify rooms in the sticky table.

mod normal;
mod target;
#[cfg(test)]
mod tests;

use std::{borrow::Cow, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

pub use self::target::{NameTooLong, Request, Target, classify};
pub(crate) use self::target::{first_segment, value};

/// Maximum length of a room name or tenant in a request, in bytes before decoding.
///
/// A doubly encoded CJK character takes 15 bytes, so this allows about 136 characters in the worst case.
pub const MAX_RAW_NAME: usize = 2048;

/// The key of a room in the sticky table: 128 bits of a keyed hash of its normalised name.
///
/// The size is fixed, so long names cost no extra memory and need no truncation. The hash is keyed, so an attacker
/// cannot craft names that collide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RoomKey(pub u128);

/// Error for a room key that is not 32 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a room key must be 32 hexadecimal digits")]
pub struct RoomKeyError;

impl fmt::Display for RoomKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl FromStr for RoomKey {
    type Err = RoomKeyError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // `from_str_radix` alone would accept a sign.
        if text.len() != 32 || !text.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(RoomKeyError);
        }
        u128::from_str_radix(text, 16).map(Self).map_err(|_| RoomKeyError)
    }
}

impl TryFrom<String> for RoomKey {
    type Error = RoomKeyError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<RoomKey> for String {
    fn from(key: RoomKey) -> Self {
        key.to_string()
    }
}

/// The normalised tenant and name of a room, which are the same for all of its requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomName {
    tenant: String,
    room: String,
}

impl RoomName {
    /// Normalises a tenant and a room name that do not come from a query: percent-encoding is decoded, but `+` is kept.
    /// The tenant may be empty. If it has several path segments, the last one is used.
    ///
    /// The caller must limit the length. [`classify`] does so for names from the network.
    #[must_use]
    pub fn new(tenant: &str, room: &str) -> Self {
        Self { tenant: normal::tenant(tenant.as_bytes()), room: normal::name(room.as_bytes(), normal::Plus::Literal) }
    }

    /// Returns the tenant, which is the path segment before the room or endpoint. It is empty if there is none.
    #[must_use]
    pub fn tenant(&self) -> &str {
        &self.tenant
    }

    /// Returns the room name without the tenant.
    #[must_use]
    pub fn room(&self) -> &str {
        &self.room
    }
}

impl fmt::Display for RoomName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.tenant.is_empty() {
            write!(f, "{}/", self.tenant)?;
        }
        f.write_str(&self.room)
    }
}

/// Hashes room names to keys with a secret, which all replicas of a cluster share.
#[derive(Clone)]
pub struct KeyHasher {
    key: [u8; blake3::KEY_LEN],
    fingerprint: u64,
    uses_tenant: bool,
}

/// BLAKE3 `derive_key` contexts. They must be globally unique and never change, because snapshots depend on them.
const KEY_CONTEXT: &str = "roompin 2026 room key v1";
const FINGERPRINT_CONTEXT: &str = "roompin 2026 room key fingerprint v1";
const PUBLISHED_SECRET: &[u8] = b"roompin: the key that everybody knows";

/// Maximum length of a name that is hashed in one call from a stack buffer.
const MAX_STACK_LEN: usize = 256;

impl KeyHasher {
    /// Creates a hasher from a secret of any length.
    #[must_use]
    pub fn new(secret: &[u8]) -> Self {
        let fingerprint = blake3::derive_key(FINGERPRINT_CONTEXT, secret);
        Self {
            key: blake3::derive_key(KEY_CONTEXT, secret),
            fingerprint: low_u64(u128_prefix(&fingerprint)),
            uses_tenant: true,
        }
    }

    /// Sets whether the tenant is part of a room's key, which is the default. If it is not, every room has the key that
    /// it would have without a tenant.
    #[must_use]
    pub fn with_tenant_in_key(self, uses_tenant: bool) -> Self {
        Self { uses_tenant, ..self }
    }

    /// Returns the part of a name that determines its key.
    #[must_use]
    pub fn keyed_name<'a>(&self, name: &'a RoomName) -> Cow<'a, RoomName> {
        if self.uses_tenant || name.tenant.is_empty() {
            Cow::Borrowed(name)
        } else {
            Cow::Owned(RoomName { tenant: String::new(), room: name.room.clone() })
        }
    }

    /// Returns a room's key: the first 128 bits of the keyed BLAKE3 hash of the tenant, a NUL byte and the room name.
    #[must_use]
    pub fn key(&self, name: &RoomName) -> RoomKey {
        let tenant: &[u8] = if self.uses_tenant { name.tenant.as_bytes() } else { b"" };
        self.hash(tenant, name.room.as_bytes())
    }

    fn hash(&self, tenant: &[u8], room: &[u8]) -> RoomKey {
        let len = tenant.len() + 1 + room.len();
        let hash = if len <= MAX_STACK_LEN {
            let mut text = [0; MAX_STACK_LEN];
            text[..tenant.len()].copy_from_slice(tenant);
            text[tenant.len() + 1..len].copy_from_slice(room);
            blake3::keyed_hash(&self.key, &text[..len])
        } else {
            let mut hasher = blake3::Hasher::new_keyed(&self.key);
            hasher.update(tenant).update(&[0]).update(room).finalize()
        };
        RoomKey(u128_prefix(hash.as_bytes()))
    }

    /// Returns the key of a BOSH session that names no room.
    #[must_use]
    pub fn session(&self, id: &str) -> RoomKey {
        // A normalised tenant never contains a slash, so this cannot collide with a room.
        self.hash(b"/bosh/", id.as_bytes())
    }

    /// Returns a value that identifies the secret without revealing it. It detects snapshots that were written with a
    /// different secret, whose keys are unusable.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Returns a value that is the same for two hashers only if they give every room the same key, so it covers both
    /// the secret and whether tenants are part of keys. Processes that serve at the same time must agree on it. Loading
    /// a snapshot needs only the same [`Self::fingerprint`], because a stored key denotes the same name whether or not
    /// tenants are used.
    #[must_use]
    pub fn peer_fingerprint(&self) -> u64 {
        if self.uses_tenant { self.fingerprint } else { !self.fingerprint }
    }
}

/// Uses a publicly known secret, for proxies that have none configured.
impl Default for KeyHasher {
    fn default() -> Self {
        Self::new(PUBLISHED_SECRET)
    }
}

/// Prints only the fingerprint, to keep the key out of logs.
impl fmt::Debug for KeyHasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyHasher({:016x})", self.fingerprint)
    }
}

/// The first 128 bits of a hash, big-endian, so that the printed key is a prefix of the printed hash.
fn u128_prefix(hash: &[u8; blake3::OUT_LEN]) -> u128 {
    hash.iter().take(16).fold(0, |n, &byte| (n << 8) | u128::from(byte))
}

#[expect(clippy::cast_possible_truncation, reason = "truncation is intended")]
pub(crate) fn low_u64(n: u128) -> u64 {
    n as u64
}
