//! Identity of the processes that share pins.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Random identifier of a replica. A process picks one at start-up, and also uses that value as its
/// [`crate::pin::DeciderId`]. If it leaves the cluster and rejoins, it does so under a new replica ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ReplicaId(pub u64);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
