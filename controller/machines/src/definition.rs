//! The definition of a group of machines, and its conversion from jitsi-autoscaler's JSON format. No I/O.

mod file;

use controller_api::{GroupKind, GroupSpec, GroupStatus};
use controller_objects::checks::{
    problems::Problems,
    scaling::{self, GroupSettings},
};
use controller_plan::scaling::GroupModel;
use controller_rest::{
    edit,
    group::{Fallbacks, ScalingGroup},
    refusal::{Problem, Refusal},
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) use self::file::parse_file;

/// Maximum length of a group's name, in bytes.
pub(crate) const MAX_NAME_LEN: usize = 128;
/// Maximum number of groups.
pub(crate) const MAX_GROUPS: usize = 2000;

/// jitsi-autoscaler's group types, each with the kind of group whose scaling rules apply to it.
const TYPES: [(&str, GroupKind); 7] = [
    ("JVB", GroupKind::Jvb),
    ("jibri", GroupKind::Jibri),
    ("sip-jibri", GroupKind::SipJibri),
    ("jigasi", GroupKind::Jigasi),
    ("stress", GroupKind::Jigasi),
    ("whisper", GroupKind::Jigasi),
    ("availability", GroupKind::Jibri),
];

/// The Oracle Cloud regions in which jitsi-autoscaler interprets a schedule in local time by default.
const REGION_TIME_ZONES: [(&str, &str); 10] = [
    ("ap-mumbai-1", "Asia/Kolkata"),
    ("ap-sydney-1", "Australia/Sydney"),
    ("ap-tokyo-1", "Asia/Tokyo"),
    ("ca-toronto-1", "America/Toronto"),
    ("eu-frankfurt-1", "Europe/Berlin"),
    ("me-jeddah-1", "Asia/Riyadh"),
    ("sa-saopaulo-1", "America/Sao_Paulo"),
    ("uk-london-1", "Europe/London"),
    ("us-ashburn-1", "America/New_York"),
    ("us-phoenix-1", "America/Phoenix"),
];

/// Values for the fields that a group omits.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct GroupDefaults {
    /// Oracle Cloud compartment for groups whose compartmentId is empty.
    #[arg(long, value_name = "OCID", env = "DEFAULT_COMPARTMENT_ID")]
    pub(crate) default_compartment_id: Option<String>,
    /// Oracle Cloud instance configuration for groups whose instanceConfigurationId is empty.
    #[arg(long, value_name = "OCID", env = "DEFAULT_INSTANCE_CONFIGURATION_ID")]
    pub(crate) default_instance_configuration_id: Option<String>,
    /// Time zone for schedules that specify none, unless the group's region implies one. Defaults to UTC.
    #[arg(long, value_name = "ZONE", env = "SCHEDULED_SCALING_DEFAULT_TIMEZONE", value_parser = time_zone)]
    pub(crate) default_timezone: Option<String>,
}

fn time_zone(name: &str) -> Result<String, &'static str> {
    let name = if name.is_empty() { "UTC" } else { name };
    jiff::tz::TimeZone::get(name).map(|_| name.to_owned()).map_err(|_| "use an IANA time zone such as Europe/Paris")
}

/// The settings of a group, as stored in the state directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Definition {
    /// Name of the group. It can be any text without control characters.
    pub name: String,
    /// The group's `type` in its original spelling, because launch scripts and the DigitalOcean configuration file
    /// depend on that spelling.
    #[serde(rename = "type")]
    pub(crate) type_name: String,
    /// The `desiredCount` with which the group was created. It applies until the first scaling decision.
    pub(crate) initial_count: i32,
    /// All other settings. `spec.kept` holds the fields that do not affect the scaling decision.
    pub(crate) spec: GroupSpec,
}

impl Definition {
    /// Converts a new group from jitsi-autoscaler's format.
    pub(crate) fn parse(body: &Value, defaults: &GroupDefaults) -> Result<Self, Refusal> {
        let invalid = |field: &str, why: String| Refusal::invalid(Problem::body(field, why, body.get(field)));
        let text = |field: &str| body.get(field).and_then(Value::as_str).unwrap_or_default();

        let name = text("name");
        let is_invalid_name =
            name.is_empty() || name.len() > MAX_NAME_LEN || name.contains(char::is_control) || name.trim() != name;
        if is_invalid_name {
            return Err(invalid(
                "name",
                format!("must have 1 to {MAX_NAME_LEN} bytes, no control characters, and no spaces at either end"),
            ));
        }

        let Some((_, kind)) = TYPES.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(text("type"))) else {
            let known = TYPES.map(|(name, _)| name).join(", ");
            return Err(invalid("type", format!("Invalid type of instance; use one of {known}")));
        };

        let spec = GroupSpec { kind, ..GroupSpec::default() };
        // `replaced` records the body's `desiredCount` only if it differs from the current count. Starting from -1,
        // which is never valid, ensures that it differs.
        let blank = Self { name: name.to_owned(), type_name: text("type").to_owned(), initial_count: -1, spec };

        // While a scheduled period is active, jitsi-autoscaler exports that period's options as `scalingOptions`. Use
        // the base options instead, so that the period's options do not become permanent.
        let mut body = body.clone();
        if let Some(base) = body.get("scheduledScalingBaseOptions").filter(|base| base.is_object()).cloned() {
            body["scalingOptions"] = base;
        }

        let mut new = blank.replaced(&body, None, defaults, Timestamp::UNIX_EPOCH)?;
        new.initial_count = new.spec.desired.take().map_or(0, |desired| desired.count);
        Ok(new)
    }

    /// Returns this group with all settings replaced by those in `body`, which is in jitsi-autoscaler's format.
    pub(crate) fn replaced(
        &self,
        body: &Value,
        status: Option<GroupStatus>,
        defaults: &GroupDefaults,
        now: Timestamp,
    ) -> Result<Self, Refusal> {
        let mut body = body.clone();
        if let Some(fields) = body.as_object_mut() {
            // jitsi-autoscaler treats a missing flag as false, so a group without `enableLaunch` launches nothing.
            for flag in ["enableAutoScale", "enableLaunch", "enableReconfiguration"] {
                if fields.get(flag).is_none_or(Value::is_null) {
                    fields.insert(flag.to_owned(), json!(false));
                }
            }

            // Raise a duration of 0 to one second, which is the shortest that a group can store.
            for duration in ["gracePeriodTTLSec", "protectedTTLSec"] {
                if fields.get(duration) == Some(&json!(0)) {
                    fields.insert(duration.to_owned(), json!(1));
                }
            }
        }

        let spec = edit::whole(&self.scaling_group(status, defaults), &self.spec, &body, now)?;
        let type_name = body["type"].as_str().unwrap_or(&self.type_name).to_owned();
        Self { type_name, ..self.clone() }.with_spec(spec, defaults)
    }

    /// Returns this group with other settings, if they are valid.
    pub(crate) fn with_spec(&self, spec: GroupSpec, defaults: &GroupDefaults) -> Result<Self, Refusal> {
        edit::check_kept_size(&spec)?;
        let new = Self { spec, ..self.clone() };

        let mut problems = new.resolve(defaults).1.errors;
        if new.cloud().is_empty() {
            problems.push(Problem::body("cloud", "is required; use custom, digitalocean or oracle", None));
        }
        for field in ["region", "compartmentId", "instanceConfigurationId", "cloud"] {
            if new.text(field).contains(char::is_control) {
                problems.push(Problem::body(field, "must not contain control characters", None));
            }
        }

        if problems.is_empty() { Ok(new) } else { Err(Refusal::Invalid(problems)) }
    }

    /// Returns the kind of group, which determines the scaling rules.
    pub fn kind(&self) -> GroupKind {
        self.spec.kind
    }

    /// Returns the name of the group's cloud provider.
    pub(crate) fn cloud(&self) -> &str {
        self.text("cloud")
    }

    /// Returns the group's region.
    pub(crate) fn region(&self) -> &str {
        self.text("region")
    }

    /// Returns the group's Oracle Cloud compartment.
    pub(crate) fn compartment_id<'a>(&'a self, defaults: &'a GroupDefaults) -> &'a str {
        self.text_or("compartmentId", defaults.default_compartment_id.as_deref())
    }

    /// Returns the group's Oracle Cloud instance configuration.
    pub fn instance_configuration_id<'a>(&'a self, defaults: &'a GroupDefaults) -> &'a str {
        self.text_or("instanceConfigurationId", defaults.default_instance_configuration_id.as_deref())
    }

    /// Returns whether launches pause while too many machines have no sidecar (`enableUntrackedThrottle`).
    pub(crate) fn throttles_untracked(&self) -> bool {
        self.kept("enableUntrackedThrottle").and_then(Value::as_bool).unwrap_or(true)
    }

    /// Returns the validated settings with defaults applied, as the planner needs them.
    pub fn model(&self, defaults: &GroupDefaults) -> GroupModel {
        self.resolve(defaults).0
    }

    /// Logs a warning for each setting that jitsi-autoscaler accepts but that is probably a mistake.
    pub(crate) fn log_warnings(&self, defaults: &GroupDefaults) {
        for warning in self.resolve(defaults).1.warnings {
            tracing::warn!(group = self.name, field = warning.path, advice = warning.msg, "questionable group setting");
        }
    }

    /// Returns the group as the REST routes see it. `status` is `None` before the first scaling decision.
    pub(crate) fn scaling_group(&self, status: Option<GroupStatus>, defaults: &GroupDefaults) -> ScalingGroup {
        let initial = || GroupStatus { kind: self.kind(), desired: self.initial_count, ..GroupStatus::default() };
        ScalingGroup {
            name: self.name.clone(),
            type_name: self.type_name.clone(),
            model: self.model(defaults),
            spec: self.spec.clone(),
            schedule: self.spec.scaling.as_ref().and_then(|scaling| scaling.scheduled_scaling.clone()),
            status: Some(status.unwrap_or_else(initial)),
            fallbacks: Fallbacks {
                compartment_id: self.compartment_id(defaults).to_owned(),
                instance_configuration_id: self.instance_configuration_id(defaults).to_owned(),
                time_zone: self.time_zone(defaults).to_owned(),
                ..Fallbacks::default()
            },
        }
    }

    fn kept(&self, field: &str) -> Option<&Value> {
        self.spec.kept.as_ref()?.get(field)
    }

    fn text(&self, field: &str) -> &str {
        self.kept(field).and_then(Value::as_str).unwrap_or_default()
    }

    fn text_or<'a>(&'a self, field: &str, default: Option<&'a str>) -> &'a str {
        Some(self.text(field)).filter(|text| !text.is_empty()).or(default).unwrap_or_default()
    }

    /// Returns the time zone of a schedule that specifies none.
    fn time_zone<'a>(&self, defaults: &'a GroupDefaults) -> &'a str {
        let local = REGION_TIME_ZONES.into_iter().find(|(region, _)| *region == self.region());
        local.map(|(_, zone)| zone).or(defaults.default_timezone.as_deref()).unwrap_or("UTC")
    }

    /// Validates the settings and applies the defaults, by the same rules as for a group of pods.
    fn resolve(&self, defaults: &GroupDefaults) -> (GroupModel, Findings) {
        let settings =
            GroupSettings { path: "", kind: self.kind(), min: 0, max: 0, spares: None, autoscale: true, scaling: None };
        let mut problems = Problems::default();
        let mut model = scaling::group(&settings, Some(&self.spec), &mut problems);
        if let Some(schedule) = &mut model.schedule {
            schedule.timezone.get_or_insert_with(|| self.time_zone(defaults).to_owned());
        }

        let mut findings = Findings::default();
        for problem in problems.finish().err().map(|invalid| invalid.0).unwrap_or_default() {
            let field = problem.path.rsplit('.').next().unwrap_or_default();
            let section = if problem.path.contains("scheduledScaling") { "scheduledScaling" } else { "scalingOptions" };
            // An invalid `scaleDownThreshold` is only a warning, because the bridge groups in jitsi-autoscaler's own
            // sample files have their scale-up and scale-down thresholds reversed.
            let list = if field == "scaleDownThreshold" { &mut findings.warnings } else { &mut findings.errors };
            list.push(Problem::body(format!("{section}.{field}"), problem.advice, None));
        }

        (model, findings)
    }
}

#[derive(Default)]
struct Findings {
    errors: Vec<Problem>,
    warnings: Vec<Problem>,
}

#[cfg(test)]
mod tests;
