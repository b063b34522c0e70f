//! Moves large response bodies between two plain sockets with `splice(2)`, which passes references to the kernel's
//! pages through a pipe instead of copying the data twice.
//!
//! A response holds a pipe only while the pipe contains data, and never while it waits for the shard. If no pipe is
//! available, the caller copies the next piece of the body and then tries again.

mod pipes;
#[cfg(test)]
mod tests;

use std::{
    future::poll_fn,
    io::{self, ErrorKind},
    time::Duration,
};

use proxy_base::stream::SCRATCH_SIZE;
use tokio::{io::Interest, net::TcpStream, time::timeout};

use self::pipes::{PIPES, Pipe, Pipes};
use crate::limits::Reservation;

/// Minimum number of remaining body bytes for which `splice` is used. For fewer bytes, copying costs no more than
/// managing the page references.
pub(super) const MIN_LENGTH: u64 = 32 * 1024;

/// Reason why a body was not transferred completely.
#[derive(Debug)]
pub(super) enum SpliceError {
    ClientGone,
    ClientTimeout,
    ShardClosed,
    ShardTimeout,
    ShardFailed(io::Error),
}

/// The sockets and timeouts for the transfer of one body.
#[derive(Debug)]
pub(super) struct Splice<'a> {
    pub(super) shard: &'a TcpStream,
    pub(super) client: &'a TcpStream,
    /// Time allowed for the shard to send more data.
    pub(super) read_timeout: Duration,
    /// Time allowed for the client to accept `SCRATCH_SIZE` bytes, the amount that one write sends without `splice`.
    pub(super) write_timeout: Duration,
    /// The reservation in which progress is recorded.
    pub(super) reservation: Option<&'a Reservation>,
}

impl Splice<'_> {
    /// Transfers bytes until `remaining` is 0 or no pipe is available. Adds the bytes that the client's socket has
    /// accepted to `sent`, even if the transfer fails. Bytes that follow the body stay in the shard's socket.
    ///
    /// # Errors
    /// Fails if either connection breaks or times out. Neither can be used afterwards.
    pub(super) async fn transfer(&self, remaining: &mut u64, sent: &mut u64) -> Result<(), SpliceError> {
        self.transfer_through(&PIPES, remaining, sent).await
    }

    async fn transfer_through(&self, pipes: &Pipes, remaining: &mut u64, sent: &mut u64) -> Result<(), SpliceError> {
        while *remaining > 0 {
            let filled = timeout(self.read_timeout, self.receive(pipes, *remaining)).await;
            let Some(mut pipe) = filled.map_err(|_| SpliceError::ShardTimeout)?.map_err(SpliceError::ShardFailed)?
            else {
                break;
            };
            if pipe.buffered() == 0 {
                return Err(SpliceError::ShardClosed);
            }

            *remaining -= pipe.buffered() as u64;
            while pipe.buffered() > 0 {
                let written = timeout(self.write_timeout, self.send(&mut pipe, sent)).await;
                written.map_err(|_| SpliceError::ClientTimeout)?.map_err(|_| SpliceError::ClientGone)?;
                self.reservation.into_iter().for_each(Reservation::record_progress);
            }
        }

        Ok(())
    }

    /// Waits for data from the shard and returns a pipe with at most `max` bytes of it. The pipe is empty at EOF.
    /// Returns `None` if the data must be copied instead.
    async fn receive<'p>(&self, pipes: &'p Pipes, max: u64) -> io::Result<Option<Pipe<'p>>> {
        loop {
            // Unlike `readable`, `poll_read_ready` consumes Tokio's cooperative budget, so a fast transfer yields to
            // other connections.
            poll_fn(|cx| self.shard.poll_read_ready(cx)).await?;
            let Some(mut pipe) = pipes.take() else { return Ok(None) };

            // The pipe is empty, so `WouldBlock` can only refer to the socket.
            let Err(error) = self.shard.try_io(Interest::READABLE, || pipe.fill(self.shard, max)) else {
                return Ok(Some(pipe));
            };
            match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::Interrupted => {}
                // A seccomp filter or a sandbox does not allow the call.
                ErrorKind::PermissionDenied | ErrorKind::Unsupported | ErrorKind::InvalidInput => {
                    pipe.reject(&error);
                    return Ok(None);
                }
                _ => return Err(error),
            }
        }
    }

    /// Sends at least [`SCRATCH_SIZE`] bytes from the pipe to the client, or all of them if there are fewer.
    async fn send(&self, pipe: &mut Pipe<'_>, sent: &mut u64) -> io::Result<()> {
        let may_remain = pipe.buffered().saturating_sub(SCRATCH_SIZE);
        while pipe.buffered() > may_remain {
            *sent += self.client.async_io(Interest::WRITABLE, || pipe.drain(self.client)).await? as u64;
        }
        Ok(())
    }
}
