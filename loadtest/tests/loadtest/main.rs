//! Black-box tests of the `roompin-loadtest` binary: its output and exit codes.

#![allow(clippy::unwrap_used, reason = "this crate contains only tests and their helpers")]

mod abuse;
mod demo;
mod load;
mod versus;

use std::{
    env,
    ffi::OsStr,
    path::PathBuf,
    process::{Command, Output},
    sync::LazyLock,
};

use serde_json::{Deserializer, Value};

const LOADTEST: &str = env!("CARGO_BIN_EXE_roompin-loadtest");
/// A substitute for the proxy binary that either routes at random or fails to start.
const FAKE_PROXY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/loadtest/fake-proxy.sh");

/// Runs the binary with the whitespace-separated `args`, followed by `paths`.
fn run(args: &str, paths: &[&dyn AsRef<OsStr>]) -> Output {
    Command::new(LOADTEST).args(args.split_whitespace()).args(paths).output().unwrap()
}

/// Returns stdout followed by stderr.
fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Returns the path of the proxy binary, after bringing it up to date. Cargo does not do that for another package's tests.
fn proxy() -> PathBuf {
    static PROXY: LazyLock<PathBuf> = LazyLock::new(|| {
        // With a test target, the dependencies have the features of `cargo test --workspace`, whose build is reused.
        let mut build = Command::new(env!("CARGO"));
        build.args(["build", "--workspace", "--bin", "roompin-proxy"]);
        build.args(["--test", "simulation", "--message-format", "json"]);
        build.args((!cfg!(debug_assertions)).then_some("--release"));

        // Build scripts run again if they see the variables that Cargo has set for this test.
        let is_from_cargo = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
        for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_from_cargo) {
            build.env_remove(name);
        }

        let output = build.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

        let mut messages = Deserializer::from_slice(&output.stdout).into_iter::<Value>().map(Result::unwrap);
        let artifact =
            messages.find(|message| message["target"]["name"] == "roompin-proxy" && message["executable"].is_string());
        artifact.unwrap()["executable"].as_str().unwrap().into()
    });

    PROXY.clone()
}

#[test]
fn usage_errors_exit_64_and_unavailable_targets_exit_69() {
    let dir = tempfile::tempdir().unwrap();
    let other = dir.path().join("other.json");
    std::fs::write(&other, "{\"rooms\":1}").unwrap();
    let other = other.display();
    // Nothing is expected to listen on the discard port.
    let closed_port = "--target 127.0.0.1:9";
    for (line, code, words) in [
        ("", 64, "Usage"),
        ("--help", 0, "conferences"),
        ("nothing", 64, "nothing"),
        ("stub", 64, "--name"),
        ("demo --onec", 64, "--onec"),
        ("demo --duration soon", 64, "30s"),
        ("demo --once --proxy /nowhere/roompin-proxy", 69, "/nowhere/roompin-proxy"),
        ("versus haproxy --quick --haproxy /nowhere/haproxy --proxy true", 69, ""),
        ("versus haproxy --rows nothing", 64, "WebSocket round trips"),
        (&format!("report {other}"), 69, "other.json: not a result"),
        (&format!("requests {closed_port}"), 69, "refused"),
        (&format!("conferences {closed_port}"), 69, "refused"),
        (&format!("requests {closed_port} --connections 3 --in-flight 4"), 64, "4 in flight over 3"),
        ("requests --target localhost", 64, "--target"),
        (&format!("conferences {closed_port} --gap-ms 1 --window-ms 2"), 64, "--window-ms"),
    ] {
        let output = run(line, &[]);
        assert_eq!(output.status.code(), Some(code), "{line}: {}", output_text(&output));
        assert!(output_text(&output).contains(words), "{line}: {}", output_text(&output));
    }
    let words = ["versus", "haproxy", "--proxy", "true"];
    let output = Command::new(LOADTEST).args(words).env("HAPROXY", "/nowhere/3.2").output().unwrap();
    assert!(
        output.status.code() == Some(69) && output_text(&output).contains("/nowhere/3.2"),
        "{}",
        output_text(&output)
    );
}

#[test]
fn released_options_are_accepted() {
    testkit::reference::cli::check_released_options("roompin-loadtest", env!("CARGO_BIN_EXE_roompin-loadtest"));
}
