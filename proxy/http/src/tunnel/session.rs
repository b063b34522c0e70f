//! The task that runs a tunnel: it polls the relay, updates the byte counters, and records metrics and the access log
//! on close.

use std::{
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use proxy_base::{socket_options, stream::OverTcp};
use proxy_routing::{
    metrics::{Direction, ShardMetrics, TunnelOutcome},
    prediction::{Prediction, Scenario},
    routing::{PinOutcome, Routed},
    tunnel_registry::{CloseCause, HealthChange, Tunnel, TunnelGuard},
};
use router_core::{shard::ShardState, time::Timestamp};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tracing::{debug_span, field};

use super::relay::{ByteCounts, Relay, SessionStatus, TunnelEnd};
use crate::{
    ProxyState,
    access_log::{self, EndedTunnel},
    limits::{ConnectionPermit, ShardPermit},
    meetings::{LostSession, XmppHooks},
};

/// Number of relayed bytes after which a tunnel's socket buffers are limited. With less traffic the buffers cannot have
/// grown large, and the delay saves system calls when a tunnel opens.
const MIN_BUSY_BYTES: u64 = 16 * 1024;

/// The future that is spawned for each tunnel. Bookkeeping data is boxed to keep the task small.
pub(super) struct Session<C, S = TcpStream> {
    relay: Relay<C, S>,
    bookkeeping: Option<Box<Bookkeeping>>,
}

struct Bookkeeping {
    counters: Arc<ShardMetrics>,
    shared: Arc<ProxyState>,
    opened: Timestamp,
    /// The client connection permit and the shard permit. The second is boxed, because only a shard's limit needs it.
    permits: (ConnectionPermit, Option<Box<ShardPermit>>),
    /// The client's address, in half the size of a [`SocketAddr`]. The IPv6 flow label and scope ID are not needed.
    peer: (IpAddr, u16),
    pin: PinOutcome,
    xmpp: Option<Box<dyn XmppHooks>>,
}

impl SessionStatus for Bookkeeping {
    fn is_xmpp(&self) -> bool {
        self.xmpp.is_some()
    }

    fn scan_client(&mut self, bytes: &[u8]) {
        if let Some(xmpp) = &mut self.xmpp {
            xmpp.scan_client(bytes);
        }
    }

    fn scan_shard(&mut self, bytes: &[u8]) {
        if let Some(xmpp) = &mut self.xmpp {
            self.counters.record_prosody_response();
            xmpp.scan_shard(bytes);
        }
    }

    fn probe(&mut self, change: HealthChange) -> &'static [u8] {
        self.xmpp.as_mut().map_or(&[], |xmpp| xmpp.probe(change))
    }

    fn is_shard_frozen(&mut self, cx: &mut Context<'_>) -> bool {
        self.xmpp.as_mut().is_some_and(|xmpp| xmpp.is_shard_frozen(cx))
    }

    fn shard_disconnected(&mut self) {
        if let Some(xmpp) = &mut self.xmpp {
            xmpp.shard_disconnected();
        }
    }

    fn end_if_lost(&mut self, tunnel: &Tunnel) -> Option<LostSession> {
        let routing = &self.shared.routing;
        let xmpp = self.xmpp.as_mut()?;

        // After a hand-over, this process learns a room's current shard only when it is notified of a move.
        let is_informed = routing.decider.is_local() || tunnel.close_cause() == Some(CloseCause::Moved);
        let is_lost = xmpp.was_refused() || (is_informed && routing.has_left(tunnel.room()?, tunnel.shard()));
        if !is_lost {
            return None;
        }

        Some(xmpp.end((tunnel.room()?, tunnel.shard())))
    }

    fn send_timeout(&self) -> Duration {
        self.shared.settings.load().upstream.response_timeout
    }
}

impl<C, S> Session<C, S> {
    /// Registers and counts a tunnel after the client has been sent the 101 response. `relay` creates its relay.
    pub(super) fn open(
        shared: &Arc<ProxyState>,
        relay: impl FnOnce(TunnelGuard) -> Relay<C, S>,
        routed: &Routed,
        (peer, xmpp): (SocketAddr, Option<Box<dyn XmppHooks>>),
        permits: (ConnectionPermit, Option<ShardPermit>),
    ) -> Self {
        let counters = shared.counters(routed);
        counters.tunnels.inc(TunnelOutcome::Opened);
        counters.tunnels_open.inc();

        let registered = shared.tunnels.register(routed.room.as_ref().map(|(key, name)| (*key, name)), routed.shard);
        let now = shared.routing.clock.now();
        let moved = routed.key().is_some_and(|key| !shared.routing.router.tunnel_opened(key, routed.shard, now));

        // After handing over to a new process, this process receives no more overrides, so its view of the room and
        // the shard may be stale. The new process closes misplaced tunnels when they are reported to it.
        let moved = moved && shared.routing.decider.is_local();
        let taken_down =
            shared.routing.decider.is_local()
                && shared.routing.router.shards().get(routed.shard).is_some_and(|shard| {
                    shard.operator == Some(ShardState::Down) || shard.discovery == ShardState::Down
                });
        let must_close = moved || taken_down || xmpp.as_ref().is_some_and(|xmpp| xmpp.was_refused());
        if must_close {
            // The room moved or the shard went down before this tunnel was registered, so it was not closed with the
            // other tunnels.
            registered.tunnel().close(CloseCause::Moved);
        }

        // Do not keep the room name or the shard set alive, because a tunnel may be open for hours.
        let bookkeeping = Bookkeeping {
            counters,
            shared: Arc::clone(shared),
            opened: now,
            permits: (permits.0, permits.1.map(Box::new)),
            peer: (peer.ip(), peer.port()),
            pin: routed.pin,
            xmpp,
        };
        Self { relay: relay(registered), bookkeeping: Some(Box::new(bookkeeping)) }
    }

    fn predict(&self, scenario: &Scenario, prediction: &mut Prediction) {
        let Some(Bookkeeping { shared, opened, xmpp: Some(xmpp), .. }) = self.bookkeeping.as_deref() else { return };
        let tunnel = self.relay.tunnel();
        let is_ending = xmpp.is_closing() || self.relay.is_half_closed() || tunnel.close_cause().is_some();

        if !is_ending && let Some(room) = tunnel.room() {
            let age = shared.routing.clock.now().since(*opened);
            xmpp.predict((room, tunnel.shard()), age, scenario, prediction);
        }
    }

    fn count_bytes(&self, before: ByteCounts) {
        let now = self.relay.byte_counts();
        if now != before
            && let Some(bookkeeping) = &self.bookkeeping
        {
            bookkeeping.counters.tunnel_bytes.inc_by(Direction::ToShard, now.up - before.up);
            bookkeeping.counters.tunnel_bytes.inc_by(Direction::ToClient, now.down - before.down);
        }
    }

    fn record_close(&mut self, end: TunnelEnd) {
        if let Some(bookkeeping) = self.bookkeeping.take() {
            let Bookkeeping { counters, shared, opened, peer, pin, .. } = *bookkeeping;
            counters.tunnels_open.dec();
            counters.tunnels_closed.inc(end.reason());

            let tunnel = self.relay.tunnel();
            if self.relay.dropped_by_shard() {
                shared.report_failure(tunnel.shard());
            }
            if let Some(key) = tunnel.room() {
                shared.routing.router.tunnel_closed(key, tunnel.shard(), shared.routing.clock.now());
            }

            let relayed = self.relay.byte_counts();
            let ended = EndedTunnel {
                client: peer.into(),
                room: tunnel.room(),
                shard: tunnel.shard(),
                pin,
                end: end.as_str(),
                to_shard_bytes: relayed.up,
                to_client_bytes: relayed.down,
                duration: shared.routing.clock.now().since(opened),
            };
            access_log::tunnel(&shared, &ended);
        }
    }
}

impl<C: AsyncRead + AsyncWrite + OverTcp + Unpin, S: AsyncRead + AsyncWrite + OverTcp + Unpin> Future
    for Session<C, S>
{
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let Some(bookkeeping) = &mut this.bookkeeping else { return Poll::Ready(()) };

        // The span is created for each poll, because storing it would enlarge the task of every idle tunnel.
        let span = debug_span!(
            "tunnel",
            client = %SocketAddr::from(bookkeeping.peer),
            room = this.relay.tunnel().room().map(field::display),
        )
        .entered();

        let before = this.relay.byte_counts();
        let polled = this.relay.poll(cx, &mut **bookkeeping);
        let observed = bookkeeping.xmpp.as_deref().map_or(0, XmppHooks::held);
        let polled = this.relay.account(cx, polled, observed, &mut bookkeeping.permits.0.reservation);

        if let Some(xmpp) = &mut bookkeeping.xmpp {
            xmpp.account(&mut bookkeeping.permits.0.reservation);

            // Publish the session's state as soon as the close begins. A frozen shard never completes the close, so
            // the client may resume through another tunnel long before this one ends.
            if polled.is_ready() || xmpp.is_closing() || this.relay.is_half_closed() {
                xmpp.suspend(this.relay.tunnel().shard(), this.relay.is_left_by_client(xmpp.is_closing()));
            }
        }

        this.count_bytes(before);
        let is_busy = |counts: ByteCounts| counts.up + counts.down >= MIN_BUSY_BYTES;
        if !is_busy(before) && is_busy(this.relay.byte_counts()) {
            this.relay.sockets().for_each(socket_options::limit_for_websocket);
        }

        if polled.is_pending() {
            this.relay.tunnel().respond_to_survey(|scenario, prediction| this.predict(scenario, prediction));
        }
        let end = ready!(polled);
        tracing::debug!(end = end.as_str(), "tunnel closed");

        // The lines of the access log have no span.
        drop(span);
        this.record_close(end);
        Poll::Ready(())
    }
}

impl<C, S> Drop for Session<C, S> {
    /// Records the tunnel's end even if the runtime shuts down while it is open.
    fn drop(&mut self) {
        self.record_close(self.relay.tunnel().close_cause().map_or(TunnelEnd::Failed, TunnelEnd::ClosedByProxy));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A tokio task adds 104 bytes and is aligned to 128, and the allocator rounds the total up to a power of two. One
    /// more byte here would cost every idle tunnel another 256 bytes. (Debug builds of mio add 8 bytes to each of the
    /// two sockets.)
    #[test]
    fn session_fits_in_256_byte_task() {
        assert!(size_of::<Session<TcpStream>>() <= 256 - 104, "{} bytes", size_of::<Session<TcpStream>>());
    }

    /// The allocator's next size class after 128 bytes is 160 bytes.
    #[test]
    fn bookkeeping_fits_in_128_bytes() {
        assert!(size_of::<Bookkeeping>() <= 128, "{} bytes", size_of::<Bookkeeping>());
    }
}
