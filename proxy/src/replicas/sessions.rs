//! Shares the state of interrupted XMPP sessions among the replicas, because a client may resume through any of them.
//!
//! The state is opaque here. If it is lost, the client reloads its page when its room moves.

use std::{
    collections::{HashMap, VecDeque},
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use router_core::cluster::Lane;

use super::{ClusterHandle, mesh::MeshEvent};

/// First protocol version with these messages.
const VERSION: u16 = 6;
/// The first byte of a frame, which is followed by the key and the state.
const FRAME_TYPE: u8 = 129;
/// Jitsi's Prosody keeps an interrupted session for the same time.
const SESSION_TTL: Duration = Duration::from_secs(60);
/// Memory for all states, which is enough for about 40,000 sessions.
const MAX_BYTES: usize = 16 << 20;
/// Memory of an entry, apart from its state.
const ENTRY_BYTES: usize = 200;

/// A hash of the ID with which a session is resumed. The ID itself is a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SessionKey([u8; 16]);

impl SessionKey {
    pub(crate) fn new(id: &[u8]) -> Self {
        let hash = blake3::hash(id);
        Self(std::array::from_fn(|index| hash.as_bytes()[index]))
    }
}

/// The sessions that were recently interrupted on any replica.
#[derive(Default)]
pub(crate) struct SuspendedSessions(Mutex<Table>);

impl SuspendedSessions {
    pub(crate) fn get(&self, key: SessionKey) -> Option<Bytes> {
        self.0.lock().get(key, Instant::now())
    }

    /// Stores a session's state on this replica and all others.
    pub(crate) fn publish(&self, key: SessionKey, state: &[u8], cluster: Option<&ClusterHandle>) {
        self.0.lock().insert(key, state, Instant::now());

        let Some(mesh) = cluster.and_then(ClusterHandle::mesh) else { return };
        let frame = Bytes::from([&[FRAME_TYPE][..], &key.0, state].concat());
        for link in mesh.links().iter().filter(|link| link.version >= VERSION) {
            // The bulk lane is too small for all sessions of a failed shard.
            let _ = mesh.send(link.node.id, Lane::Urgent, frame.clone());
        }
    }

    /// Processes an event. Returns true if it is a message of this module.
    pub(super) fn handle(&self, event: &MeshEvent) -> bool {
        let MeshEvent::Frame { bytes, .. } = event else { return false };
        let Some(body) = bytes.strip_prefix(&[FRAME_TYPE]) else { return false };
        let Some((key, state)) = body.split_first_chunk() else { return false };

        self.0.lock().insert(SessionKey(*key), state, Instant::now());
        true
    }
}

#[derive(Default)]
struct Table {
    /// The latest state of each session, and its expiry.
    states: HashMap<SessionKey, (Bytes, Instant)>,
    /// The expiry, key and memory of each insertion, oldest first.
    insertions: VecDeque<(Instant, SessionKey, usize)>,
    bytes: usize,
}

impl Table {
    fn get(&self, key: SessionKey, now: Instant) -> Option<Bytes> {
        self.states.get(&key).filter(|(_, expiry)| now < *expiry).map(|(state, _)| state.clone())
    }

    fn insert(&mut self, key: SessionKey, state: &[u8], now: Instant) {
        let expiry = now + SESSION_TTL;
        let bytes = state.len() + ENTRY_BYTES;
        self.states.insert(key, (Bytes::copy_from_slice(state), expiry));
        self.insertions.push_back((expiry, key, bytes));
        self.bytes += bytes;

        while let Some((expiry, key, bytes)) =
            self.insertions.pop_front_if(|(expiry, ..)| *expiry <= now || self.bytes > MAX_BYTES)
        {
            self.bytes -= bytes;
            if self.states.get(&key).is_some_and(|(_, latest)| *latest == expiry) {
                self.states.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_state_is_kept_until_it_expires_or_memory_runs_out() {
        let key = |n: u8| SessionKey::new(&[n]);
        let start = Instant::now();
        let mut table = Table::default();

        table.insert(key(0), b"old", start);
        table.insert(key(0), b"new", start + SESSION_TTL / 2);
        table.insert(key(1), b"other", start + SESSION_TTL);
        assert_eq!(table.get(key(0), start + SESSION_TTL).unwrap(), "new");
        assert_eq!(table.get(key(0), start + 2 * SESSION_TTL), None);

        for n in 2..10 {
            table.insert(key(n), &vec![0; MAX_BYTES / 4], start + SESSION_TTL);
        }
        assert_eq!(table.states.len(), 3);
    }
}
