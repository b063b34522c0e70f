//! Parsing and validation for `PUT …/scheduled-scaling`.

use controller_api::{GroupSpec, OptionsSpec, PeriodSpec, ScheduleSpec, TimeText, parse_time};
use jiff::Timestamp;
use serde_json::{Map, Value};

use super::values::{
    COUNT_RANGE, PERIOD_SECS_RANGE, PERIODS_COUNT_RANGE, SCALING_OPTION_FIELDS, deadline_text, kept,
    remove_empty_fields,
};
use crate::{
    fields::Fields,
    group::{KEPT_PERIODS, ScalingGroup},
    refusal::Refusal,
};

/// Maximum number of periods in a schedule, as in the CRD.
const MAX_PERIODS: usize = 100;

/// Applies the body of `PUT …/scheduled-scaling`, or removes the schedule if `body` is `None`.
pub fn schedule(mut own: GroupSpec, body: Option<&Value>) -> Result<GroupSpec, Refusal> {
    match body {
        None => {
            if let Some(scaling) = &mut own.scaling {
                scaling.scheduled_scaling = None;
            }
            if let Some(Value::Object(map)) = &mut own.kept {
                map.remove(KEPT_PERIODS);
            }
        }
        Some(body) => {
            let part = Fields::of(body)?;
            let mut whole = Fields::of(body)?;
            read(&mut own, part, &mut whole);
            whole.finish()?;

            // Remove an earlier `enableScheduler: false`, which would disable the new schedule. Clients see no
            // difference, because the API reports the flag as false anyway while the schedule is enabled.
            if let Some(scaling) = &mut own.scaling
                && scaling.scheduled_scaling.as_ref().is_some_and(|schedule| schedule.enabled)
            {
                scaling.enable_scheduler.take_if(|enabled| !*enabled);
            }
        }
    }

    remove_empty_fields(&mut own);
    Ok(own)
}

/// Applies the body of `PUT …/scheduled-scaling`. If the schedule changes, this also starts the grace period, during
/// which load-based scaling pauses. An unchanged schedule starts no grace period, because a tool that writes the
/// schedule regularly would otherwise pause that scaling permanently.
pub(crate) fn schedule_with_grace_period(
    group: &ScalingGroup,
    own: GroupSpec,
    body: &Value,
    now: Timestamp,
) -> Result<GroupSpec, Refusal> {
    let mut own = schedule(own, Some(body))?;
    if own.scaling.as_ref().and_then(|scaling| scaling.scheduled_scaling.as_ref()) != group.schedule.as_ref() {
        own.grace_period_until = Some(deadline_text(now, group.model.grace));
    }
    Ok(own)
}

/// Reads a schedule into `own` and adds its validation errors to `parent`.
pub(super) fn read<'a>(own: &mut GroupSpec, mut part: Fields<'a>, parent: &mut Fields<'a>) {
    if !part.has("enabled") {
        part.wrong("enabled", "enabled must be a boolean");
    }
    let enabled = part.switch("enabled").unwrap_or(false);

    let timezone = part.text("timezone", 64);
    if timezone.as_ref().is_some_and(|zone| jiff::tz::TimeZone::get(zone).is_err()) {
        part.wrong("timezone", "timezone must be an IANA time zone such as Europe/Paris");
    }

    let smooth = part.text("smooth", 20);
    if smooth.as_ref().is_some_and(|text| parse_time(text).is_none()) {
        part.wrong("smooth", "write a time from '1s' to '30d', such as '30m'");
    }

    let mut extra_fields = Map::new();
    let mut periods: Vec<PeriodSpec> = Vec::new();
    let list = part.parts("periods");
    if list.len() > MAX_PERIODS {
        part.wrong("periods", "at most 100 periods");
    }
    for mut entry in list.into_iter().take(MAX_PERIODS) {
        let (period, others) = period(&mut entry);
        if periods.iter().any(|other| other.name == period.name) {
            entry.wrong("name", "Period names must be unique");
        }

        if !others.is_empty() {
            extra_fields.insert(period.name.clone(), Value::Object(others));
        }
        periods.push(period);
        part.take(entry);
    }
    parent.take(part);

    own.scaling.get_or_insert_default().scheduled_scaling =
        Some(ScheduleSpec { enabled, timezone, smooth: smooth.map(TimeText), periods });

    if extra_fields.is_empty() {
        if let Some(Value::Object(map)) = &mut own.kept {
            map.remove(KEPT_PERIODS);
        }
    } else {
        kept(own).insert(KEPT_PERIODS.to_owned(), Value::Object(extra_fields));
    }
}

fn period(entry: &mut Fields<'_>) -> (PeriodSpec, Map<String, Value>) {
    let name = entry.text("name", 63).unwrap_or_default();
    if name.is_empty() {
        entry.wrong("name", "Period name must be a non-empty string");
    }

    if !entry.has("dayOfWeek") {
        entry.wrong("dayOfWeek", "dayOfWeek must be a non-empty array");
    }
    let days = entry.ints("dayOfWeek", 0..=6, "dayOfWeek values must be 0-6").unwrap_or_default();
    if entry.has("dayOfWeek") && (days.is_empty() || days.len() > 7) {
        entry.wrong("dayOfWeek", "dayOfWeek must be an array of 1 to 7 days");
    }

    for hour in ["startHour", "endHour"] {
        if !entry.has(hour) {
            entry.wrong(hour, &format!("{hour} must be 0-23"));
        }
    }
    if !entry.has("priority") {
        entry.wrong("priority", "priority must be a number");
    }

    let mut options = OptionsSpec::default();
    let mut others = Map::new();
    if let Some(mut part) = entry.part("scalingOptions") {
        options = partial(&mut part);
        others = part.others(&SCALING_OPTION_FIELDS);
        entry.take(part);
    }

    let period = PeriodSpec {
        name,
        day_of_week: days,
        start_hour: entry.int("startHour", 0..=23).unwrap_or_default(),
        start_minute: entry.int("startMinute", 0..=59),
        end_hour: entry.int("endHour", 0..=23).unwrap_or_default(),
        end_minute: entry.int("endMinute", 0..=59),
        priority: entry.int("priority", -1_000_000_000..=1_000_000_000).unwrap_or_default(),
        inhibit_scale_down: entry.switch("inhibitScaleDown").unwrap_or(false),
        scaling_options: options,
    };
    (period, others)
}

/// Reads scaling options, all of which are optional.
pub fn partial(part: &mut Fields<'_>) -> OptionsSpec {
    OptionsSpec {
        min_desired: part.int("minDesired", COUNT_RANGE),
        max_desired: part.int("maxDesired", COUNT_RANGE),
        desired_count: part.int("desiredCount", COUNT_RANGE),
        scale_up_quantity: part.int("scaleUpQuantity", COUNT_RANGE),
        scale_down_quantity: part.int("scaleDownQuantity", COUNT_RANGE),
        scale_up_threshold: part.number("scaleUpThreshold"),
        scale_down_threshold: part.number("scaleDownThreshold"),
        scale_period: part.int("scalePeriod", PERIOD_SECS_RANGE),
        scale_up_periods_count: part.int("scaleUpPeriodsCount", PERIODS_COUNT_RANGE),
        scale_down_periods_count: part.int("scaleDownPeriodsCount", PERIODS_COUNT_RANGE),
    }
}
