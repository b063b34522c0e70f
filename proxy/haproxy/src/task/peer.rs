//! The peering task's record of a connection, including when to request another resync.

use std::time::Duration;

use tokio::{sync::mpsc, time::Instant};

use super::{super::link::RESYNC_TIMEOUT, Command};

/// Minimum interval between resync requests. Requests are repeated because a freshly started HAProxy reports for a few
/// seconds that its own table is not up to date.
const RESYNC_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A connected peer and its resync state.
pub(super) struct Peer {
    pub(super) number: u64,
    pub(super) name: String,
    pub(super) commands: mpsc::UnboundedSender<Command>,
    /// Time of the last resync request.
    requested_at: Instant,
    /// Whether the peer has completed a resync in which it reported itself as up to date.
    pub(super) learned: bool,
    /// Whether the shards have changed since the last resync request. Another resync may then map previously unknown
    /// servers to shards.
    stale: bool,
    /// Whether a requested resync is still in progress.
    resync_running: bool,
}

impl Peer {
    /// Creates the record for a connection that has just requested its first resync.
    pub(super) fn new(number: u64, name: String, commands: mpsc::UnboundedSender<Command>) -> Self {
        Self {
            number,
            name,
            commands,
            requested_at: Instant::now(),
            learned: false,
            stale: false,
            resync_running: true,
        }
    }

    /// Requests another resync if one is needed and enough time has passed since the last request. A resync is needed
    /// until the peer has completed one, and after a call with `shards_changed`, which is remembered until it is due.
    pub(super) fn request_resync_if_due(&mut self, shards_changed: bool) {
        self.stale |= shards_changed;

        // A request during a running resync would make HAProxy start over.
        let pause = if self.resync_running { RESYNC_TIMEOUT } else { RESYNC_RETRY_INTERVAL };
        let needs_resync = self.stale || !self.learned;
        if needs_resync && self.requested_at.elapsed() >= pause {
            self.stale = false;
            self.resync_running = true;
            self.requested_at = Instant::now();
            let _ = self.commands.send(Command::RequestResync);
        }
    }

    /// Records the end of a resync. `complete` is true if the peer is up to date. Returns true for the first complete
    /// resync.
    pub(super) fn end_resync(&mut self, complete: bool) -> bool {
        let first = complete && !self.learned;
        self.learned |= complete;
        self.resync_running = false;
        first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Backdates the last resync request by `ago`, and returns whether a new one is sent.
    fn requests_resync_after(peer: &mut Peer, ago: Duration) -> bool {
        peer.requested_at = Instant::now().checked_sub(ago).unwrap();
        let before = peer.requested_at;
        peer.request_resync_if_due(false);
        peer.requested_at != before
    }

    #[test]
    fn shard_change_right_after_resync_triggers_delayed_resync() {
        let (commands, mut sent) = mpsc::unbounded_channel();
        let mut peer = Peer::new(1, "haproxy-0".into(), commands);
        assert!(peer.end_resync(true));
        peer.request_resync_if_due(true);
        assert!(sent.try_recv().is_err(), "the last request is too recent");
        assert!(requests_resync_after(&mut peer, RESYNC_RETRY_INTERVAL));
        assert!(matches!(sent.try_recv(), Ok(Command::RequestResync)));
        assert!(!peer.end_resync(true));
        assert!(!requests_resync_after(&mut peer, RESYNC_RETRY_INTERVAL), "requested only once");
    }

    #[test]
    fn long_resync_is_not_interrupted() {
        let (commands, _sent) = mpsc::unbounded_channel();
        let mut peer = Peer::new(1, "haproxy-0".into(), commands);
        assert!(!requests_resync_after(&mut peer, 10 * RESYNC_RETRY_INTERVAL));
        assert!(requests_resync_after(&mut peer, RESYNC_TIMEOUT), "the resync timed out");
        assert!(!peer.end_resync(false));
        assert!(requests_resync_after(&mut peer, RESYNC_RETRY_INTERVAL), "the peer was not up to date");
    }
}
