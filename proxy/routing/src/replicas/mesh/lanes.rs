//! Send queues for one peer: an urgent lane and a bulk lane, each limited in bytes.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use router_core::cluster::Lane;
use tokio::sync::{Notify, watch};

use super::frame::{self, HEADER_LEN};

/// Bytes that each frame counts against a lane's capacity in addition to its body, so that a queue of tiny frames is
/// bounded too.
const OVERHEAD: usize = 64;
/// Maximum size of a batch of urgent frames. It is large enough for the largest single frame.
const BATCH_BYTES: usize = 64 * 1000;

/// Result of queueing a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// The frame is queued for sending.
    Queued,
    /// There is no link to that replica.
    NoLink,
    /// The lane is full; the frame is dropped. For the urgent lane, `Overflowed` is reported too.
    Full,
    /// The frame exceeds the lane's maximum size, so retrying cannot succeed.
    TooLong,
}

/// Lifecycle phase of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// The link accepts new frames.
    Open,
    /// The link closes once its urgent frames are sent.
    Closing,
    /// The link was replaced or aborted.
    Dead,
}

/// Queue event to report to the mesh's consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Report {
    Overflowed,
    BulkDrained,
}

/// Result of [`Lanes::fill`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Filled {
    /// The number of frames that were taken from the lane.
    Frames(Lane, u64),
    /// Both queues are empty.
    Nothing,
    /// The link is closing, and no urgent frames remain.
    Finished,
}

/// Capacities of the two queues, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneBounds {
    /// Capacity of the urgent lane. The default of 4 MiB holds over 100,000 placements, which covers a peer that is
    /// slow for several seconds.
    pub urgent: usize,
    /// Capacity of the bulk lane. The default of 256 KiB holds eight chunks of a pin table snapshot.
    pub bulk: usize,
}

impl Default for LaneBounds {
    fn default() -> Self {
        Self { urgent: 4 << 20, bulk: 256 << 10 }
    }
}

#[derive(Debug)]
pub(super) struct Lanes {
    queues: Mutex<Queues>,
    bounds: LaneBounds,
    /// Wakes the writer when a frame is queued or the link starts closing.
    wake: Notify,
    /// Signals that a [`Report`] is pending.
    report_ready: Notify,
    phase: watch::Sender<Phase>,
}

#[derive(Debug, Default)]
struct Queues {
    /// Urgent frames, each with the time at which it was queued.
    urgent: VecDeque<(Instant, Bytes)>,
    urgent_bytes: usize,
    bulk: VecDeque<Bytes>,
    bulk_bytes: usize,
    /// Whether frames have been dropped since the urgent queue was last at most half full.
    overflowing: bool,
    overflowed: bool,
    drained: bool,
}

impl Lanes {
    pub(super) fn new(bounds: LaneBounds) -> Self {
        Self {
            queues: Mutex::default(),
            bounds,
            wake: Notify::new(),
            report_ready: Notify::new(),
            phase: watch::Sender::new(Phase::Open),
        }
    }

    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.queues.lock()
    }

    /// Queues a frame, or drops it if the lane cannot take it.
    pub(super) fn push(&self, lane: Lane, body: Bytes) -> Sent {
        if body.len() > frame::max_body_len(lane) {
            return Sent::TooLong;
        }
        if *self.phase.borrow() != Phase::Open {
            return Sent::NoLink;
        }

        let cost = body.len() + OVERHEAD;
        let mut queues = self.queues();
        match lane {
            Lane::Urgent if queues.urgent_bytes + cost > self.bounds.urgent => {
                if !queues.overflowing {
                    queues.overflowing = true;
                    queues.overflowed = true;
                    self.report_ready.notify_one();
                }
                return Sent::Full;
            }
            Lane::Bulk if queues.bulk_bytes + cost > self.bounds.bulk => return Sent::Full,
            Lane::Urgent => {
                queues.urgent_bytes += cost;
                queues.urgent.push_back((Instant::now(), body));
            }
            Lane::Bulk => {
                queues.bulk_bytes += cost;
                queues.bulk.push_back(body);
            }
        }
        drop(queues);

        self.wake.notify_one();
        Sent::Queued
    }

    /// Clears `out` and fills it with as many urgent frames as fit in one message, or else with one bulk frame.
    pub(super) fn fill(&self, out: &mut Vec<u8>) -> Filled {
        out.clear();
        let closing = *self.phase.borrow() != Phase::Open;
        let mut queues = self.queues();

        let mut count = 0;
        while let Some((_, body)) =
            queues.urgent.pop_front_if(|(_, body)| out.len() + HEADER_LEN + body.len() <= BATCH_BYTES)
        {
            queues.urgent_bytes -= body.len() + OVERHEAD;
            frame::put(out, Lane::Urgent, &body);
            count += 1;
        }
        if count > 0 {
            if queues.urgent_bytes <= self.bounds.urgent / 2 {
                queues.overflowing = false;
            }
            return Filled::Frames(Lane::Urgent, count);
        }

        if closing {
            return Filled::Finished;
        }
        let Some(body) = queues.bulk.pop_front() else {
            return Filled::Nothing;
        };

        queues.bulk_bytes -= body.len() + OVERHEAD;
        frame::put(out, Lane::Bulk, &body);
        Filled::Frames(Lane::Bulk, 1)
    }

    /// Resolves when [`Self::fill`] may have frames to return. Spurious wakeups are possible.
    pub(super) async fn filled(&self) {
        self.wake.notified().await;
    }

    /// Records that frames of this lane were written to the socket.
    pub(super) fn written(&self, lane: Lane) {
        let mut queues = self.queues();
        if lane == Lane::Bulk && queues.bulk_bytes < self.bounds.bulk / 2 && !queues.drained {
            queues.drained = true;
            self.report_ready.notify_one();
        }
    }

    /// Waits for the next event to report.
    pub(super) async fn report(&self) -> Report {
        loop {
            {
                let mut queues = self.queues();
                if std::mem::take(&mut queues.overflowed) {
                    return Report::Overflowed;
                }
                if std::mem::take(&mut queues.drained) {
                    return Report::BulkDrained;
                }
            }
            self.report_ready.notified().await;
        }
    }

    /// Stops accepting frames. Queued urgent frames are still sent, and bulk frames are dropped.
    pub(super) fn close(&self) {
        self.advance(Phase::Closing);
    }

    /// Aborts the link immediately.
    pub(super) fn kill(&self) {
        self.advance(Phase::Dead);
    }

    fn advance(&self, phase: Phase) {
        self.phase.send_if_modified(|now| {
            let later = *now < phase;
            *now = phase.max(*now);
            later
        });
        self.wake.notify_one();
    }

    /// Resolves once the link has reached `phase` or a later one.
    pub(super) async fn reached(&self, phase: Phase) {
        // `self` owns the sender, so this cannot fail.
        let _ = self.phase.subscribe().wait_for(|now| *now >= phase).await;
    }

    /// Returns the age of the oldest queued urgent frame.
    pub(super) fn lag(&self) -> Duration {
        self.queues().urgent.front().map_or(Duration::ZERO, |(since, _)| since.elapsed())
    }

    /// Returns the queued bytes of the urgent and the bulk lane.
    pub(super) fn waiting(&self) -> (usize, usize) {
        let queues = self.queues();
        (queues.urgent_bytes, queues.bulk_bytes)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn lanes() -> Lanes {
        Lanes::new(LaneBounds { urgent: 10_000, bulk: 10_000 })
    }

    fn body(len: usize) -> Bytes {
        vec![7; len].into()
    }

    #[test]
    fn urgent_frames_are_batched_first_and_bulk_frames_sent_singly() {
        let (lanes, mut out) = (lanes(), Vec::new());
        for lane in [Lane::Bulk, Lane::Urgent, Lane::Bulk, Lane::Urgent] {
            assert_eq!(lanes.push(lane, body(100)), Sent::Queued);
        }
        assert_eq!(lanes.fill(&mut out), Filled::Frames(Lane::Urgent, 2));
        assert_eq!(out.len(), 2 * (HEADER_LEN + 100));
        assert_eq!(lanes.fill(&mut out), Filled::Frames(Lane::Bulk, 1));
        lanes.push(Lane::Urgent, body(1));
        assert_eq!(lanes.fill(&mut out), Filled::Frames(Lane::Urgent, 1), "waits for one bulk frame at most");
        assert_eq!(lanes.fill(&mut out), Filled::Frames(Lane::Bulk, 1));
        assert_eq!(lanes.fill(&mut out), Filled::Nothing);
        assert_eq!(lanes.waiting(), (0, 0));
    }

    #[test]
    fn batches_fit_in_a_message_and_lose_no_frames() {
        let (lanes, mut out) = (Lanes::new(LaneBounds::default()), Vec::new());
        for _ in 0..20 {
            assert_eq!(lanes.push(Lane::Urgent, body(frame::MAX_URGENT_BYTES)), Sent::Queued);
            assert_eq!(lanes.push(Lane::Urgent, body(900)), Sent::Queued);
        }
        let mut frames = 0;
        while let Filled::Frames(Lane::Urgent, count) = lanes.fill(&mut out) {
            assert!(out.len() <= BATCH_BYTES);
            frames += count;
        }
        assert_eq!(frames, 40);
    }

    #[test]
    fn overflow_is_reported_once_until_half_drained() {
        let (lanes, mut out) = (lanes(), Vec::new());
        let fill = || (0..20).filter(|_| lanes.push(Lane::Urgent, body(1_000)) == Sent::Full).count();
        assert_eq!(fill(), 11);
        assert_eq!(lanes.report().now_or_never(), Some(Report::Overflowed));
        assert_eq!(fill(), 20);
        assert_eq!(lanes.report().now_or_never(), None, "one overflow, one report");
        assert_eq!(lanes.waiting().0, 9 * 1_064);
        lanes.fill(&mut out);
        fill();
        assert_eq!(lanes.report().now_or_never(), Some(Report::Overflowed));
    }

    #[test]
    fn many_tiny_frames_are_bounded_too() {
        let lanes = lanes();
        let taken = (0..100_000).filter(|_| lanes.push(Lane::Urgent, Bytes::new()) == Sent::Queued).count();
        assert_eq!(taken, 10_000 / OVERHEAD);
    }

    #[test]
    fn bulk_lane_reports_drained_below_half_capacity() {
        let (lanes, mut out) = (lanes(), Vec::new());
        let taken = (0..20).filter(|_| lanes.push(Lane::Bulk, body(1_000)) == Sent::Queued).count();
        assert_eq!(taken, 9);
        for n in 1..=9 {
            lanes.fill(&mut out);
            lanes.written(Lane::Bulk);
            assert_eq!(lanes.report().now_or_never(), (n >= 5).then_some(Report::BulkDrained), "after {n}");
        }
    }

    #[test]
    fn closing_flushes_urgent_frames_and_rejects_new_ones() {
        let (lanes, mut out) = (lanes(), Vec::new());
        lanes.push(Lane::Bulk, body(1));
        lanes.push(Lane::Urgent, body(1));
        lanes.close();
        assert_eq!(lanes.push(Lane::Urgent, body(1)), Sent::NoLink);
        assert_eq!(lanes.fill(&mut out), Filled::Frames(Lane::Urgent, 1));
        assert_eq!(lanes.fill(&mut out), Filled::Finished);
        assert!(lanes.reached(Phase::Closing).now_or_never().is_some());
        assert!(lanes.reached(Phase::Dead).now_or_never().is_none());
        lanes.kill();
        lanes.close();
        assert!(lanes.reached(Phase::Dead).now_or_never().is_some(), "the phase never moves backwards");
    }

    #[test]
    fn oversized_frame_is_reported_as_too_long() {
        let lanes = lanes();
        assert_eq!(lanes.push(Lane::Bulk, body(frame::MAX_BULK_BYTES + 1)), Sent::TooLong);
        assert_eq!(lanes.push(Lane::Urgent, body(frame::MAX_URGENT_BYTES + 1)), Sent::TooLong);
    }
}
