//! The rule for when a shard stops getting new rooms, and when its rooms leave it.
//!
//! Suspicion stops new rooms. Only evidence that calls cannot continue moves them:
//!
//! | the shard | new rooms | its rooms |
//! |---|---|---|
//! | refuses connections, is unreachable, or reports that Prosody is gone | never | move |
//! | has a fault that ends calls for [`MOVE_DELAY`], or is silent for [`MAX_SILENCE`] | only if no shard works | move to a working shard |
//! | has another fault that keeps meetings from starting for [`MOVE_DELAY`] | only if no shard works | likewise, unless they have a call |
//! | is slow or unchecked, or is suspect | only if no other shard is in a better condition | stay |
//!
//! A shard that only this replica cannot use still ranks above one that is suspect.
//!
//! `router::calls` defines what a call is. A room that has lost its media does not wait: see `router::media_loss`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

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
/// Time for which rooms stay on a shard that fails the meeting check. It is long enough for Jicofo or a bridge to
/// restart, and short enough to end before the participants' browsers reload the failed meeting.
const MOVE_DELAY: Duration = Duration::from_secs(20);

/// Measures whether a fault has lasted for [`MOVE_DELAY`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FaultTimer {
    #[default]
    Stopped,
    Until(Timestamp),
    Expired,
}

impl FaultTimer {
    /// While the shard `is_slow`, missing responses of Jicofo and the bridges prove nothing.
    fn update(&mut self, has_fault: bool, is_slow: bool, now: Timestamp) {
        if !has_fault || is_slow && *self != Self::Expired {
            *self = Self::Stopped;
        } else if *self == Self::Stopped {
            *self = Self::Until(now + MOVE_DELAY);
        } else if self.deadline().is_some_and(|deadline| deadline <= now) {
            *self = Self::Expired;
        }
    }

    fn deadline(self) -> Option<Timestamp> {
        if let Self::Until(deadline) = self { Some(deadline) } else { None }
    }

    pub(super) fn converted(self, convert: impl Fn(Timestamp) -> Timestamp) -> Self {
        self.deadline().map(convert).map_or(self, Self::Until)
    }
}

/// How well a shard serves meetings. A lower value is better, and an earlier field outweighs the later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::registry) struct Condition {
    cannot_start_meetings: bool,
    is_unchecked: bool,
    is_suspect: bool,
    is_outvoted: bool,
    responsiveness: Responsiveness,
}

impl ShardRecord {
    pub(in crate::registry) fn condition(&self) -> Condition {
        let is_outvoted = self.is_outvoted();

        Condition {
            cannot_start_meetings: self.cannot_start_meetings() && !is_outvoted,
            is_unchecked: self.fitness == Some(Fitness::Unchecked),
            is_suspect: matches!(self.fitness, Some(Fitness::Suspect(_))),
            is_outvoted,
            responsiveness: self.responsiveness,
        }
    }

    /// Returns whether this replica cannot use the shard, although another can.
    pub(super) fn is_outvoted(&self) -> bool {
        self.is_disputed && self.local_failure().is_some()
    }

    /// Returns this replica's own result, whatever the others have found.
    pub(in crate::registry) fn cannot_start_meetings(&self) -> bool {
        let is_unfit = self.fitness.as_ref().and_then(Fitness::fault).is_some();
        is_unfit || self.responsiveness == Responsiveness::Lost
    }

    /// Returns whether any check fails at the moment. One failure is enough.
    pub(in crate::registry) fn fails_check(&self) -> bool {
        let is_unfit = self.fitness.as_ref().and_then(Fitness::fault).is_some();
        is_unfit || self.slow_check().is_some() || self.probes().any(|(_, probe)| probe.check.has_failure())
    }

    /// Returns why the shard is not in the best possible condition.
    pub(super) fn suspicion(&self) -> Option<String> {
        let fault = match &self.fitness {
            Some(Fitness::Suspect(why)) => Some(why.clone()),
            Some(Fitness::Unchecked) => Some("it is new, and the meeting check has no result yet".into()),
            other => other.as_ref().and_then(Fitness::fault).map(String::from),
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

    /// Returns why rooms should move although the shard accepts connections. They stay if no other shard can start
    /// meetings, because they would gain nothing, and because a fault of all shards may be a fault of the check.
    pub(super) fn reason_to_move(&self) -> Option<String> {
        if !self.has_working_alternative {
            return None;
        }

        if self.have_calls_ended() {
            self.suspicion()
        } else if self.start_fault == FaultTimer::Expired {
            self.suspicion().map(|why| format!("{why}; rooms with a call stay"))
        } else {
            None
        }
    }

    /// Returns whether a call through this replica keeps its room on the shard.
    pub(super) fn keeps_calls(&self) -> bool {
        self.health() != ShardState::Down && !(self.has_working_alternative && self.have_calls_ended())
    }

    fn have_calls_ended(&self) -> bool {
        self.call_fault == FaultTimer::Expired || self.responsiveness == Responsiveness::Lost
    }

    /// The timers run only while another shard works. Otherwise the first shard to recover from a common failure would
    /// take the rooms of the others.
    pub(in crate::registry) fn track_faults(&mut self, now: Timestamp) {
        let is_failing = matches!(self.fitness, Some(Fitness::Failing { .. }));
        let ends_calls = matches!(self.fitness, Some(Fitness::Failing { ends_calls: true, .. }));
        let is_slow = self.responsiveness != Responsiveness::Prompt;

        self.start_fault.update(self.has_working_alternative && is_failing, is_slow, now);
        self.call_fault.update(self.has_working_alternative && ends_calls, is_slow, now);
    }

    /// Describes the slowness of a shard that accepts connections, but does not respond in time.
    pub(super) fn slowness(&self) -> Option<String> {
        let symptom = self.slow_check().unwrap_or_else(|| "a check has failed recently".into());

        match self.responsiveness {
            Responsiveness::Prompt => None,
            Responsiveness::Slow => Some(format!("it is slow ({symptom})")),
            Responsiveness::Silent => Some(format!("it is slow, and Prosody is silent ({symptom})")),
            Responsiveness::Lost => {
                Some(format!("the shard has not responded for more than {} s ({symptom})", MAX_SILENCE.as_secs()))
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

    /// Returns the times at which the shard's condition changes without any input.
    pub(super) fn condition_deadlines(&self) -> impl Iterator<Item = Timestamp> {
        let silence = self.silent_since.into_iter().flat_map(|since| [since + MIN_SILENCE, since + MAX_SILENCE]);
        silence.chain([self.slow_until]).chain(self.start_fault.deadline()).chain(self.call_fault.deadline())
    }
}
