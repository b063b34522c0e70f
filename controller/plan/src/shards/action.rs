//! The actions that the planner requests for a Jitsi's shards, and the plan that collects them.

use std::collections::BTreeMap;

use super::NewShard;
use crate::Note;

/// A write to one JitsiShard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Create the shard with this ordinal.
    Create(u32),
    /// Update the shard's spec from the Jitsi's current template.
    Update(String),
    /// Start draining the shard.
    Drain(String),
    /// Put the shard on standby.
    StandBy(String),
    /// Cancel the shard's drain or standby.
    Undrain(String),
    /// Delete the shard. Its finalizer checks again that it is empty.
    Delete(String),
}

/// Result of planning a Jitsi's shards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Actions to execute, in order.
    pub actions: Vec<Action>,
    /// The shard that each [`Action::Create`] creates, by its ordinal.
    pub new_shards: BTreeMap<u32, NewShard>,
    /// Description of what must happen before the next action.
    pub waiting_for: Option<String>,
    /// Events, each with the number of actions that must succeed before it is published.
    pub notes: Vec<(usize, Note)>,
}

impl Plan {
    pub(super) fn drain(&mut self, shard: &str, why: &str) {
        self.actions.push(Action::Drain(shard.to_owned()));
        self.add_event("ShardDraining", format!("Shard {shard} is draining: {why}."));
    }

    /// Adds an event that is published once all actions planned so far have succeeded.
    pub(super) fn add_event(&mut self, reason: &'static str, text: String) {
        self.notes.push((self.actions.len(), Note::normal(reason, text)));
    }
}
