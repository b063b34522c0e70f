//! Copies bytes between two sockets. The relay is a hand-written future, to keep idle tunnels small.
//!
//! All tunnels of a worker thread share one read buffer. Data that the receiver does not accept immediately goes into a
//! backlog of at most one buffer, and the sender is not read until the backlog is empty. A slow reader therefore uses
//! bounded memory and applies TCP backpressure to the sender.

mod backpressure;
mod close;
mod flow;

use std::task::{Context, Poll};

use common::metrics::Label;
use proxy_base::stream::{OverTcp, with_scratch};
use proxy_routing::{
    metrics::CloseReason,
    tunnel_registry::{CloseCause, Tunnel, TunnelGuard},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

pub(super) use self::close::SessionStatus;
use self::{
    close::Closing,
    flow::{Flow, Stop},
};
use super::frames::FrameScanner;
use crate::upstream;

/// How a tunnel ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TunnelEnd {
    /// The client closed first.
    Client,
    /// The shard closed first.
    Shard,
    /// The proxy closed the tunnel.
    ClosedByProxy(CloseCause),
    /// A socket failed, for example with a reset or a timeout.
    Failed,
    /// One side stopped reading, and its data did not fit into the budget.
    Slow,
}

impl TunnelEnd {
    /// Returns the value of the access log's `end` field.
    pub(crate) fn as_str(self) -> &'static str {
        self.reason().as_str()
    }

    /// Returns the label value for metrics.
    pub(crate) fn reason(self) -> CloseReason {
        match self {
            Self::Client => CloseReason::Client,
            Self::Shard => CloseReason::Shard,
            Self::ClosedByProxy(CloseCause::Idle) => CloseReason::Idle,
            Self::ClosedByProxy(CloseCause::Drain) => CloseReason::Drain,
            Self::ClosedByProxy(CloseCause::Moved) => CloseReason::Moved,
            Self::Failed => CloseReason::Error,
            Self::Slow => CloseReason::Slow,
        }
    }
}

/// Number of bytes relayed in each direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ByteCounts {
    /// Client to shard.
    pub(crate) up: u64,
    /// Shard to client.
    pub(crate) down: u64,
}

/// Relays data in both directions between a client and a shard.
///
/// The size of this struct determines the memory cost of an idle tunnel; see the test in `session.rs`.
pub(crate) struct Relay<C, S = TcpStream> {
    client: C,
    /// `None` once the relay is only waiting for the client to close.
    shard: Option<S>,
    up: Flow,
    down: Flow,
    frames: FrameScanner,
    registered: TunnelGuard,
    closing: Option<Box<Closing>>,
    first_end: Option<TunnelEnd>,
    waker_registered: bool,
    /// For each direction, whether the source has reached EOF and the sink has been shut down.
    up_finished: bool,
    down_finished: bool,
}

impl<C, S> Relay<C, S> {
    /// Creates a relay between a client and a shard, each over plain TCP or TLS. `from_client` holds bytes that the
    /// client sent before the 101 response, and `from_shard` holds bytes that the shard sent right after it.
    pub(crate) fn new(client: C, shard: S, from_client: &[u8], from_shard: &[u8], registered: TunnelGuard) -> Self {
        let mut relay = Self {
            client,
            shard: Some(shard),
            up: Flow::default(),
            down: Flow::default(),
            frames: FrameScanner::default(),
            registered,
            first_end: None,
            closing: None,
            waker_registered: false,
            up_finished: false,
            down_finished: false,
        };

        relay.up.push_backlog(from_client);
        relay.frames.scan(from_shard);
        relay.down.push_backlog(from_shard);
        relay
    }

    /// Returns the number of bytes relayed so far.
    pub(crate) fn byte_counts(&self) -> ByteCounts {
        ByteCounts { up: self.up.bytes_written, down: self.down.bytes_written }
    }

    /// Returns whether the shard disconnected without a Close frame, as happens when its web server or Prosody crashes.
    pub(super) fn dropped_by_shard(&self) -> bool {
        self.first_end == Some(TunnelEnd::Shard) && !self.frames.closing()
    }

    /// Returns whether the client has begun to close, and neither the shard nor the proxy has.
    pub(super) fn is_left_by_client(&self, has_sent_close: bool) -> bool {
        !self.frames.closing() && self.first_end.map_or(has_sent_close, |end| end == TunnelEnd::Client)
    }

    /// Returns whether the client or the shard has stopped sending.
    pub(super) fn is_half_closed(&self) -> bool {
        self.up_finished || self.down_finished
    }

    /// Returns this tunnel's entry in the registry.
    pub(super) fn tunnel(&self) -> &Tunnel {
        self.registered.tunnel()
    }
}

impl<C: OverTcp, S: OverTcp> Relay<C, S> {
    pub(super) fn sockets(&self) -> impl Iterator<Item = &TcpStream> {
        [Some(self.client.tcp()), self.shard.as_ref().map(S::tcp)].into_iter().flatten()
    }
}

impl<C: AsyncRead + AsyncWrite + OverTcp + Unpin, S: AsyncRead + AsyncWrite + OverTcp + Unpin> Relay<C, S> {
    /// Relays data. Returns `Ready` when both directions have finished.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, session_status: &mut impl SessionStatus) -> Poll<TunnelEnd> {
        with_scratch(|scratch| self.poll_relay(cx, scratch, session_status))
    }

    fn poll_relay<T: SessionStatus>(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
        session_status: &mut T,
    ) -> Poll<TunnelEnd> {
        // A task's waker never changes.
        if !self.waker_registered {
            self.waker_registered = true;
            self.registered.tunnel().set_waker(cx.waker());
        }
        let shard_health = self.registered.tunnel().take_health_change();

        if self.closing.is_none()
            && let Some(cause) = self.registered.tunnel().close_cause()
        {
            self.first_end.get_or_insert(TunnelEnd::ClosedByProxy(cause));
            self.closing = Some(Closing::start());
        }
        if self.closing.is_some() {
            return self.poll_close(cx, scratch, session_status);
        }

        let Some(shard) = &mut self.shard else { return Poll::Ready(TunnelEnd::Failed) };
        if let Some(shard_health) = shard_health {
            upstream::set_keepalive_for_shard_health(shard.tcp(), shard_health, session_status.send_timeout());
            if !self.up_finished {
                self.up.push_backlog(session_status.probe(shard_health));
            }
        }

        let before = (self.up.bytes_written, self.down.bytes_written);
        let max_len = self.registered.buffer_max().min(scratch.len());
        let scratch = &mut scratch[..max_len];
        let up = match self.up_finished {
            true => Poll::Ready(Stop::Ended),
            false => self.up.poll(cx, &mut self.client, shard, scratch, |bytes| session_status.scan_client(bytes)),
        };

        let scan = |bytes: &[u8]| {
            if T::IS_WEBSOCKET {
                self.frames.scan(bytes);
                session_status.scan_shard(bytes);
            }
        };
        let down = match self.down_finished {
            true => Poll::Ready(Stop::Ended),
            false => self.down.poll(cx, shard, &mut self.client, scratch, scan),
        };

        if before != (self.up.bytes_written, self.down.bytes_written) {
            self.registered.touch();
        }

        // A shard does not count as frozen while a slow client blocks the relay, because the shard's response to the
        // ping may be waiting unread.
        let is_frozen = down.is_pending() && !self.down.is_blocked() && session_status.is_shard_frozen(cx);
        let down = if is_frozen { Poll::Ready(Stop::SourceFailed) } else { down };
        if up.is_pending() && down.is_pending() {
            return Poll::Pending;
        }

        let is_shard_gone = matches!(
            (up, down),
            (Poll::Ready(Stop::SinkFailed), _) | (Poll::Pending, Poll::Ready(Stop::Ended | Stop::SourceFailed))
        );
        if is_shard_gone {
            session_status.shard_disconnected();
        }

        self.poll_ends(cx, up, down)
    }

    /// Propagates EOF or an error in each direction that has stopped.
    fn poll_ends(&mut self, cx: &mut Context<'_>, up: Poll<Stop>, down: Poll<Stop>) -> Poll<TunnelEnd> {
        let Some(shard) = &mut self.shard else { return Poll::Ready(TunnelEnd::Failed) };
        let up = if self.up_finished { Poll::Ready(Ok(())) } else { self.up.poll_end(cx, up, shard) };
        let down =
            if self.down_finished { Poll::Ready(Ok(())) } else { self.down.poll_end(cx, down, &mut self.client) };
        self.up_finished = up.is_ready();
        self.down_finished = down.is_ready();

        for (result, end) in [(&up, TunnelEnd::Client), (&down, TunnelEnd::Shard)] {
            match result {
                Poll::Ready(Err(_)) => return Poll::Ready(*self.first_end.get_or_insert(TunnelEnd::Failed)),
                Poll::Ready(Ok(())) => {
                    if self.first_end.is_none() {
                        self.first_end = Some(end);
                        self.registered.tunnel().set_half_closed();
                    }
                }
                Poll::Pending => {}
            }
        }

        match (up, down, self.first_end) {
            (Poll::Ready(_), Poll::Ready(_), Some(end)) => Poll::Ready(end),
            _ => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests;
