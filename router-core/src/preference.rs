//! Shard preferences for new rooms: by shard name, release or region.
//!
//! A preference ranks shards but excludes none. It applies only to rooms that have no shard yet, so changing the live
//! release moves no existing room.

mod rules;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::rules::{Releases, Rules};
use crate::{
    shard::{Label, ShardName},
    shard_set::Shard,
};

/// Placement preferences of a new room, strongest first. They are sent along with a claim, so that the deciding replica
/// applies the preferences of the replica that received the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Preference {
    /// Preferred shard.
    pub shard: Option<ShardName>,
    /// Preferred release.
    pub release: Option<Label>,
    /// Fallback release, used if no shard of `release` accepts rooms.
    pub or_release: Option<Label>,
    /// Preferred region, which breaks ties between shards whose releases rank equally.
    pub region: Option<Label>,
}

/// A preference that the placement of a new room did not satisfy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Missed {
    /// The shard named by the suffix of the room's name.
    Shard(ShardName),
    /// The preferred release.
    Release(Label),
    /// The preferred region.
    Region(Label),
}

impl Preference {
    /// Returns how far a shard is from the preference; lower is better. Placement chooses among the eligible shards
    /// with the lowest distance.
    pub(crate) fn distance(&self, shard: &Shard) -> u8 {
        if self.shard.as_ref() == Some(&shard.name) {
            return 0;
        }

        let runs = |release: &Option<Label>| release.is_some() && *release == shard.labels.release;
        let release = if runs(&self.release) {
            0
        } else if runs(&self.or_release) {
            1
        } else {
            2
        };

        let other_region = self.region.is_none() || self.region != shard.labels.region;
        1 + 2 * release + u8::from(other_region)
    }

    /// Returns the strongest preference that the shard does not satisfy.
    #[must_use]
    pub fn missed(&self, shard: &Shard) -> Option<Missed> {
        let lacks =
            |preferred: &Option<Label>, actual: &Option<Label>| preferred.clone().filter(|_| preferred != actual);
        match &self.shard {
            Some(name) => (*name != shard.name).then(|| Missed::Shard(name.clone())),
            None => lacks(&self.release, &shard.labels.release)
                .map(Missed::Release)
                .or_else(|| lacks(&self.region, &shard.labels.region).map(Missed::Region)),
        }
    }
}

impl fmt::Display for Preference {
    /// Formats the preference, for example as `release r42, else r41; region eu`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        let mut part = |f: &mut fmt::Formatter<'_>, kind: &str, name: &str| {
            let before = std::mem::replace(&mut separator, "; ");
            write!(f, "{before}{kind} {name}")
        };

        if let Some(shard) = &self.shard {
            part(f, "shard", shard.as_str())?;
        }
        if let Some(release) = &self.release {
            part(f, "release", release.as_str())?;
            if let Some(other) = &self.or_release {
                write!(f, ", else {other}")?;
            }
        }
        if let Some(region) = &self.region {
            part(f, "region", region.as_str())?;
        }
        Ok(())
    }
}

impl fmt::Display for Missed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shard(name) => write!(f, "shard {name}"),
            Self::Release(name) => write!(f, "release {name}"),
            Self::Region(name) => write!(f, "region {name}"),
        }
    }
}
