//! How well a shard's login restricts access, in a form in which shards can be compared.

use serde::{Deserialize, Serialize};

use crate::shard::ShardName;

/// What a client without credentials can do, from the most open to the strictest. Tokens and passwords have no order,
/// so the kind of credentials plays no part. It is stored, so the names are fixed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protection {
    /// There is no login.
    #[default]
    Open,
    /// There is a login, but guests can start meetings.
    GuestsStart,
    /// Only a plugin of Prosody makes guests wait for a host.
    HostByPlugin,
    /// Jicofo makes guests wait for a host.
    HostByJicofo,
    /// Everybody has to log in.
    NoGuests,
}

/// What the meeting check knows about a shard's protection. One shard is more open than another only if these ranges do
/// not overlap, so what the check cannot see makes no difference between equal shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionRange {
    /// The shard has at least this protection.
    pub proven: Protection,
    /// The shard has at most this protection.
    pub possible: Protection,
}

/// What demands more protection than a shard has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stricter {
    /// `jitsi.login`.
    Configuration,
    /// Another shard that has not been withdrawn.
    Shard(ShardName),
}

impl Stricter {
    /// Returns the name of the setting or the shard.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Configuration => "jitsi.login",
            Self::Shard(name) => name.as_str(),
        }
    }
}
