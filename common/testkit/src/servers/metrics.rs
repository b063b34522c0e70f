//! Parsing of the `/metrics` response.

use std::{
    fmt,
    io::Write,
    process::{Command, Stdio},
};

use super::require;

/// The body of a `/metrics` response.
pub struct Metrics(pub String);

impl Metrics {
    /// Returns the value of a series. `series` must match the name and labels exactly as they are printed.
    pub fn get(&self, series: &str) -> Option<f64> {
        self.0.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    /// Returns the sum of all series in a metric family whose labels contain `label`.
    pub fn sum(&self, family: &str, label: &str) -> f64 {
        self.sum_matching(|line| {
            line.strip_prefix(family).is_some_and(|rest| rest.starts_with([' ', '{'])) && line.contains(label)
        })
    }

    /// Returns the sum of all series that start with the given prefix.
    pub fn sum_by_prefix(&self, series: &str) -> f64 {
        self.sum_matching(|line| line.starts_with(series))
    }

    /// Runs `promtool check metrics` and returns the problems that it reports.
    pub fn promtool_problems(&self) -> String {
        let mut promtool = Command::new(require("promtool", "prometheus"));
        promtool.args(["check", "metrics"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut running = promtool.spawn().expect("run promtool");
        running.stdin.take().expect("promtool's stdin").write_all(self.0.as_bytes()).expect("write to promtool");
        let output = running.wait_with_output().expect("wait for promtool");
        let problems = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success() || !problems.is_empty(), "promtool failed: {}", output.status);
        problems
    }

    fn sum_matching(&self, counts: impl Fn(&str) -> bool) -> f64 {
        let lines = self.0.lines().filter(|line| counts(line));
        lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n{}", self.0)
    }
}
