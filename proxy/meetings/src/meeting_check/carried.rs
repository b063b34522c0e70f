//! A shard's result of the meeting check, in the form in which the next process receives it.

use std::{net::SocketAddr, sync::Arc};

use router_core::{shard::ShardName, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{assessment::Assessment, observation::Observation};

#[derive(Serialize, Deserialize)]
pub struct CarriedCheck {
    pub(super) shard: ShardName,
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) assessment: Arc<Assessment>,
    /// Always false. Release 0.4.0 requires this field in a rollback.
    #[serde(skip_deserializing)]
    pub(super) is_broken: bool,
    pub(super) exported: Timestamp,
}

impl CarriedCheck {
    pub(super) fn assessment(&self) -> Arc<Assessment> {
        Arc::clone(&self.assessment)
    }

    /// This process has no XMPP session that would end if Prosody restarted, so the login must be tested again.
    pub(super) fn observation(&self) -> Observation {
        Observation { is_access_stale: true, ..Observation::clone(&self.assessment.seen) }
    }
}
