//! Renders a self-contained HTML report with tables, machine details and versions. It has no scripts or external
//! resources.

#[cfg(test)]
mod tests;

use std::{fs, path::Path};

use anyhow::Context;
use maud::{DOCTYPE, Html, html};

use crate::versus::result::VersusRun;

const STYLE: &str = include_str!("report/style.css");

/// Reads a file that `versus haproxy --json` has written.
pub(crate) fn read(file: &Path) -> anyhow::Result<VersusRun> {
    serde_json::from_str(&fs::read_to_string(file)?).context("not a result of `versus haproxy`")
}

pub(crate) fn page(runs: &[VersusRun]) -> String {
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
                @for run in runs { (versus(run)) }
            }
        }
    };
    page.into_string()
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
