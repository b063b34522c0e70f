//! `ctl status`: one screen that reports whether meetings can start, and what to do if not.

use std::{
    collections::BTreeSet,
    env, fs,
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

use clap::builder::styling::AnsiColor;
use common::manual;
use proxy_api::{
    shards::ShardState,
    status::{CheckView, Diagnosis, FindingView, Severity, ShardStatus, StatusView, StepState, StepView},
};
use proxy_base::installation::Installation;
use proxy_status::findings;

use super::{
    client::{Client, CtlError, WithJson},
    show::{cell, count, table},
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which `--wait` tells a terminal why nothing is printed yet.
const NOTICE_DELAY: Duration = Duration::from_secs(5);
const MAX_SHARD_ROWS: usize = 10;
const STEPS: [&str; 6] = ["TLS", "PAGE", "WEBSOCKET", "LOGIN", "CONFERENCE", "MEDIA"];

/// Prints the status. With `wait`, it first polls for up to that long, until the proxy responds and reports no problem.
pub(super) async fn run(
    client: &Client,
    wait: Option<Duration>,
    json: bool,
    brief: bool,
    out: &mut impl Write,
) -> Result<(), CtlError> {
    let started = Instant::now();
    let deadline = started + wait.unwrap_or_default();
    let mut has_explained = false;
    let mut refresh = true;

    let status = loop {
        let path = if refresh { "/v1/status?refresh=true" } else { "/v1/status" };
        let result = client.get::<WithJson<StatusView>>(path).await;
        // Another refresh would supersede the one in progress, so a slow check would never be up to date.
        refresh = !result.as_ref().is_ok_and(|status| is_check_overdue(&status.diagnosis));

        let may_improve = match &result {
            Ok(status) => exit_code(&status.diagnosis) != 0 || is_pending(&status.diagnosis),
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

    if status.diagnosis.findings.is_none() {
        return Err(client.invalid_response());
    }
    let text = match (json, brief) {
        (true, _) => status.json.to_string(),
        (false, true) => format_brief(&status.diagnosis),
        (false, false) => format(&status, client.address(), Palette::for_stdout()),
    };
    writeln!(out, "{text}")?;

    match exit_code(&status.diagnosis) {
        0 if wait.is_some() && is_pending(&status.diagnosis) => Err(CtlError::Findings(1)),
        0 => Ok(()),
        code => Err(CtlError::Findings(code)),
    }
}

/// Returns the exit code, as a Nagios plugin would.
fn exit_code(diagnosis: &Diagnosis) -> u8 {
    match diagnosis.severity {
        None | Some(Severity::Info) => 0,
        Some(Severity::Warning) => 1,
        Some(_) => 2,
    }
}

fn is_pending(diagnosis: &Diagnosis) -> bool {
    diagnosis.findings().iter().any(|finding| finding.pending)
}

fn is_check_overdue(diagnosis: &Diagnosis) -> bool {
    diagnosis.findings().iter().any(|finding| finding.kind == "slow" && finding.pending)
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

fn colour_of(severity: Option<&Severity>, otherwise: AnsiColor) -> AnsiColor {
    match severity {
        Some(Severity::Critical) => AnsiColor::Red,
        Some(Severity::Warning) => AnsiColor::Yellow,
        _ => otherwise,
    }
}

/// Formats the verdict and the problems without counts, times or advice, so that the text changes only when they do.
fn format_brief(diagnosis: &Diagnosis) -> String {
    let verdict = diagnosis.severity.as_ref().filter(|_| exit_code(diagnosis) != 0).map_or("healthy", Severity::as_str);

    let problems = diagnosis.findings().iter().filter(|finding| finding.severity != Severity::Info).map(|finding| {
        let subjects: BTreeSet<_> = finding.subjects.iter().map(String::as_str).collect();
        let words: Vec<_> = [finding.severity.as_str(), finding.kind.as_str()].into_iter().chain(subjects).collect();
        cell(words.join(" "))
    });
    let lines: Vec<_> = [cell(verdict)].into_iter().chain(problems.collect::<BTreeSet<_>>()).collect();
    lines.join("\n")
}

fn format(status: &StatusView, address: &str, palette: Palette) -> String {
    let diagnosis = &status.diagnosis;
    let mut shards: Vec<_> = status.shards.iter().collect();
    if shards.len() > MAX_SHARD_ROWS {
        let is_failing = |step: &StepView| step.state == Some(StepState::Failing);
        shards.sort_by_key(|it| it.state == ShardState::Ready && !it.check.joining.iter().any(is_failing));
    }

    let ready = shards.iter().filter(|shard| shard.state == ShardState::Ready).count();
    let withdrawn = shards.iter().filter(|it| it.state != ShardState::Ready && it.out_of_service == Some(true)).count();
    let total = count((shards.len() - withdrawn) as u64, "shard");
    let withdrawn = if withdrawn > 0 { format!(", {withdrawn} out of service") } else { String::new() };
    let participants = status.participants.map(|number| format!(", {}", count(number, "participant")));
    let replicas = count(status.replicas as u64, "replica");
    let summary = palette.paint(&cell(&diagnosis.summary), colour_of(diagnosis.severity.as_ref(), AnsiColor::Green));

    let is_unreachable = address.starts_with("127.") && is_own_container();
    let mut footer = if is_unreachable { String::new() } else { format!("Status page: http://{address}/\n") };
    if let Some(survival) = &diagnosis.survival {
        footer += &format!("{}\n", cell(&survival.text));
        let prediction = survival.prediction.iter().filter(|_| survival.set_up != Some(false));
        footer.extend(prediction.flat_map(|it| &it.lines).map(|line| format!("  {}\n", cell(line))));
    }

    let mut parts = vec![
        palette.paint_table(&format_checks(&shards)),
        palette.paint_table(&format_joining(&shards)),
        diagnosis.findings().iter().map(|finding| format_finding(&label(finding), finding, palette)).collect(),
        diagnosis.notes.iter().map(|note| format_finding("NOTE", note, palette)).collect(),
        format!(
            "{footer}{summary} ({ready} of {total} ready{withdrawn}, {replicas}{})",
            participants.unwrap_or_default()
        ),
    ];

    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

/// Returns whether this is the proxy's own container, whose loopback address no browser can reach.
fn is_own_container() -> bool {
    Installation::detect() == Installation::Container
        && fs::read_to_string("/proc/1/comm").is_ok_and(|name| name.trim() == "roompin-proxy")
}

fn format_checks(shards: &[&ShardStatus]) -> String {
    let has_recorders = shards.iter().any(|shard| shard.check.recorders > Some(0));
    let result = |passed: bool| if passed { "ok" } else { "FAILS" }.into();
    let row = |shard: &ShardStatus| {
        let CheckView { websocket, jicofo, bridges, login, participants, .. } = &shard.check;
        let cells = [
            Some(cell(&shard.name)),
            Some(cell(&shard.state)),
            websocket.map(result),
            jicofo.map(result),
            bridges.map(cell),
            login.as_ref().map(cell),
            format_release(&shard.check),
            Some(participants.map_or_else(|| "unknown".into(), cell)),
        ];
        let recorders = has_recorders.then(|| shard.check.recorders.map(cell));
        cells.into_iter().chain(recorders).map(|cell| cell.unwrap_or_else(|| "not checked".into())).collect()
    };

    let mut rows: Vec<Vec<String>> = shards.iter().copied().take(MAX_SHARD_ROWS).map(row).collect();
    if shards.len() > rows.len() {
        rows.push(vec![format!("{} more", shards.len() - rows.len())]);
    }

    let mut header = vec!["SHARD", "STATE", "WEBSOCKET", "JICOFO", "BRIDGES", "LOGIN", "JITSI", "PARTICIPANTS"];
    header.extend(has_recorders.then_some("RECORDERS"));
    table(&header, &rows, !rows.is_empty())
}

/// Formats the web application's build number, which is not the number of Jitsi's release.
fn format_release(check: &CheckView) -> Option<String> {
    let verdict = match check.jitsi_supported {
        Some(true) => " (supported)",
        Some(false) => " (too old to rejoin)",
        None => "",
    };
    Some(cell(check.jitsi.as_ref()?) + verdict)
}

/// Formats the table of join steps, which is empty without recent attempts. Omits the steps that no shard checks.
fn format_joining(shards: &[&ShardStatus]) -> String {
    if shards.iter().flat_map(|shard| &shard.check.joining).all(|step| step.attempts == 0) {
        return String::new();
    }

    let is_checked =
        |index: &usize| shards.iter().any(|it| it.check.joining.get(*index).is_some_and(|it| it.state.is_some()));
    let columns: Vec<_> = (0..STEPS.len()).filter(is_checked).collect();
    let row = |shard: &&ShardStatus| {
        let steps = columns.iter().filter_map(|&index| shard.check.joining.get(index));
        [format!("  {}", cell(&shard.name))].into_iter().chain(steps.map(format_step)).collect()
    };

    let header: Vec<_> = ["RECENT JOINS"].into_iter().chain(columns.iter().map(|&index| STEPS[index])).collect();
    let rows: Vec<_> = shards.iter().take(MAX_SHARD_ROWS).map(row).collect();
    table(&header, &rows, true)
}

fn format_step(step: &StepView) -> String {
    let attempts = step.attempts;
    let successes = attempts.saturating_sub(step.failures);

    match (&step.state, attempts) {
        (None, _) => "not checked".into(),
        (Some(StepState::Failing), _) => format!("FAILS {successes}/{attempts}"),
        (Some(StepState::Ok), _) => format!("ok {successes}/{attempts}"),
        (_, 0) => "-".into(),
        _ => format!("{successes}/{attempts}"),
    }
}

fn label(finding: &FindingView) -> String {
    if finding.pending { "PENDING".into() } else { cell(&finding.severity).to_uppercase() }
}

fn format_finding(label: &str, finding: &FindingView, palette: Palette) -> String {
    let label = palette.paint(&format!("{label:10}"), colour_of(Some(&finding.severity), AnsiColor::Cyan));
    let subjects = findings::list(&finding.subjects.iter().map(cell).collect::<Vec<_>>());
    let separator = if subjects.is_empty() { "" } else { ": " };

    let mut lines = vec![format!("{label}{subjects}{separator}{}", cell(&finding.cause))];
    lines.push(manual::for_this_machine(&cell(&finding.cure)));

    let replicas: Vec<_> = finding.replicas.iter().map(cell).collect();
    if !replicas.is_empty() {
        lines.push(format!("Reported by {}.", findings::list(&replicas)));
    }
    if !finding.link.is_empty() {
        lines.push(format!("See {}", manual::for_this_machine(&cell(&finding.link))));
    }

    lines.join(&format!("\n{:10}", "")) + "\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plain(shards: &serde_json::Value) -> String {
        let status = serde_json::from_value(json!({"summary": "Healthy", "replicas": 1, "shards": shards})).unwrap();
        format(&status, "localhost", Palette { is_enabled: false })
    }

    #[test]
    fn brief_status_has_only_the_verdict_and_the_sorted_problems() {
        let brief = |diagnosis| format_brief(&serde_json::from_value(diagnosis).unwrap());
        let pending = json!({"severity": "info", "kind": "replica", "pending": true});
        let findings = json!([
            {"severity": "warning", "kind": "web", "subjects": ["b", "a"], "cause": "for 5 s"},
            {"severity": "warning", "kind": "web", "subjects": ["a", "b"], "cause": "another"},
            {"severity": "critical", "kind": "login"},
            pending,
        ]);

        assert_eq!(brief(json!({"severity": "info", "findings": [pending]})), "healthy");
        assert_eq!(
            brief(json!({"severity": "critical", "findings": findings})),
            "critical\ncritical login\nwarning web a b"
        );
    }

    #[test]
    fn step_that_no_shard_checks_has_no_column() {
        let [unchecked, ok] = [json!({}), json!({"state": "ok", "attempts": 2})];
        let text = plain(&json!([
            {"name": "a", "state": "ready", "joining": [unchecked, ok, unchecked]},
            {"name": "b", "state": "ready", "joining": [unchecked, ok, ok]},
        ]));

        let expected =
            "RECENT JOINS  PAGE    WEBSOCKET\n  a           ok 2/2  not checked\n  b           ok 2/2  ok 2/2\n";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn shards_that_are_out_of_service_are_counted_apart_from_failed_ones() {
        let text = plain(&json!([
            {"name": "a", "state": "ready"},
            {"name": "b", "state": "down", "out_of_service": false},
            {"name": "c", "state": "down", "out_of_service": true},
        ]));
        assert!(text.ends_with("(1 of 2 shards ready, 1 out of service, 1 replica)"), "{text}");
    }

    #[test]
    fn colours_do_not_change_the_text_and_findings_cannot_add_any() {
        let step = json!({"state": "failing", "attempts": 4, "failures": 3});
        let status = json!({
            "shards": [{"name": "a", "state": "ready", "joining": [step]}],
            "findings": [{"severity": "warning", "cause": "\x1b[5m"}],
        });
        let status = serde_json::from_value(status).unwrap();
        let [plain, coloured] = [false, true].map(|is_enabled| format(&status, "localhost", Palette { is_enabled }));

        assert!(!plain.contains('\x1b') && coloured.contains("\x1b[31mFAILS\x1b[0m 1/4"), "{coloured}");
        assert_eq!(
            [0, 31, 32, 33].iter().fold(coloured, |text, code| text.replace(&format!("\x1b[{code}m"), "")),
            plain
        );
    }
}
