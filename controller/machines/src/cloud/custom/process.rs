//! Runs a program in its own process group, with a timeout and bounded output.

use std::{
    collections::VecDeque,
    io,
    os::fd::AsFd,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    process::Command,
};

/// Time between SIGTERM and SIGKILL, in which a script can clean up.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of bytes kept from the end of standard error.
const MAX_STDERR_SIZE: usize = 16 << 10;
const READ_SIZE: usize = 16 << 10;
/// Linux's default limit on the capacity of a pipe.
const MAX_PIPE_SIZE: usize = 1 << 20;

/// The last `limit` bytes of an output stream.
pub(super) struct Tail {
    bytes: VecDeque<u8>,
    limit: usize,
    truncated: bool,
}

impl Tail {
    fn new(limit: usize) -> Self {
        Self { bytes: VecDeque::new(), limit, truncated: false }
    }

    fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend(bytes);
        let excess = self.bytes.len().saturating_sub(self.limit);
        self.bytes.drain(..excess);
        self.truncated |= excess > 0;
    }

    /// Reads until the end of the stream. No data is lost if the future is cancelled.
    async fn read(&mut self, pipe: Option<&mut (impl AsyncRead + Unpin)>) {
        let Some(pipe) = pipe else { return };

        let mut buffer = vec![0; READ_SIZE];
        while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
            self.push(&buffer[..length]);
        }
    }

    /// Reads the data that is already in a non-blocking pipe.
    fn read_buffered(&mut self, pipe: Option<&impl AsFd>) {
        let Some(pipe) = pipe else { return };

        let mut buffer = vec![0; READ_SIZE];
        for _ in 0..MAX_PIPE_SIZE / READ_SIZE {
            let Ok(length @ 1..) = rustix::io::read(pipe, &mut buffer[..]) else { break };
            self.push(&buffer[..length]);
        }
    }

    /// Returns the whole output, or `None` if it exceeded the limit.
    pub(super) fn into_complete(self) -> Option<Vec<u8>> {
        (!self.truncated).then(|| self.bytes.into())
    }

    /// Returns the last complete line that is not blank, without surrounding white space.
    pub(super) fn last_line(&self) -> Option<String> {
        let bytes = Vec::from(self.bytes.clone());
        let text = common::text::decode_lossy(&bytes);
        let lines = text.lines().skip(usize::from(self.truncated));
        lines.map(str::trim).filter(|line| !line.is_empty()).last().map(str::to_owned)
    }
}

pub(super) struct Output {
    pub(super) status: ExitStatus,
    pub(super) stdout: Tail,
    pub(super) stderr: Tail,
}

pub(super) enum ProcessError {
    Start(io::Error),
    Wait(io::Error),
    Timeout,
}

/// A process group that is killed when this value is dropped, unless it was released.
struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    fn signal(&self, signal: Signal) {
        if let Some(leader) = self.0 {
            // The call fails only if all processes have already exited.
            let _ = kill_process_group(leader, signal);
        }
    }

    fn release(&mut self) {
        self.0 = None;
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

/// Runs a program and keeps the last `limit` bytes of its standard output. Its process group is killed on timeout or
/// if the future is dropped.
///
/// If the program exits in time, processes that it started keep running, even if they hold its output open.
pub(super) async fn run(mut command: Command, timeout: Duration, limit: usize) -> Result<Output, ProcessError> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut child = command.spawn().map_err(ProcessError::Start)?;
    let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));

    let mut stdout_pipe = child.stdout.take();
    let mut stderr_pipe = child.stderr.take();
    let mut stdout = Tail::new(limit);
    let mut stderr = Tail::new(MAX_STDERR_SIZE);

    let exit = async {
        if let Ok(status) = tokio::time::timeout(timeout, child.wait()).await {
            return status.map_err(ProcessError::Wait);
        }

        group.signal(Signal::TERM);
        let _ = tokio::time::timeout(TERMINATION_TIMEOUT, child.wait()).await;
        Err(ProcessError::Timeout)
    };
    let read = async {
        tokio::join!(stdout.read(stdout_pipe.as_mut()), stderr.read(stderr_pipe.as_mut()));
        std::future::pending().await
    };

    let status = tokio::select! {
        biased;
        status = exit => status,
        status = read => status,
    }?;

    group.release();
    stdout.read_buffered(stdout_pipe.as_ref());
    stderr.read_buffered(stderr_pipe.as_ref());
    Ok(Output { status, stdout, stderr })
}
