//! Detects that a shard's Prosody is frozen. TCP keepalive cannot detect this, because the shard's kernel and web
//! server still respond.

use std::{pin::Pin, task::Context, time::Duration};

use tokio::time::{Sleep, sleep};

/// An empty Ping frame for the shard, with a mask of zeros. The shard's Pong is relayed to the client, which ignores it
/// (RFC 6455 §5.5.3).
const PING: &[u8] = b"\x89\x80\0\0\0\0";
/// Time allowed for the shard to respond to the ping. It equals the time after which a tunnel to an unreachable machine
/// is closed (`SHARD_DOWN_USER_TIMEOUT`).
const PONG_TIMEOUT: Duration = Duration::from_secs(3);

/// A WebSocket ping to a shard that fails its health checks.
#[derive(Debug, Default)]
pub(super) struct Ping(Option<Pin<Box<Sleep>>>);

impl Ping {
    /// Starts the timer, and returns the frame to send.
    pub(super) fn start(&mut self) -> &'static [u8] {
        self.0 = Some(Box::pin(sleep(PONG_TIMEOUT)));
        PING
    }

    pub(super) fn cancel(&mut self) {
        self.0 = None;
    }

    pub(super) fn has_timed_out(&mut self, cx: &mut Context<'_>) -> bool {
        self.0.as_mut().is_some_and(|timer| timer.as_mut().poll(cx).is_ready())
    }
}
