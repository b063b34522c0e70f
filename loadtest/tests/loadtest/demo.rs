//! Tests the demo's steps, its JSON output and its detection of split rooms.

use std::{
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, ChildStdout, Command, Output, Stdio},
};

use serde_json::Value;

use super::{FAKE_PROXY, LOADTEST, output_text, proxy, run};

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
    let output = run("demo --once --duration 3s --proxy", &[&proxy()]);
    let [rooms, participants, splits, errors] = verdict(&output);
    assert_eq!((rooms, splits, errors, output.status.code()), (8, 0, 0, Some(0)), "{}", output_text(&output));
    assert!(participants >= 16, "{participants}");
    let text = output_text(&output);
    assert!(text.contains("│ Café") && text.contains("simulated"), "{text}");
}

#[test]
fn demo_reports_splits_and_startup_failures() {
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

/// A running demo.
struct Demo {
    process: Child,
    stdout: BufReader<ChildStdout>,
    /// The lines that list the processes.
    introduction: String,
}

impl Demo {
    /// Starts a demo, and waits until its participants have joined.
    fn start() -> Self {
        let mut command = Command::new("timeout");
        command.args(["240", LOADTEST, "demo", "--proxy"]).arg(proxy());
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();

        let stdout = BufReader::new(process.stdout.take().unwrap());
        let mut demo = Self { process, stdout, introduction: String::new() };
        demo.introduction = demo.read_until("Café");
        demo
    }

    fn read_until(&mut self, expected: &str) -> String {
        let mut text = String::new();
        while !text.contains(expected) {
            assert!(self.stdout.read_line(&mut text).unwrap() > 0, "expected {expected:?}: {text}");
        }
        text
    }

    fn enter(&mut self, commands: &str, expected: &str) -> String {
        writeln!(self.process.stdin.as_mut().unwrap(), "{commands}").unwrap();
        self.read_until(expected)
    }

    /// Returns the IDs of the processes at the start, beginning with the proxies.
    fn children(&self) -> Vec<u32> {
        let rests = self.introduction.split("  process ").skip(1);
        rests.map(|rest| rest.split(' ').next().unwrap().parse().unwrap()).collect()
    }

    fn ctl(&self, arguments: &[&str]) -> String {
        let address = self.introduction.split("status page ").nth(1).unwrap().lines().next().unwrap();
        output_text(&Command::new(proxy()).args(["ctl", "--address", address]).args(arguments).output().unwrap())
    }

    /// Waits for the exit code, and checks that no process is left.
    fn exit_code(mut self) -> Option<i32> {
        let code = self.process.wait().unwrap().code();
        let children = self.children();

        assert_eq!(children.len(), 5);
        assert!(!children.iter().any(|pid| Path::new(&format!("/proc/{pid}")).exists()), "{children:?}");
        code
    }
}

fn kill(signal: &str, pid: u32) {
    assert!(Command::new("kill").args([signal, &pid.to_string()]).status().unwrap().success());
}

#[test]
fn meetings_survive_the_three_steps_and_the_actions_of_a_visitor() {
    let mut demo = Demo::start();

    for (next, expected) in [("2 of 3", "continues on"), ("3 of 3", "No room moved"), ("Your turn", "continues on")] {
        let step = demo.read_until(next);
        assert!(step.contains("All are back") && step.contains(expected), "{step}");
    }

    let status = demo.ctl(&["status", "--wait"]);
    assert!(status.contains("No problem found") && !status.contains("would not survive"), "{status}");

    let rooms = demo.ctl(&["rooms"]);
    let shard = rooms.lines().find(|line| line.ends_with("café")).expect(&rooms).split_whitespace().nth(1).unwrap();
    demo.ctl(&["down", shard]);
    demo.read_until("Café continues on");

    demo.enter("kill shard-9", "is not among the running processes");
    demo.enter("kill proxy-1\nKill Proxy-2", "No proxy is running");
    demo.enter("start proxy-1", "All are back");
    demo.enter("quit", "splits 0  errors 0");
    assert_eq!(demo.exit_code(), Some(0));
}

#[test]
fn crashed_proxy_is_an_error_but_a_killed_one_is_not() {
    for (signal, code, expected) in [("-KILL", 0, "proxy-1 was stopped"), ("-VTALRM", 1, "proxy-1 has crashed")] {
        let mut demo = Demo::start();
        kill(signal, demo.children()[0]);
        demo.read_until(expected);

        let skipped = demo.enter("start proxy-1", "Your turn");
        assert!(!skipped.contains("3 of 3"), "{skipped}");

        kill("-INT", demo.process.id());
        assert_eq!(demo.exit_code(), Some(code));
    }
}
