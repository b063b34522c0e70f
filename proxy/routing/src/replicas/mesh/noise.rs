//! Authentication and encryption with the Noise protocol, using `snow`.
//!
//! The pattern is `NNpsk0`: two messages, fresh ephemeral keys on both sides, and the pre-shared key mixed in at the
//! start. Reasons for this choice:
//! - A replica's only identity is possession of the key. Patterns with static keys (`KK`, `XX`) would add keys to
//!   distribute, with nothing to verify them against.
//! - Ephemeral keys provide forward secrecy: stealing the key later does not decrypt recorded traffic.
//! - With `psk0`, the first message proves possession of the key. An unauthenticated client is rejected after one hash,
//!   before any Diffie-Hellman operation and without a response. With `psk2`, any 32 bytes would trigger such an
//!   operation and a response.
//! - The first message can be recorded and replayed. The process that received the original detects the replay
//!   ([`ReplayCache`]). Any other process sends one fixed-size response, which only the holder of the original
//!   ephemeral private key can decrypt. No link results, because that requires a third message under the new keys.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use proxy_config::mesh_key::MeshKey;
use snow::{Builder, HandshakeState, StatelessTransportState, params::NoiseParams};

/// First bytes of every connection: four magic bytes and the handshake version. The handshake authenticates them.
///
/// A release that changes the handshake must accept both versions, and dial with the older one until the next release.
pub(super) const PREFACE: [u8; 5] = *b"RPIN\x01";
/// Number of magic bytes at the start of [`PREFACE`].
pub(super) const MAGIC_LEN: usize = 4;
/// Size of the first message: an ephemeral key and the authentication tag of an empty payload.
pub(super) const FIRST_MESSAGE_LEN: usize = EPHEMERAL_KEY_LEN + TAG_LEN;
/// Bytes that Noise adds to the payload of the second message.
pub(super) const SECOND_MESSAGE_OVERHEAD: usize = EPHEMERAL_KEY_LEN + TAG_LEN;
/// Size of the authentication tag that encryption adds to a message.
pub(super) const TAG_LEN: usize = 16;
/// Maximum size of a Noise message.
#[cfg(test)]
pub(super) const MAX_MESSAGE_LEN: usize = 65_535;

const EPHEMERAL_KEY_LEN: usize = 32;
const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";
/// Number of first messages kept for replay detection. Only authenticated ones are stored, so clients without the key
/// cannot evict any.
const REPLAY_CACHE_SIZE: usize = 4096;

/// Pre-shared keys that authenticate a peer.
#[derive(Clone, Debug)]
pub struct Keys {
    /// Key that both sides try first.
    pub current: MeshKey,
    /// Key that is also accepted during a key rotation.
    pub previous: Option<MeshKey>,
}

/// Cipher state of one connection, with a separate key for each direction.
pub(super) struct Session {
    pub(super) sealer: Sealer,
    pub(super) opener: Opener,
    /// Connection identifier that both sides derive from the handshake. It is unique per connection and never 0.
    pub(super) tag: u64,
}

pub(super) struct Sealer {
    state: Arc<StatelessTransportState>,
    nonce: u64,
}

pub(super) struct Opener {
    state: Arc<StatelessTransportState>,
    nonce: u64,
}

/// Initiator state while it waits for the second message.
pub(super) struct Initiated(HandshakeState);

fn builder(key: &MeshKey) -> Result<Builder<'_>, snow::Error> {
    let params: NoiseParams = PATTERN.parse()?;
    Builder::new(params).psk(0, key.bytes())?.prologue(&PREFACE)
}

/// Starts a handshake and returns its state and the first message.
pub(super) fn initiate(key: &MeshKey) -> Result<(Initiated, [u8; FIRST_MESSAGE_LEN]), snow::Error> {
    let mut state = builder(key)?.build_initiator()?;
    let mut first = [0; FIRST_MESSAGE_LEN];
    state.write_message(&[], &mut first)?;
    Ok((Initiated(state), first))
}

impl Initiated {
    /// Completes the handshake and returns the peer's payload and the session.
    pub(super) fn finish(mut self, second: &[u8]) -> Result<(Vec<u8>, Session), snow::Error> {
        let mut payload = vec![0; second.len()];
        let length = self.0.read_message(second, &mut payload)?;
        payload.truncate(length);
        Ok((payload, Session::new(self.0)?))
    }
}

/// Verifies a first message against both keys. Returns `None` if neither matches.
pub(super) fn check(keys: &Keys, first: &[u8; FIRST_MESSAGE_LEN]) -> Option<Checked> {
    [Some(&keys.current), keys.previous.as_ref()].into_iter().flatten().find_map(|key| {
        let mut state = builder(key).ok()?.build_responder().ok()?;
        state.read_message(first, &mut [0; FIRST_MESSAGE_LEN]).ok()?;
        Some(Checked(state))
    })
}

/// Responder state after a valid first message, which could still be a replay.
pub(super) struct Checked(HandshakeState);

impl Checked {
    /// Returns the second message, which carries `payload`, and the session. The peer is authenticated only once the
    /// session has decrypted a message from it.
    pub(super) fn respond(mut self, payload: &[u8]) -> Result<(Vec<u8>, Session), snow::Error> {
        let mut second = vec![0; payload.len() + SECOND_MESSAGE_OVERHEAD];
        let length = self.0.write_message(payload, &mut second)?;
        second.truncate(length);
        Ok((second, Session::new(self.0)?))
    }
}

impl Session {
    fn new(state: HandshakeState) -> Result<Self, snow::Error> {
        let tag = state.get_handshake_hash().iter().take(8).fold(0, |tag, byte| tag << 8 | u64::from(*byte)).max(1);
        let state = Arc::new(state.into_stateless_transport_mode()?);
        Ok(Self { sealer: Sealer { state: Arc::clone(&state), nonce: 0 }, opener: Opener { state, nonce: 0 }, tag })
    }
}

impl Sealer {
    /// Encrypts `plain` and replaces the contents of `out` with the ciphertext, preceded by a two-byte length.
    pub(super) fn seal(&mut self, plain: &[u8], out: &mut Vec<u8>) -> Result<(), snow::Error> {
        out.resize(2 + plain.len() + TAG_LEN, 0);
        let length = self.state.write_message(self.nonce, plain, &mut out[2..])?;
        self.nonce += 1;
        let length = u16::try_from(length).map_err(|_| snow::Error::Input)?;
        out[..2].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }
}

impl Opener {
    /// Decrypts the next message. `sealed` excludes the length prefix.
    pub(super) fn open(&mut self, sealed: &[u8]) -> Result<Vec<u8>, snow::Error> {
        let mut plain = vec![0; sealed.len().checked_sub(TAG_LEN).ok_or(snow::Error::Decrypt)?];
        let length = self.state.read_message(self.nonce, sealed, &mut plain)?;
        self.nonce += 1;
        plain.truncate(length);
        Ok(plain)
    }
}

/// Recently received first messages, kept to detect replays.
#[derive(Debug, Default)]
pub(super) struct ReplayCache(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    set: HashSet<[u8; FIRST_MESSAGE_LEN]>,
    order: VecDeque<[u8; FIRST_MESSAGE_LEN]>,
}

impl ReplayCache {
    /// Records an authenticated first message. Returns false if it was seen before.
    pub(super) fn record(&self, first: &[u8; FIRST_MESSAGE_LEN]) -> bool {
        let mut seen = self.0.lock();
        if !seen.set.insert(*first) {
            return false;
        }

        seen.order.push_back(*first);
        if seen.order.len() > REPLAY_CACHE_SIZE
            && let Some(oldest) = seen.order.pop_front()
        {
            seen.set.remove(&oldest);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> MeshKey {
        MeshKey::parse(&(0..32).map(|i: u8| i.wrapping_mul(7) ^ n ^ 0x80).collect::<Vec<_>>()).unwrap()
    }

    fn keys(current: u8, previous: Option<u8>) -> Keys {
        Keys { current: key(current), previous: previous.map(key) }
    }

    fn pair() -> (Session, Session) {
        let (initiated, first) = initiate(&key(1)).unwrap();
        let (second, responder) = check(&keys(1, None), &first).unwrap().respond(b"hello").unwrap();
        let (payload, initiator) = initiated.finish(&second).unwrap();
        assert_eq!(payload, b"hello");
        (initiator, responder)
    }

    #[test]
    fn peers_with_same_key_exchange_messages() {
        let (mut initiator, mut responder) = pair();
        assert_eq!(initiator.tag, responder.tag);
        let mut wire = Vec::new();
        for n in [0_usize, 1, 100, MAX_MESSAGE_LEN - TAG_LEN] {
            initiator.sealer.seal(&vec![9; n], &mut wire).unwrap();
            assert_eq!(responder.opener.open(&wire[2..]).unwrap(), vec![9; n]);
            responder.sealer.seal(&vec![8; n], &mut wire).unwrap();
            assert_eq!(initiator.opener.open(&wire[2..]).unwrap(), vec![8; n]);
        }
        assert!(initiator.sealer.seal(&vec![0; MAX_MESSAGE_LEN - TAG_LEN + 1], &mut wire).is_err());
    }

    #[test]
    fn reordered_tampered_or_replayed_messages_fail_to_decrypt() {
        let (mut initiator, mut responder) = pair();
        let (mut first, mut second) = (Vec::new(), Vec::new());
        initiator.sealer.seal(b"one", &mut first).unwrap();
        initiator.sealer.seal(b"two", &mut second).unwrap();
        assert!(responder.opener.open(&second[2..]).is_err(), "out of order");
        assert!(initiator.opener.open(&first[2..]).is_err(), "reflected");
        let mut changed = first.clone();
        changed[4] ^= 1;
        assert!(responder.opener.open(&changed[2..]).is_err(), "tampered");
        assert!(responder.opener.open(&first[2..9]).is_err(), "truncated");
        assert_eq!(responder.opener.open(&first[2..]).unwrap(), b"one");
        assert!(responder.opener.open(&first[2..]).is_err(), "replayed");
    }

    #[test]
    fn either_of_two_keys_is_accepted_and_no_other() {
        let first = |n| initiate(&key(n)).unwrap().1;
        assert!(check(&keys(2, Some(1)), &first(1)).is_some());
        assert!(check(&keys(2, Some(1)), &first(2)).is_some());
        assert!(check(&keys(2, Some(1)), &first(3)).is_none());
        assert!(check(&keys(2, None), &first(1)).is_none());
    }

    #[test]
    fn replayed_first_message_is_detected_and_yields_no_session() {
        let (initiated, first) = initiate(&key(1)).unwrap();
        let recent = ReplayCache::default();
        assert!(recent.record(&first));
        assert!(!recent.record(&first));
        let (second, _) = check(&keys(1, None), &first).unwrap().respond(b"").unwrap();
        let (_, mut real) = initiated.finish(&second).unwrap();
        let mut third = Vec::new();
        real.sealer.seal(b"it is me", &mut third).unwrap();
        let (_, mut replayed) = check(&keys(1, None), &first).unwrap().respond(b"").unwrap();
        assert!(replayed.opener.open(&third[2..]).is_err());
    }

    #[test]
    fn replay_cache_is_bounded() {
        let recent = ReplayCache::default();
        let message = |n: usize| {
            let mut first = [0; FIRST_MESSAGE_LEN];
            first[..8].copy_from_slice(&n.to_be_bytes());
            first
        };
        assert!((0..REPLAY_CACHE_SIZE + 10).all(|n| recent.record(&message(n))));
        assert_eq!(recent.0.lock().set.len(), REPLAY_CACHE_SIZE);
        assert!(!recent.record(&message(REPLAY_CACHE_SIZE)) && recent.record(&message(0)));
    }
}
