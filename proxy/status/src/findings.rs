//! The one list of problems that the status page, the admin API, the metrics and `ctl status` show.
//!
//! The rules are functions of [`Facts`], and perform no I/O. `docs/reference/findings.md` explains each kind.

mod audit;
mod differences;
mod facts;
mod forecast;
mod gaps;
mod incidents;
mod joins;
mod meeting;
mod process;
mod replicas;
mod returns;
mod shard;
mod site;
mod survival;

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap, HashSet},
    time::{Duration, Instant},
};

use common::manual;
use proxy_routing::prediction::Reason;
use router_core::{shard::ShardState, time::Timestamp};
use serde::{Deserialize, Serialize};

pub use self::facts::CertificateRow;
pub(crate) use self::{
    facts::{Facts, ProcessFacts, ReplicaFacts, Settings, ShardFacts},
    forecast::Forecast,
    incidents::{Incident, Losses},
    site::ReplicaStatus,
    survival::is_destination,
};
use self::{gaps::Gap, incidents::Incidents, returns::Sessions, survival::Survival};

/// Maximum number of names that a message lists. Further names are only counted.
const MAX_NAMES: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    /// People cannot meet, or their meetings are split or less private than intended.
    Critical,
    /// Meetings work, but something needs attention.
    Warning,
    /// The condition is not checked, is deliberate, or may still resolve by itself.
    Info,
}

impl Severity {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Info => "info",
        }
    }

    fn finding(self, kind: &'static str, cause: impl Into<String>, cure: impl Into<String>) -> Finding {
        Finding {
            severity: self,
            kind: kind.into(),
            subjects: Vec::new(),
            cause: cause.into(),
            cure: manual::with_urls(&cure.into()),
            link: manual::with_urls(&format!("docs/reference/findings.md#{kind}")),
            pending: false,
            replicas: Vec::new(),
            remote: false,
            is_shard_fault: false,
            is_tentative: false,
            is_note: false,
            gap: None,
            delay: Duration::ZERO,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) severity: Severity,
    pub(crate) kind: Cow<'static, str>,
    /// The shards, replicas or other things that the finding applies to.
    pub(crate) subjects: Vec<String>,
    pub(crate) cause: String,
    pub(crate) cure: String,
    /// The URL of the kind's explanation.
    pub(crate) link: String,
    /// Whether the severity will rise if the cause persists.
    pending: bool,
    /// The replicas that report the finding. It is empty if all of them do.
    pub(crate) replicas: Vec<String>,
    /// Whether only other replicas report the finding.
    remote: bool,
    /// Whether it is a fault that keeps rooms from one shard, and that is therefore only a warning if others take them.
    #[serde(skip)]
    pub(crate) is_shard_fault: bool,
    /// Grace period in which the cause is expected, as during a rolling upgrade. Until it ends, the severity is `Info`.
    #[serde(skip)]
    delay: Duration,
    /// Whether the finding is hidden during `delay` instead of being shown as `Info`, because it may be a false alarm.
    #[serde(skip)]
    is_tentative: bool,
    /// Whether it belongs in [`Verdict::notes`].
    #[serde(skip)]
    is_note: bool,
    /// What a meeting lacks to survive because of this finding, unless its severity is `Info`.
    #[serde(skip)]
    gap: Option<Gap>,
}

impl Finding {
    fn shard_fault(kind: &'static str, cause: impl Into<String>, cure: impl Into<String>) -> Self {
        Self { is_shard_fault: true, ..Severity::Critical.finding(kind, cause, cure) }
    }

    fn about(self, subject: &(impl ToString + ?Sized)) -> Self {
        Self { subjects: vec![subject.to_string()], ..self }
    }

    fn causing(self, gap: Gap) -> Self {
        Self { gap: Some(gap), ..self }
    }

    fn after(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Like [`Self::after`], but hides the finding until then.
    fn if_it_lasts(self, delay: Duration) -> Self {
        Self { delay, is_tentative: true, ..self }
    }
}

/// The findings, most severe first, and their summary.
#[derive(Debug, Serialize)]
pub(crate) struct Verdict {
    /// The highest severity, or `null` if there are no findings.
    severity: Option<Severity>,
    pub(crate) summary: String,
    pub(crate) findings: Vec<Finding>,
    /// Failed attempts to join that are too few for a finding. They affect neither the severity nor the metrics.
    pub(crate) notes: Vec<Finding>,
    /// Whether a meeting would survive the loss of its shard. `None` in a process without shards.
    survival: Option<Survival>,
}

impl Verdict {
    fn new(findings: Vec<Finding>, notes: Vec<Finding>) -> Self {
        let severity = findings.first().map(|first| first.severity);
        Self { severity, summary: summary(&findings, &notes), findings, notes, survival: None }
    }

    pub(crate) fn is_critical(&self) -> bool {
        self.severity == Some(Severity::Critical)
    }

    /// Returns why clients that are asked to rejoin may not arrive.
    pub(crate) fn obstacle(&self) -> Option<Reason> {
        self.survival.as_ref()?.obstacle
    }
}

/// Computes the findings, and records when each one first appeared so that its delay can be applied.
#[derive(Default)]
pub(crate) struct Evaluator {
    first_seen: HashMap<FindingKey, Instant>,
    pub(crate) incidents: Incidents,
}

/// A finding's kind, subjects and cure. It omits the cause, whose text may contain a number that changes.
pub(crate) type FindingKey = (String, Vec<String>, String);

impl Evaluator {
    /// Returns for how long each finding has existed.
    pub(crate) fn ages(&self) -> impl Iterator<Item = (FindingKey, Duration)> {
        let Self { first_seen, incidents: _ } = self;
        first_seen.iter().map(|(key, since)| (key.clone(), since.elapsed()))
    }

    pub(crate) fn set_age(&mut self, key: FindingKey, age: Duration) {
        if let Some(since) = Instant::now().checked_sub(age) {
            self.first_seen.insert(key, since);
        }
    }

    pub(crate) fn evaluate(&mut self, facts: &Facts<'_>, now: Instant) -> Verdict {
        let mut found = Vec::new();
        process::check(facts, &mut found);
        replicas::check(facts, &mut found);
        differences::check(facts, &mut found);
        shard::check(facts, &mut found);

        self.update_incidents(facts);
        found.extend(self.incidents.findings(facts.replicas.is_none()));

        let verdict = self.summarise(found, now);
        Verdict { survival: survival::assess(facts, &verdict.findings), ..verdict }
    }

    fn update_incidents(&mut self, facts: &Facts<'_>) {
        let now = Timestamp(facts.process.now_ms.unsigned_abs());
        for it in &facts.shards {
            self.incidents.observe(&it.shard.name, it.condition(), it.totals, it.meetings(), now);
        }

        if self.incidents.is_counting() {
            // A shard that takes no new rooms, perhaps because of its load, may still have received the participants.
            let is_gone = |it: &ShardFacts<'_>| it.shard.state == ShardState::Down && !it.shard.only_carries_calls();
            let is_complete = facts.shards.iter().all(|it| it.meetings().is_some() || is_gone(it));
            let meetings = facts.shards.iter().filter_map(ShardFacts::meetings).flatten();
            self.incidents.count_returns(&Sessions::new(meetings, is_complete), now);
        }

        let names: HashSet<_> = facts.shards.iter().map(|it| &it.shard.name).collect();
        self.incidents.expire(|name| names.contains(name), now);
    }

    /// Applies the delays, and merges the findings that differ only in their subjects.
    fn summarise(&mut self, found: Vec<Finding>, now: Instant) -> Verdict {
        let earlier = std::mem::take(&mut self.first_seen);
        let mut groups = BTreeMap::<Finding, Vec<String>>::new();

        for mut finding in found {
            let key = (finding.kind.to_string(), finding.subjects.clone(), finding.cure.clone());
            let since = earlier.get(&key).copied().unwrap_or(now);
            self.first_seen.insert(key, since);

            finding.pending = now - since < finding.delay && finding.severity != Severity::Info;
            if finding.pending && finding.is_tentative {
                continue;
            }
            if finding.pending {
                finding.severity = Severity::Info;
            }

            let subjects = std::mem::take(&mut finding.subjects);
            groups.entry(finding).or_default().extend(subjects);
        }

        let merged = groups.into_iter().map(|(finding, subjects)| with_subjects(finding, subjects));
        let (notes, findings) = merged.partition(|finding| finding.is_note);
        Verdict::new(findings, notes)
    }
}

/// Sets a finding's subjects. If there is only one, it replaces the placeholder `SHARD` in the cure's commands.
fn with_subjects(mut finding: Finding, subjects: Vec<String>) -> Finding {
    if let [shard] = &subjects[..] {
        finding.cure = finding.cure.replace(" SHARD", &format!(" {shard}"));
    }
    Finding { subjects, ..finding }
}

fn summary(findings: &[Finding], notes: &[Finding]) -> String {
    let describe = |(severity, noun)| match findings.iter().filter(|finding| finding.severity == severity).count() {
        0 => None,
        number => Some(count(number as u64, noun)),
    };
    let problems = [(Severity::Critical, "critical problem"), (Severity::Warning, "warning")];
    let problems: Vec<_> = problems.into_iter().filter_map(describe).collect();

    if !problems.is_empty() {
        problems.join(", ")
    } else if findings.iter().any(|finding| finding.pending) {
        "A possible problem is not confirmed yet".into()
    } else if !notes.is_empty() {
        "No problem found, but a recent attempt to join has failed".into()
    } else if findings.iter().any(|finding| finding.kind == "not_checked") {
        "No problem found, but not everything is checked".into()
    } else {
        "Healthy".into()
    }
}

/// Formats a number with a noun in the singular or plural.
pub fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Joins names for a message.
pub fn list(names: &[impl AsRef<str>]) -> String {
    let shown = names.iter().take(MAX_NAMES).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");

    match names.len().saturating_sub(MAX_NAMES) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delayed_finding_counts_only_if_it_lasts_and_equal_findings_are_merged() {
        let start = Instant::now();
        let mut evaluator = Evaluator::default();
        let mut after = |seconds, subjects: &[&str]| {
            let finding =
                |subject| Severity::Warning.finding("k", "", "").about(subject).after(Duration::from_secs(30));
            evaluator.summarise(subjects.iter().map(finding).collect(), start + Duration::from_secs(seconds))
        };

        assert!(after(0, &["a"]).findings[0].pending);
        assert_eq!(after(20, &[]).summary, "Healthy");
        assert_eq!(after(40, &["a", "b"]).severity, Some(Severity::Info));

        let verdict = after(70, &["a", "b"]);
        assert_eq!(verdict.summary, "1 warning");
        assert_eq!(verdict.findings[0].subjects, ["a", "b"]);
    }
}
