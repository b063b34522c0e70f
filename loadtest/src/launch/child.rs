//! Child processes: readiness checks, output capture and termination.

use std::{
    collections::VecDeque,
    io,
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow};
use futures_util::future::join_all;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    process::{Child as Process, Command},
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

/// Time for a process to become ready. A debug build on a busy machine takes seconds.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between readiness checks.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Amount of recent output that is kept for error messages.
const MAX_OUTPUT_BYTES: usize = 8 << 10;
/// Maximum time to wait for the remaining output after a process has exited. Its own children may keep the pipes open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// A child process that is killed on drop.
#[derive(Debug)]
pub(crate) struct Child {
    name: String,
    process: Process,
    output: Arc<Mutex<VecDeque<u8>>>,
    captures: Vec<JoinHandle<()>>,
}

impl Child {
    /// Spawns a command. `name` identifies it in error messages.
    pub(crate) fn start(name: &str, mut command: Command) -> anyhow::Result<Self> {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        // Use a separate process group, so that Ctrl-C reaches only this process, which then stops its children.
        command.process_group(0);
        let mut process = command.spawn().with_context(|| {
            let binary = command.as_std().get_program().to_string_lossy();
            format!("cannot run {binary} (use --proxy or --haproxy to set the path)")
        })?;

        let output = Arc::default();
        let mut captures = Vec::new();
        if let (Some(out), Some(stderr)) = (process.stdout.take(), process.stderr.take()) {
            captures.push(tokio::spawn(capture(out, Arc::clone(&output))));
            captures.push(tokio::spawn(capture(stderr, Arc::clone(&output))));
        }
        Ok(Self { name: name.to_owned(), process, output, captures })
    }

    /// Returns the process ID, or 0 after the process has been reaped.
    pub(crate) fn pid(&self) -> u32 {
        self.process.id().unwrap_or_default()
    }

    /// Polls `check` with the process's recent output until it returns a value. Fails if the process exits or the
    /// timeout elapses; the error includes the output.
    pub(crate) async fn ready<T>(
        &mut self,
        limit: Duration,
        mut check: impl AsyncFnMut(&str) -> Option<T>,
    ) -> anyhow::Result<T> {
        let deadline = Instant::now() + limit;
        loop {
            self.ensure_running().await?;
            if let Some(value) = check(&self.output()).await {
                return Ok(value);
            }
            if Instant::now() >= deadline {
                return Err(self.failed(&format!("not ready after {} s", limit.as_secs())));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the exit status, unless the process is still running.
    pub(crate) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().ok()?
    }

    /// Fails if the process has exited. The error includes its last output.
    pub(crate) async fn ensure_running(&mut self) -> anyhow::Result<()> {
        let Some(status) = self.process.try_wait()? else { return Ok(()) };

        let _ = timeout(OUTPUT_TIMEOUT, join_all(self.captures.drain(..))).await;
        Err(self.failed(&format!("exited ({status})")))
    }

    fn failed(&self, state: &str) -> anyhow::Error {
        let output = self.output();
        let output = if output.is_empty() { "(none)" } else { output.trim_end() };
        anyhow!("{}: {state}. Last output:\n{output}", self.name)
    }

    /// Returns the most recent output of stdout and stderr.
    fn output(&self) -> String {
        let output = self.output.lock();
        let (start, end) = output.as_slices();
        String::from_utf8_lossy(&[start, end].concat()).into_owned()
    }

    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let pid = self.process.id().and_then(|pid| i32::try_from(pid).ok());
        Ok(kill(Pid::from_raw(pid.ok_or(io::ErrorKind::NotFound)?), signal)?)
    }

    /// Kills the process and waits for it to exit.
    pub(crate) async fn terminate(mut self) {
        if let Err(error) = self.process.kill().await {
            tracing::warn!(process = %self.name, %error, "failed to kill process");
        }
    }

    /// Sends `signal` and waits for the process to exit, killing it after `limit`. Fails on timeout or on an
    /// unsuccessful exit status.
    pub(crate) async fn shut_down(mut self, signal: Signal, limit: Duration) -> anyhow::Result<()> {
        self.signal(signal)?;
        // A paused process would not handle the signal.
        self.signal(Signal::SIGCONT)?;
        match timeout(limit, self.process.wait()).await {
            Ok(status) if status.as_ref().is_ok_and(ExitStatus::success) => Ok(()),
            Ok(status) => Err(self.failed(&status?.to_string())),
            Err(_) => {
                let error = self.failed(&format!("still running {} s after {signal}", limit.as_secs()));
                self.terminate().await;
                Err(error)
            }
        }
    }
}

/// Reads a pipe until EOF, so that the process never blocks on it, and keeps the last [`MAX_OUTPUT_BYTES`].
async fn capture(mut out: impl AsyncRead + Unpin, output: Arc<Mutex<VecDeque<u8>>>) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(read @ 1..) = out.read(&mut buffer).await {
        let mut output = output.lock();
        output.extend(&buffer[read.saturating_sub(MAX_OUTPUT_BYTES)..read]);
        let surplus = output.len().saturating_sub(MAX_OUTPUT_BYTES);
        output.drain(..surplus);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Child {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Child::start("shell", command).unwrap()
    }

    #[tokio::test]
    async fn output_signals_readiness_and_is_quoted_on_exit() {
        let mut child = shell("sleep 0.05; echo here; sleep 60");
        child.ready(READY_TIMEOUT, async |output| output.contains("here").then_some(())).await.unwrap();
        let pid = child.pid();
        child.terminate().await;
        assert!(!std::path::Path::new(&format!("/proc/{pid}")).exists());

        let error = shell("echo port in use >&2; exit 7").ready(READY_TIMEOUT, async |_| None::<()>).await.unwrap_err();
        assert_eq!(error.to_string(), "shell: exited (exit status: 7). Last output:\nport in use");
        let error = Child::start("nobody", Command::new("/nowhere/nobody")).unwrap_err();
        assert!(error.to_string().starts_with("cannot run /nowhere/nobody "), "{error}");
    }

    #[tokio::test]
    async fn shutdown_is_graceful_or_kills_after_timeout() {
        for (trap, limit, graceful) in
            [("exit 0", READY_TIMEOUT, true), ("exit 1", READY_TIMEOUT, false), ("", POLL_INTERVAL, false)]
        {
            let mut child = shell(&format!("trap '{trap}' TERM; echo up; while :; do sleep 0.01; done"));
            child.ready(READY_TIMEOUT, async |output| output.contains("up").then_some(())).await.unwrap();
            child.signal(Signal::SIGSTOP).unwrap();
            let pid = child.pid();
            assert_eq!(child.shut_down(Signal::SIGTERM, limit).await.is_ok(), graceful, "{trap}");
            assert!(!std::path::Path::new(&format!("/proc/{pid}")).exists(), "{trap}");
        }
    }
}
