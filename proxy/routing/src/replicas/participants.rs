//! Exchanges the replicas' numbers of participants, and their announcements of meetings.
//!
//! The messages have the frame type of status reports, because a replica skips a report that it cannot read.

use std::{
    collections::{HashMap, HashSet},
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use proxy_base::clock::Clock;
use router_core::{cluster::ReplicaId, room::RoomKey, router::Router};
use serde::{Deserialize, Serialize};

use super::{
    ClusterHandle,
    mesh::{MAX_URGENT_BYTES, MeshEvent, MeshHandle},
    reports::{FRAME_TYPE, take_fitting},
};
use crate::participants::{
    ByShard, by_shard,
    meetings::{Announcement, MAX_MEETINGS},
};

/// Age at which a replica's numbers become unknown. Replicas send them once per second.
const COUNTS_TTL: Duration = Duration::from_secs(10);
/// Maximum number of meetings in a message, which must fit into a frame.
const MEETINGS_PER_MESSAGE: usize = 700;
/// Maximum number of BOSH sessions in a message. Several replicas may count each further one.
const MAX_BOSH_SESSIONS: usize = 2500;
/// Maximum number of terminated BOSH sessions that are reported per second. The other replicas let further ones expire.
const MAX_TERMINATIONS: usize = 1000;

#[derive(Deserialize, Serialize)]
enum Message {
    Participants(ByShard),
    /// The hashes of the sender's BOSH sessions, which the receiver must not count. A load balancer can spread the
    /// requests of a session over all replicas, so the one with the lowest ID counts it.
    BoshSessions(HashSet<u64>),
    /// The rooms and hashes of BOSH sessions that their shard has terminated.
    BoshTerminations(Vec<(RoomKey, u64)>),
    Meetings(Announcement),
}

#[derive(Debug)]
pub(super) struct PeerParticipants {
    state: Mutex<State>,
    /// The queue of terminations to report. Workers add to it without a lock.
    terminated: SyncSender<(RoomKey, u64)>,
    terminations: Mutex<Receiver<(RoomKey, u64)>>,
}

impl Default for PeerParticipants {
    fn default() -> Self {
        let (sender, receiver) = sync_channel(MAX_TERMINATIONS);
        Self { state: Mutex::default(), terminated: sender, terminations: Mutex::new(receiver) }
    }
}

#[derive(Debug, Default)]
struct State {
    counts: HashMap<ReplicaId, (Instant, ByShard)>,
    bosh_sessions: HashMap<ReplicaId, HashSet<u64>>,
    /// The announcements that have not been taken yet, and the number of their meetings.
    announcements: Vec<Announcement>,
    announced: usize,
    /// The replicas to which all running meetings have been announced.
    informed: HashSet<ReplicaId>,
}

impl ClusterHandle {
    /// Adds the other replicas' participants to `sum`. Returns `None` unless those of every member are known.
    pub(crate) fn add_peer_participants(&self, mut sum: ByShard) -> Option<ByShard> {
        let view = self.view();
        let mut state = self.participants.state.lock();
        state.counts.retain(|_, (received, _)| received.elapsed() < COUNTS_TTL);

        if view.is_joining() || view.members.iter().any(|it| !it.own && !state.counts.contains_key(&it.node.id)) {
            return None;
        }
        for (shard, count) in state.counts.values().flat_map(|(_, counts)| counts) {
            *sum.entry(shard.clone()).or_default() += count;
        }
        Some(sum)
    }

    /// Returns whether this replica counts a BOSH session that it serves.
    pub(crate) fn counts_bosh_session(&self, session: u64) -> bool {
        self.participants.counts_bosh_session(session)
    }

    /// Tells the other replicas, which may have served earlier requests of a BOSH session, that it is over.
    pub(crate) fn bosh_terminated(&self, room: RoomKey, session: u64) {
        let _ = self.participants.terminated.try_send((room, session));
    }

    pub(crate) fn take_announcements(&self) -> Vec<Announcement> {
        let mut state = self.participants.state.lock();
        state.announced = 0;
        std::mem::take(&mut state.announcements)
    }

    /// Sends `due` to the other replicas, and `all` to those that may lack earlier announcements.
    pub(crate) fn announce_meetings(&self, due: &Announcement, all: impl Fn() -> Announcement) {
        let Some(mesh) = self.mesh() else { return };

        for peer in mesh.links().iter().map(|link| link.node.id) {
            let is_new = self.participants.state.lock().informed.insert(peer);
            if is_new {
                announce(&mesh, peer, &all());
            } else if !due.meetings.is_empty() {
                announce(&mesh, peer, due);
            }
        }
    }
}

/// Sends an announcement in as many messages as it needs, and in one if it has no meetings.
fn announce(mesh: &MeshHandle, peer: ReplicaId, Announcement { watched_since, meetings }: &Announcement) {
    for part in meetings.chunks(MEETINGS_PER_MESSAGE).chain(meetings.is_empty().then_some(&[][..])) {
        let part = Announcement { watched_since: *watched_since, meetings: part.to_vec() };
        mesh.send_json(peer, FRAME_TYPE, &Message::Meetings(part));
    }
}

impl PeerParticipants {
    pub(super) fn counts_bosh_session(&self, session: u64) -> bool {
        !self.state.lock().bosh_sessions.values().any(|sessions| sessions.contains(&session))
    }

    /// Sends the participants of this replica, whose ID is `me`, to all others.
    pub(super) fn send(&self, mesh: &MeshHandle, me: ReplicaId, router: &Router) {
        let counts = by_shard(router, &router.participants(|session| self.counts_bosh_session(session)));
        let mut counts = counts.into_iter().peekable();
        let fitting = take_fitting(&mut counts);

        // An incomplete list would pass for a lower number.
        let counts = counts.peek().is_none().then_some(Message::Participants(fitting));
        let sessions = Message::BoshSessions(router.bosh_sessions().into_iter().take(MAX_BOSH_SESSIONS).collect());

        let terminations: Vec<_> = self.terminations.lock().try_iter().take(MAX_TERMINATIONS).collect();
        let terminations = (!terminations.is_empty()).then_some(Message::BoshTerminations(terminations));

        // A busy link is left to the claims.
        for peer in mesh.links().iter().filter(|link| link.waiting.0 <= MAX_URGENT_BYTES).map(|link| link.node.id) {
            for message in terminations.iter().chain(&counts).chain((me < peer).then_some(&sessions)) {
                mesh.send_json(peer, FRAME_TYPE, message);
            }
        }
    }

    /// Processes a mesh event. Returns true if it was one of these messages, which the caller need not handle further.
    pub(super) fn handle(&self, event: &MeshEvent, router: &Router, clock: Clock) -> bool {
        match event {
            MeshEvent::Frame { from, bytes } => {
                let message = bytes.strip_prefix(&[FRAME_TYPE]).and_then(|json| serde_json::from_slice(json).ok());
                return message.map(|message| self.receive(*from, message, router, clock)).is_some();
            }
            MeshEvent::Up(node) => _ = self.state.lock().informed.remove(&node.id),
            MeshEvent::Down(replica) => {
                let mut state = self.state.lock();
                state.counts.remove(replica);
                state.bosh_sessions.remove(replica);
                state.informed.remove(replica);
            }
            _ => {}
        }
        false
    }

    fn receive(&self, from: ReplicaId, message: Message, router: &Router, clock: Clock) {
        match message {
            Message::Participants(counts) => _ = self.state.lock().counts.insert(from, (Instant::now(), counts)),
            Message::BoshSessions(sessions) => _ = self.state.lock().bosh_sessions.insert(from, sessions),
            Message::BoshTerminations(sessions) => {
                for (room, session) in sessions {
                    let Some(pin) = router.lookup(room, clock.now()) else { continue };
                    router.bosh_terminated(room, pin.shard, session);
                }
            }
            Message::Meetings(announcement) => {
                let mut state = self.state.lock();
                // Each replica sends all meetings to a new one, so the limit only drops repetitions.
                if state.announced < 4 * MAX_MEETINGS {
                    state.announced += 1 + announcement.meetings.len();
                    state.announcements.push(announcement);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use router_core::time::Timestamp;

    use super::*;
    use crate::{fixtures, replicas::mesh::MAX_URGENT_BYTES};

    #[test]
    fn longest_messages_fit_into_a_frame() {
        let meetings = vec![(RoomKey(u128::MAX), (fixtures::NOW, u32::MAX), 120); MEETINGS_PER_MESSAGE];

        for message in [
            Message::BoshSessions((0..MAX_BOSH_SESSIONS as u64).map(|n| u64::MAX - n).collect()),
            Message::BoshTerminations(vec![(RoomKey(0), u64::MAX); MAX_TERMINATIONS]),
            Message::Meetings(Announcement { watched_since: Timestamp(u64::MAX), meetings }),
        ] {
            assert!(serde_json::to_vec(&message).unwrap().len() < MAX_URGENT_BYTES);
        }
    }
}
