//! Meetings, and Jicofo's choice of a bridge for each participant. A bridge has a stress of 1 at 100 participants.

use std::collections::BTreeMap;

use super::{
    MINUTE,
    cluster::{Cluster, Kind, Pod},
};
use crate::{capacity::OVERLOAD, shards::input::Load};

// The defaults of Jicofo's load redistribution.
const REDISTRIBUTION_STRESS: f64 = 0.9;
const REDISTRIBUTION_SIZE: usize = 10;
const REDISTRIBUTION_PAUSE: i64 = 3 * MINUTE;

struct Meeting {
    size: i64,
    start: i64,
    arrival_secs: i64,
    end: i64,
    shard: Option<u64>,
    /// The bridge of each participant.
    bridges: Vec<u64>,
}

#[derive(Default)]
pub(super) struct People {
    meetings: Vec<Meeting>,
    relieved_at: BTreeMap<u64, i64>,
}

impl People {
    /// Adds a meeting whose participants arrive evenly within `arrival_secs`.
    pub(super) fn add_meeting(&mut self, size: i64, start: i64, arrival_secs: i64, length: i64) {
        self.meetings.push(Meeting {
            size,
            start,
            arrival_secs,
            end: start + length,
            shard: None,
            bridges: Vec::new(),
        });
    }

    pub(super) fn is_idle(&self) -> bool {
        self.meetings.is_empty()
    }

    pub(super) fn load(&self, shard: u64) -> Load {
        let meetings = || self.meetings.iter().filter(|meeting| meeting.shard == Some(shard));
        Load {
            people: meetings().map(|meeting| meeting.bridges.len() as u64).sum(),
            conferences: meetings().count() as u64,
        }
    }

    /// Invites up to `number` participants of a bridge again.
    pub(super) fn move_off(&mut self, bridge: u64, mut number: usize) {
        for meeting in &mut self.meetings {
            number -= meeting.bridges.extract_if(.., |uid| *uid == bridge).take(number).count();
        }
    }

    pub(super) fn advance(&mut self, cluster: &mut Cluster, serving: &[u64]) {
        let now = cluster.now;
        self.meetings.retain(|meeting| meeting.end > now);
        if now % MINUTE == 0 {
            self.redistribute(cluster);
        }

        for index in 0..self.meetings.len() {
            let meeting = &self.meetings[index];
            if meeting.start <= now && !meeting.shard.is_some_and(|shard| cluster.hosts_meetings(shard)) {
                self.meetings[index].shard = serving.iter().copied().min_by_key(|shard| self.load(*shard).conferences);
                self.meetings[index].bridges.clear();
            }
        }

        for pod in cluster.pods.iter_mut().filter(|pod| pod.kind == Kind::Bridge) {
            if !pod.is_running() {
                self.move_off(pod.uid, usize::MAX);
            }
            let all = self.meetings.iter().flat_map(|meeting| &meeting.bridges);
            pod.process.participants = all.filter(|uid| **uid == pod.uid).count().try_into().unwrap();
        }

        self.meetings.iter_mut().for_each(|meeting| meeting.invite(cluster));
    }

    fn redistribute(&mut self, cluster: &Cluster) {
        for pod in cluster.running(Kind::Bridge).filter(|pod| pod.process.stress() >= REDISTRIBUTION_STRESS) {
            let mut others = cluster.of(pod.shard, Kind::Bridge);
            let has_target = others.any(|other| other.is_running() && other.process.stress() < OVERLOAD);
            let is_due = self.relieved_at.get(&pod.uid).is_none_or(|at| cluster.now > at + REDISTRIBUTION_PAUSE);

            if has_target && is_due {
                self.relieved_at.insert(pod.uid, cluster.now);
                self.move_off(pod.uid, REDISTRIBUTION_SIZE);
            }
        }
    }
}

impl Meeting {
    /// Gives each new participant a bridge of the meeting that is not overloaded, or else the least loaded one.
    fn invite(&mut self, cluster: &mut Cluster) {
        let Some(shard) = self.shard else { return };
        let arrived = (self.size * (cluster.now - self.start) / self.arrival_secs).min(self.size);

        for _ in self.bridges.len()..arrived.try_into().unwrap() {
            let rank = |pod: &&Pod| {
                let is_overloaded = pod.process.stress() >= OVERLOAD;
                (pod.process.drain.is_some(), is_overloaded, !self.bridges.contains(&pod.uid), pod.process.participants)
            };
            let usable = cluster.of(shard, Kind::Bridge).filter(|pod| pod.is_running() && !pod.process.graceful);
            let uid = usable.min_by_key(rank).unwrap().uid;

            cluster.pod(uid).process.participants += 1;
            self.bridges.push(uid);
        }
    }
}
