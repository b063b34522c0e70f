//! The one list of problems that the status page, the admin API, the metrics and `ctl status` show.
//!
//! The rules are functions of [`Facts`], and perform no I/O. `docs/reference/findings.md` explains each kind.

mod advice;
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
    collections::{BTreeMap, HashMap, HashSet},
    time::{Duration, Instant},
};

use common::manual;
use proxy_api::status::{FindingView, Severity, Survival};
use proxy_routing::prediction::Reason;
use router_core::{
    shard::{ShardName, ShardState},
    time::Timestamp,
};

pub use self::{advice::Advice, facts::CertificateRow};
pub(crate) use self::{
    facts::{Facts, ProcessFacts, ReplicaFacts, Settings, ShardFacts},
    forecast::forecast,
    incidents::{Incident, Losses},
    site::ReplicaStatus,
    survival::is_destination,
};
use self::{gaps::Gap, incidents::Incidents, returns::Sessions};

/// Maximum number of names that a message lists. Further names are only counted.
const MAX_NAMES: usize = 5;

/// Lets a rule write `Warning.finding(kind, cause, cure)`.
trait SeverityExt {
    fn finding(&self, kind: &'static str, cause: impl Into<String>, cure: impl Into<String>) -> Finding;
}

impl SeverityExt for Severity {
    fn finding(&self, kind: &'static str, cause: impl Into<String>, cure: impl Into<String>) -> Finding {
        let view = FindingView {
            severity: self.clone(),
            kind: kind.into(),
            cause: cause.into(),
            cure: manual::with_urls(&cure.into()),
            link: manual::with_urls(&format!("docs/reference/findings.md#{kind}")),
            ..FindingView::default()
        };
        Finding { view, ..Finding::default() }
    }
}

/// A finding, with the details that only its evaluation needs.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Finding {
    pub(crate) view: FindingView,
    /// Whether its subjects are the names of shards.
    is_about_shards: bool,
    /// Whether it is a fault that keeps rooms from one shard, and that is therefore only a warning if others take them.
    pub(crate) is_shard_fault: bool,
    /// Grace period in which the cause is expected, as during a rolling upgrade. Until it ends, the severity is `Info`.
    delay: Duration,
    /// Whether the finding is hidden during `delay` instead of being shown as `Info`, because it may be a false alarm.
    is_tentative: bool,
    /// Whether it belongs in [`Evaluation::notes`].
    is_note: bool,
    /// What a meeting lacks to survive because of this finding, unless its severity is `Info`.
    gap: Option<Gap>,
}

impl Finding {
    fn shard_fault(kind: &'static str, cause: impl Into<String>, cure: impl Into<String>) -> Self {
        Self { is_shard_fault: true, ..Severity::Critical.finding(kind, cause, cure) }
    }

    fn about(mut self, subject: &(impl ToString + ?Sized)) -> Self {
        self.view.subjects = vec![subject.to_string()];
        self
    }

    fn about_shard(self, name: &ShardName) -> Self {
        Self { is_about_shards: true, ..self.about(name) }
    }

    /// Returns the labels of its series in `roompin_findings`: the severity, the kind, and each shard or none.
    pub(crate) fn series(&self) -> impl Iterator<Item = [String; 3]> {
        let FindingView { severity, kind, subjects, .. } = &self.view;
        let shards = if self.is_about_shards { subjects.clone() } else { vec![String::new()] };
        shards.into_iter().map(move |shard| [severity.as_str().into(), kind.clone(), shard])
    }

    fn with_severity(mut self, severity: Severity) -> Self {
        self.view.severity = severity;
        self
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

/// This replica's own findings, most severe first.
#[derive(Debug, Default)]
pub(crate) struct Evaluation {
    pub(crate) findings: Vec<Finding>,
    /// Failed attempts to join that are too few for a finding. They affect neither the severity nor the metrics.
    notes: Vec<Finding>,
    survival: Option<Survival>,
    /// Why clients that are asked to rejoin may not arrive.
    pub(crate) obstacle: Option<Reason>,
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

    pub(crate) fn evaluate(&mut self, facts: &Facts<'_>, now: Instant) -> Evaluation {
        let mut found = Vec::new();
        process::check(facts, &mut found);
        replicas::check(facts, &mut found);
        differences::check(facts, &mut found);
        shard::check(facts, &mut found);

        self.update_incidents(facts);
        found.extend(self.incidents.findings(facts.replicas.is_none()));

        let evaluation = self.summarise(found, now);
        let (survival, obstacle) = survival::assess(facts, &evaluation.findings).unzip();
        Evaluation { survival, obstacle: obstacle.flatten(), ..evaluation }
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
    fn summarise(&mut self, found: Vec<Finding>, now: Instant) -> Evaluation {
        let earlier = std::mem::take(&mut self.first_seen);
        let mut groups = BTreeMap::<Finding, Vec<String>>::new();

        for mut finding in found {
            let view = &mut finding.view;
            let key = (view.kind.clone(), view.subjects.clone(), view.cure.clone());
            let since = earlier.get(&key).copied().unwrap_or(now);
            self.first_seen.insert(key, since);

            view.pending = now - since < finding.delay && view.severity != Severity::Info;
            if view.pending && finding.is_tentative {
                continue;
            }
            if view.pending {
                view.severity = Severity::Info;
            }

            let subjects = std::mem::take(&mut view.subjects);
            groups.entry(finding).or_default().extend(subjects);
        }

        let merged = groups.into_iter().map(|(finding, subjects)| with_subjects(finding, subjects));
        let (notes, findings) = merged.partition(|finding| finding.is_note);
        Evaluation { findings, notes, ..Evaluation::default() }
    }
}

/// Sets a finding's subjects. If there is only one, it replaces the placeholder `SHARD` in the cure's commands.
fn with_subjects(mut finding: Finding, subjects: Vec<String>) -> Finding {
    if let [shard] = &subjects[..] {
        finding.view.cure = finding.view.cure.replace(" SHARD", &format!(" {shard}"));
    }
    finding.view.subjects = subjects;
    finding
}

fn summary(findings: &[FindingView], notes: &[FindingView]) -> String {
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
            let now = start + Duration::from_secs(seconds);
            evaluator.summarise(subjects.iter().map(finding).collect(), now).with_peers("own", Vec::new())
        };

        assert!(after(0, &["a"]).findings()[0].pending);
        assert_eq!(after(20, &[]).summary, "Healthy");
        assert_eq!(after(40, &["a", "b"]).severity, Some(Severity::Info));

        let diagnosis = after(70, &["a", "b"]);
        assert_eq!(diagnosis.summary, "1 warning");
        assert_eq!(diagnosis.findings()[0].subjects, ["a", "b"]);
    }
}
