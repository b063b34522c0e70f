//! The inputs from which a component builds its objects.

use controller_api::ShardState;

use super::{object::Kinds, secrets::JitsiSecrets, shard::WiredShard};
use crate::model::JitsiModel;

/// The input for a component's objects in one shard.
pub(crate) struct ShardContext<'a> {
    pub(crate) shard: &'a WiredShard<'a>,
    /// The state that is announced to the proxies, if any.
    pub(crate) state: Option<ShardState>,
    /// The signalling revision: the checksum of the settings whose change restarts Prosody or Jicofo. It is set on
    /// workloads and not on their pod templates, so that a new revision alone restarts no pods.
    pub(crate) revision: &'a str,
}

/// The input for building the objects that exist once per Jitsi.
#[derive(Clone, Copy, Debug)]
pub struct JitsiInput<'a> {
    /// The desired state.
    pub model: &'a JitsiModel,
    /// The generated mesh key, admin token, shard key and TURN secret.
    pub secrets: &'a JitsiSecrets,
    /// The optional resource kinds that the cluster supports.
    pub kinds: Kinds,
}
