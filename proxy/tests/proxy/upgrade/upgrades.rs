//! Helpers that upgrade a test proxy and track its successor processes.

use std::{
    fs,
    process::{Command, Output},
};

use crate::support::{TestProxy, poll_until, until};

/// Configuration that enables upgrades. The socket is created in the configuration directory.
pub(crate) const UPGRADE_SOCKET: &str = "upgrade: {socket: upgrade.sock}\n";

/// Disables health checks, so that a brief stall of the test machine does not mark a shard down.
pub(crate) const NO_HEALTH_CHECKS: &str = "probes: {tcp: off}\n";

/// Process IDs of a proxy's successors, which are killed when this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct Upgrades(Vec<u32>);

impl Upgrades {
    /// Runs `roompin-proxy upgrade`, asserts that it succeeds, and returns the ID of the new process.
    pub(crate) async fn upgrade(&mut self, proxy: &TestProxy) -> u32 {
        let Output { status, stdout, stderr } = run_upgrade(proxy).await;
        let output = String::from_utf8(stdout).unwrap();
        assert!(status.success(), "{output}{}\n{}", String::from_utf8_lossy(&stderr), proxy.process.log());
        let pid = output.split_whitespace().nth(1).and_then(|pid| pid.parse().ok());
        self.track(pid.unwrap_or_else(|| panic!("{output}")))
    }

    /// Sends SIGUSR2 to the serving process, waits for its successor, and returns the successor's ID.
    pub(crate) async fn signal(&mut self, proxy: &TestProxy, serving: u32) -> u32 {
        let before = generation(proxy).await;
        send_signal(serving, "USR2");
        // The admin port is handed over too, so these requests must never fail.
        until("another process serves", async || generation(proxy).await > before).await;
        self.started(proxy).await
    }

    /// Waits until the log reports that a new process was started, and returns its ID.
    pub(crate) async fn started(&mut self, proxy: &TestProxy) -> u32 {
        let started = async || {
            let log = proxy.process.log();
            let line = log.lines().rfind(|line| line.contains("started a new process for the upgrade"))?;
            let pid = line.split("pid=").nth(1)?.split_whitespace().next()?;
            pid.trim_matches(|c: char| !c.is_ascii_digit()).parse().ok()
        };
        let is_new = |pid: &Option<u32>| pid.is_some_and(|pid| !self.0.contains(&pid));
        let pid = poll_until("the ID of a new process in the log", started, is_new).await;
        self.track(pid.expect("a process ID"))
    }

    /// Registers a process to be killed at the end of the test, and returns its ID.
    pub(crate) fn track(&mut self, pid: u32) -> u32 {
        self.0.push(pid);
        pid
    }
}

impl Drop for Upgrades {
    fn drop(&mut self) {
        for pid in self.0.iter().filter(|pid| is_proxy(**pid)) {
            send_signal(*pid, "KILL");
        }
    }
}

/// Runs `roompin-proxy upgrade`.
pub(crate) async fn run_upgrade(proxy: &TestProxy) -> Output {
    let config = proxy.file("roompin.yaml");
    let run = move || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
        command.arg("upgrade").arg("--config").arg(config).output().unwrap()
    };
    tokio::task::spawn_blocking(run).await.unwrap()
}

/// Returns the number of completed handovers.
pub(crate) async fn generation(proxy: &TestProxy) -> f64 {
    proxy.metrics().await.get("roompin_upgrade_generation").unwrap()
}

/// Returns whether the process is a running proxy. A zombie process does not count.
pub(crate) fn is_proxy(pid: u32) -> bool {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&line).contains("roompin-proxy")
}

/// Sends a signal.
pub(crate) fn send_signal(pid: u32, signal: &str) {
    let id = pid.to_string();
    let _ = Command::new("sh").args(["-c", "kill -s \"$0\" \"$1\" 2>/dev/null", signal, &id]).status();
}
