//! `ctl status`: one screen that reports whether meetings can start, and what to do if not.

use std::{
    env,
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

use clap::builder::styling::AnsiColor;
use common::manual;
use proxy_status::findings;
use serde_json::Value;

use super::{
    client::{Client, CtlError},
    show::{cell, count, list, table},
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which `--wait` tells a terminal why nothing is printed yet.
const NOTICE_DELAY: Duration = Duration::from_secs(5);
const MAX_SHARD_ROWS: usize = 10;

/// Prints the status. With `wait`, it first polls for up to that long, until the proxy responds and reports no problem.
pub(super) async fn run(
    client: &Client,
    wait: Option<Duration>,
    json: bool,
    out: &mut impl Write,
) -> Result<(), CtlError> {
    let started = Instant::now();
    let deadline = started + wait.unwrap_or_default();
    let mut has_explained = false;
    let mut refresh = true;

    let status = loop {
        let result = client.get(if refresh { "/v1/status?refresh=true" } else { "/v1/status" }).await;
        // Another refresh would supersede the one in progress, so a slow check would never be up to date.
        refresh = !result.as_ref().is_ok_and(is_check_overdue);

        let may_improve = match &result {
            Ok(status) => exit_code(status) != 0 || is_pending(status),
            Err(error) => matches!(error, CtlError::Unreachable { .. }),
        };
        if !may_improve || Instant::now() >= deadline {
            break result?;
        }

        if !has_explained && Instant::now() >= started + NOTICE_DELAY && io::stderr().is_terminal() {
            let _ = writeln!(io::stderr(), "Waiting for problems to clear. To see them now, omit --wait.");
            has_explained = true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };

    if !status["findings"].is_array() {
        return Err(client.invalid_response());
    }
    writeln!(
        out,
        "{}",
        if json { status.to_string() } else { format(&status, client.address(), Palette::for_stdout()) }
    )?;

    match exit_code(&status) {
        0 if wait.is_some() && is_pending(&status) => Err(CtlError::Findings(1)),
        0 => Ok(()),
        code => Err(CtlError::Findings(code)),
    }
}

/// Returns the exit code, as a Nagios plugin would.
fn exit_code(status: &Value) -> u8 {
    match status["severity"].as_str() {
        None | Some("info") => 0,
        Some("warning") => 1,
        Some(_) => 2,
    }
}

fn is_pending(status: &Value) -> bool {
    list(status, "findings").any(|finding| finding["pending"] == true)
}

fn is_check_overdue(status: &Value) -> bool {
    list(status, "findings").any(|finding| finding["kind"] == "slow" && finding["pending"] == true)
}

/// Colours for the output. They only repeat what the text says.
#[derive(Clone, Copy)]
struct Palette {
    is_enabled: bool,
}

impl Palette {
    /// Enables colours for a terminal, unless `NO_COLOR` is set.
    fn for_stdout() -> Self {
        let is_declined = env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_capable = io::stdout().is_terminal() && env::var_os("TERM").is_some_and(|name| name != "dumb");

        Self { is_enabled: is_capable && !is_declined }
    }

    fn paint(self, text: &str, colour: AnsiColor) -> String {
        let style = colour.on_default();
        if self.is_enabled { format!("{style}{text}{style:#}") } else { text.into() }
    }

    /// Colours the results in a table whose columns are already aligned.
    fn paint_table(self, table: &str) -> String {
        let words = table.split_inclusive([' ', '\n']).map(|part| match part.trim_end() {
            word @ ("ok" | "ready") => part.replace(word, &self.paint(word, AnsiColor::Green)),
            word @ "draining" => part.replace(word, &self.paint(word, AnsiColor::Yellow)),
            word @ ("FAILS" | "down") => part.replace(word, &self.paint(word, AnsiColor::Red)),
            _ => part.into(),
        });
        words.collect()
    }
}

fn colour_of(severity: &Value, otherwise: AnsiColor) -> AnsiColor {
    match severity.as_str() {
        Some("critical") => AnsiColor::Red,
        Some("warning") => AnsiColor::Yellow,
        _ => otherwise,
    }
}

fn format(status: &Value, address: &str, palette: Palette) -> String {
    let mut shards: Vec<_> = list(status, "shards").collect();
    if shards.len() > MAX_SHARD_ROWS {
        shards.sort_by_key(|it| it["state"] == "ready" && list(it, "joining").all(|step| step["state"] != "failing"));
    }

    let ready = shards.iter().filter(|shard| shard["state"] == "ready").count();
    let total = count(shards.len() as u64, "shard");
    let participants = status["participants"].as_u64().map(|number| format!(", {}", count(number, "participant")));
    let replicas = count(status["replicas"].as_u64().unwrap_or(1), "replica");
    let mut survival = format!("Status page: http://{address}/\n");
    survival.extend(status["survival"].get("text").map(|text| cell(text) + "\n"));
    survival.extend(list(&status["survival"]["prediction"], "lines").map(|line| format!("  {}\n", cell(line))));
    let summary = palette.paint(&cell(&status["summary"]), colour_of(&status["severity"], AnsiColor::Green));

    let mut parts = vec![
        palette.paint_table(&format_checks(&shards)),
        palette.paint_table(&format_joining(&shards)),
        list(status, "findings").map(|finding| format_finding(&label(finding), finding, palette)).collect(),
        list(status, "notes").map(|note| format_finding("NOTE", note, palette)).collect(),
        format!("{survival}{summary} ({ready} of {total} ready, {replicas}{})", participants.unwrap_or_default()),
    ];

    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn format_checks(shards: &[&Value]) -> String {
    let result = |value: &Value| match value {
        Value::Null => "not checked".into(),
        Value::Bool(true) => "ok".into(),
        Value::Bool(false) => "FAILS".into(),
        other => cell(other),
    };
    let row = |shard: &Value| {
        ["name", "state", "websocket", "jicofo", "bridges", "login", "jitsi", "participants"]
            .map(|it| result(&shard[it]))
            .into()
    };

    let mut rows: Vec<_> = shards.iter().copied().take(MAX_SHARD_ROWS).map(row).collect();
    if shards.len() > rows.len() {
        rows.push(vec![format!("{} more", shards.len() - rows.len())]);
    }
    table(
        &["SHARD", "STATE", "WEBSOCKET", "JICOFO", "BRIDGES", "LOGIN", "JITSI", "PARTICIPANTS"],
        &rows,
        !rows.is_empty(),
    )
}

/// Formats the steps of joining, unless nobody has tried any lately.
fn format_joining(shards: &[&Value]) -> String {
    if shards.iter().flat_map(|shard| list(shard, "joining")).all(|step| step["attempts"] == 0) {
        return String::new();
    }

    let row = |shard: &&Value| {
        let name = format!("  {}", cell(&shard["name"]));
        [name].into_iter().chain(list(shard, "joining").map(format_step)).collect()
    };
    let rows: Vec<_> = shards.iter().take(MAX_SHARD_ROWS).map(row).collect();
    table(&["RECENT JOINS", "TLS", "PAGE", "WEBSOCKET", "LOGIN", "CONFERENCE", "MEDIA"], &rows, true)
}

fn format_step(step: &Value) -> String {
    let [attempts, failures] = ["attempts", "failures"].map(|name| step[name].as_u64().unwrap_or(0));
    let successes = attempts.saturating_sub(failures);

    match (step["state"].as_str(), attempts) {
        (None, _) => "not checked".into(),
        (Some("failing"), _) => format!("FAILS {successes}/{attempts}"),
        (Some("ok"), _) => format!("ok {successes}/{attempts}"),
        (_, 0) => "-".into(),
        _ => format!("{successes}/{attempts}"),
    }
}

fn label(finding: &Value) -> String {
    if finding["pending"] == true { "PENDING".into() } else { cell(&finding["severity"]).to_uppercase() }
}

fn format_finding(label: &str, finding: &Value, palette: Palette) -> String {
    let label = palette.paint(&format!("{label:10}"), colour_of(&finding["severity"], AnsiColor::Cyan));
    let subjects = findings::list(&list(finding, "subjects").map(cell).collect::<Vec<_>>());
    let separator = if subjects.is_empty() { "" } else { ": " };

    let mut lines = vec![format!("{label}{subjects}{separator}{}", cell(&finding["cause"]))];
    lines.push(manual::for_this_machine(&cell(&finding["cure"])));

    let replicas: Vec<_> = list(finding, "replicas").map(cell).collect();
    if !replicas.is_empty() {
        lines.push(format!("Reported by {}.", findings::list(&replicas)));
    }
    lines.extend(finding.get("link").map(|link| format!("See {}", manual::for_this_machine(&cell(link)))));

    lines.join(&format!("\n{:10}", "")) + "\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn colours_do_not_change_the_text_and_findings_cannot_add_any() {
        let step = json!({"state": "failing", "attempts": 4, "failures": 3});
        let status = json!({
            "shards": [{"name": "a", "state": "ready", "joining": [step]}],
            "findings": [{"severity": "warning", "cause": "\x1b[5m"}],
        });
        let [plain, coloured] = [false, true].map(|is_enabled| format(&status, "localhost", Palette { is_enabled }));

        assert!(!plain.contains('\x1b') && coloured.contains("\x1b[31mFAILS\x1b[0m 1/4"), "{coloured}");
        assert_eq!(
            [0, 31, 32, 33].iter().fold(coloured, |text, code| text.replace(&format!("\x1b[{code}m"), "")),
            plain
        );
    }
}
