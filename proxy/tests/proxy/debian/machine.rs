//! A Debian machine with its own systemd, connected to the test's network.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
};

use tokio::task::spawn_blocking;

use crate::media::namespace::shell;

/// The bridge device that connects the machines.
pub(super) const BRIDGE: &str = "lan";
const BOOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/tests/guide/boot");

/// A running machine. Dropping it powers it off.
pub(super) struct Machine {
    name: String,
    boot: Child,
    /// Process ID of the machine's systemd.
    init: String,
}

impl Machine {
    /// Boots a machine whose interface `eth0` has the given address.
    pub(super) async fn boot(name: &str, address: &str) -> Self {
        let mut boot = Command::new(BOOT).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let stdout = BufReader::new(boot.stdout.take().unwrap());
        let init = spawn_blocking(|| stdout.lines().next()).await.unwrap().expect("the machine boots").unwrap();
        shell(&format!("ip link add {name} up master {BRIDGE} type veth peer name eth0 netns {init}"));
        let machine = Self { name: name.to_owned(), boot, init };
        machine.run(&format!("ip address add {address}/24 dev eth0; ip link set eth0 up")).await;
        machine.run(&format!("hostname {name}; echo 127.0.0.1 localhost {name} >/etc/hosts")).await;
        machine
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.init, "--mount", "--uts", "--ipc", "--net", "--pid"]);
        command.args(["env", "-i", "PATH=/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8"]);
        command.args(["timeout", "240", "bash", "-euo", "pipefail", "-c", script]).stdin(Stdio::null());
        command
    }

    /// Runs a script as root. Returns its stdout, or all its output if it fails.
    pub(super) async fn try_run(&self, script: &str) -> Result<String, String> {
        let output = tokio::process::Command::from(self.command(script)).output().await.unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() { Ok(stdout) } else { Err(format!("{}\n{stdout}{stderr}", output.status)) }
    }

    /// Runs a script that must succeed, and returns its stdout.
    pub(super) async fn run(&self, script: &str) -> String {
        self.try_run(script).await.unwrap_or_else(|output| panic!("on {}:\n{script}\n{output}", self.name))
    }

    pub(super) async fn write(&self, path: &str, text: &str) {
        self.run(&format!("cat >{path} <<'END'\n{text}\nEND")).await;
    }

    /// Returns the path under which the test sees a file of the machine.
    pub(super) fn path(&self, path: &str) -> String {
        format!("/proc/{}/root{path}", self.init)
    }

    /// Copies a file to the machine.
    pub(super) fn upload(&self, source: &str, path: &str) {
        fs::copy(source, self.path(path)).unwrap_or_else(|error| panic!("{source}: {error}"));
    }

    /// Returns the IDs, as the test sees them, of the machine's processes whose command line matches `pattern`.
    pub(super) fn processes(&self, pattern: &str) -> Vec<i32> {
        let ids = shell(&format!("pgrep --ns {} --nslist pid --full '{pattern}'", self.init));
        ids.lines().map(|id| id.parse().unwrap()).collect()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let journal = "journalctl --unit 'roompin*' --unit coturn --unit keepalived --unit nginx --unit prosody | grep -v roompin_access";
        if std::thread::panicking()
            && let Ok(output) = self.command(&format!("{journal} | tail -40")).output()
        {
            eprintln!("--- journal of {}\n{}", self.name, String::from_utf8_lossy(&output.stdout));
        }
        // `wait` closes stdin, which stops the machine.
        let _ = self.boot.wait();
    }
}
