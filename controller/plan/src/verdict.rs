//! Combines the proxies' reports into a verdict on each shard, and into a list of critical findings.

use std::{cmp::Reverse, collections::BTreeSet};

use proxy_api::{
    shards::{MeetingCheck, ShardState, ShardView},
    status::{FindingView, Severity},
};
use serde::Deserialize;

/// Kinds of finding that mean that no meeting can start on any shard.
const OUTAGES: [&str; 2] = ["no_shard", "no_meeting"];

/// One proxy's view of the installation.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct ProxyView {
    /// The shards, from `GET /v1/shards`.
    #[serde(default)]
    pub shards: Vec<ShardView>,
    /// The findings, from `GET /v1/status`.
    #[serde(default)]
    pub findings: Vec<FindingView>,
}

/// Whether the proxies send new rooms to a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardVerdict {
    /// Every proxy that has responded does, or will once the shards with a stricter login drain.
    Accepted,
    /// That is not known, or the shard is only slow, new or not in service. The text gives the reason.
    Unconfirmed(String),
    /// No proxy would, even if the shard were in service. The text gives the reason.
    Refused(String),
}

/// The responses of all ready proxies of a Jitsi.
#[derive(Clone, Debug, Default)]
pub struct ProxyViews {
    views: Vec<ProxyView>,
    first_error: Option<String>,
}

impl FromIterator<Result<ProxyView, String>> for ProxyViews {
    fn from_iter<T: IntoIterator<Item = Result<ProxyView, String>>>(responses: T) -> Self {
        let mut all = Self::default();
        for response in responses {
            match response {
                Ok(view) => all.views.push(view),
                Err(error) => _ = all.first_error.get_or_insert(error),
            }
        }
        all
    }
}

impl ProxyViews {
    /// Returns why nothing is known, if no proxy has responded.
    #[must_use]
    pub fn silence(&self) -> Option<String> {
        if !self.views.is_empty() {
            return None;
        }
        Some(match &self.first_error {
            Some(error) => format!("no proxy responds: {error}"),
            None => "no proxy is ready".to_owned(),
        })
    }

    /// Returns the verdict on a shard. The proxies must agree to accept it, and also to refuse it.
    #[must_use]
    pub fn verdict(&self, shard: &str) -> ShardVerdict {
        if let Some(why) = self.silence() {
            return ShardVerdict::Unconfirmed(why);
        }

        let verdicts: Vec<_> = self.views.iter().map(|view| view.verdict(shard)).collect();
        let is_refused_by_all = verdicts.iter().all(|verdict| matches!(verdict, ShardVerdict::Refused(_)));

        match verdicts.into_iter().find(|verdict| *verdict != ShardVerdict::Accepted) {
            None => ShardVerdict::Accepted,
            Some(ShardVerdict::Refused(why)) if !is_refused_by_all => ShardVerdict::Unconfirmed(why),
            Some(verdict) => verdict,
        }
    }

    /// Describes each critical finding once, however many proxies report it.
    #[must_use]
    pub fn critical_findings(&self) -> BTreeSet<String> {
        let mut findings: Vec<&FindingView> = Vec::new();

        // A proxy that has noticed the same problem on more shards covers the reports of the others.
        let mut reports: Vec<_> = self.critical().collect();
        reports.sort_by_key(|report| Reverse(report.subjects.len()));
        for report in reports {
            if !findings.iter().any(|finding| covers(finding, report)) {
                findings.push(report);
            }
        }

        findings.into_iter().map(describe).collect()
    }

    /// Returns whether a proxy reports that no meeting can start.
    #[must_use]
    pub fn has_outage(&self) -> bool {
        self.critical().any(|finding| OUTAGES.contains(&finding.kind.as_str()))
    }

    fn critical(&self) -> impl Iterator<Item = &FindingView> {
        let findings = self.views.iter().flat_map(|view| &view.findings);
        findings.filter(|finding| finding.severity == Severity::Critical && !finding.remote)
    }
}

fn covers(finding: &FindingView, other: &FindingView) -> bool {
    finding.kind == other.kind && other.subjects.iter().all(|subject| finding.subjects.contains(subject))
}

fn describe(FindingView { subjects, cause, .. }: &FindingView) -> String {
    if subjects.is_empty() { cause.clone() } else { format!("{}: {cause}", subjects.join(", ")) }
}

impl ProxyView {
    fn verdict(&self, name: &str) -> ShardVerdict {
        // An entry that discovery does not list may be that of an earlier shard with this name.
        let Some(shard) = self.shards.iter().find(|shard| shard.name == name && shard.present != Some(false)) else {
            return ShardVerdict::Unconfirmed("a proxy has not discovered it".to_owned());
        };

        if shard.operator.is_some() || shard.weight == Some(0) {
            return ShardVerdict::Refused(format!(
                "an operator has withdrawn it; see 'ctl ready {name}' and 'ctl weight'"
            ));
        }

        // A fault that all shards share may be a fault of the check, and the proxies then route as usual.
        if let Some(MeetingCheck::Failed { fault }) = &shard.meeting_check {
            let results = self.shards.iter().map(|other| &other.meeting_check);
            let (pending, different): (Vec<_>, Vec<_>) = results
                .filter(|result| **result != shard.meeting_check)
                .partition(|result| **result == Some(MeetingCheck::Pending));

            if !different.is_empty() {
                return ShardVerdict::Refused(fault.clone());
            }
            if !pending.is_empty() {
                return ShardVerdict::Unconfirmed(fault.clone());
            }
        }

        // If the spec weakens the login, the new shard gets rooms only once the old ones drain, and they wait for it.
        let awaits_old_shards = shard.stricter_shard.is_some()
            && shard.discovery == ShardState::Ready
            && shard.meeting_check == Some(MeetingCheck::Passed);

        match shard.state {
            ShardState::Draining if awaits_old_shards => ShardVerdict::Accepted,
            ShardState::Down if shard.discovery != ShardState::Down => ShardVerdict::Refused(shard.why.clone()),
            ShardState::Down | ShardState::Draining | ShardState::Unknown(_) => {
                ShardVerdict::Unconfirmed(shard.why.clone())
            }
            ShardState::Ready if shard.meeting_check == Some(MeetingCheck::Pending) => {
                ShardVerdict::Unconfirmed("the meeting check has no result yet".to_owned())
            }
            ShardState::Ready => ShardVerdict::Accepted,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns a proxy's view of the shards `a` and `b`, which work except for the given fields.
    fn view(a: &Value, b: &Value) -> Result<ProxyView, String> {
        let shards = [("a", a), ("b", b)].map(|(name, changes)| {
            let mut shard = json!({
                "name": name, "state": "ready", "why": "", "discovery": "ready", "weight": 100,
                "meeting_check": {"result": "passed"},
            });
            shard.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            shard
        });
        Ok(serde_json::from_value(json!({"shards": shards})).unwrap())
    }

    fn kind(responses: impl IntoIterator<Item = Result<ProxyView, String>>) -> &'static str {
        match ProxyViews::from_iter(responses).verdict("a") {
            ShardVerdict::Accepted => "accepted",
            ShardVerdict::Unconfirmed(_) => "unconfirmed",
            ShardVerdict::Refused(_) => "refused",
        }
    }

    #[test]
    fn shard_is_refused_only_for_a_fault_of_its_own() {
        let working = json!({});
        let failed = json!({"meeting_check": {"result": "failed", "fault": "status 502"}});

        for (a, b, expected) in [
            (&working, &failed, "accepted"),
            (&failed, &failed, "accepted"),
            (&json!({"state": "draining", "stricter_shard": "b"}), &working, "accepted"),
            (&json!({"state": "draining", "stricter_shard": "b", "discovery": "draining"}), &working, "unconfirmed"),
            (&json!({"meeting_check": null}), &working, "accepted"),
            (&json!({"meeting_check": {"result": "pending"}}), &working, "unconfirmed"),
            (&json!({"state": "draining", "why": "it is slow"}), &working, "unconfirmed"),
            (&json!({"state": "down", "discovery": "down"}), &working, "unconfirmed"),
            (&failed, &json!({"meeting_check": {"result": "pending"}}), "unconfirmed"),
            (&json!({"name": "c"}), &working, "unconfirmed"),
            (&json!({"state": "down", "present": false}), &working, "unconfirmed"),
            (&failed, &json!({"state": "draining", "discovery": "draining"}), "refused"),
            (&json!({"state": "down"}), &working, "refused"),
            (&json!({"state": "draining", "operator": "draining"}), &working, "refused"),
            (&json!({"state": "draining", "weight": 0}), &working, "refused"),
        ] {
            assert_eq!(kind([view(a, b)]), expected, "{a} beside {b}");
        }
    }

    #[test]
    fn finding_is_listed_once_although_the_proxies_notice_it_at_different_times() {
        let report = |subjects: &[&str]| {
            let finding = json!({"severity": "critical", "kind": "websocket", "subjects": subjects, "cause": "502"});
            Ok(serde_json::from_value(json!({"findings": [finding]})).unwrap())
        };

        let views = ProxyViews::from_iter([report(&["a"]), report(&["a", "b"]), report(&["c"])]);
        assert_eq!(Vec::from_iter(views.critical_findings()), ["a, b: 502", "c: 502"]);
    }

    #[test]
    fn outage_that_a_proxy_only_repeats_does_not_count() {
        let has_outage = |remote| {
            let finding =
                json!({"severity": "critical", "kind": "no_shard", "subjects": [], "cause": "", "remote": remote});
            ProxyViews::from_iter([Ok(serde_json::from_value(json!({"findings": [finding]})).unwrap())]).has_outage()
        };
        assert_eq!([false, true].map(has_outage), [true, false]);
    }

    #[test]
    fn silence_and_disagreement_decide_nothing() {
        let working = || view(&json!({}), &json!({}));
        let down = || view(&json!({"state": "down"}), &json!({}));
        let silent = || Err("no connection".to_owned());

        assert_eq!([kind([]), kind([silent()]), kind([working(), down()])], ["unconfirmed"; 3]);
        assert_eq!([kind([silent(), working()]), kind([silent(), down()])], ["accepted", "refused"]);
    }
}
