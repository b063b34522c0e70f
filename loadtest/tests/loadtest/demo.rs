//! Tests the demo's JSON output and its detection of split rooms.

use std::{
    fs,
    io::{BufRead, BufReader, Read},
    path::Path,
    process::{Child, ChildStdout, Command, Output, Stdio},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use serde_json::Value;

use super::{FAKE_PROXY, LOADTEST, output_text, proxy, run};

/// Held while a demo runs. A demo considers ports 8080 and 8081 free until a proxy listens on them, so two demos that
/// start together would both choose them.
static PREFERRED_PORTS: Mutex<()> = Mutex::new(());

/// Parses the JSON line on stdout, and returns its counts of rooms, participants, splits and errors.
fn verdict(output: &Output) -> [u64; 4] {
    let line = String::from_utf8(output.stdout.clone()).unwrap();
    assert_eq!(line.matches('\n').count(), 1, "exactly one line: {}", output_text(output));
    let value: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(value.as_object().unwrap().len(), 4, "{line}");
    ["rooms", "participants", "splits", "errors"].map(|field| value[field].as_u64().unwrap())
}

#[test]
fn demo_passes_with_roompin() {
    let _ports = PREFERRED_PORTS.lock();
    let output = run("demo --once --duration 3s --proxy", &[&proxy()]);
    let [rooms, participants, splits, errors] = verdict(&output);
    assert_eq!((rooms, splits, errors, output.status.code()), (8, 0, 0, Some(0)), "{}", output_text(&output));
    assert!(participants >= 16, "{participants}");
    let text = output_text(&output);
    assert!(text.contains("│ Café") && text.contains("/http-bind?room=caf%25c3%25a9'"), "{text}");
}

#[test]
fn demo_reports_splits_and_startup_failures() {
    let _ports = PREFERRED_PORTS.lock();
    let demo = |random: &str| {
        let mut demo = Command::new(LOADTEST);
        demo.args(["demo", "--once", "--duration", "2s", "--proxy", FAKE_PROXY])
            .env("RANDOM_PROXY", random)
            .output()
            .unwrap()
    };
    let output = demo(LOADTEST);
    assert!(verdict(&output)[2] > 0 && output.status.code() == Some(1), "{}", output_text(&output));
    let output = demo("");
    assert_eq!((output.status.code(), output.stdout.len()), (Some(69), 0));
    assert!(
        output_text(&output).contains("exited (exit status: 7)")
            && output_text(&output).contains("simulated startup failure")
    );
}

/// Starts a demo and waits for a table that counts participants. Returns the demo, its stdout, and the proxies' process
/// IDs.
fn start_demo(args: &str) -> (Child, BufReader<ChildStdout>, Vec<u32>) {
    let mut command = Command::new(LOADTEST);
    let mut demo = command.args(args.split(' ')).arg(proxy()).stdout(Stdio::piped()).spawn().unwrap();
    let mut stdout = BufReader::new(demo.stdout.take().unwrap());
    let mut line = String::new();
    let deadline = Instant::now() + Duration::from_secs(60);
    while line.rsplit_once("  participants ").is_none_or(|(_, count)| count.starts_with('0')) {
        assert!(stdout.read_line(&mut line).unwrap() > 0 && Instant::now() < deadline, "{line}");
    }
    let children = children_of(demo.id());
    assert_eq!(children.len(), 2, "two proxies run");
    (demo, stdout, children)
}

fn children_of(parent: u32) -> Vec<u32> {
    let processes = fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let is_child = |pid: &u32| {
        // The format is `pid (name) state ppid …`. The name may contain any character, so split at the last
        // parenthesis.
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        let after_name = stat.rsplit(')').next().unwrap_or_default();
        after_name.split_ascii_whitespace().nth(1) == Some(&parent.to_string())
    };
    processes.filter(is_child).collect()
}

fn kill(signal: &str, pid: u32) {
    assert!(Command::new("kill").args([signal, &pid.to_string()]).status().unwrap().success());
}

#[test]
fn demo_stops_all_processes_on_proxy_exit_or_interrupt() {
    let _ports = PREFERRED_PORTS.lock();
    for (signal, code, expected) in [("-KILL", 1, "exited (signal: 9 (SIGKILL))"), ("-INT", 0, "splits 0  errors 0")] {
        let (mut demo, mut stdout, children) = start_demo("demo --proxy");
        kill(signal, if signal == "-KILL" { children[0] } else { demo.id() });
        let mut rest = String::new();
        stdout.read_to_string(&mut rest).unwrap();
        assert_eq!(demo.wait().unwrap().code(), Some(code), "{rest}");
        assert!(rest.contains(expected), "{rest}");
        assert!(!children.iter().any(|pid| Path::new(&format!("/proc/{pid}")).exists()), "{children:?}");
    }
}
