//! Measures whether the peer of a socket is still receiving data.
//!
//! Successful writes are a poor measure, because the kernel accepts data in large parts. On a congested link, half a
//! minute can pass between two writes although the client reads all the time.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use proxy_base::socket_options;
use tokio::{
    net::TcpStream,
    time::{Instant, Sleep, sleep},
};

const MEASUREMENT_INTERVAL: Duration = Duration::from_millis(250);

/// Periodic measurements of one socket.
#[derive(Debug)]
pub(crate) struct Progress {
    timer: Pin<Box<Sleep>>,
    acknowledged: Option<u64>,
    advanced_at: Instant,
    /// Whether the peer still accepts data. If it does, a stall is caused by the network and not by the peer.
    pub(super) is_reading: bool,
}

impl Progress {
    pub(crate) fn start() -> Self {
        Self {
            timer: Box::pin(sleep(MEASUREMENT_INTERVAL)),
            acknowledged: None,
            advanced_at: Instant::now(),
            is_reading: false,
        }
    }

    /// Resolves when the next measurement is due.
    pub(crate) fn poll_due(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.timer.as_mut().poll(cx)
    }

    /// Returns the number of bytes that the peer has yet to acknowledge, and schedules the next measurement.
    pub(crate) fn measure(&mut self, socket: &TcpStream) -> u32 {
        let now = Instant::now();
        let delivery = socket_options::delivery(socket);

        let has_advanced =
            self.acknowledged.replace(delivery.acknowledged).is_some_and(|before| before != delivery.acknowledged);
        self.is_reading = has_advanced || delivery.is_sending;
        if has_advanced {
            self.advanced_at = now;
        }

        self.timer.as_mut().reset(now + MEASUREMENT_INTERVAL);
        delivery.pending
    }

    pub(crate) fn has_measured(&self) -> bool {
        self.acknowledged.is_some()
    }

    /// Returns the time since a measurement last showed progress.
    pub(crate) fn stalled_for(&self) -> Duration {
        self.advanced_at.elapsed()
    }
}
