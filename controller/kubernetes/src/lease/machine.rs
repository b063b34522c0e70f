//! State machine of the leader election: takes the result of the last step and returns the next step. It performs no
//! I/O and reads no clock.

use std::time::Duration;

use jiff::Timestamp;

use super::Timing;

/// Contents of a `Lease`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Identity of the holder. Empty after the lease was released.
    pub holder: String,
    /// Time at which the holder acquired the lease, on the holder's wall clock.
    pub acquired: Option<Timestamp>,
    /// Time of the last renewal, on the holder's wall clock. It changes with every write and is never compared with
    /// another clock.
    pub renewed: Option<Timestamp>,
    /// Number of times that the holder has changed.
    pub transitions: i32,
    /// Lease duration that the holder requests.
    pub duration: Duration,
}

/// A record with its resourceVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Contents of the `Lease`.
    pub record: Record,
    /// The resourceVersion of the `Lease`.
    pub version: String,
}

/// Cause of a failed write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFailure {
    /// The write was rejected because the record had changed.
    Conflict,
    /// There was no response, or the response does not show whether the write was applied.
    Unknown,
}

/// Input to the state machine, usually the result of the last step.
#[derive(Clone, Debug)]
pub enum Event {
    /// The machine is starting, or a [`Step::Sleep`] has ended.
    Woke,
    /// Result of [`Step::Read`]. `Ok(None)` means that the `Lease` does not exist.
    Read(Result<Option<Found>, ()>),
    /// Result of [`Step::Write`], with the new resourceVersion.
    Wrote(Result<String, WriteFailure>),
    /// The replica is shutting down and should release the lease. This event can arrive at any time, even in place of
    /// the result of a step.
    Release,
}

/// The next action for the elector to execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Read the `Lease`.
    Read,
    /// Replace the given version of the `Lease` with this record, or create the `Lease`.
    Write {
        /// The new contents.
        record: Record,
        /// The resourceVersion to replace, or `None` to create the `Lease`.
        version: Option<String>,
    },
    /// Wait for this duration.
    Sleep(Duration),
    /// Stop: the lease was released, or the attempt to release it was abandoned.
    Done,
}

/// Last known state of the `Lease` on the API server.
#[derive(Clone, Debug)]
enum Known {
    /// The state is unknown or may be stale, so read before writing.
    Stale,
    Absent,
    At(String),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Probation {
    None,
    /// The waiting period before this candidate may lead has not started yet. It starts as soon as the creation of the
    /// `Lease` is confirmed.
    Pending,
    Until(Duration),
}

/// Election state of one candidate.
#[derive(Debug)]
pub struct Machine {
    me: String,
    timing: Timing,
    known: Known,
    /// The last observed record, and the local time at which it was first observed.
    observed: Option<(Record, Duration)>,
    /// Waiting period after this candidate creates the `Lease`, during which it must not lead. The `Lease` may have
    /// just been deleted, in which case its previous holder may still be leading. That holder stops within this period,
    /// because its next renewal fails.
    probation: Probation,
    /// The last unconfirmed write, and the time at which it was sent.
    pending: Option<(Record, Duration)>,
    until: Option<Duration>,
    stamp: Timestamp,
    /// Number of consecutive failed writes.
    failures: u32,
    /// Remaining attempts to release the lease. `None` until a release is requested.
    releasing: Option<u32>,
}

/// Maximum number of attempts to release the lease on shutdown. If all fail, the other candidates wait for it to
/// expire.
const MAX_RELEASE_ATTEMPTS: u32 = 3;

impl Machine {
    /// Creates a candidate. The identity `me` must never have been used by another process.
    #[must_use]
    pub fn new(me: String, timing: Timing) -> Self {
        Self {
            me,
            timing,
            known: Known::Stale,
            observed: None,
            probation: Probation::None,
            pending: None,
            until: None,
            stamp: Timestamp::UNIX_EPOCH,
            failures: 0,
            releasing: None,
        }
    }

    /// Returns the end of this candidate's leadership, or `None` if it is not the leader.
    #[must_use]
    pub(crate) fn leads_until(&self) -> Option<Duration> {
        self.until
    }

    /// Returns the last observed holder, if any.
    #[must_use]
    pub fn holder(&self) -> Option<&str> {
        let (record, _) = self.observed.as_ref()?;
        (!record.holder.is_empty()).then_some(record.holder.as_str())
    }

    /// Returns whether `name` is this candidate's identity.
    #[must_use]
    pub(crate) fn is_me(&self, name: &str) -> bool {
        self.me == name
    }

    /// Handles an event and returns the next step. `now` is monotonic time; `wall` is only written to the record.
    pub fn handle(&mut self, now: Duration, wall: Timestamp, event: Event) -> Step {
        if self.until.is_some_and(|until| until <= now) {
            self.until = None;
        }

        match event {
            Event::Release => {
                // Stop leading before releasing the lease. An earlier request may still be in flight, so read first.
                self.until = None;
                self.known = Known::Stale;
                self.releasing = Some(MAX_RELEASE_ATTEMPTS);

                // During the waiting period after the `Lease` was created, a previous holder may still be leading.
                // Releasing the lease would let another candidate start too early.
                if self.probation == Probation::None { Step::Read } else { Step::Done }
            }
            Event::Woke => self.next(now, wall),
            Event::Read(Ok(found)) => {
                self.observe(now, found);
                self.next(now, wall)
            }
            Event::Read(Err(())) => {
                self.known = Known::Stale;
                if let Some(step) = self.release_failed() {
                    return step;
                }

                // A leader retries sooner, because its deadline is approaching.
                Step::Sleep(if self.until.is_some() { self.timing.retry / 4 } else { self.timing.retry })
            }
            Event::Wrote(Ok(version)) => {
                self.failures = 0;
                self.confirm(now);
                self.known = Known::At(version);
                if self.releasing.is_some() { Step::Done } else { Step::Sleep(self.timing.retry) }
            }
            Event::Wrote(Err(_)) => {
                self.known = Known::Stale;
                if let Some(step) = self.release_failed() {
                    return step;
                }

                self.failures += 1;
                // Back off, so that repeated conflicts or rejected writes do not cause a busy loop.
                if self.failures > 1 { Step::Sleep(self.timing.retry / 4) } else { Step::Read }
            }
        }
    }

    /// Counts a failed release attempt and returns the next step. Returns `None` if no release is in progress.
    fn release_failed(&mut self) -> Option<Step> {
        let left = self.releasing.as_mut()?;
        *left = left.saturating_sub(1);
        Some(if *left == 0 { Step::Done } else { Step::Read })
    }

    /// Marks the pending write as applied. The resulting leadership period starts at the time when the write was sent.
    fn confirm(&mut self, now: Duration) {
        let Some((record, sent)) = self.pending.take() else { return };
        let until = sent + self.timing.renew_deadline();

        if self.probation == Probation::Pending {
            self.probation = Probation::Until(now + Timing::takeover(self.timing.duration));
        }
        if matches!(self.probation, Probation::Until(end) if end <= now) {
            self.probation = Probation::None;
        }

        let may_lead = record.holder == self.me && self.releasing.is_none() && self.probation == Probation::None;
        if may_lead && now < until {
            self.until = Some(until);
        }
        self.observed = Some((record, now));
    }

    fn observe(&mut self, now: Duration, found: Option<Found>) {
        let Some(Found { record, version }) = found else {
            self.known = Known::Absent;
            return;
        };

        self.known = Known::At(version);
        if record.holder != self.me {
            self.until = None;
            self.probation = Probation::None;
        }

        if self.pending.as_ref().is_some_and(|(pending, _)| *pending == record) {
            self.confirm(now);
        } else if self.observed.as_ref().is_none_or(|(seen, _)| *seen != record) {
            self.observed = Some((record, now));
        }
    }

    fn next(&mut self, now: Duration, wall: Timestamp) -> Step {
        let version = match &self.known {
            Known::Stale => return Step::Read,
            Known::Absent => None,
            Known::At(version) => Some(version.clone()),
        };

        let ours = self.observed.as_ref().is_some_and(|(record, _)| record.holder == self.me);
        if self.releasing.is_some() {
            return if ours && version.is_some() { self.release(now, wall, version) } else { Step::Done };
        }

        // A lease that is ours or has no holder can be written immediately. Another candidate's lease must expire
        // first.
        let free_at = match &self.observed {
            _ if version.is_none() => now,
            Some((record, since)) if !ours && !record.holder.is_empty() => *since + self.takeover_delay(record),
            _ => now,
        };
        if free_at <= now {
            return self.acquire_or_renew(now, wall, version);
        }

        // Read again before the lease expires, because the holder will probably have renewed it.
        if free_at - now > self.timing.retry {
            self.known = Known::Stale;
        }
        Step::Sleep(self.timing.retry.min(free_at - now))
    }

    /// Returns how long another candidate's record must stay unchanged before a takeover. The delay is based on the
    /// longer of our lease duration and the record's, because the holder may run another version with another duration.
    fn takeover_delay(&self, record: &Record) -> Duration {
        Timing::takeover(self.timing.duration.max(record.duration))
    }

    fn acquire_or_renew(&mut self, now: Duration, wall: Timestamp, version: Option<String>) -> Step {
        if version.is_none() && self.until.is_none() {
            self.probation = Probation::Pending;
        }

        let stamp = self.next_stamp(wall);
        let old = self.observed.as_ref().map(|(record, _)| record);
        let (acquired, transitions) = match old {
            Some(old) if old.holder == self.me => (old.acquired, old.transitions),
            Some(old) => (Some(stamp), old.transitions.saturating_add(1)),
            None => (Some(stamp), 0),
        };

        let record = Record {
            holder: self.me.clone(),
            acquired,
            renewed: Some(stamp),
            transitions,
            duration: self.timing.duration,
        };

        self.pending = Some((record.clone(), now));
        Step::Write { record, version }
    }

    fn release(&mut self, now: Duration, wall: Timestamp, version: Option<String>) -> Step {
        let stamp = self.next_stamp(wall);
        let transitions = self.observed.as_ref().map_or(0, |(record, _)| record.transitions);
        let record = Record {
            holder: String::new(),
            acquired: None,
            renewed: Some(stamp),
            transitions,
            duration: Duration::from_secs(1),
        };

        self.pending = Some((record.clone(), now));
        Step::Write { record, version }
    }

    /// Returns the wall-clock time in microseconds, the precision of the API. The result is strictly increasing,
    /// because other candidates cannot detect a renewal that leaves the record unchanged.
    fn next_stamp(&mut self, wall: Timestamp) -> Timestamp {
        let wall = wall.as_microsecond().max(self.stamp.as_microsecond() + 1);
        self.stamp = Timestamp::from_microsecond(wall).unwrap_or(self.stamp);
        self.stamp
    }
}
