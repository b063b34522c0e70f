//! The destination of a process's stdout and stderr.

use std::{
    fs::{self, File},
    io::{self, PipeReader, Read},
    os::fd::OwnedFd,
    sync::Arc,
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::POLL_INTERVAL;

/// Amount of recent output that [`Log::Tail`] keeps.
const MAX_TAIL_BYTES: usize = 8 << 10;
/// Maximum time to wait for the remaining output after a process has exited. Its own children may keep the pipe open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) enum Log {
    /// All output, in the file `log` of this directory.
    File(Arc<TempDir>),
    /// The end of the output, which a thread reads from a pipe. A benchmark's access log would fill the disk.
    Tail(Arc<Mutex<Vec<u8>>>),
}

impl Log {
    /// Returns a descriptor to which a process can write.
    pub(super) fn open(&self) -> io::Result<OwnedFd> {
        match self {
            Self::File(directory) => {
                Ok(File::options().create(true).append(true).open(directory.path().join("log"))?.into())
            }
            Self::Tail(tail) => {
                let ((reader, writer), tail) = (io::pipe()?, Arc::clone(tail));
                thread::Builder::new().name("log".into()).spawn(move || capture(reader, &tail))?;
                Ok(writer.into())
            }
        }
    }

    pub(super) fn read(&self) -> String {
        let bytes = match self {
            Self::File(directory) => fs::read(directory.path().join("log")).unwrap_or_default(),
            Self::Tail(tail) => tail.lock().clone(),
        };
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits until the output of a process that has exited is in the log.
    pub(super) async fn drain(&self) {
        let Self::Tail(tail) = self else { return };
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        // The thread holds the other reference until the pipe ends.
        while Arc::strong_count(tail) > 1 && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Reads a pipe to its end, so that the process never blocks on it, and keeps the last [`MAX_TAIL_BYTES`].
fn capture(mut pipe: PipeReader, tail: &Mutex<Vec<u8>>) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(read @ 1..) = pipe.read(&mut buffer) {
        let mut tail = tail.lock();
        tail.extend(&buffer[read.saturating_sub(MAX_TAIL_BYTES)..read]);
        let surplus = tail.len().saturating_sub(MAX_TAIL_BYTES);
        tail.drain(..surplus);
    }
}
