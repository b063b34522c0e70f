//! Child processes for tests: working directory, log, resource usage and termination.

use std::{
    fs,
    fs::File,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::wait::{WAIT_TIMEOUT, poll_until};

/// Maximum number of log lines printed when a test fails.
const MAX_LOG_LINES: usize = 60;

/// A server process started by a test and killed when dropped.
///
/// It stays in the test's process group, so it also terminates when a terminal signals that group.
pub struct Process {
    name: String,
    child: Child,
    directory: Arc<TempDir>,
    command: Command,
    terminates_on_drop: bool,
}

impl Process {
    /// Starts the command in the given temporary directory, and redirects stdout and stderr to a log file there.
    pub fn start(name: &str, directory: impl Into<Arc<TempDir>>, mut command: Command) -> Self {
        let directory = directory.into();
        let log =
            File::options().create(true).append(true).open(directory.path().join("log")).expect("open a log file");
        command.current_dir(directory.path()).stdin(Stdio::null());
        command.stdout(log.try_clone().expect("share the log file")).stderr(log);
        let child = spawn(&mut command);
        Self { name: name.to_owned(), child, directory, command, terminates_on_drop: false }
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
            if let Some(status) = self.exited() {
                panic!("{} exited before it was ready: {status}\n{}", self.name, self.log());
            }
            assert!(Instant::now() < deadline, "{} not ready within {WAIT_TIMEOUT:?}\n{}", self.name, self.log());
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns everything that the process has printed so far, including output from before restarts.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.directory().join("log")).unwrap_or_default()).into_owned()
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

    /// Returns the directory that holds the process's configuration, log and data.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Resident memory in bytes.
    pub fn rss(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id())).expect("read the process status");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024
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

    /// Waits for the process to exit. Panics with the log if it is still running after `limit`.
    pub async fn wait(&mut self, limit: Duration) -> ExitStatus {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.exited() {
                return status;
            }
            assert!(Instant::now() < deadline, "{} is still running after {limit:?}\n{}", self.name, self.log());
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Sends SIGTERM and asserts that the process exits successfully.
    pub async fn terminate(&mut self) {
        self.signal("TERM");
        assert!(self.wait(WAIT_TIMEOUT).await.success(), "{}", self.log());
    }

    /// Kills the process if it is running, and starts it again with the same command, directory, ports and log file.
    pub fn restart(&mut self) {
        self.kill();
        self.child = spawn(&mut self.command);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This code must not panic, because a failing test is already unwinding.
        if self.terminates_on_drop && matches!(self.child.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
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

fn spawn(command: &mut Command) -> Child {
    command.spawn().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"))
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

/// Raises the open file limit to `needed` for this process and the proxies that it starts. A login shell's soft limit
/// is only 1,024.
pub fn raise_file_limit(needed: u64) {
    let limit = getrlimit(Resource::Nofile);
    // A limit of `None` means unlimited.
    if limit.current.is_some_and(|current| current < needed) {
        let raised = Rlimit { current: Some(limit.maximum.map_or(needed, |max| max.min(needed))), ..limit };
        setrlimit(Resource::Nofile, raised).expect("raise the soft limit of open files");
    }
    let current = getrlimit(Resource::Nofile).current;
    assert!(current.is_none_or(|current| current >= needed), "this test needs {needed} open files: raise `ulimit -Hn`");
}
