//! Renders a self-contained HTML report with tables, machine details and versions. It has no scripts or external
//! resources.

#[cfg(test)]
mod tests;

use maud::{DOCTYPE, Html, html};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    result::chaos::ChaosRun,
    table::{Cell, Table, format_count},
    versus::result::VersusRun,
};

const STYLE: &str = include_str!("report/style.css");
/// Maximum number of violations that are listed per chaos run.
const MAX_VIOLATIONS_SHOWN: usize = 10;

/// The inputs of a report. The page shows a note for each missing section.
#[derive(Clone, Debug, Default)]
pub(crate) struct Results {
    versus: Vec<VersusRun>,
    /// Chaos runs of the same script, one per proxy.
    chaos: Vec<ChaosRun>,
}

impl Results {
    /// Adds the results from a file to the report. The file contains a sequence of JSON values, each an object or an
    /// array of objects.
    pub(crate) fn read(&mut self, text: &str) -> anyhow::Result<()> {
        serde_json::Deserializer::from_str(text).into_iter().try_for_each(|value| self.add(value?))
    }

    fn add(&mut self, value: Value) -> anyhow::Result<()> {
        match value {
            Value::Array(values) => values.into_iter().try_for_each(|value| self.add(value))?,
            value if value["kind"] == "versus" => self.versus.push(VersusRun::deserialize(value)?),
            value if value["violations_total"].is_u64() => self.chaos.push(ChaosRun::deserialize(value)?),
            _ => anyhow::bail!("this is neither a versus result nor a chaos result"),
        }
        Ok(())
    }

    pub(crate) fn page(&self) -> String {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta name="color-scheme" content="light dark";
                    title { "Roompin benchmark report" }
                    style { (Html::from_already_escaped_const(STYLE)) }
                }
                body {
                    h1 { "Roompin benchmark report" }
                    @for run in &self.versus { (versus(run)) }
                    @if self.versus.is_empty() { (missing("No comparison", "versus haproxy --json FILE")) }
                    @if self.chaos.is_empty() { (missing("No chaos run", "chaos --json FILE")) } @else { (chaos(&self.chaos)) }
                }
            }
        };
        page.into_string()
    }
}

fn missing(what: &str, command: &str) -> Html {
    html! { p { (what) " is included in this report. " code { "roompin-loadtest " (command) } " creates one." } }
}

fn versus(run: &VersusRun) -> Html {
    let (machine, settings) = (&run.machine, &run.settings);
    let cores = match settings.proxy_core {
        Some(core) => {
            format!("the proxy under test on core {core}, with one worker thread; shards and generator on the others")
        }
        None => "no pinning: this machine has one core, and the figures are unreliable".to_owned(),
    };
    let held = format!(
        "at peak load, {} % of the proxy's core is withheld; the figures are scaled to a full core",
        settings.held * 100.0
    );
    let splits = format!(
        "{} new rooms for each number of replicas for Roompin, {} for the others; {} shards that respond after {} ms",
        settings.split_rooms, settings.split_rooms_others, settings.shards, settings.split_delay_ms
    );
    let mut method = vec![
        ("Machine", format!("{}, {} cores, {} MiB", run.processor(), machine.cores, machine.memory_mib)),
        ("System", format!("{}, Linux {}", machine.system, machine.kernel)),
        ("Cores", format!("{cores}; {held}")),
        ("Rounds", format!("{}, with fresh processes", settings.rounds_summary())),
        ("Tunnels", format!("{}, with messages of {} bytes", settings.tunnels, settings.message_bytes)),
        ("Requests", format!("{} keep-alive connections, {} rooms", settings.connections, settings.rooms)),
        ("Splits", splits),
        ("Seed", settings.seed.to_string()),
    ];
    method.extend(run.subjects.iter().map(|subject| (subject.name.as_str(), subject.describe())));
    html! {
        h2 id="versus" { "Comparison with other proxies" }
        p { (run.at) }
        (run.table().html())
        p {
            "Medians of " (settings.rounds) " rounds; minimum and maximum in small print. "
            "Ratios compare Roompin with the other proxy: median "
            "and interquartile range of the rounds; "
            "green if Roompin is at least 5% better and red if it is 5% worse, unless the range includes 1."
        }
        @if !run.sites.is_empty() { (run.site_table().html()) }
        @if run.subjects.iter().any(|subject| !subject.splits.is_empty()) { p { b { (run.splits_summary()) } } }
        dl { @for (what, value) in &method { dt { (what) } dd { (value) } } }
        pre { code { (run.command) } }
    }
}

/// Renders runs of the same script against several proxies side by side.
fn chaos(runs: &[ChaosRun]) -> Html {
    let mut runs: Vec<&ChaosRun> = runs.iter().collect();
    // List Roompin first, as in the other tables.
    runs.sort_by_key(|run| run.target != "roompin");
    let mut totals = Table::new(std::iter::once("").chain(runs.iter().map(|run| run.target.as_str())));
    let mut row = |label: &str, of: fn(&ChaosRun) -> u64| {
        let numbers = runs.iter().map(|run| Cell::number(format_count(of(run))));
        totals.rows.push(std::iter::once(Cell::text(label)).chain(numbers).collect());
    };
    row("rooms", |run| run.totals.rooms);
    row("sessions", |run| run.totals.sessions);
    row("responses", |run| run.totals.contacts);
    row("sessions lost", |run| run.totals.disconnects);
    row("times a room was split", |run| run.totals.splits);
    row("times a room moved", |run| run.totals.moves);
    row("failed requests", |run| run.totals.errors);
    row("of those, refused with 503", |run| run.totals.refused);
    row("invariant violations", |run| run.violations_total);
    html! {
        h2 id="chaos" { "Chaos" }
        p {
            "Conferences run while replicas and shards are killed, restarted, partitioned and slowed, "
            "and shards are added and removed. "
            "An independent observer records which shard served each request, and when."
        }
        (totals.html())
        @for run in runs {
            h3 { (run.target) }
            p {
                (run.replicas) " replicas, " (run.rooms) " rooms of " (run.participants_per_room) ", " (run.shards) " shards, "
                "partitions by " (run.isolation) ", seed " (run.seed) ". "
                @if run.spread { "The participants of a room connect through all replicas." }
                @else { "Each room uses a single replica, which is the easier case." }
            }
            ol { @for event in &run.events { li { (seconds(event.t_ms)) " s: " (event.what) } } }
            ul { @for violation in run.violations.iter().take(MAX_VIOLATIONS_SHOWN) {
                li { (seconds(violation.t_ms)) " s, invariant " (violation.invariant) ", " (violation.room) ": " (violation.text) }
            } }
            @for failure in &run.failures { p { "The run itself failed: " (failure) } }
        }
    }
}

fn seconds(ms: u64) -> String {
    format!("{:.1}", ms as f64 / 1000.0)
}
