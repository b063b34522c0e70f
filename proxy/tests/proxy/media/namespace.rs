//! Runs a test in its own namespaces, where it can configure the network and cannot reach any other host.

use std::{env, process::Command, thread};

use crate::support::require;

const INSIDE: &str = "ROOMPIN_TEST_IN_NAMESPACE";

/// Returns the options that make the child of `unshare` root.
///
/// Root needs none. In a user namespace, it could not enter another user's home directory, where the checkout may be.
pub(crate) fn map_root_user() -> &'static [&'static str] {
    if rustix::process::geteuid().is_root() { &[] } else { &["--map-root-user"] }
}

/// Starts the calling test again in new namespaces, where it runs the given `ip` commands and then `test`.
///
/// A second process is needed because a multithreaded process cannot enter a user namespace. The PID namespace ensures
/// that all descendants of that process terminate with it.
pub(crate) async fn isolated(ip_commands: &[&str], test: impl Future<Output = ()>) {
    if env::var_os(INSIDE).is_some() {
        for command in ["link set lo up"].iter().chain(ip_commands) {
            let status = Command::new(require("ip", "iproute2")).args(command.split(' ')).status().unwrap();
            assert!(status.success(), "ip {command}");
        }
        return test.await;
    }
    run_again(map_root_user(), "unprivileged user namespaces must be allowed");
}

/// Like [`isolated`], but without a user namespace, for tests that run programs as several users.
pub(crate) async fn isolated_as_root(test: impl Future<Output = ()>) {
    if env::var_os(INSIDE).is_some() {
        return Box::pin(test).await;
    }
    run_again(&[], "this test needs root");
}

/// Runs a script that must succeed, and returns its stdout.
pub(crate) fn shell(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn run_again(unshare_options: &[&str], requirement: &str) {
    let output = Command::new(require("unshare", "util-linux"))
        .args(unshare_options)
        .args(["--net", "--pid", "--mount-proc", "--kill-child"])
        .arg(env::current_exe().unwrap())
        .args([
            "--include-ignored",
            "--exact",
            thread::current().name().expect("the harness names the thread after the test"),
        ])
        .env(INSIDE, "1")
        .output()
        .unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(
        output.status.success() && stdout.contains(" 1 passed;"),
        "failed in its namespaces ({requirement}):\n{stdout}\n{stderr}"
    );
}
