//! The SWIM timer queue, and the runtime that collects the actions foca requests.

use std::time::Duration;

use foca::{Notification, Runtime, Timer, TimerToken};

use super::identity::Identity;
use crate::time::Timestamp;

/// Maximum time between two clock updates that counts towards timers. During a longer gap (a stopped process, a starved
/// host, a clock change) this replica was not receiving, so it must not treat the silence as a failure of its peers.
pub(super) const MAX_TIME_STEP: Duration = Duration::from_millis(250);

/// Timers ordered by expiry. There are a few per member.
#[derive(Debug)]
pub(super) struct Timers {
    now: Timestamp,
    queue: Vec<(Timestamp, Timer<Identity>)>,
}

impl Timers {
    pub(super) fn new(now: Timestamp) -> Self {
        Self { now, queue: Vec::new() }
    }

    /// Advances the clock to `now`. If it advances by more than [`MAX_TIME_STEP`], all timers are postponed by the
    /// excess.
    pub(super) fn advance(&mut self, now: Timestamp) {
        let slept = now.since(self.now).saturating_sub(MAX_TIME_STEP);
        if !slept.is_zero() {
            for (at, _) in &mut self.queue {
                *at = *at + slept;
            }
        }
        self.now = self.now.max(now);
    }

    pub(super) fn now(&self) -> Timestamp {
        self.now
    }

    pub(super) fn add(&mut self, timer: Timer<Identity>, after: Duration) {
        let at = self.now + after;
        // Break ties in the order that foca requires: an indirect probe comes before the end of its probe cycle.
        let index = self.queue.partition_point(|(other_at, other)| (*other_at, other) <= (at, &timer));
        self.queue.insert(index, (at, timer));
    }

    /// Multiplies the remaining time of the selected timers by a factor.
    pub(super) fn scale(&mut self, factor: f64, filter: impl Fn(&Timer<Identity>) -> bool) {
        self.reschedule(filter, |remaining| remaining.mul_f64(factor));
    }

    /// Extends the remaining time of the selected timers to at least `minimum`.
    pub(super) fn postpone(&mut self, minimum: Duration, filter: impl Fn(&Timer<Identity>) -> bool) {
        self.reschedule(filter, |remaining| remaining.max(minimum));
    }

    fn reschedule(&mut self, filter: impl Fn(&Timer<Identity>) -> bool, change: impl Fn(Duration) -> Duration) {
        for (at, timer) in &mut self.queue {
            if filter(timer) {
                *at = self.now + change(at.since(self.now));
            }
        }

        self.queue.sort_by(|(at, timer), (other_at, other)| (at, timer).cmp(&(other_at, other)));
    }

    /// Removes and returns the next timer that is due.
    pub(super) fn due(&mut self) -> Option<Timer<Identity>> {
        let (at, _) = self.queue.first()?;
        (*at <= self.now).then(|| self.queue.remove(0).1)
    }
}

/// The actions requested during one call into foca.
#[derive(Debug, Default)]
pub(super) struct FocaActions {
    /// Datagrams to send, with their recipients.
    pub(super) sends: Vec<(Identity, Vec<u8>)>,
    /// Timers to set.
    pub(super) timers: Vec<(Timer<Identity>, Duration)>,
    /// A member came up, went down or changed its identity.
    pub(super) changed: bool,
    /// Other replicas have declared this replica down.
    pub(super) defunct: bool,
    /// foca's current timer token. Timers with another token are ignored.
    pub(super) token: Option<TimerToken>,
}

impl Runtime<Identity> for FocaActions {
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        match notification {
            Notification::MemberUp(_) | Notification::MemberDown(_) | Notification::Rename(..) => self.changed = true,
            Notification::Defunct => self.defunct = true,
            Notification::Active | Notification::Idle | Notification::Rejoin(_) => {}
        }
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.sends.push((to, data.to_vec()));
    }

    fn submit_after(&mut self, event: Timer<Identity>, after: Duration) {
        if let Timer::ProbeRandomMember(token) = event {
            self.token = Some(token);
        }
        self.timers.push((event, after));
    }
}
