//! The meetings and their sessions, as the shards list them. They influence the order of an evacuation, and show when a
//! draining shard is empty.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use proxy_routing::prediction::{Prediction, Reason, Scenario};
use router_core::{room::RoomKey, shard::ShardName};
use serde::Deserialize;

use super::Modules;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Attendance {
    /// Entries of the form `BROWSER:SESSION`, separated by spaces. Both are hashes, and the first includes the room.
    pub(super) sessions: Arc<str>,
    /// The number of participants who use BOSH.
    bosh: u64,
    /// Whether a move would interrupt a recording or a breakout room.
    fragile: bool,
}

impl Attendance {
    pub fn sessions(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sessions.split(' ').filter_map(|entry| entry.split_once(':'))
    }
}

/// The numbers of meetings on one shard.
#[derive(Clone, Copy, Debug, Default)]
pub struct MeetingCounts {
    /// This includes the meetings whose participants have all lost their connections, and may return.
    pub all: u64,
    /// The meetings in which a participant is connected.
    pub occupied: u64,
}

impl Modules {
    /// Counts the meetings of each shard whose module is connected.
    pub fn meeting_counts(&self) -> HashMap<ShardName, MeetingCounts> {
        let mut counts = self.store.lock().meeting_counts();

        // A room that no proxy has pinned to the shard has no record.
        for (shard, counts) in &mut counts {
            let misrouted = self.report(shard).map_or(0, |report| u64::from(report.misrouted_rooms));
            counts.all += misrouted;
            counts.occupied += misrouted;
        }
        counts
    }

    /// Returns the meetings of each shard whose module is connected. A shard is left out if one of its records
    /// lacks the attendance.
    pub fn attendance(&self) -> HashMap<ShardName, Vec<Attendance>> {
        let store = self.store.lock();
        let mut shards: HashMap<_, _> = store.connected().map(|shard| (shard.clone(), Vec::new())).collect();

        for (_, shard, record) in store.reports() {
            match (&record.attendance, shards.get_mut(shard)) {
                (Some(attendance), Some(meetings)) => meetings.push(attendance.clone()),
                _ => drop(shards.remove(shard)),
            }
        }
        shards
    }

    /// Returns the rooms in which a move would interrupt a recording or a breakout room.
    pub fn fragile_rooms(&self) -> HashSet<RoomKey> {
        let store = self.store.lock();
        let fragile = store.reports().filter(|(.., record)| record.attendance.as_ref().is_some_and(|it| it.fragile));
        fragile.map(|(room, ..)| room).collect()
    }

    /// Adds what the sessions in the tunnels cannot: the clients that use BOSH, and the rooms without such a session.
    pub fn complete(&self, scenario: &Scenario, prediction: &mut Prediction) {
        let store = self.store.lock();

        for (room, shard, record) in store.reports() {
            if !record.occupied || !scenario.includes(room, shard) {
                continue;
            }

            prediction.add(Reason::Bosh, record.attendance.as_ref().map_or(0, |attendance| attendance.bosh));
            if !store.keeps_rules(room, None, &scenario.to) {
                prediction.rooms_losing_rules.insert(room);
            }
        }
    }
}
