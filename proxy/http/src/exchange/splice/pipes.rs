//! A bounded pool of pipes.
//!
//! The workers share one pool, because its limits apply to the whole process and a pipe is not registered with a
//! runtime. The lock is taken twice for each pipeful of data.

use std::{
    io,
    os::fd::{AsFd, OwnedFd},
    sync::LazyLock,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::{
    pipe::{PipeFlags, SpliceFlags, fcntl_getpipe_size, fcntl_setpipe_size, pipe_with, splice},
    process::{Resource, getrlimit},
};

/// Requested capacity of a pipe, and the maximum number of bytes that it ever holds. It is the default of
/// `fs.pipe-max-size`.
pub(super) const PIPE_SIZE: usize = 1024 * 1024;

/// Smallest useful capacity, which is the kernel's default. A user who exceeds `fs.pipe-user-pages-soft` gets pipes of
/// two pages, and copying is faster than those.
const MIN_PIPE_SIZE: usize = 64 * 1024;

/// Maximum number of pipes. Slow clients can hold at most 32 MiB in them, half of the default for
/// `fs.pipe-user-pages-soft`.
const MAX_PIPES: usize = 32;

/// The pool may have one pipe per this many files of the open file limit. A pipe has two file descriptors, so pipes
/// take at most 1/32 of the limit.
const FILES_PER_PIPE: u64 = 64;

/// Time for which no pipe is created after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The process's pipes. The open file limit is read on first use, after startup has raised it.
pub(super) static PIPES: LazyLock<Pipes> = LazyLock::new(|| {
    let affordable = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files / FILES_PER_PIPE).ok());
    Pipes::new(affordable.unwrap_or(MAX_PIPES).min(MAX_PIPES))
});

#[derive(Debug)]
pub(super) struct Pipes(Mutex<State>);

#[derive(Debug)]
struct State {
    /// Empty pipes.
    idle: Vec<Ends>,
    /// Number of pipes that may still be created.
    unopened: usize,
    failed_at: Option<Instant>,
}

#[derive(Debug)]
struct Ends {
    reader: OwnedFd,
    writer: OwnedFd,
}

impl Ends {
    fn open() -> io::Result<Self> {
        let (reader, writer) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
        if fcntl_setpipe_size(&writer, PIPE_SIZE).is_err() && fcntl_getpipe_size(&writer)? < MIN_PIPE_SIZE {
            return Err(io::Error::other("the user's pipes exceed fs.pipe-user-pages-soft"));
        }
        Ok(Self { reader, writer })
    }
}

impl Pipes {
    pub(super) fn new(max: usize) -> Self {
        Self(Mutex::new(State { idle: Vec::new(), unopened: max, failed_at: None }))
    }

    /// Takes an empty pipe. Returns `None` if all pipes are in use and no other can be created.
    pub(super) fn take(&self) -> Option<Pipe<'_>> {
        let mut state = self.0.lock();
        let ends = state.idle.pop().or_else(|| state.open())?;
        Some(Pipe { pool: self, ends: Some(ends), buffered: 0 })
    }
}

impl State {
    fn open(&mut self) -> Option<Ends> {
        if self.unopened == 0 || self.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY) {
            return None;
        }

        let ends = Ends::open().inspect_err(|error| self.record_failure(error)).ok()?;
        self.unopened -= 1;
        Some(ends)
    }

    fn record_failure(&mut self, error: &io::Error) {
        tracing::debug!(%error, "cannot splice, copying response bodies instead");
        self.failed_at = Some(Instant::now());
    }
}

/// A pipe that is in use. When dropped, it returns to the pool if it is empty. Otherwise it is closed, so that its data
/// can never reach another client.
#[derive(Debug)]
pub(super) struct Pipe<'a> {
    pool: &'a Pipes,
    /// `None` once the pipe is closed or returned.
    ends: Option<Ends>,
    buffered: usize,
}

impl Pipe<'_> {
    /// Returns the number of bytes in the pipe.
    pub(super) fn buffered(&self) -> usize {
        self.buffered
    }

    fn ends(&self) -> io::Result<&Ends> {
        self.ends.as_ref().ok_or_else(|| io::ErrorKind::BrokenPipe.into())
    }

    /// Moves at most `max` bytes from a non-blocking socket into the empty pipe. Returns the count, which is 0 at EOF.
    pub(super) fn fill(&mut self, socket: impl AsFd, max: u64) -> io::Result<usize> {
        let max = usize::try_from(max).unwrap_or(PIPE_SIZE).min(PIPE_SIZE);
        let moved = splice(socket, None, &self.ends()?.writer, None, max, SpliceFlags::NONBLOCK)?;
        self.buffered += moved;
        Ok(moved)
    }

    /// Moves bytes from the pipe to a non-blocking socket and returns the count. If the peer has disconnected, the
    /// kernel also raises `SIGPIPE`, which Rust programs ignore.
    pub(super) fn drain(&mut self, socket: impl AsFd) -> io::Result<usize> {
        // `SPLICE_F_MORE` would hold back the last segment, although the shard may pause before it sends more.
        let moved = splice(&self.ends()?.reader, None, socket, None, self.buffered, SpliceFlags::NONBLOCK)?;
        self.buffered -= moved;
        if moved == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(moved) }
    }

    /// Closes the pipe because the system does not allow `splice`, and suspends the creation of pipes.
    pub(super) fn reject(mut self, error: &io::Error) {
        self.pool.0.lock().record_failure(error);
        self.ends = None;
    }
}

impl Drop for Pipe<'_> {
    fn drop(&mut self) {
        match self.ends.take().filter(|_| self.buffered == 0) {
            Some(ends) => self.pool.0.lock().idle.push(ends),
            None => self.pool.0.lock().unopened += 1,
        }
    }
}
