//! Transfers the pin table to the new process: first in full, then incrementally.
//!
//! For repair between replicas, the table is already divided into 65,536 key ranges (leaves), each with a digest. The
//! sender remembers the digests of the leaves that it has sent, so later rounds contain exactly the changed leaves and
//! add no work to requests.

use std::io;

use proxy_base::clock::Clock;
use proxy_routing::snapshot::{FormatError, Header, decode_pins, encode_pins};
use router_core::router::{Merged, Restored, Router};
use tokio::io::AsyncWrite;

use super::wire;

/// Maximum number of pins in one frame. Each takes about 41 bytes.
const PINS_PER_FRAME: usize = 8_192;

/// Digests of the leaves already sent to the new process.
pub(super) struct PinSender {
    fingerprint: u64,
    leaves: Vec<Vec<u64>>,
}

impl PinSender {
    /// Creates the state before the first round. `fingerprint` identifies the room name hasher.
    pub(super) fn new(fingerprint: u64) -> Self {
        Self { fingerprint, leaves: vec![Vec::new(); 256] }
    }

    /// Sends every leaf that has changed since it was last sent. Returns the number of pins sent.
    pub(super) async fn send_changes(
        &mut self,
        router: &Router,
        clock: Clock,
        to: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<usize> {
        let mut sent = 0;
        for group in 0..=u8::MAX {
            // Read the digests before the pins, so that a change in between is sent again in the next round.
            let leaves = router.leaves(group);
            let known = &mut self.leaves[usize::from(group)];
            let differs = |leaf: u8| leaves[usize::from(leaf)] != known.get(usize::from(leaf)).copied().unwrap_or(0);
            let changed: Vec<u8> = (0..=u8::MAX).filter(|leaf| differs(*leaf)).collect();
            *known = leaves;
            if changed.is_empty() {
                continue;
            }

            let mut pins = router.pins_of_leaves(group, &changed, clock.now());
            // Convert to wall clock time. The new process initialised its clock from the wall clock, which may have
            // been adjusted since this process started.
            let to_wall = clock.to_wall();
            pins.iter_mut().for_each(|(_, pin)| pin.last_seen = to_wall(pin.last_seen));

            for part in pins.chunks(PINS_PER_FRAME) {
                let header = Header { fingerprint: self.fingerprint, written_at: to_wall(clock.now()) };
                wire::send_pins(to, &encode_pins(header, part)?).await?;
            }
            sent += pins.len();
        }
        Ok(sent)
    }
}

/// Merges a frame of pins into the table, including pins that are marked as ended.
///
/// # Errors
/// Fails if the frame is corrupt.
pub(super) fn apply_frame(sealed: &[u8], router: &Router, clock: Clock) -> Result<Restored, FormatError> {
    let (_, pins) = decode_pins(sealed)?;
    let (ended, active): (Vec<_>, Vec<_>) = pins.into_iter().partition(|(_, pin)| pin.ended);

    let now = clock.now();
    let mut result = router.restore(active, now);
    for (key, pin) in ended {
        match router.merge(key, pin, now) {
            Merged::Full => result.refused += 1,
            _ => result.expired += 1,
        }
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use proxy_routing::fixtures;
    use router_core::{
        pin::DeciderId,
        room::RoomKey,
        router::{Route, RouterSettings},
    };
    use tokio::net::UnixStream;

    use super::*;

    fn router(decider: u64) -> Arc<Router> {
        let settings = RouterSettings { max_pins: 100_000, decider: DeciderId(decider), ..fixtures::settings() };
        fixtures::router(settings, &["a", "b"], Clock::system().now())
    }

    /// Runs one transfer round and returns the number of pins transferred.
    async fn transfer(sent: &mut PinSender, from: &Router, to: &Router, clock: Clock) -> usize {
        let (mut one, mut two) = UnixStream::pair().unwrap();
        let receiving = async {
            let mut pins = 0;
            while let Ok(wire::Frame::Pins(sealed)) = wire::receive(&mut two).await {
                let Restored { restored, expired, refused } = apply_frame(&sealed, to, clock).unwrap();
                assert_eq!(refused, 0);
                pins += restored + expired;
            }
            pins
        };
        let sending = async {
            let count = sent.send_changes(from, clock, &mut one).await.unwrap();
            drop(one);
            count
        };
        let (count, pins) = tokio::join!(sending, receiving);
        assert_eq!(count, pins);
        count
    }

    #[tokio::test]
    async fn second_round_sends_only_changed_leaves() {
        let (old, new, clock) = (router(1), router(2), Clock::system());
        // Spread the keys over groups and leaves like real hashes.
        let key = |n: u128| RoomKey(n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
        for n in 0..20_000 {
            old.decide(key(n), clock.now(), &[], None).unwrap();
        }
        let mut sent = PinSender::new(5);
        assert_eq!(transfer(&mut sent, &old, &new, clock).await, 20_000);
        assert_eq!(transfer(&mut sent, &old, &new, clock).await, 0, "nothing has changed");
        for n in 20_000..20_010 {
            old.decide(key(n), clock.now(), &[], None).unwrap();
        }
        old.end(key(3), clock.now()).unwrap();
        let second = transfer(&mut sent, &old, &new, clock).await;
        assert!((11..100).contains(&second), "{second}");
        for n in (0..20_010).filter(|n| *n != 3) {
            assert_eq!(new.route(key(n), clock.now()), old.route(key(n), clock.now()), "{n}");
        }
        assert_eq!(new.route(key(3), clock.now()), Route::Unknown, "the end of a room is transferred");
        assert_eq!(new.digest(), old.digest());
    }

    /// The wall clock is corrected between the start of the old process and the start of the new one.
    #[tokio::test]
    async fn pin_age_survives_clock_correction() {
        let (old, new, wrong) = (router(1), router(2), Clock::behind(Duration::from_secs(3_600)));
        old.decide(RoomKey(1), wrong.now(), &[], None).unwrap();
        let (mut one, mut two) = UnixStream::pair().unwrap();
        PinSender::new(5).send_changes(&old, wrong, &mut one).await.unwrap();
        let Ok(wire::Frame::Pins(sealed)) = wire::receive(&mut two).await else { panic!("no pins") };
        assert_eq!(apply_frame(&sealed, &new, Clock::system()).unwrap().restored, 1);
    }

    #[test]
    fn corrupt_frame_is_rejected() {
        let (router, clock) = (router(1), Clock::system());
        let mut sealed = encode_pins(Header { fingerprint: 1, written_at: clock.now() }, &[]).unwrap();
        assert!(apply_frame(&sealed, &router, clock).is_ok());
        *sealed.last_mut().unwrap() ^= 1;
        assert!(apply_frame(&sealed, &router, clock).is_err());
    }
}
