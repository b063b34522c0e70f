//! Records attempts to join both in an [`Account`] and in the `roompin_join_*` metrics.

use std::collections::BTreeMap;

use common::metrics::{IntCounter, Registry};
use parking_lot::Mutex;
use proxy_base::clock::Clock;

use crate::joining::{Account, BridgeCounters, Counts, JoinFailure, Step, Subject};

common::metrics! {
    #[derive(Debug)]
    struct StepCounters in StepFamilies {
        /// Attempts of clients at each step of joining a meeting: tls (without a shard), page, websocket, login,
        /// conference and media. All replicas count the same attempts for media.
        attempts: IntCounter = "roompin_join_attempts_total" ["shard", "step"],
        /// Failed attempts at each step of joining a meeting, including wrong passwords.
        failures: IntCounter = "roompin_join_failures_total" ["shard", "step"],
    }
}

pub(super) struct JoinMetrics(StepFamilies);

impl JoinMetrics {
    pub(super) fn register(registry: &Registry) -> Self {
        Self(StepFamilies::register(registry))
    }

    pub(super) fn recorder(&self, shard: &str, steps: &[Step]) -> JoinRecorder {
        let counters = steps.iter().map(|&step| (step, self.0.get(&[shard, step.as_str()])));
        JoinRecorder { account: Mutex::default(), counters: counters.collect() }
    }

    pub(super) fn remove(&self, shard: &str) {
        for step in Step::OF_SHARD {
            self.0.remove(&[shard, step.as_str()]);
        }
    }
}

/// Records the attempts on one shard, or the TLS handshakes.
#[derive(Debug, Default)]
pub struct JoinRecorder {
    /// Its times are those of [`Clock::wall`].
    pub account: Mutex<Account>,
    counters: Vec<(Step, StepCounters)>,
}

impl JoinRecorder {
    pub fn succeed(&self, subject: Subject) {
        let now = Clock::wall();
        self.account.lock().succeed(subject, now);
        self.count(subject.step(), Counts { attempts: 1, failures: 0 });
    }

    /// See [`Account::fail`].
    pub fn fail(&self, subject: Subject, failure: JoinFailure, party: u64) {
        tracing::debug!(?subject, ?failure, "a client has failed at a step of joining");

        let now = Clock::wall();
        self.account.lock().fail(subject, failure, party, now);
        self.count(subject.step(), Counts { attempts: 1, failures: 1 });
    }

    pub fn observe_bridges(&self, bridges: &BTreeMap<String, BridgeCounters>) {
        let revealed = self.account.lock().observe_bridges(bridges, Clock::wall());
        self.count(Step::Media, revealed);
    }

    fn count(&self, step: Step, counts: Counts) {
        if let Some((_, counters)) = self.counters.iter().find(|(counted, _)| *counted == step) {
            counters.attempts.inc_by(counts.attempts);
            counters.failures.inc_by(counts.failures);
        }
    }
}
