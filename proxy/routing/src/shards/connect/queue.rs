//! Opens TLS connections to a web server at the pace at which it completes them.
//!
//! When a shard fails, all of its participants connect to another one at once. A web server that starts all of their
//! handshakes finishes each of them late, and no handshake can resume the session of an earlier one.

use std::{
    io,
    pin::pin,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use tokio::{
    sync::{Notify, Semaphore, SemaphorePermit},
    time::{sleep, timeout},
};

/// Maximum number of connections that are being opened to one address. Their handshakes take about 0.2 s of CPU time
/// with a 4,096-bit RSA key, and a server that is 100 ms away still gets 160 connections per second.
pub(super) const MAX_HANDSHAKES: usize = 32;

#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// Timeout for the TCP connection, which the kernel of even a busy server accepts at once.
    pub connect: Duration,
    /// Timeout for the TLS handshake, and for a queue that does not advance.
    pub handshake: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error(transparent)]
    Failed(#[from] io::Error),
    /// The server accepts connections, but does not respond. Another attempt would only add to its work.
    #[error("the TLS handshake timed out")]
    Stalled,
}

/// The connections that wait for one address, in order of arrival.
#[derive(Debug)]
pub(super) struct Queue {
    permits: Semaphore,
    /// The number of completed handshakes.
    completed: AtomicU64,
    unreachable: Notify,
}

impl Queue {
    pub(super) fn new() -> Self {
        Self { permits: Semaphore::new(MAX_HANDSHAKES), completed: AtomicU64::new(0), unreachable: Notify::new() }
    }

    /// Runs `connect` and then `handshake`, when it is the caller's turn.
    pub(super) async fn open<T, S, F: Future<Output = io::Result<S>>>(
        &self,
        timeouts: Timeouts,
        connect: impl Future<Output = io::Result<T>>,
        handshake: impl FnOnce(T) -> F,
    ) -> Result<S, ConnectError> {
        let _permit = self.wait(timeouts.handshake).await?;

        let completed = self.completed.load(Relaxed);
        let connected = timeout(timeouts.connect, connect).await;
        if connected.is_err() && self.completed.load(Relaxed) == completed {
            // The others would take turns to wait for the same timeout.
            self.unreachable.notify_waiters();
        }

        let tcp = connected.map_err(io::Error::from)??;
        let stream = timeout(timeouts.handshake, handshake(tcp)).await.map_err(|_| ConnectError::Stalled)??;
        self.completed.fetch_add(1, Relaxed);
        Ok(stream)
    }

    /// Waits for as long as the queue advances.
    async fn wait(&self, max_stall: Duration) -> Result<SemaphorePermit<'_>, ConnectError> {
        let mut permit = pin!(self.permits.acquire());
        let mut unreachable = pin!(self.unreachable.notified());

        loop {
            let completed = self.completed.load(Relaxed);
            tokio::select! {
                biased;
                () = &mut unreachable => return Err(io::Error::from(io::ErrorKind::TimedOut).into()),
                () = sleep(max_stall) => {}
                permit = &mut permit => return Ok(permit.map_err(io::Error::other)?),
            }

            if self.completed.load(Relaxed) == completed {
                return Err(ConnectError::Stalled);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::Instant;

    use super::*;

    const TIMEOUTS: Timeouts = Timeouts { connect: Duration::from_secs(2), handshake: Duration::from_secs(65) };
    const NEVER: u64 = 1_000_000;

    /// Opens 320 connections at once. Returns how many succeed, and the seconds until the last result.
    async fn crowd(connect_seconds: impl Fn(usize) -> u64, handshake_seconds: u64) -> (usize, u64) {
        let (queue, started) = (Queue::new(), Instant::now());
        let step = async |seconds| {
            sleep(Duration::from_secs(seconds)).await;
            Ok(())
        };

        let opening = (0..320).map(|n| queue.open(TIMEOUTS, step(connect_seconds(n)), |()| step(handshake_seconds)));
        (join_all(opening).await.into_iter().flatten().count(), started.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn crowd_waits_for_as_long_as_the_server_makes_progress() {
        assert_eq!(crowd(|_| 0, 20).await, (320, 200));
        assert_eq!(crowd(|n| if n == 0 { NEVER } else { 0 }, 1).await, (319, 11), "one connection is lost");
    }

    #[tokio::test(start_paused = true)]
    async fn crowd_fails_after_one_timeout_if_the_server_is_gone_or_frozen() {
        assert_eq!(crowd(|_| NEVER, 0).await, (0, 2));
        assert_eq!(crowd(|_| 0, NEVER).await, (0, 65));
    }
}
