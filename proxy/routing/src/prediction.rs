//! What would happen to the running meetings if their rooms moved now. This module performs no I/O.
//!
//! Each session contributes the verdict that it would get in a real move, so a prediction has no rules of its own.

mod reason;

use std::collections::{BTreeMap, BTreeSet};

use router_core::{room::RoomKey, shard::ShardName};
use serde::{Deserialize, Serialize};

pub use self::reason::{ClientImpact, Reason};

/// The event whose effect is predicted. Replicas exchange it, so the field names are fixed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Scenario {
    /// Whether the shard drops its connections, so that a client can be asked to rejoin only when it tries to resume.
    pub is_failure: bool,
    /// The room that moves, or `None` for all.
    pub room: Option<RoomKey>,
    /// The shard whose rooms move, or `None` for each shard in turn.
    pub from: Option<ShardName>,
    /// The shards on which the rooms may be placed.
    pub to: Vec<ShardName>,
}

impl Scenario {
    pub fn includes(&self, room: RoomKey, shard: &ShardName) -> bool {
        self.room.is_none_or(|only| only == room) && self.from.as_ref().is_none_or(|only| only == shard)
    }
}

/// Replicas exchange it, so the field names are fixed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Prediction {
    /// The participants who would rejoin without a reload.
    pub continuing: u64,
    pub others: BTreeMap<Reason, u64>,
    pub rooms_losing_rules: BTreeSet<RoomKey>,
    /// Whether a replica's participants or rooms are missing.
    pub is_incomplete: bool,
    /// Whether participants may be connected. Only those who have been seen to enter a conference are predicted.
    #[serde(skip)]
    pub has_connections: bool,
}

impl Prediction {
    pub fn add(&mut self, reason: Reason, participants: u64) {
        if participants > 0 {
            *self.others.entry(reason).or_default() += participants;
        }
    }

    pub fn merge(&mut self, other: Self) {
        self.continuing += other.continuing;
        other.others.into_iter().for_each(|(reason, participants)| self.add(reason, participants));
        self.rooms_losing_rules.extend(other.rooms_losing_rules);
        self.is_incomplete |= other.is_incomplete;
    }

    /// Counts all continuing participants as interrupted instead, because their rejoin would fail.
    pub fn obstruct(&mut self, obstacle: Reason) {
        let participants = std::mem::take(&mut self.continuing);
        self.add(obstacle, participants);
    }

    /// Returns the number of participants who would not continue for one of the selected reasons.
    pub fn count(&self, is_selected: impl Fn(Reason) -> bool) -> u64 {
        self.others.iter().filter(|(reason, _)| is_selected(**reason)).map(|(_, participants)| participants).sum()
    }

    pub fn participants(&self) -> u64 {
        self.continuing + self.count(|_| true)
    }
}
