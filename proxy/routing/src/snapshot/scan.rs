//! Encodes the pin table into chunks, without waiting for the disk while part of the table is locked.
//!
//! The table is divided into 256 groups. The router holds a group's lock while iterating over it, so the callback only
//! encodes records. Between groups, full chunks are sent to another thread that hashes and writes them, and only this
//! step waits for a slow disk. A snapshot therefore needs memory for one group and a few chunks, regardless of the
//! number of pins.

use std::{
    io::{self, Write},
    mem,
    sync::mpsc::SyncSender,
};

use router_core::{router::Router, time::Timestamp};

use super::format::{Encoder, Header};

const CHUNK_SIZE: usize = 64 * 1024;
/// Maximum number of chunks queued for writing.
pub(super) const MAX_QUEUED_CHUNKS: usize = 4;

/// Sends all pins of the router as a snapshot without its checksum, and returns their number. `fingerprint` identifies
/// the room name hasher. `to_wall` converts this process's timestamps to wall-clock time, because the next process
/// starts from the wall clock, which may have been adjusted since this one started.
pub(super) fn scan(
    router: &Router,
    fingerprint: u64,
    now: Timestamp,
    to_wall: impl Fn(Timestamp) -> Timestamp,
    to: SyncSender<Vec<u8>>,
) -> io::Result<u64> {
    let header = Header { fingerprint, written_at: to_wall(now) };
    let mut encoder = Encoder::new(Chunks { full: Vec::new(), chunk: Vec::with_capacity(CHUNK_SIZE), to }, header)?;

    for group in 0..=u8::MAX {
        let mut result = Ok(());
        router.for_each_pin_of(group, now, |key, mut view| {
            if result.is_err() {
                return;
            }

            if view.tunnels > 0 {
                // A pin with open tunnels is alive however old its last request is, so save it as just used. A
                // restart closes the tunnels, and their clients need the pin in order to reconnect.
                view.pin.last_seen = now;
            }
            view.pin.last_seen = to_wall(view.pin.last_seen);
            result = encoder.push(key, &view.pin);
        });

        result?;
        encoder.writer().send()?;
    }

    let (mut chunks, pins) = encoder.finish()?;
    chunks.flush()?;
    Ok(pins)
}

/// Writer that splits its input into chunks.
struct Chunks {
    full: Vec<Vec<u8>>,
    chunk: Vec<u8>,
    to: SyncSender<Vec<u8>>,
}

impl Chunks {
    /// Sends the full chunks, blocking while the channel is full.
    fn send(&mut self) -> io::Result<()> {
        // The receiver is dropped only if writing failed, and the writer reports the cause.
        let send = |chunk| self.to.send(chunk).map_err(|_| io::ErrorKind::BrokenPipe.into());
        mem::take(&mut self.full).into_iter().try_for_each(send)
    }
}

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() + bytes.len() > CHUNK_SIZE {
            self.full.push(mem::replace(&mut self.chunk, Vec::with_capacity(CHUNK_SIZE)));
        }
        self.chunk.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.full.push(mem::take(&mut self.chunk));
        self.send()
    }
}
