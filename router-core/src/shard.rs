//! Shard names, identifiers, states and specifications.

mod labels;

use std::{fmt, net::SocketAddr, sync::Arc};

use serde::{Deserialize, Serialize};

pub use self::labels::{Label, Labels};

/// The stable name of a shard, which is independent of its address and identifier.
///
/// It appears in pins, metrics and the `X-Jitsi-Shard` header, so it is limited to characters that all of them accept.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ShardName(Arc<str>);

/// Error for an invalid [`ShardName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShardNameError {
    /// The name is empty or longer than [`ShardName::MAX_LEN`] bytes.
    #[error("a shard name must have 1 to {max} characters, not {0}", max = ShardName::MAX_LEN)]
    Length(usize),
    /// The name has a character outside `A–Z a–z 0–9 . _ -`.
    #[error("a shard name may contain only letters, digits, '.', '_' and '-', not {0:?}")]
    Character(char),
}

impl ShardName {
    /// Maximum length in bytes, the same as for a DNS name.
    pub(crate) const MAX_LEN: usize = 253;

    /// Validates a shard name.
    ///
    /// # Errors
    /// Fails if the name is empty or too long, or has a character that is unsuitable for a header or a metric label.
    pub fn new(name: &str) -> Result<Self, ShardNameError> {
        if name.is_empty() || name.len() > Self::MAX_LEN {
            return Err(ShardNameError::Length(name.len()));
        }

        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        match name.chars().find(|&c| !is_allowed(c)) {
            Some(c) => Err(ShardNameError::Character(c)),
            None => Ok(Self(name.into())),
        }
    }

    /// Returns the name as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ShardName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for ShardName {
    type Error = ShardNameError;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new(&name)
    }
}

impl From<ShardName> for String {
    fn from(name: ShardName) -> Self {
        name.0.as_ref().into()
    }
}

/// Process-local identifier of a shard. It can be reused after the shard is removed and no pin refers to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// The state of a shard. Variants are ordered by strictness, so the strictest of several states is their maximum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ShardState {
    /// The shard accepts new rooms.
    #[default]
    Ready,
    /// The shard serves only rooms that are already pinned to it.
    Draining,
    /// The shard serves no rooms.
    Down,
}

impl ShardState {
    /// Returns the name used in the configuration, metrics and the admin API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Draining => "draining",
            Self::Down => "down",
        }
    }
}

/// A shard as a discovery source describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardSpec {
    /// The shard's stable name.
    pub name: ShardName,
    /// Addresses of the shard's web server. They are interchangeable, and there is at least one.
    pub addresses: Vec<SocketAddr>,
    /// Share of new rooms relative to the other shards, 1 to 256 (HAProxy's range); 0 means no new rooms.
    pub weight: u16,
    /// The state that the discovery source sets.
    pub state: ShardState,
    /// Port of an agent check (signal-sidecar: 6060) on the shard's addresses, if it has one.
    pub agent_port: Option<u16>,
    /// Release and region, which placement preferences refer to.
    pub labels: Labels,
}

impl ShardSpec {
    /// Creates the specification of a ready shard with weight 1 and no agent or labels.
    #[must_use]
    pub fn new(name: ShardName, address: SocketAddr) -> Self {
        Self {
            name,
            addresses: vec![address],
            weight: 1,
            state: ShardState::Ready,
            agent_port: None,
            labels: Labels::default(),
        }
    }
}
