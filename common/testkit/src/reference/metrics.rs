//! Generates a program's section of `metrics.md`.
//!
//! A scrape omits metrics that have no series yet, so those are taken from the trace events of `common::metrics`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::page;
use crate::repository::{find, read};

/// Log filter that enables the registration events.
pub const LOG_FILTER: &str = "info,common::metrics=trace";

const HEAD: &str = "\
# Metrics reference

This page lists every metric that [`roompin-proxy`](#roompin-proxy) and [`roompin-controller`](#roompin-controller)
export at `/metrics`. A metric with labels appears in a scrape only once it has a series. A histogram is exported as
series with the suffixes `_bucket`, `_sum` and `_count`.

A *pin* assigns a room to a shard, and a *tunnel* is an upgraded (WebSocket) connection. The
[glossary](../concepts.md#terms) explains the other terms.";

/// A subsection of the page: its heading, its introduction, and the name prefixes of its metrics. A metric belongs to
/// the group with the longest matching prefix.
pub type Group = (&'static str, &'static str, &'static [&'static str]);

#[derive(Default)]
struct Metric {
    kind: String,
    help: String,
    /// Each label with the values that it has in the scrape.
    labels: BTreeMap<String, BTreeSet<String>>,
}

fn collect(log: &str, scrape: &str) -> BTreeMap<String, Metric> {
    let mut all = BTreeMap::<String, Metric>::new();
    for line in log.lines().filter(|line| line.contains("registered metric")) {
        let event: Value = serde_json::from_str(line).unwrap();
        let field = |name: &str| event[name].as_str().unwrap_or_else(|| panic!("no {name} in {line}")).to_owned();
        let labels = field("labels").split_whitespace().map(|label| (label.to_owned(), BTreeSet::new())).collect();
        all.insert(field("metric"), Metric { kind: field("kind").to_lowercase(), help: field("help"), labels });
    }
    assert!(!all.is_empty(), "the log has no registration events:\n{log}");
    let mut family = "";
    for line in scrape.lines() {
        if let Some((name, help)) = line.strip_prefix("# HELP ").and_then(|rest| rest.split_once(' ')) {
            all.entry(name.to_owned()).or_default().help = help.to_owned();
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            all.entry(name.to_owned()).or_default().kind = kind.to_owned();
            family = name;
        } else if let Some((labels, _)) = line.split_once('{').and_then(|(_, rest)| rest.rsplit_once("\"}")) {
            let labels = labels.split("\",").filter_map(|label| label.split_once("=\""));
            for (label, value) in labels.filter(|(label, _)| *label != "le") {
                all.get_mut(family).unwrap().labels.entry(label.to_owned()).or_default().insert(value.to_owned());
            }
        }
    }
    all
}

/// Returns the metric names in a program's source. They reveal metrics that the test's configuration does not enable.
fn names_in_source(program: &str) -> Vec<String> {
    let mut names = Vec::new();
    for code in find(program.trim_start_matches("roompin-"), "rs").iter().map(read) {
        if code.contains("common::metrics! {") {
            let is_name = |text: &&str| text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            let literals = code.split('"').filter(|text| text.starts_with("roompin_")).filter(is_name);
            names.extend(literals.map(str::to_owned));
        }
    }
    assert!(!names.is_empty(), "found no declaration of a metric in the source of {program}");
    names
}

/// Checks the section of `program`, given its JSON log and a scrape. The values of `enumerated` labels are listed, so
/// the program must create all their series at once.
pub fn check(program: &str, log: &str, scrape: &str, groups: &[Group], enumerated: &[&str]) {
    let metrics = collect(log, scrape);
    for name in names_in_source(program) {
        assert!(metrics.contains_key(&name), "{name} is not registered: enable it in this test's configuration");
    }
    let mut rows = BTreeMap::<&str, Vec<Vec<String>>>::new();
    for (name, metric) in &metrics {
        let prefixes = groups.iter().flat_map(|(heading, _, prefixes)| prefixes.iter().map(move |one| (one, heading)));
        let group = prefixes.filter(|(prefix, _)| name.starts_with(**prefix)).max_by_key(|(prefix, _)| prefix.len());
        let mut description = page::prose(name, &metric.help);
        for (label, values) in &metric.labels {
            // Some help texts already explain every value.
            if enumerated.contains(&label.as_str()) && !values.iter().all(|value| metric.help.contains(value)) {
                description += &format!(" Values of `{label}`: {}.", page::code_list(values));
            }
        }
        let row = vec![format!("`{name}`"), metric.kind.clone(), page::code_list(metric.labels.keys()), description];
        rows.entry(group.unwrap_or_else(|| panic!("{name} belongs to no group")).1).or_default().push(row);
    }
    let mut section = String::new();
    for (heading, introduction, _) in groups {
        let rows = rows.remove(heading).unwrap_or_else(|| panic!("the group {heading} is empty"));
        let table = page::table(&["Metric", "Type", "Labels", "Description"], rows);
        section += &format!("{}\n\n{table}", format!("### {heading}\n\n{introduction}").trim_end());
    }
    page::check_section("metrics.md", HEAD, program, &section);
}
