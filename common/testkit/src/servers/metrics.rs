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
        self.series(family).filter(|(labels, _)| labels.contains(label)).map(|(_, value)| value).sum()
    }

    /// Returns the sum of all series in a metric family, as an integer.
    #[expect(clippy::cast_possible_truncation, reason = "the values are counts, and the cast saturates")]
    pub fn count(&self, family: &str) -> u64 {
        self.sum(family, "") as u64
    }

    /// Returns the sum of all series that start with the given prefix.
    pub fn sum_by_prefix(&self, series: &str) -> f64 {
        self.samples(series).map(|(_, value)| value).sum()
    }

    /// Returns the labels, with their braces, and the value of each series in a metric family.
    pub fn series<'a>(&'a self, family: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.samples(family).filter(|(rest, _)| rest.is_empty() || rest.starts_with('{'))
    }

    /// Returns the value of the label `name` in the labels of a series.
    pub fn label<'l>(labels: &'l str, name: &str) -> Option<&'l str> {
        labels.split_once(&format!("{name}=\""))?.1.split('"').next()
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

    /// Returns the rest of the name and labels, and the value, of each series that starts with `prefix`.
    fn samples<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.lines().filter_map(move |line| {
            let (rest, value) = line.strip_prefix(prefix)?.rsplit_once(' ')?;
            Some((rest, value.parse().ok()?))
        })
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n{}", self.0)
    }
}

#[test]
fn family_name_does_not_match_by_prefix() {
    let metrics = Metrics("# HELP a_total Some.\na_total{x=\"1\"} 2\na_total{x=\"2\"} 3\na_total_more 7\na 4\n".into());
    assert_eq!(["a_total", "a", "b"].map(|family| metrics.count(family)), [5, 4, 0]);
    assert_eq!((metrics.sum("a_total", "\"2\""), metrics.sum_by_prefix("a_total")), (3.0, 12.0));
    assert!(metrics.series("a_total").map(|(labels, _)| Metrics::label(labels, "x")).eq([Some("1"), Some("2")]));
}
