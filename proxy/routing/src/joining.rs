//! The account of participants' attempts to join a meeting, and the rule that decides whether a step is failing.
//!
//! Any client can influence the account, so it is only reported and never affects routing. It holds no text from
//! clients, and nothing that identifies them. This module performs no I/O.

mod attempt;
mod bridge;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use router_core::time::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    attempt::{JoinFailure, Step, Subject, TokenError},
    bridge::BridgeCounters,
    tally::{Counts, FailureSummary},
};
use self::{bridge::BridgeWatch, tally::Tally};

/// Maximum number of a shard's bridges whose media is checked.
const MAX_BRIDGES: usize = 1024;

/// The recent attempts on one shard. The next process takes it over, so the field names are fixed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Account {
    subjects: BTreeMap<Subject, Tally>,
    bridges: BTreeMap<String, BridgeWatch>,
}

/// A subject whose latest attempts have failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failing {
    pub subject: Subject,
    /// The bridge's name, if the subject is media.
    pub bridge: Option<String>,
    pub summary: FailureSummary,
    /// Whether nobody can meet on the shard because of it.
    pub is_outage: bool,
}

impl Account {
    pub(crate) fn succeed(&mut self, subject: Subject, now: Timestamp) {
        self.subjects.entry(subject).or_default().succeed(1, now);
    }

    /// Records a failure. `party` is a hash of the client's room or address, of which only six bits are kept.
    pub(crate) fn fail(&mut self, subject: Subject, failure: JoinFailure, party: u64, now: Timestamp) {
        let tally = self.subjects.entry(subject).or_default();
        tally.fail(1, failure, party, now);

        // While other pages are found, a missing one has a name that a scanner has chosen.
        let is_wrong_path = subject.step() == Step::Page && failure == JoinFailure::Status(404);
        if failure.points_to_site() && !is_wrong_path {
            tally.remember(failure, party, now);
        }
    }

    /// Records the current counters of all bridges, and returns the attempts that they have revealed.
    pub(crate) fn observe_bridges(&mut self, bridges: &BTreeMap<String, BridgeCounters>, now: Timestamp) -> Counts {
        let mut earlier = std::mem::take(&mut self.bridges);
        let mut revealed = Counts::default();

        for (name, counters) in bridges.iter().take(MAX_BRIDGES) {
            let mut watch = earlier.remove(name).unwrap_or_else(|| BridgeWatch::new(counters));
            revealed = revealed + watch.observe(counters, now);
            self.bridges.insert(name.clone(), watch);
        }
        revealed
    }

    /// Ends the series of failures that have a known explanation, so that they are not reported later either.
    pub fn remove_explained(&mut self, is_explained: impl Fn(Subject, JoinFailure) -> bool) {
        for (subject, tally) in &mut self.subjects {
            tally.remove_explained(|failure| is_explained(*subject, failure));
        }
    }

    pub fn failing(&self, now: Timestamp) -> Vec<Failing> {
        let works = |watch: &BridgeWatch| {
            let recent = watch.tally.recent(now);
            recent.attempts > recent.failures && watch.tally.summary(now).is_none()
        };
        let has_working_bridge = self.bridges.values().any(works);

        let failing = self.tallies().filter_map(|(subject, bridge, tally)| {
            let summary = tally.summary(now)?;
            let is_outage = tally.is_outage(subject, now) && !(bridge.is_some() && has_working_bridge);
            Some(Failing { subject, bridge: bridge.cloned(), summary, is_outage })
        });
        failing.collect()
    }

    /// Returns whether participants are trying to connect to a bridge that has received no media from anybody yet.
    pub fn awaits_media(&self, now: Timestamp) -> bool {
        self.bridges.values().any(|watch| watch.is_connecting(now))
    }

    /// Returns a step's attempts of the last five to ten minutes.
    pub fn recent(&self, step: Step, now: Timestamp) -> Counts {
        let tallies = self.tallies().filter(|(subject, ..)| subject.step() == step);
        tallies.fold(Counts::default(), |sum, (.., tally)| sum + tally.recent(now))
    }

    fn tallies(&self) -> impl Iterator<Item = (Subject, Option<&String>, &Tally)> {
        let bridges = self.bridges.iter().map(|(name, watch)| (Subject::Media, Some(name), &watch.tally));
        self.subjects.iter().map(|(subject, tally)| (*subject, None, tally)).chain(bridges)
    }
}
