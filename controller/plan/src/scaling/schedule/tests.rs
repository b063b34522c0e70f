use super::*;
use crate::scaling::testing::bridges;

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

/// Parses a time such as `9` or `9:30`.
fn hour(text: &str) -> (i32, Option<i32>) {
    match text.split_once(':') {
        Some((hour, minute)) => (hour.parse().unwrap(), Some(minute.parse().unwrap())),
        None => (text.parse().unwrap(), None),
    }
}

fn period(name: &str, days: &[i32], start: &str, end: &str) -> PeriodSpec {
    let ((start_hour, start_minute), (end_hour, end_minute)) = (hour(start), hour(end));
    PeriodSpec {
        name: name.to_owned(),
        day_of_week: days.to_vec(),
        start_hour,
        start_minute,
        end_hour,
        end_minute,
        ..PeriodSpec::default()
    }
}

fn schedule(zone: &str, periods: &[PeriodSpec]) -> ScheduleSpec {
    ScheduleSpec {
        enabled: true,
        timezone: (!zone.is_empty()).then(|| zone.to_owned()),
        periods: periods.to_vec(),
        ..ScheduleSpec::default()
    }
}

/// Asserts for each of these UTC times in 2026 that a period is active (prefix `+`) or not (prefix `-`).
fn check(schedule: &ScheduleSpec, times: &str) {
    for time in times.split_whitespace() {
        let (sign, time) = time.split_at(1);
        assert_eq!(active(schedule, at(&format!("2026-{time}Z"))).is_some(), sign == "+", "{time}");
    }
}

const EVERY_DAY: [i32; 7] = [0, 1, 2, 3, 4, 5, 6];

#[test]
fn period_is_active_from_its_start_until_before_its_end() {
    // 2026-11-23 is a Monday.
    let work = schedule("", &[period("work", &[1, 2, 3, 4, 5], "8:30", "18")]);
    let times =
        "-11-23T08:29:59.999 +11-23T08:30:00 +11-23T17:59:59.999 -11-23T18:00:00 -11-22T12:00:00 -11-28T12:00:00";
    check(&work, times);
}

#[test]
fn overnight_period_belongs_to_its_start_day() {
    // Friday night. 2026-11-27 is a Friday.
    let night = schedule("", &[period("night", &[5], "22", "6")]);
    check(&night, "-11-27T05:00:00 -11-27T21:59:59 +11-27T22:00:00 +11-28T05:59:59 -11-28T06:00:00 -11-28T23:00:00");
}

#[test]
fn equal_start_and_end_cover_the_whole_day() {
    for hour in ["0", "9:15"] {
        let sunday = schedule("", &[period("sunday", &[0], hour, hour)]);
        check(&sunday, "-11-21T23:59:59 +11-22T00:00:00 +11-22T23:59:59 -11-23T00:00:00 -11-23T08:00:00");
    }
}

#[test]
fn days_and_hours_use_the_schedule_time_zone() {
    // Monday 08:00 to 09:00 in Auckland (UTC+13 in November) is still Sunday in UTC.
    let zone = schedule("Pacific/Auckland", &[period("early", &[1], "8", "9")]);
    check(&zone, "-11-22T18:59:59 +11-22T19:00:00 -11-22T20:00:00");
    // India's offset includes half an hour.
    let zone = schedule("Asia/Kolkata", &[period("noon", &EVERY_DAY, "12", "13")]);
    check(&zone, "-11-22T06:29:59 +11-22T06:30:00 -11-22T07:30:00");
}

#[test]
fn first_period_with_the_highest_priority_wins() {
    let mut periods = vec![
        period("low", &EVERY_DAY, "8", "18"),
        period("first", &EVERY_DAY, "9", "12"),
        period("second", &EVERY_DAY, "9", "17"),
        period("under", &EVERY_DAY, "0", "0"),
    ];
    (periods[1].priority, periods[2].priority, periods[3].priority) = (5, 5, -1);
    let schedule = schedule("", &periods);
    let name = |time: &str| active(&schedule, at(time)).unwrap().name.clone();
    assert_eq!(name("2026-11-23T08:30:00Z"), "low");
    assert_eq!(name("2026-11-23T10:00:00Z"), "first");
    assert_eq!(name("2026-11-23T13:00:00Z"), "second");
    assert_eq!(name("2026-11-23T17:30:00Z"), "low");
    assert_eq!(name("2026-11-23T20:00:00Z"), "under");
}

#[test]
fn disabled_or_invalid_period_is_never_active() {
    let mut off = schedule("", &[period("work", &EVERY_DAY, "0", "0")]);
    off.enabled = false;
    check(&off, "-11-23T10:00:00");
    check(&schedule("", &[period("work", &[], "0", "0")]), "-11-23T10:00:00");
    check(&schedule("", &[period("work", &EVERY_DAY, "25", "3")]), "-11-23T02:00:00");
    check(&schedule("", &[period("work", &[8, -1], "0", "23")]), "-11-23T02:00:00");
}

// Paris sets its clocks forward on 2026-03-29 at 02:00 (01:00 UTC) to 03:00, and back on 2026-10-25 at 03:00 (01:00
// UTC) to 02:00.

#[test]
fn skipped_local_time_maps_to_the_dst_transition() {
    let begins = schedule("Europe/Paris", &[period("p", &EVERY_DAY, "2:30", "5")]);
    check(&begins, "-03-29T00:59:59 +03-29T01:00:00 -03-29T03:00:00");
    let ends = schedule("Europe/Paris", &[period("p", &EVERY_DAY, "1", "2:30")]);
    check(&ends, "+03-29T00:00:00 +03-29T00:59:59 -03-29T01:00:00");
    let inside = schedule("Europe/Paris", &[period("p", &EVERY_DAY, "2:10", "2:50")]);
    check(&inside, "-03-29T00:59:59 -03-29T01:00:00 +03-30T00:10:00");
}

#[test]
fn period_is_contiguous_in_the_repeated_hour() {
    // The local time 02:15 occurs at both 00:15 and 01:15 UTC, and 02:45 occurs at both 00:45 and 01:45 UTC.
    let ends = schedule("Europe/Paris", &[period("p", &EVERY_DAY, "22", "2:15")]);
    check(&ends, "+10-25T00:14:00 +10-25T00:30:00 +10-25T01:14:59 -10-25T01:15:00");
    let begins = schedule("Europe/Paris", &[period("p", &EVERY_DAY, "2:15", "4")]);
    check(&begins, "-10-25T00:14:59 +10-25T00:15:00 +10-25T01:05:00 -10-25T03:00:00");
}

#[test]
fn all_day_period_covers_a_25_hour_day() {
    let all = schedule("Europe/Paris", &[period("p", &[0], "0", "0")]);
    check(&all, "-10-24T21:59:59 +10-24T22:00:00 +10-25T22:59:59 -10-25T23:00:00");
}

#[test]
fn all_day_period_covers_a_day_that_skips_midnight() {
    // Beirut sets its clocks forward at midnight: 2026-03-29 begins at 01:00.
    let all = schedule("Asia/Beirut", &[period("p", &[0], "0", "0")]);
    check(&all, "-03-28T21:59:59 +03-28T22:00:00 +03-29T20:59:59");
}

#[test]
fn daily_period_starts_once_a_day_across_dst_changes() {
    let schedule = schedule("Europe/Paris", &[period("p", &EVERY_DAY, "1:30", "2:30")]);
    let (mut now, end) = (at("2026-01-01T00:00:00Z"), at("2027-01-01T00:00:00Z"));
    let (mut was, mut starts) = (false, 0);
    while now < end {
        let is = active(&schedule, now).is_some();
        starts += i32::from(is && !was);
        was = is;
        now += jiff::SignedDuration::from_mins(10);
    }
    assert_eq!(starts, 365);
}

#[test]
fn extreme_timestamps_do_not_panic() {
    let schedule = schedule("Pacific/Kiritimati", &[period("p", &EVERY_DAY, "22", "3")]);
    for time in [Timestamp::MIN, Timestamp::MAX] {
        let _ = active(&schedule, time);
    }
}

fn base() -> Options {
    bridges().options
}

#[test]
fn overlay_keeps_options_that_the_period_omits() {
    assert_eq!(overlay(&base(), &OptionsSpec::default()), base());
    let given = OptionsSpec {
        scale_up_quantity: Some(3),
        scale_down_threshold: Some(0.1),
        scale_period: Some(30),
        scale_down_periods_count: Some(8),
        ..OptionsSpec::default()
    };
    let wanted =
        Options { up_quantity: 3, down_threshold: 0.1, period: Duration::from_secs(30), down_periods: 8, ..base() };
    assert_eq!(overlay(&base(), &given), wanted);
}

#[test]
fn overlay_adjusts_conflicting_bounds() {
    let bounds = |min: Option<i32>, max: Option<i32>, desired: Option<i32>| {
        let given =
            OptionsSpec { min_desired: min, max_desired: max, desired_count: desired, ..OptionsSpec::default() };
        let options = overlay(&base(), &given);
        (options.min, options.max)
    };
    assert_eq!(bounds(Some(8), None, None), (8, 8));
    assert_eq!(bounds(None, Some(1), None), (1, 1));
    assert_eq!(bounds(Some(5), Some(3), None), (3, 3));
    assert_eq!(bounds(None, None, Some(9)), (2, 9));
    assert_eq!(bounds(None, Some(4), Some(9)), (2, 9));
    assert_eq!(bounds(None, None, Some(1)), (2, 6));
}

#[test]
fn ramp_decreases_in_even_steps_and_rounds_up() {
    let start = at("2026-11-23T18:00:00Z");
    let level = |minutes: i64| {
        let now = start + jiff::SignedDuration::from_mins(minutes);
        ramp_count_at(10, 4, start, Duration::from_secs(30 * 60), now)
    };
    // The count drops by one every five minutes. After 4 minutes it is 4 + 5.2, which rounds up to 10.
    assert_eq!([0, 4, 5, 6, 10, 24, 29].map(level), [10, 10, 9, 9, 8, 6, 5].map(Some));
    assert_eq!([30, 31, 1000].map(level), [None, None, None]);
    assert_eq!(level(-5), Some(10), "a clock that was set back");
    assert_eq!(ramp_count_at(4, 4, start, Duration::from_secs(60), start), None);
    assert_eq!(ramp_count_at(i32::MAX, 0, start, Duration::from_secs(60), start), Some(i32::MAX));
}

#[test]
fn missing_or_invalid_smooth_duration_is_none() {
    let with = |text: Option<&str>| ScheduleSpec { smooth: text.map(Into::into), ..ScheduleSpec::default() };
    assert_eq!(smooth(&with(Some("30m"))), Some(Duration::from_secs(1800)));
    assert_eq!(smooth(&with(None)), None);
    assert_eq!(smooth(&with(Some("soon"))), None);
}
