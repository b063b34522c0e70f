//! Scheduled scaling: finds the active period and the options that it sets.
//!
//! Days and hours are in the schedule's time zone. A local time that a daylight saving change skips maps to the moment
//! of the change. For a local time that occurs twice, a start uses the first occurrence and an end uses the second. A
//! period is thus always contiguous, and errs on the long side. (jitsi-autoscaler compares wall-clock times, so a
//! period that ends in the repeated hour ends, restarts and ends again.)
//!
//! A period's options overlay the group's own while the period is active. Nothing is copied or restored, so edits to
//! the group during a period are not overwritten afterwards. The exception is `desiredCount`: it applies when the
//! period starts, load may then change it, and the previous count is restored when the period ends.
//!
//! If `smooth` is set, a scale-down at a period boundary becomes a ramp: the count and the maximum decrease in even
//! steps over that time. A scale-up is always immediate, because participants who arrive at nine need bridges at nine,
//! and a period can be configured to start earlier.

use std::time::Duration;

use controller_api::{OptionsSpec, PeriodSpec, ScheduleSpec, parse_time};
use jiff::{
    Timestamp,
    civil::{Date, Time},
    tz::{AmbiguousOffset, TimeZone},
};

use super::Options;

/// Returns the active period. If several periods overlap, the highest priority wins, and ties go to the period listed
/// first.
#[must_use]
pub fn active(schedule: &ScheduleSpec, now: Timestamp) -> Option<&PeriodSpec> {
    if !schedule.enabled {
        return None;
    }

    // Validation has already rejected unknown time zones, so UTC is only a fallback.
    let zone = schedule.timezone.as_deref().and_then(|name| TimeZone::get(name).ok()).unwrap_or(TimeZone::UTC);

    let mut best: Option<&PeriodSpec> = None;
    for period in schedule.periods.iter().filter(|period| is_active_at(period, &zone, now)) {
        if best.is_none_or(|best| period.priority > best.priority) {
            best = Some(period);
        }
    }
    best
}

/// Returns whether the period includes `now`, regardless of other periods.
fn is_active_at(period: &PeriodSpec, zone: &TimeZone, now: Timestamp) -> bool {
    let today = zone.to_datetime(now).date();
    // A period that started yesterday may still be running. Even with a daylight saving change, a period ends no later
    // than the day after it starts.
    [Some(today), today.yesterday().ok()]
        .into_iter()
        .flatten()
        .filter(|day| period.day_of_week.contains(&i32::from(day.weekday().to_sunday_zero_offset())))
        .any(|day| span(period, day, zone).is_some_and(|(start, end)| start <= now && now < end))
}

/// Returns the start and end of the period's occurrence that starts on `day`.
fn span(period: &PeriodSpec, day: Date, zone: &TimeZone) -> Option<(Timestamp, Timestamp)> {
    let start = time_of_day(period.start_hour, period.start_minute)?;
    let end = time_of_day(period.end_hour, period.end_minute)?;
    let tomorrow = day.tomorrow().ok()?;

    let (from, to) = match start.cmp(&end) {
        std::cmp::Ordering::Less => (day.to_datetime(start), day.to_datetime(end)),
        std::cmp::Ordering::Greater => (day.to_datetime(start), tomorrow.to_datetime(end)),
        // Equal start and end times mean the whole day, regardless of the hour.
        std::cmp::Ordering::Equal => (day.to_datetime(Time::midnight()), tomorrow.to_datetime(Time::midnight())),
    };

    Some((to_timestamp(zone, from, Occurrence::First)?, to_timestamp(zone, to, Occurrence::Last)?))
}

fn time_of_day(hour: i32, minute: Option<i32>) -> Option<Time> {
    Time::new(i8::try_from(hour).ok()?, i8::try_from(minute.unwrap_or(0)).ok()?, 0, 0).ok()
}

/// Selects the first or second occurrence of a local time that occurs twice because of a daylight saving change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occurrence {
    First,
    Last,
}

/// Converts a local time to a timestamp.
fn to_timestamp(zone: &TimeZone, local: jiff::civil::DateTime, occurrence: Occurrence) -> Option<Timestamp> {
    let ambiguous = zone.to_ambiguous_timestamp(local);
    match ambiguous.offset() {
        AmbiguousOffset::Unambiguous { .. } => ambiguous.unambiguous().ok(),
        AmbiguousOffset::Fold { .. } if occurrence == Occurrence::First => ambiguous.earlier().ok(),
        AmbiguousOffset::Fold { .. } => ambiguous.later().ok(),
        // `earlier` returns a time before the gap, so the next transition is the one that causes the gap.
        AmbiguousOffset::Gap { .. } => {
            zone.following(ambiguous.earlier().ok()?).next().map(|transition| transition.timestamp())
        }
    }
}

/// Returns the effective options during a period. Conflicting bounds are adjusted as in jitsi-autoscaler: the maximum
/// is raised to the period's desired count, and a bound that the period sets takes precedence over the group's own.
#[must_use]
pub fn overlay(base: &Options, period: &OptionsSpec) -> Options {
    let count =
        |given: Option<i32>, otherwise: u32| given.and_then(|n| u32::try_from(n).ok()).unwrap_or(otherwise).max(1);
    let mut options = Options {
        min: period.min_desired.unwrap_or(base.min),
        max: period.max_desired.unwrap_or(base.max),
        up_quantity: period.scale_up_quantity.unwrap_or(base.up_quantity).max(0),
        down_quantity: period.scale_down_quantity.unwrap_or(base.down_quantity).max(0),
        up_threshold: period.scale_up_threshold.unwrap_or(base.up_threshold),
        down_threshold: period.scale_down_threshold.unwrap_or(base.down_threshold),
        period: period
            .scale_period
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map_or(base.period, |seconds| Duration::from_secs(seconds.max(1))),
        up_periods: count(period.scale_up_periods_count, base.up_periods),
        down_periods: count(period.scale_down_periods_count, base.down_periods),
    };

    if let Some(desired) = period.desired_count {
        options.max = options.max.max(desired);
    }
    if options.min > options.max {
        // A bound that the period sets takes precedence. If the period sets both bounds, the maximum takes precedence.
        if period.max_desired.is_some() { options.min = options.max } else { options.max = options.min }
    }

    options
}

/// Returns the duration of a ramp at a period boundary, or `None` if scale-downs are immediate.
#[must_use]
pub fn smooth(schedule: &ScheduleSpec) -> Option<Duration> {
    schedule.smooth.as_ref().and_then(|text| parse_time(text)).filter(|time| !time.is_zero())
}

/// Returns the current count of a linear ramp from `from` down to `to`, rounded up, or `None` if the ramp is complete.
pub(super) fn ramp_count_at(from: i32, to: i32, since: Timestamp, duration: Duration, now: Timestamp) -> Option<i32> {
    let duration = i128::try_from(duration.as_nanos()).ok()?;
    let elapsed = (now.as_nanosecond() - since.as_nanosecond()).max(0);
    if from <= to || elapsed >= duration {
        return None;
    }

    // Round up, so that an instance stays until its step is complete.
    let left = (i128::from(from) - i128::from(to)) * (duration - elapsed);
    let left = left / duration + i128::from(left % duration != 0);
    i32::try_from(i128::from(to) + left).ok().filter(|level| *level > to)
}

#[cfg(test)]
mod tests;
