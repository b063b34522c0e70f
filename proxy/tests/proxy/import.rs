//! Compares imported configurations with the real HAProxy.

mod comparison;
mod examples;
mod generated;
mod hash_balancing;
mod mock;
mod passthrough;
mod same_machine;
mod site;

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

use crate::{
    health::run,
    support::{TestProxy, poll_until},
};

fn run_import(text: &str, directory: &Path, arguments: &[&str]) -> Output {
    fs::write(directory.join("haproxy.cfg"), text).unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
    command.args(["import", "--quiet", "haproxy.cfg"]).args(arguments).current_dir(directory).output().unwrap()
}

/// Waits until the output of `ctl haproxy` contains `expected`, and returns it.
async fn until_ctl_haproxy(proxy: &TestProxy, expected: &str) -> String {
    poll_until(expected, async || run(proxy, "ctl haproxy").await.1, |output| output.contains(expected)).await
}

/// The output of `roompin-proxy import --quiet`.
struct Imported {
    yaml: String,
    report: String,
}

impl Imported {
    /// Imports `text` as the file `haproxy.cfg` in `directory`.
    fn of(text: &str, directory: &Path, arguments: &[&str]) -> Self {
        let output = run_import(text, directory, arguments);
        let report = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{report}\n{text}");
        Self { yaml: String::from_utf8(output.stdout).unwrap(), report }
    }

    /// The numbers of the lines that need a decision. The summary must count the same lines.
    fn decisions(&self) -> Vec<usize> {
        let number = |line: &str| line.strip_prefix("haproxy.cfg:")?.split(':').next()?.parse().ok();
        let lines: Vec<usize> = self.report.lines().filter_map(number).collect();
        let summary = self.report.lines().last().unwrap();
        assert!(summary.contains(&format!("; {} line", lines.len())) && summary.ends_with("a decision"), "{summary}");
        lines
    }
}
