//! Records attempts to join both in an [`Account`] and in the `roompin_join_*` metrics.

use std::collections::BTreeMap;

use common::metrics::counters;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, Registry};

use crate::{
    clock::Clock,
    joining::{Account, BridgeCounters, Counts, Failure, Step, Subject},
};

pub(super) struct JoinFamilies {
    attempts: IntCounterVec,
    failures: IntCounterVec,
}

impl JoinFamilies {
    pub(super) fn new(to: &Registry) -> Self {
        Self {
            attempts: counters(
                to,
                "roompin_join_attempts_total",
                "Attempts of clients at each step of joining a meeting: tls (without a shard), page, websocket, login, \
                 conference and media. All replicas count the same attempts for media.",
                &["shard", "step"],
            ),
            failures: counters(
                to,
                "roompin_join_failures_total",
                "Failed attempts at each step of joining a meeting, including wrong passwords.",
                &["shard", "step"],
            ),
        }
    }

    pub(super) fn register(&self, shard: &str, steps: &[Step]) -> JoinRecorder {
        let counters = steps.iter().map(|&step| StepCounters {
            step,
            attempts: self.attempts.with_label_values(&[shard, step.as_str()]),
            failures: self.failures.with_label_values(&[shard, step.as_str()]),
        });
        JoinRecorder { account: Mutex::default(), counters: counters.collect() }
    }

    pub(super) fn unregister(&self, shard: &str) {
        for step in Step::OF_SHARD {
            let _ = self.attempts.remove_label_values(&[shard, step.as_str()]);
            let _ = self.failures.remove_label_values(&[shard, step.as_str()]);
        }
    }
}

/// Records the attempts on one shard, or the TLS handshakes.
#[derive(Debug)]
pub struct JoinRecorder {
    /// Its times are those of [`Clock::wall`].
    pub account: Mutex<Account>,
    counters: Vec<StepCounters>,
}

#[derive(Debug)]
struct StepCounters {
    step: Step,
    attempts: IntCounter,
    failures: IntCounter,
}

impl JoinRecorder {
    pub fn succeed(&self, subject: Subject) {
        let now = Clock::wall();
        self.account.lock().succeed(subject, now);
        self.count(subject.step(), Counts { attempts: 1, failures: 0 });
    }

    /// See [`Account::fail`].
    pub fn fail(&self, subject: Subject, failure: Failure, party: u64) {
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
        if let Some(counters) = self.counters.iter().find(|counters| counters.step == step) {
            counters.attempts.inc_by(counts.attempts);
            counters.failures.inc_by(counts.failures);
        }
    }
}
