//! Shares the state of interrupted XMPP sessions among the replicas, because a client may resume through any of them.
//!
//! The state contains the room's name, which must not be revealed to the other replicas. It is therefore encrypted with
//! a key derived from the session ID, so only the replica to which the client presents that ID can read it. If the
//! state is lost, a client that declares no rules has to reload the page when its room moves.
//!
//! Reports of lost media are shared in the same way, as empty states.

use std::{
    collections::{HashMap, VecDeque},
    time::{Duration, Instant},
};

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use bytes::Bytes;
use parking_lot::Mutex;
use proxy_base::{carry::Carry, clock::Clock};
use router_core::cluster::Lane;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::{ClusterHandle, mesh::MeshEvent};

/// First byte of a mesh frame that carries a session's state. It is followed by the `Index` and the encrypted state.
const FRAME_TYPE: u8 = 129;
/// Time for which a session's state is kept. It equals the time for which Jitsi's Prosody keeps an interrupted session.
const SESSION_TTL: Duration = Duration::from_secs(60);
/// Maximum memory for all stored states, in bytes. It is enough for about 40,000 sessions.
const MAX_BYTES: usize = 16 << 20;
/// Bytes that each entry counts against `MAX_BYTES` in addition to the size of its state.
const ENTRY_BYTES: usize = 200;

/// Hash of a `SessionKey`. It identifies a session without revealing the key that decrypts its state.
type Index = [u8; 16];

/// The key that encrypts a session's state. It is derived from the random ID with which the client resumes the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionKey([u8; 32]);

impl SessionKey {
    pub fn new(id: &[u8]) -> Self {
        Self(blake3::derive_key("roompin suspended session", id))
    }

    /// Returns the key under which a participant's report of lost media is shared.
    pub fn of_report(seat: &str) -> Self {
        Self(blake3::derive_key("roompin report of lost media", seat.as_bytes()))
    }

    fn index(self) -> Index {
        let hash = blake3::hash(&self.0);
        std::array::from_fn(|position| hash.as_bytes()[position])
    }

    fn cipher(self) -> Option<LessSafeKey> {
        UnboundKey::new(&CHACHA20_POLY1305, &self.0).ok().map(LessSafeKey::new)
    }

    /// Encrypts `state`. Returns a random nonce, followed by the ciphertext and its authentication tag.
    fn seal(self, state: &[u8]) -> Option<Vec<u8>> {
        let nonce: [u8; 12] = rand::random();
        let mut data = state.to_vec();
        self.cipher()?.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut data).ok()?;

        Some([nonce.as_slice(), &data].concat())
    }

    fn open(self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, data) = sealed.split_first_chunk()?;
        let mut data = data.to_vec();
        let state = self.cipher()?.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut data).ok()?;

        Some(state.to_vec())
    }
}

/// The sessions that were recently interrupted on any replica.
#[derive(Default)]
pub struct SuspendedSessions {
    table: Mutex<Table>,
    /// After a hand-over, the link to the process through which this one's clients will resume.
    successor: Mutex<Option<mpsc::Sender<CarriedSession>>>,
}

/// A session's encrypted state, and the time for which it remains valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CarriedSession {
    index: Index,
    sealed: Vec<u8>,
    ttl: Duration,
}

impl Carry for SuspendedSessions {
    const SECTION: &'static str = "sessions";
    type Item = CarriedSession;

    fn export(&self, _: Clock) -> Vec<CarriedSession> {
        let Self { table, successor: _ } = self;
        let now = Instant::now();

        let mut sessions = Vec::new();
        for (index, (sealed, expiry)) in &table.lock().states {
            let Some(ttl) = expiry.checked_duration_since(now) else { continue };
            sessions.push(CarriedSession { index: *index, sealed: sealed.to_vec(), ttl });
        }

        sessions.sort_by_key(|session| session.ttl);
        sessions
    }

    fn import(&self, sessions: Vec<CarriedSession>, _: Clock) {
        let now = Instant::now();

        for CarriedSession { index, sealed, ttl } in sessions {
            self.table.lock().insert_until(index, &sealed, now + ttl.min(SESSION_TTL), now);
        }
    }
}

impl SuspendedSessions {
    pub fn get(&self, key: SessionKey) -> Option<Vec<u8>> {
        let sealed = self.table.lock().get(key.index(), Instant::now())?;
        key.open(&sealed)
    }

    /// Returns the time since this replica has received the latest state for a key.
    pub fn age(&self, key: SessionKey) -> Option<Duration> {
        let expiry = self.table.lock().states.get(&key.index())?.1;
        SESSION_TTL.checked_sub(expiry.checked_duration_since(Instant::now())?)
    }

    /// Stores a session's state on this replica and all others.
    pub fn publish(&self, key: SessionKey, state: &[u8], cluster: Option<&ClusterHandle>) {
        let Some(sealed) = key.seal(state) else { return };
        self.publish_sealed(CarriedSession { index: key.index(), sealed, ttl: SESSION_TTL }, cluster);
    }

    /// Like [`Self::publish`], for a state that is already encrypted.
    pub fn publish_sealed(&self, session: CarriedSession, cluster: Option<&ClusterHandle>) {
        self.table.lock().insert(session.index, &session.sealed, Instant::now());

        if let Some(mesh) = cluster.and_then(ClusterHandle::mesh) {
            let frame = Bytes::from([&[FRAME_TYPE][..], &session.index, &session.sealed].concat());
            for link in &mesh.links() {
                // Use the urgent lane. When a shard fails, all its sessions are interrupted at once, and their states
                // would overflow the smaller bulk lane.
                let _ = mesh.send(link.node.id, Lane::Urgent, frame.clone());
            }
        }

        if let Some(successor) = &*self.successor.lock() {
            let _ = successor.try_send(session);
        }
    }

    /// Returns the sessions that are published from now on.
    pub fn subscribe(&self) -> mpsc::Receiver<CarriedSession> {
        let (sender, receiver) = mpsc::channel(MAX_BYTES / ENTRY_BYTES);
        *self.successor.lock() = Some(sender);
        receiver
    }

    /// Stores the session state in a mesh event. Returns false if the event carries none, so that the caller must
    /// handle it.
    pub(super) fn handle(&self, event: &MeshEvent) -> bool {
        let MeshEvent::Frame { bytes, .. } = event else { return false };
        let Some(body) = bytes.strip_prefix(&[FRAME_TYPE]) else { return false };
        let Some((index, sealed)) = body.split_first_chunk() else { return false };

        self.table.lock().insert(*index, sealed, Instant::now());
        true
    }
}

#[derive(Default)]
struct Table {
    /// The latest state of each session, and its expiry.
    states: HashMap<Index, (Bytes, Instant)>,
    /// The expiry time, index and size in bytes of each insertion, oldest first. Entries are evicted in this order.
    insertions: VecDeque<(Instant, Index, usize)>,
    bytes: usize,
}

impl Table {
    fn get(&self, key: Index, now: Instant) -> Option<Bytes> {
        self.states.get(&key).filter(|(_, expiry)| now < *expiry).map(|(state, _)| state.clone())
    }

    fn insert(&mut self, key: Index, state: &[u8], now: Instant) {
        self.insert_until(key, state, now + SESSION_TTL, now);
    }

    fn insert_until(&mut self, key: Index, state: &[u8], expiry: Instant, now: Instant) {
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
    fn only_the_session_id_reveals_the_state() {
        let key = SessionKey::new(b"id");
        let sessions = SuspendedSessions::default();
        sessions.publish(key, b"board@muc.test", None);
        assert_eq!(sessions.get(key).unwrap(), b"board@muc.test");

        let sealed = sessions.table.lock().get(key.index(), Instant::now()).unwrap();
        assert!(!String::from_utf8_lossy(&sealed).contains("board"));
        assert_eq!(SessionKey::new(b"other").open(&sealed), None);
    }

    #[test]
    fn latest_state_is_kept_until_it_expires_or_memory_runs_out() {
        let key = |n: u8| [n; 16];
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
