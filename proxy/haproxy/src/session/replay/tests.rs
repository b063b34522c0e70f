//! Tests with the sequence of updates that HAProxy 2.6 sends on a new connection.

use super::*;
use crate::session::Server;

const EXPIRE: Duration = Duration::from_secs(300);

/// Feeds a peer's updates into the filter.
#[derive(Default)]
struct Peer(ReplayFilter);

impl Peer {
    /// Returns whether the update is applied. `left` is the remaining lifetime in seconds.
    fn sends(&mut self, number: u32, room: &str, shard: &str, left: Option<u64>) -> bool {
        let server = Server { id: None, text: Some(shard.into()) };
        let update =
            UpdateIn { key: room.as_bytes().into(), server, left: left.map(Duration::from_secs), truncated: false };
        self.0.should_apply(number, &update, Some(EXPIRE))
    }
}

#[test]
fn room_used_during_resync_counts_as_live() {
    let mut peer = Peer::default();
    for (number, room, left) in [(50, "now", 300), (51, "old", 100), (52, "moved", 100)] {
        assert!(peer.sends(number, room, "s1", Some(left)));
    }
    assert!(peer.0.end_resync());
    assert!(peer.sends(50, "now", "s1", None), "the resync reported its full lifetime");
    assert!(!peer.sends(51, "old", "s1", None));
    assert!(peer.sends(52, "moved", "s2", None), "same update ID, but a different server");
    assert!(peer.sends(53, "new", "s1", None), "newer than every update in the resync");
}

#[test]
fn peer_without_lifetimes_is_accepted_on_second_resync() {
    let mut peer = Peer::default();
    assert!(!peer.sends(1, "x", "s1", None));
    assert!(!peer.0.end_resync(), "all updates of the first resync were skipped");
    assert!(peer.sends(1, "x", "s1", None));
    assert!(peer.0.end_resync());
}

#[test]
fn updates_apply_after_missing_or_empty_resync() {
    let (mut silent, mut empty) = (Peer::default(), Peer::default());
    assert!(!silent.sends(1, "x", "s1", None));
    silent.0.stop_waiting_for_resync();
    assert!(silent.sends(2, "x", "s1", None));
    assert!(empty.0.end_resync());
    assert!(empty.sends(1, "x", "s1", None));
}
