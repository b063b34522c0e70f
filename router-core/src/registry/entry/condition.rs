//! The rule for when a shard stops getting new rooms, and when its rooms leave it.
//!
//! Suspicion stops new rooms. Only evidence that calls cannot continue moves them:
//!
//! | the shard | new rooms | its rooms |
//! |---|---|---|
//! | refuses connections, is unreachable, or reports that Prosody is gone | never | move |
//! | has lost Jicofo or all bridges, or Prosody was silent for [`MAX_SILENCE`] | last resort | move to a working shard |
//! | is slow or unchecked, cannot start meetings, or may be too open | only if no other shard is in a better condition | stay |

use std::time::Duration;

use super::ShardRecord;
use crate::{
    shard::ShardState,
    shard_set::{Fitness, Responsiveness},
    time::Timestamp,
};

/// Time for which rooms wait for a Prosody that accepts connections but sends nothing. Audio and video do not pass
/// through Prosody, so calls continue meanwhile. With the 5 s that the checks take to notice, this is the 35 s after
/// which all of Jitsi's clients have given up their connections, and Jicofo starts to give up its bridges.
pub const MAX_SILENCE: Duration = Duration::from_secs(30);
/// Time without a response after which a slow shard counts as silent. It is less than the 15 s after which Jitsi's
/// clients start to give up their connections.
const MIN_SILENCE: Duration = Duration::from_secs(5);
/// Time for which a shard still counts as slow after its checks pass again. Load comes in waves, and noticing the next
/// one takes several seconds.
const SLOWNESS_TTL: Duration = Duration::from_secs(20);

/// How well a shard serves meetings. A lower value is better, and an earlier field outweighs the later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::registry) struct Condition {
    pub(in crate::registry) cannot_start_meetings: bool,
    is_unchecked: bool,
    may_be_open: bool,
    responsiveness: Responsiveness,
}

impl ShardRecord {
    pub(in crate::registry) fn condition(&self) -> Condition {
        let is_unfit = matches!(self.fitness, Some(Fitness::Unfit(_) | Fitness::Broken(_)));

        Condition {
            cannot_start_meetings: is_unfit || self.responsiveness == Responsiveness::Lost,
            is_unchecked: self.fitness == Some(Fitness::Unchecked),
            may_be_open: matches!(self.fitness, Some(Fitness::Suspect(_))),
            responsiveness: self.responsiveness,
        }
    }

    /// Returns why the shard is not in the best possible condition.
    pub(super) fn suspicion(&self) -> Option<String> {
        let fault = match &self.fitness {
            Some(Fitness::Unfit(why) | Fitness::Broken(why) | Fitness::Suspect(why)) => Some(why.clone()),
            Some(Fitness::Unchecked) => Some("it is new, and the meeting check has no result yet".into()),
            _ => None,
        };

        self.slowness().into_iter().chain(fault).reduce(|slowness, fault| format!("{slowness}; {fault}"))
    }

    /// Returns why new rooms go to other shards.
    pub(super) fn reason_to_drain(&self) -> Option<String> {
        if self.best_condition? >= self.condition() {
            return None;
        }
        self.suspicion()
    }

    /// Returns why the rooms should move although the shard accepts connections. They stay if no other shard can start
    /// meetings, because they would gain nothing, and because a fault of all shards may be a fault of the check.
    pub(super) fn reason_to_move(&self) -> Option<String> {
        let is_broken = matches!(self.fitness, Some(Fitness::Broken(_)));
        let calls_have_ended = is_broken || self.responsiveness == Responsiveness::Lost;
        if !calls_have_ended || self.best_condition?.cannot_start_meetings {
            return None;
        }
        self.suspicion()
    }

    /// Describes the slowness of a shard that accepts connections, but does not respond in time.
    pub(super) fn slowness(&self) -> Option<String> {
        let symptom = self.slow_check().unwrap_or_else(|| "a check has failed recently".into());

        match self.responsiveness {
            Responsiveness::Prompt => None,
            Responsiveness::Slow => Some(format!("it is slow ({symptom})")),
            Responsiveness::Silent => Some(format!("it is slow, and Prosody is silent ({symptom})")),
            Responsiveness::Lost => {
                Some(format!("Prosody has been silent for {} s ({symptom})", MAX_SILENCE.as_secs()))
            }
        }
    }

    fn slow_check(&self) -> Option<String> {
        if self.probes().any(|(_, probe)| probe.is_down()) {
            return None;
        }

        match (self.probes().find(|(_, probe)| probe.is_failing()), &self.fitness) {
            (Some((kind, probe)), _) => Some(probe.describe(kind)),
            (None, Some(Fitness::Slow(why))) => Some(why.clone()),
            (None, _) => None,
        }
    }

    /// Records that Prosody has sent something, by any path and however late.
    pub(in crate::registry) fn record_response(&mut self, now: Timestamp) {
        if let Some(since) = &mut self.silent_since {
            *since = now;
        }
    }

    pub(in crate::registry) fn track_silence(&mut self, now: Timestamp) {
        if self.slow_check().is_none() {
            let was_failing = self.silent_since.take().is_some();
            if self.health() == ShardState::Down {
                self.slow_until = Timestamp(0);
            } else if was_failing {
                self.slow_until = now + SLOWNESS_TTL;
            }

            self.responsiveness = if now < self.slow_until { Responsiveness::Slow } else { Responsiveness::Prompt };
            return;
        }

        let silence = now.since(*self.silent_since.get_or_insert(now));
        self.responsiveness = if silence >= MAX_SILENCE {
            Responsiveness::Lost
        } else if silence >= MIN_SILENCE {
            Responsiveness::Silent
        } else {
            Responsiveness::Slow
        };
    }

    /// Returns the times at which the shard's responsiveness changes unless Prosody responds.
    pub(super) fn silence_deadlines(&self) -> impl Iterator<Item = Timestamp> {
        let silence = self.silent_since.into_iter().flat_map(|since| [since + MIN_SILENCE, since + MAX_SILENCE]);
        silence.chain([self.slow_until])
    }
}
