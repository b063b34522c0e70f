//! The reconcilers. Each handles one resource at a time: it observes, decides without I/O, and applies the decision.

mod context;
mod disruption;
mod error;
mod groups;
mod in_force;
mod jicofo_poller;
mod jitsi;
mod leader_state;
mod nodes;
mod recordings;
mod refusal;
mod refused_shards;
mod requeue;
mod retained;
mod runner;
mod shard;
mod status;
mod step;
mod stored_state;
mod triggers;

use controller_api::{Jitsi, JitsiShard};

pub use self::{
    context::Context,
    error::Error,
    groups::reconcile as reconcile_groups,
    jitsi::reconcile as reconcile_jitsi,
    leader_state::LeaderState,
    requeue::retry_after,
    runner::Runner,
    shard::{reconcile as reconcile_shard, release_shards_if_terminating},
    triggers::changed_shards,
};
pub(crate) use self::{jitsi::preview::outlook as preview_jitsi, step::Step};

/// Provides the name of a resource kind, for metric labels.
pub trait Kind {
    /// Name of the kind.
    const NAME: &'static str;
}

impl Kind for Jitsi {
    const NAME: &'static str = "Jitsi";
}

impl Kind for JitsiShard {
    const NAME: &'static str = "JitsiShard";
}
