//! Converts request bodies into changes to a group's settings. No I/O.
//!
//! Each function returns all validation errors in the body.

mod schedule;
mod values;

use controller_api::{DesiredOverride, GroupSpec, ScalingSpec, TimeText};
use jiff::Timestamp;
use serde_json::{Map, Value};

pub(crate) use self::schedule::schedule_with_grace_period;
pub use self::schedule::{partial, schedule};
use self::values::{
    COUNT_RANGE, PERIOD_SECS_RANGE, PERIODS_COUNT_RANGE, SCALING_OPTION_FIELDS, deadline_text, kept,
    remove_empty_fields,
};
use super::{
    fields::Fields,
    group::{KEPT_PERIODS, ScalingGroup},
    refusal::{Problem, Refusal},
};

const DURATION_SECS_RANGE: std::ops::RangeInclusive<i64> = 1..=30 * 86_400;
/// The scaling options that `PUT …/desired` sets.
const COUNT_FIELDS: [&str; 3] = ["minDesired", "maxDesired", "desiredCount"];
/// Maximum size in bytes of a group's `kept` field, which stores the settings that Roompin accepts but does not use.
pub const KEPT_LIMIT: usize = 16 * 1024;
/// jitsi-autoscaler's error message, verbatim (including its typo).
const OUT_OF_BOUNDS_MESSAGE: &str = "Desired count must be between min and max; min cannot be grater than max";

/// Formats seconds as a CRD duration.
fn duration_text(seconds: i32) -> TimeText {
    // The CRD allows at most six digits per number.
    TimeText(if seconds <= 999_999 { format!("{seconds}s") } else { format!("{}m{}s", seconds / 60, seconds % 60) })
}

/// Overrides the desired count. The timestamp must differ from that of the previous override, or the new override would
/// be ignored.
fn override_desired(own: &mut GroupSpec, group: &ScalingGroup, count: i32, now: Timestamp) {
    let before = group.model.count_override.as_ref().map(|(_, requested_at)| requested_at.as_str());
    let mut requested_at = format!("{now:.3}");
    if before == Some(requested_at.as_str()) {
        requested_at = format!("{:.3}", now + jiff::SignedDuration::from_millis(1));
    }
    own.desired = Some(DesiredOverride { count, said_at: requested_at });
}

fn scaling(own: &mut GroupSpec) -> &mut ScalingSpec {
    own.scaling.get_or_insert_default()
}

fn keep(own: &mut GroupSpec, field: &str, value: Option<Value>) {
    if let Some(value) = value {
        kept(own).insert(field.to_owned(), value);
    }
}

/// Reads the scaling options that `PUT …/scaling-options` and `PUT /groups/:name` have in common.
fn read_scaling_options(own: &mut GroupSpec, body: &mut Fields<'_>) {
    let scaling = scaling(own);
    macro_rules! take {
        ($field:ident, $read:expr) => {
            if let Some(value) = $read {
                scaling.$field = Some(value);
            }
        };
    }

    take!(scale_up_quantity, body.int("scaleUpQuantity", COUNT_RANGE));
    take!(scale_down_quantity, body.int("scaleDownQuantity", COUNT_RANGE));
    take!(scale_up_threshold, body.number("scaleUpThreshold"));
    take!(scale_down_threshold, body.number("scaleDownThreshold"));
    take!(scale_period, body.int("scalePeriod", PERIOD_SECS_RANGE).map(duration_text));
    take!(scale_up_periods_count, body.int("scaleUpPeriodsCount", PERIODS_COUNT_RANGE));
    take!(scale_down_periods_count, body.int("scaleDownPeriodsCount", PERIODS_COUNT_RANGE));
}

/// Applies the body of `PUT …/desired`.
pub fn desired(group: &ScalingGroup, mut own: GroupSpec, body: &Value, now: Timestamp) -> Result<GroupSpec, Refusal> {
    let mut fields = Fields::of(body)?;
    let min = fields.int("minDesired", COUNT_RANGE);
    let max = fields.int("maxDesired", COUNT_RANGE);
    let count = fields.int("desiredCount", COUNT_RANGE);
    fields.warn_of_others(&COUNT_FIELDS);
    fields.finish()?;

    let options = group.to_wire().scaling_options;
    let base = &group.model.options;
    check_bounds(min.unwrap_or(base.min), max.unwrap_or(base.max), count.unwrap_or(options.desired_count), body)?;

    own.min_desired = min.or(own.min_desired);
    own.max_desired = max.or(own.max_desired);
    if let Some(count) = count {
        override_desired(&mut own, group, count, now);
    }
    Ok(own)
}

fn check_bounds(min: i32, max: i32, count: i32, body: &Value) -> Result<(), Refusal> {
    if min <= count && count <= max {
        Ok(())
    } else {
        Err(Refusal::invalid(Problem::body("", OUT_OF_BOUNDS_MESSAGE, Some(body))))
    }
}

/// Applies the body of `PUT …/scaling-options`.
pub fn options(mut own: GroupSpec, body: &Value) -> Result<GroupSpec, Refusal> {
    let mut fields = Fields::of(body)?;
    read_scaling_options(&mut own, &mut fields);
    if let Some(grace) = fields.int("gracePeriodTTLSec", DURATION_SECS_RANGE) {
        scaling(&mut own).grace_period = Some(duration_text(grace));
    }
    let guard = fields.int("cloudGuardGraceCount", 0..=1_000_000);

    let known = SCALING_OPTION_FIELDS.into_iter().filter(|field| !COUNT_FIELDS.contains(field));
    fields.warn_of_others(&known.chain(["gracePeriodTTLSec"]).collect::<Vec<_>>());
    fields.finish()?;

    if let Some(guard) = guard {
        keep_scaling_option(&mut own, "cloudGuardGraceCount", guard.into());
    }
    remove_empty_fields(&mut own);
    Ok(own)
}

/// Stores a scaling option that Roompin does not use in `kept.scalingOptions`, so that `GET` can return it.
fn keep_scaling_option(own: &mut GroupSpec, field: &str, value: Value) {
    let options = kept(own).entry("scalingOptions").or_insert_with(|| Value::Object(Map::new()));
    if let Some(map) = options.as_object_mut() {
        map.insert(field.to_owned(), value);
    }
}

/// Applies the body of `PUT …/scaling-activities`.
pub fn activities(group: &ScalingGroup, mut own: GroupSpec, body: &Value) -> Result<GroupSpec, Refusal> {
    let mut fields = Fields::of(body)?;
    read_flags(&mut own, &mut fields, group.is_scheduled());
    fields.warn_of_others(&[
        "enableAutoScale",
        "enableLaunch",
        "enableReconfiguration",
        "enableScheduler",
        "enableUntrackedThrottle",
    ]);
    fields.finish()?;

    remove_empty_fields(&mut own);
    Ok(own)
}

fn read_flags(own: &mut GroupSpec, fields: &mut Fields<'_>, scheduled: bool) {
    let scaling = scaling(own);
    for (field, to) in [
        ("enableAutoScale", &mut scaling.enable_auto_scale),
        ("enableLaunch", &mut scaling.enable_launch),
        ("enableReconfiguration", &mut scaling.enable_reconfiguration),
    ] {
        if let Some(on) = fields.switch(field) {
            *to = Some(on);
        }
    }

    if let Some(on) = fields.switch("enableScheduler") {
        // In jitsi-autoscaler, this flag makes `PUT /groups/options/full-scaling` skip a group that has its own
        // schedule. In Roompin, applying the flag would also disable that schedule, so for such a group the flag is
        // only stored.
        if scheduled {
            keep(own, "enableScheduler", Some(on.into()));
        } else {
            self::scaling(own).enable_scheduler = Some(on);
        }
    }

    for field in ["enableUntrackedThrottle", "enableCloudGuard"] {
        if let Some(on) = fields.switch(field) {
            keep(own, field, Some(on.into()));
        }
    }
}

/// Applies the body of `PUT …/instance-configuration`.
pub fn configuration(mut own: GroupSpec, body: &Value) -> Result<GroupSpec, Refusal> {
    let mut fields = Fields::of(body)?;
    let id = fields.text("instanceConfigurationId", 1024);
    if id.is_none() && !fields.has("instanceConfigurationId") {
        fields.wrong("instanceConfigurationId", "Invalid value");
    }
    fields.finish()?;

    keep(&mut own, "instanceConfigurationId", id.map(Value::from));
    Ok(own)
}

/// Applies the body of `POST …/actions/launch-protected`.
pub(crate) fn launch_protected(
    group: &ScalingGroup,
    mut own: GroupSpec,
    body: &Value,
    now: Timestamp,
) -> Result<GroupSpec, Refusal> {
    let mut fields = Fields::of(body)?;
    let count = fields.needed_int("count", COUNT_RANGE);
    let max = fields.int("maxDesired", COUNT_RANGE);
    let protected = fields.int("protectedTTLSec", DURATION_SECS_RANGE);
    let tags = fields.texts("tags", 64);
    let configuration = fields.text("instanceConfigurationId", 1024);

    let options = group.to_wire().scaling_options;
    let requested = options.desired_count.saturating_add(count);
    if requested > max.unwrap_or(options.max_desired) {
        fields.wrong(
            "count",
            &format!("Max desired value must be increased first if you want to launch {count} new instances."),
        );
    }
    fields.finish()?;

    if let Some(protected) = protected {
        scaling(&mut own).protected_time = Some(duration_text(protected));
    }

    // `protect_launches_until` only decides which new pods get protection, so it only has to last until the requested
    // pods are launched. Each pod that is created before that time gets its own protection deadline.
    let span = protected.map_or(group.model.protected, |seconds| {
        std::time::Duration::from_secs(u64::try_from(seconds).unwrap_or_default())
    });
    own.protect_launches_until = Some(deadline_text(now, span));

    own.max_desired = max.or(own.max_desired);
    own.tags.extend(tags.unwrap_or_default());
    keep(&mut own, "instanceConfigurationId", configuration.map(Value::from));
    override_desired(&mut own, group, requested, now);
    remove_empty_fields(&mut own);
    Ok(own)
}

/// Applies the body of `PUT /groups/:name`, which replaces the whole group. `before` holds the fields that the REST
/// API currently owns.
pub fn whole(group: &ScalingGroup, before: &GroupSpec, body: &Value, now: Timestamp) -> Result<GroupSpec, Refusal> {
    let mut own = GroupSpec { kind: group.model.kind, ..Default::default() };
    let mut fields = Fields::of(body)?;

    let kind = fields.text("type", 64).unwrap_or_default();
    // Ignore case: jitsi-autoscaler's sample groups.json uses `jvb`, although the autoscaler only recognises `JVB`.
    if !kind.eq_ignore_ascii_case(&group.type_name) {
        fields.wrong("type", &format!("Invalid type of instance: {kind}; this group is {}", group.type_name));
    }

    let scheduled_before = group.is_scheduled();
    let scheduled = match body.get("scheduledScaling") {
        None | Some(Value::Null) => {
            scheduled_before && before.scaling.as_ref().is_none_or(|s| s.scheduled_scaling.is_none())
        }
        Some(given) => given.get("enabled").and_then(Value::as_bool).unwrap_or(false),
    };
    read_flags(&mut own, &mut fields, scheduled);

    let grace_period = fields.int("gracePeriodTTLSec", DURATION_SECS_RANGE);
    let protected_time = fields.int("protectedTTLSec", DURATION_SECS_RANGE);
    scaling(&mut own).grace_period = grace_period.map(duration_text);
    scaling(&mut own).protected_time = protected_time.map(duration_text);
    own.tags = fields.texts("tags", 64).unwrap_or_default();

    for field in ["id", "region", "environment", "compartmentId", "instanceConfigurationId", "cloud", "seleniumGridUrl"]
    {
        let text = fields.text(field, 1024);
        keep(&mut own, field, text.map(Value::from));
    }

    if !fields.has("scalingOptions") {
        fields.wrong("scalingOptions", OUT_OF_BOUNDS_MESSAGE);
    }
    let mut count = None;
    let base_options = base_scaling_options(group, body);
    if let Some(mut part) = fields.part_as("scalingOptions", base_options.as_ref()) {
        let min = part.needed_int("minDesired", COUNT_RANGE);
        let max = part.needed_int("maxDesired", COUNT_RANGE);
        let requested = part.needed_int("desiredCount", COUNT_RANGE);

        // The desired count is checked against the minimum and maximum in the request, which include the overrides of
        // an active schedule period.
        let sent_or = |field: &str, otherwise: i32| {
            let given = body.get("scalingOptions").and_then(|options| options.get(field)).and_then(Value::as_i64);
            given.and_then(|given| i32::try_from(given).ok()).unwrap_or(otherwise)
        };
        if min > max || !(sent_or("minDesired", min)..=sent_or("maxDesired", max)).contains(&requested) {
            part.wrong("desiredCount", OUT_OF_BOUNDS_MESSAGE);
        }

        own.min_desired = Some(min);
        own.max_desired = Some(max);
        count = Some(requested);
        read_scaling_options(&mut own, &mut part);

        part.warn_of_others(&SCALING_OPTION_FIELDS);
        let others = part.others(&SCALING_OPTION_FIELDS);
        for (field, value) in others {
            keep_scaling_option(&mut own, &field, value);
        }
        fields.take(part);
    }

    if let Some(part) = fields.part("scheduledScaling") {
        schedule::read(&mut own, part, &mut fields);
    }

    let known = [
        "id",
        "name",
        "type",
        "region",
        "environment",
        "compartmentId",
        "instanceConfigurationId",
        "cloud",
        "tags",
        "enableAutoScale",
        "enableLaunch",
        "enableScheduler",
        "enableUntrackedThrottle",
        "enableReconfiguration",
        "enableCloudGuard",
        "gracePeriodTTLSec",
        "protectedTTLSec",
        "scalingOptions",
        "scheduledScaling",
        "seleniumGridUrl",
        // Read-only fields.
        "scheduledScalingActivePeriod",
        "scheduledScalingBaseOptions",
        KEPT_PERIODS,
    ];
    fields.warn_of_others(&known);
    for (field, value) in fields.others(&known) {
        keep(&mut own, &field, Some(value));
    }
    fields.finish()?;

    if let Some(count) = count {
        // An unchanged count creates no new override, so writing a group back as it was read has no effect.
        if count == group.desired() {
            own.desired.clone_from(&before.desired);
        } else {
            override_desired(&mut own, group, count, now);
        }
    }

    own.protect_launches_until.clone_from(&before.protect_launches_until);
    own.grace_period_until.clone_from(&before.grace_period_until);
    remove_empty_fields(&mut own);
    Ok(own)
}

/// Returns the body's `scalingOptions`, with the overrides of an active schedule period replaced by the base values.
/// `GET` returns the effective values, and a client that writes a group back unchanged must not make the overrides
/// permanent.
fn base_scaling_options(group: &ScalingGroup, body: &Value) -> Option<Value> {
    let shown = group.to_wire();
    let base = serde_json::to_value(shown.scheduled_scaling_base_options?).ok()?;
    let effective = serde_json::to_value(shown.scaling_options).ok()?;

    let mut given = body.get("scalingOptions")?.clone();
    for (field, value) in given.as_object_mut()? {
        if field != "desiredCount"
            && Some(&*value) == effective.get(field)
            && let Some(base) = base.get(field)
        {
            *value = base.clone();
        }
    }

    Some(given)
}

/// Checks that the group's `kept` field, which stores the settings that Roompin does not use, does not exceed
/// [`KEPT_LIMIT`].
pub fn check_kept_size(group: &GroupSpec) -> Result<(), Refusal> {
    let size = group.kept.as_ref().map_or(0, |kept| kept.to_string().len());
    if size > KEPT_LIMIT {
        let why = format!("unsupported fields are limited to {KEPT_LIMIT} bytes in total, but have {size}");
        return Err(Refusal::invalid(Problem::body("", why, None)));
    }
    Ok(())
}
