//! Closes a tunnel from the proxy's side, and notifies the client if its XMPP session is lost.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use proxy_base::{socket_options, stream::OverTcp};
use proxy_routing::tunnel_registry::{CloseCause, HealthChange, Tunnel};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::{Sleep, sleep},
};

use super::{
    Relay, TunnelEnd,
    flow::{Stop, poll_read},
};
use crate::{
    meetings::LostSession,
    tunnel::frames::{CLIENT_STREAM_END, STREAM_ERROR, close_frame},
};

/// Time allowed for a graceful close. After it, the sockets are dropped even if the client has not responded.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of times that a deadline is extended by `CLOSE_TIMEOUT` for a client that is still receiving data.
const MAX_EXTENSIONS: u8 = 15;

/// Time that a client has to act on a request to rejoin, before it gets the stream error that reloads its page.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Time that a client has to act on a request to leave. Jitsi Meet waits 5 s for the room to confirm the departure
/// before it disconnects.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Reports whether a tunnel's XMPP session, if any, can be resumed.
pub(in crate::tunnel) trait SessionStatus {
    /// Whether the data consists of WebSocket frames. Other data is not scanned, and no closing frames are added to it.
    const IS_WEBSOCKET: bool = true;

    fn is_xmpp(&self) -> bool {
        false
    }

    /// Inspects the bytes that the client sends.
    fn scan_client(&mut self, _bytes: &[u8]) {}

    /// Inspects the bytes that the shard sends.
    fn scan_shard(&mut self, _bytes: &[u8]) {}

    /// Returns the bytes with which to test a shard whose health has changed.
    fn probe(&mut self, _change: HealthChange) -> &'static [u8] {
        &[]
    }

    /// Returns whether the shard has stayed silent after [`Self::probe`].
    fn is_shard_frozen(&mut self, _cx: &mut Context<'_>) -> bool {
        false
    }

    /// Records that the shard has disconnected before the client.
    fn shard_disconnected(&mut self) {}

    /// Returns how to end the session if it is lost, or `None` if it can be resumed. A session is lost if the
    /// reconnecting client would reach another shard. This method is called at most once.
    fn end_if_lost(&mut self, _tunnel: &Tunnel) -> Option<LostSession> {
        None
    }

    /// Returns the time for which a healthy shard may leave data unread. Zero selects the kernel's default.
    fn send_timeout(&self) -> Duration {
        Duration::ZERO
    }
}

/// Progress of a graceful close.
pub(super) struct Closing {
    step: Step,
    deadline: Pin<Box<Sleep>>,
    /// Bytes that the client had acknowledged when the deadline was last set.
    acknowledged: Option<u64>,
    extensions: u8,
}

#[derive(Clone, Copy)]
enum Step {
    FinishMessage,
    AwaitRejoin,
    AwaitClose,
}

impl Closing {
    pub(super) fn start() -> Box<Self> {
        Self::at(Step::FinishMessage, CLOSE_TIMEOUT)
    }

    fn at(step: Step, time_limit: Duration) -> Box<Self> {
        Box::new(Self { step, deadline: Box::pin(sleep(time_limit)), acknowledged: None, extensions: 0 })
    }

    /// Returns whether the current step's deadline has passed. The deadline is extended for a client that is still
    /// receiving earlier messages.
    fn has_timed_out(&mut self, cx: &mut Context<'_>, client: &TcpStream) -> bool {
        let acknowledged = self.acknowledged.get_or_insert_with(|| socket_options::delivery(client).acknowledged);

        while self.deadline.as_mut().poll(cx).is_ready() {
            let delivery = socket_options::delivery(client);
            let is_receiving = delivery.pending > 0 && delivery.acknowledged > *acknowledged;
            if !is_receiving || self.extensions == MAX_EXTENSIONS {
                return true;
            }

            *acknowledged = delivery.acknowledged;
            self.extensions += 1;
            self.deadline.set(sleep(CLOSE_TIMEOUT));
        }
        false
    }
}

impl<C: AsyncRead + AsyncWrite + OverTcp + Unpin, S: AsyncRead + AsyncWrite + Unpin> Relay<C, S> {
    /// Closes the tunnel gracefully: finishes the current message, sends the proxy's closing frames and FIN, then waits
    /// briefly for the client to close.
    pub(super) fn poll_close(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
        session_status: &mut impl SessionStatus,
    ) -> Poll<TunnelEnd> {
        while let Some(closing) = &mut self.closing {
            let step = closing.step;
            let has_timed_out = closing.has_timed_out(cx, self.client.tcp());
            let polled = match step {
                Step::FinishMessage => self.poll_finish_message(cx, scratch, session_status),
                Step::AwaitRejoin | Step::AwaitClose => self.poll_client_end(cx, scratch, step),
            };

            match (step, polled) {
                (_, Poll::Pending) if !has_timed_out => return Poll::Pending,
                (Step::FinishMessage, Poll::Ready(Ok(()))) => self.end_session(session_status),
                (Step::AwaitRejoin, Poll::Pending) => {
                    self.queue_close(STREAM_ERROR);
                    self.closing = Some(Closing::at(Step::AwaitClose, CLOSE_TIMEOUT));
                }
                _ => break,
            }
        }

        Poll::Ready(self.first_end.unwrap_or(TunnelEnd::Failed))
    }

    /// Forwards the rest of the shard's current message.
    fn poll_finish_message(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
        session_status: &mut impl SessionStatus,
    ) -> Poll<io::Result<()>> {
        while let Some(shard) = &mut self.shard {
            ready!(self.down.poll_flush(cx, &mut self.client))?;
            if self.down_finished || self.frames.at_boundary() {
                break;
            }

            let bytes = ready!(poll_read(cx, shard, scratch))?;
            if bytes.is_empty() {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }

            let length = self.frames.scan_to_boundary(bytes).unwrap_or(bytes.len());
            session_status.scan_shard(&bytes[..length]);
            self.down.push_backlog(&bytes[..length]);
        }

        Poll::Ready(Ok(()))
    }

    /// Sends the queued frames, and discards the client's data until it closes.
    fn poll_client_end(&mut self, cx: &mut Context<'_>, scratch: &mut [u8], step: Step) -> Poll<io::Result<()>> {
        if let Some(shard) = &mut self.shard {
            // Do not wait for this flush, because the shard may have failed and must not delay the client.
            let _ = self.up.poll_flush(cx, shard);
        }

        if let Step::AwaitRejoin = step {
            ready!(self.down.poll_flush(cx, &mut self.client))?;
        } else if !self.down_finished {
            ready!(self.down.poll_end(cx, Poll::Ready(Stop::Ended), &mut self.client))?;
            self.down_finished = true;
        }

        while !ready!(poll_read(cx, &mut self.client, scratch))?.is_empty() {}
        Poll::Ready(Ok(()))
    }

    /// Queues the proxy's own frames for both sides, and selects the next step.
    fn end_session<T: SessionStatus>(&mut self, session_status: &mut T) {
        if let Some(closing) = &mut self.closing {
            closing.step = Step::AwaitClose;
        }

        let accepts_frames = T::IS_WEBSOCKET && !self.down_finished;
        let is_open = accepts_frames && !self.frames.closing();
        let Some(lost) = is_open.then(|| session_status.end_if_lost(self.registered.tunnel())).flatten() else {
            // Close the shard's socket without a Close frame, which keeps the XMPP session resumable.
            self.shard = None;

            // Until its stream is open, Jitsi's client ignores a clean close and never reconnects. It does react to a
            // connection that ends without a Close frame.
            let is_unopened = session_status.is_xmpp() && self.down.bytes_written == 0;
            if accepts_frames && !is_unopened {
                self.queue_close(&[]);
            }
            return;
        };

        if lost.client_at_boundary {
            // End the session on the shard. It would otherwise keep the participant for a minute, and show a duplicate
            // if the room returns to it.
            self.up.push_backlog(CLIENT_STREAM_END);
        }

        if lost.rejoin_frames.is_empty() {
            self.queue_close(STREAM_ERROR);
        } else {
            let time_limit = if lost.is_leaving { LEAVE_TIMEOUT } else { REJOIN_TIMEOUT };
            self.down.push_backlog(&lost.rejoin_frames);
            self.closing = Some(Closing::at(Step::AwaitRejoin, time_limit));
        }
    }

    /// Queues `frames` and a Close frame for the client.
    fn queue_close(&mut self, frames: &[u8]) {
        let cause = self.registered.tunnel().close_cause().unwrap_or(CloseCause::Moved);
        self.down.push_backlog(frames);
        self.down.push_backlog(&close_frame(cause.close_code()));
    }
}
