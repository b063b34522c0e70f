//! Child processes: start, readiness, log, signals and termination.
//!
//! Methods that return an `io::Result` serve `roompin-loadtest`, which must not panic. The others fail the test.

mod log;

#[cfg(test)]
mod tests;

use std::{
    fs, io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use self::log::Log;
use super::{
    resources::memory_kib,
    wait::{WAIT_TIMEOUT, poll_until},
};

/// Maximum number of log lines printed when a test fails.
const MAX_LOG_LINES: usize = 60;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A server process that is killed when dropped.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    log: Log,
    command: Command,
    terminates_on_drop: bool,
}

impl Process {
    /// Starts the command in the given temporary directory, and redirects stdout and stderr to a log file there.
    ///
    /// The process stays in the test's process group, so it also terminates when a terminal signals that group.
    pub fn start(name: &str, directory: impl Into<Arc<TempDir>>, mut command: Command) -> Self {
        let directory = directory.into();
        command.current_dir(directory.path());
        Self::new(name, command, Log::File(directory)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    /// Starts the command with its output on a pipe, and keeps only the end of that output as the log.
    ///
    /// The process gets its own process group, so that Ctrl-C reaches only the caller, which then stops it.
    pub fn spawn(name: &str, mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        Self::new(name, command, Log::Tail(Arc::default()))
    }

    fn new(name: &str, mut command: Command, log: Log) -> io::Result<Self> {
        let child = spawn(&mut command, &log)?;
        Ok(Self { name: name.to_owned(), child, log, command, terminates_on_drop: false })
    }

    /// Sends SIGTERM instead of SIGKILL when this value is dropped, for a process that must stop its own children.
    #[must_use]
    pub fn terminate_on_drop(mut self) -> Self {
        self.terminates_on_drop = true;
        self
    }

    /// Waits until `probe` returns true. Panics with the log if the process exits or a minute passes first.
    pub async fn ready(&mut self, probe: impl AsyncFn() -> bool) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !probe().await {
            self.ensure_running().await.unwrap_or_else(|error| panic!("{error}"));
            assert!(Instant::now() < deadline, "{}", self.error(&format!("not ready after {WAIT_TIMEOUT:?}")));
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls `check` with the log until it returns a value. Fails if the process exits or `limit` passes first.
    pub async fn poll<T>(&mut self, limit: Duration, mut check: impl AsyncFnMut(&str) -> Option<T>) -> io::Result<T> {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            self.ensure_running().await?;
            if let Some(value) = check(&self.log()).await {
                return Ok(value);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(self.error(&format!("not ready after {limit:?}")))
    }

    /// Fails if the process has exited. The error includes the log.
    pub async fn ensure_running(&mut self) -> io::Result<()> {
        let Some(status) = self.child.try_wait()? else { return Ok(()) };

        self.log.drain().await;
        Err(self.error(&format!("exited ({status})")))
    }

    fn error(&self, state: &str) -> io::Error {
        let log = self.log();
        let output = if log.is_empty() { "(none)" } else { log.trim_end() };
        io::Error::other(format!("{}: {state}. Last output:\n{output}", self.name))
    }

    /// Returns what the process has printed so far, including output from before restarts.
    pub fn log(&self) -> String {
        self.log.read()
    }

    /// Waits for a log line that contains all the given fragments, and returns it. Waiting is necessary because a
    /// process may log an event after it has updated a metric or sent a response.
    pub async fn until_logged(&self, fragments: &[&str]) -> String {
        let line = async || {
            let log = self.log();
            log.lines().find(|line| fragments.iter().all(|word| line.contains(word))).map(str::to_owned)
        };
        poll_until(&format!("a line with {fragments:?}"), line, Option::is_some).await.expect("a matching line")
    }

    /// Returns the timestamps of the log lines that contain all the given fragments.
    pub fn logged_at(&self, fragments: &[&str]) -> Vec<Timestamp> {
        let log = self.log();
        let lines = log.lines().filter(|line| fragments.iter().all(|word| line.contains(word)));
        lines.filter_map(|line| line.split_ascii_whitespace().next()?.parse().ok()).collect()
    }

    /// Returns the directory that holds the process's configuration, log and data, as passed to [`Process::start`].
    pub fn directory(&self) -> &Path {
        let Log::File(directory) = &self.log else { panic!("{} has no directory", self.name) };
        directory.path()
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Resident memory in bytes.
    pub fn rss(&self) -> u64 {
        memory_kib(self.id(), "VmRSS").expect("read the process status") * 1024
    }

    /// Waits up to 10 s for resident memory to stop changing, and returns it.
    pub async fn settled_rss(&self) -> u64 {
        let mut last = self.rss();
        for _ in 0..40 {
            sleep(Duration::from_millis(250)).await;
            let now = self.rss();
            if now == last {
                break;
            }
            last = now;
        }
        last
    }

    /// Returns the number of open file descriptors.
    pub fn descriptors(&self) -> usize {
        fs::read_dir(format!("/proc/{}/fd", self.id())).expect("list open descriptors").count()
    }

    /// Returns the exit status if the process has exited.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("poll the child process")
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if self.exited().is_none() {
            self.child.kill().expect("kill the child process");
            self.child.wait().expect("wait for the child process");
        }
    }

    /// Sends a signal by name, such as `TERM` or `HUP`.
    pub fn signal(&self, signal: &str) {
        let id = self.id().to_string();
        let status = Command::new("sh").args(["-c", "kill -s \"$0\" \"$1\"", signal, &id]).status();
        assert!(status.is_ok_and(|status| status.success()), "cannot send {signal} to {}", self.name);
    }

    /// Sends a signal. The process must not have been reported as exited, because its ID may have been reused.
    pub fn try_signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill(Pid::from_raw(self.id().cast_signed()), signal)?)
    }

    /// Waits for the process to exit. Panics with the log if it is still running after `limit`.
    pub async fn wait(&mut self, limit: Duration) -> ExitStatus {
        self.try_wait(limit).await.unwrap_or_else(|error| panic!("{error}"))
    }

    async fn try_wait(&mut self, limit: Duration) -> io::Result<ExitStatus> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            if Instant::now() >= deadline {
                return Err(self.error(&format!("still running after {limit:?}")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends SIGTERM and asserts that the process exits successfully.
    pub async fn terminate(&mut self) {
        self.signal("TERM");
        assert!(self.wait(WAIT_TIMEOUT).await.success(), "{}", self.log());
    }

    /// Sends SIGTERM, and fails unless the process exits successfully within `limit`.
    pub async fn shut_down(&mut self, limit: Duration) -> io::Result<()> {
        self.ensure_running().await?;
        self.try_signal(Signal::SIGTERM)?;
        match self.try_wait(limit).await? {
            status if status.success() => Ok(()),
            _ => self.ensure_running().await,
        }
    }

    /// Kills the process if it is running, and starts it again with the same command, directory, ports and log file.
    pub fn restart(&mut self) {
        self.kill();
        self.child = spawn(&mut self.command, &self.log).unwrap_or_else(|error| panic!("{}: {error}", self.name));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This code must not panic, because a failing test is already unwinding.
        if self.terminates_on_drop && matches!(self.child.try_wait(), Ok(None)) {
            let _ = self.try_signal(Signal::SIGTERM);
        } else {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            eprintln!("--- log of {} (last {MAX_LOG_LINES} lines)", self.name);
            eprintln!("{}", lines[lines.len().saturating_sub(MAX_LOG_LINES)..].join("\n"));
        }
    }
}

fn spawn(command: &mut Command, log: &Log) -> io::Result<Child> {
    let output = log.open()?;
    let child = command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).spawn();
    // A pipe would not end while the command holds a copy of it.
    command.stdout(Stdio::null()).stderr(Stdio::null());

    let program = command.get_program().display();
    child.map_err(|error| io::Error::new(error.kind(), format!("cannot run {program}: {error}")))
}

/// Returns the path of an installed program. If it is missing, panics with the command that installs it.
pub fn require(program: &str, package: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Debian installs servers in `/usr/sbin`, which is not in a regular user's `PATH`.
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/usr/bin".into()])
        .map(|directory| directory.join(program))
        .find(|file| file.is_file())
        .unwrap_or_else(|| {
            panic!("`{program}` is missing, and this test needs it: run `apt-get install -y {package}` as root")
        })
}

/// Returns the status of a GET request, or `None` if no response arrives within 2 s.
pub async fn http_status(url: &str) -> Option<u16> {
    let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(2)).build().ok()?;
    let result = client.get(url).send().await.ok()?;
    Some(result.status().as_u16())
}
