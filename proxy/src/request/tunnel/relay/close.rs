//! Closes a tunnel from the proxy's side, and notifies the client if its XMPP session is lost.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Sleep, sleep},
};

use super::{
    Relay, TunnelEnd,
    flow::{Stop, poll_read},
};
use crate::{
    request::tunnel::frames::{STREAM_ERROR, close_frame},
    tunnel_registry::{CloseCause, Tunnel},
};

/// Time allowed for a graceful close. After it, the sockets are dropped even if the client has not responded.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reports whether a tunnel's XMPP session, if any, can be resumed.
pub(in crate::request::tunnel) trait SessionStatus {
    /// Whether the data consists of WebSocket frames. Other data is not scanned, and no closing frames are added to it.
    const IS_WEBSOCKET: bool = true;

    /// Returns whether the session is lost because a reconnecting client would reach another shard.
    fn is_lost(&self, tunnel: &Tunnel) -> bool;

    /// Returns the time for which a healthy shard may leave data unread. Zero selects the kernel's default.
    fn send_timeout(&self) -> Duration {
        Duration::ZERO
    }
}

/// Starts the deadline for closing a tunnel.
pub(super) fn deadline() -> Pin<Box<Sleep>> {
    Box::pin(sleep(CLOSE_TIMEOUT))
}

impl<C: AsyncRead + AsyncWrite + Unpin, S: AsyncRead + Unpin> Relay<C, S> {
    /// Closes the tunnel gracefully: finishes the current frame, sends the proxy's closing frames and FIN, then waits
    /// briefly for the client to close.
    pub(super) fn poll_close(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
        session_status: &impl SessionStatus,
    ) -> Poll<TunnelEnd> {
        let end = self.first_end.unwrap_or(TunnelEnd::Failed);
        match (self.poll_graceful_close(cx, scratch, session_status), &mut self.close_deadline) {
            (Poll::Pending, Some(deadline)) => deadline.as_mut().poll(cx).map(|()| end),
            _ => Poll::Ready(end),
        }
    }

    fn poll_graceful_close(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
        session_status: &impl SessionStatus,
    ) -> Poll<io::Result<()>> {
        while let Some(shard) = &mut self.shard {
            ready!(self.down.poll_flush(cx, &mut self.client))?;
            if self.down_finished {
                self.shard = None;
                break;
            }
            let offset = if self.frames.at_boundary() {
                Some(0)
            } else {
                let bytes = ready!(poll_read(cx, shard, scratch))?;
                if bytes.is_empty() {
                    return Poll::Ready(Ok(()));
                }
                let offset = self.frames.scan_to_boundary(bytes);
                self.down.push_backlog(&bytes[..offset.unwrap_or(bytes.len())]);
                offset
            };
            if offset.is_some() {
                self.queue_closing_frames(session_status);
                // Close the shard's socket without a Close frame, which keeps the XMPP session resumable.
                self.shard = None;
            }
        }
        if !self.down_finished {
            ready!(self.down.poll_end(cx, Poll::Ready(Stop::Ended), &mut self.client))?;
            self.down_finished = true;
        }
        while !ready!(poll_read(cx, &mut self.client, scratch))?.is_empty() {}
        Poll::Ready(Ok(()))
    }

    fn queue_closing_frames<T: SessionStatus>(&mut self, session_status: &T) {
        if !T::IS_WEBSOCKET {
            return;
        }
        let tunnel = self.registered.tunnel();
        let lost = !self.frames.closing() && session_status.is_lost(tunnel);
        if lost {
            self.down.push_backlog(STREAM_ERROR);
        }
        if let Some(cause) = tunnel.close_cause().or(lost.then_some(CloseCause::Moved)) {
            self.down.push_backlog(&close_frame(cause.close_code()));
        }
    }
}
