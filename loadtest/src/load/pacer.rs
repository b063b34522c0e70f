//! Decides when to send tunnel messages or requests, and which of them are measured.

use std::time::{Duration, Instant};

use super::{
    RequestPlan,
    clock::{LatencyHistogram, Schedule},
};
use crate::{
    process::thread_time,
    result::{Latency, Mode, RequestRun},
};

/// Paces one run through its warm-up and measurement phases.
#[derive(Debug)]
pub(super) struct Pacer {
    pace: Pace,
    measure_from: Instant,
    end: Instant,
    max: u64,
    done: u64,
    times: LatencyHistogram,
    /// This thread's CPU time at the start of the measurement, or `None` during warm-up.
    cpu: Option<Duration>,
}

#[derive(Debug)]
enum Pace {
    Closed { free: usize },
    FixedRate(Schedule),
}

/// The results of the measurement phase.
#[derive(Clone, Debug)]
pub(super) struct Measured {
    pub(super) seconds: f64,
    pub(super) done: u64,
    pub(super) per_second: f64,
    pub(super) latency: Latency,
    pub(super) generator_cpu: f64,
}

impl Measured {
    pub(super) fn into_request_run(self, plan: &RequestPlan, errors: u64, wrong_shard: u64) -> RequestRun {
        RequestRun {
            target: plan.target.to_string(),
            connections: plan.connections,
            rooms: plan.rooms,
            mode: plan.pace.mode(plan.connections),
            seconds: self.seconds,
            requests: self.done,
            per_second: self.per_second,
            latency: self.latency,
            errors,
            wrong_shard,
            generator_cpu: self.generator_cpu,
        }
    }
}

impl Pacer {
    pub(super) fn new(mode: Mode, now: Instant, plan: &super::Pace) -> Self {
        let pace = match mode {
            Mode::ClosedLoop { in_flight } => Pace::Closed { free: in_flight },
            Mode::Rate { per_second } => Pace::FixedRate(Schedule::new(now, per_second)),
        };
        let measure_from = now + plan.warm_up;
        let end = measure_from + plan.duration;
        Self { pace, measure_from, end, max: plan.max, done: 0, times: LatencyHistogram::new(), cpu: None }
    }

    /// Returns the scheduled time of the next operation if it is due. Call this only when a connection is idle.
    pub(super) fn take(&mut self, now: Instant) -> Option<Instant> {
        match &mut self.pace {
            Pace::Closed { free: 0 } => None,
            Pace::Closed { free } => {
                *free -= 1;
                Some(now)
            }
            Pace::FixedRate(schedule) => schedule.take(now),
        }
    }

    /// Records a completed operation.
    pub(super) fn complete(&mut self, scheduled: Instant, now: Instant) {
        self.release();
        if self.cpu.is_none() {
            return;
        }
        if now < self.end {
            self.done += 1;
            self.times.record(now.saturating_duration_since(scheduled));
        } else if matches!(self.pace, Pace::FixedRate(_)) && scheduled < self.end {
            // The operation was still in flight at the end of the run, so it is recorded as in `finish`.
            self.times.record(self.end - scheduled);
        }
    }

    /// Frees the slot of a finished or failed operation, so that a closed loop can send another.
    pub(super) fn release(&mut self) {
        if let Pace::Closed { free } = &mut self.pace {
            *free += 1;
        }
    }

    /// Returns whether the run is over. Also starts the measurement once the warm-up has elapsed.
    pub(super) fn is_over(&mut self, now: Instant) -> bool {
        if self.cpu.is_none() && now >= self.measure_from {
            self.cpu = Some(thread_time());
            self.measure_from = now;
        }
        now >= self.end || self.done >= self.max
    }

    /// Returns the time at which to wake up if no socket becomes ready. The send schedule is ignored while all
    /// connections are busy.
    pub(super) fn next_wakeup(&self, any_free: bool) -> Instant {
        let phase = if self.cpu.is_some() { self.end } else { self.measure_from };
        match &self.pace {
            Pace::FixedRate(schedule) if any_free => schedule.next().min(phase),
            _ => phase,
        }
    }

    /// Returns the number of operations completed since the measurement began.
    pub(super) fn done(&self) -> u64 {
        self.done
    }

    /// Ends the run and returns its results. `waiting` yields the scheduled times of the operations in flight.
    ///
    /// At a fixed rate, unfinished and unsent operations are recorded with the time that they have waited so far.
    /// Otherwise the worst latencies would be missing. A closed loop has no schedule, so it records neither.
    pub(super) fn finish(mut self, now: Instant, waiting: impl Iterator<Item = Instant>) -> Measured {
        let now = now.min(self.end).max(self.measure_from);
        let time = now - self.measure_from;
        let cpu = self.cpu.map_or(Duration::ZERO, |before| thread_time().saturating_sub(before));
        if let Pace::FixedRate(mut schedule) = self.pace {
            for scheduled in waiting.chain(std::iter::from_fn(|| schedule.take(now))).filter(|due| *due < now) {
                self.times.record(now - scheduled);
            }
        }
        let seconds = time.as_secs_f64();
        let share = |amount: f64| if seconds > 0.0 { amount / seconds } else { 0.0 };
        let per_second = share(self.done as f64);
        Measured {
            seconds,
            done: self.done,
            per_second,
            latency: self.times.latency(),
            generator_cpu: share(cpu.as_secs_f64()),
        }
    }
}
