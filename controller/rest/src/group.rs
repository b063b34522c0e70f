//! A scaling group as the routes see it, and its conversion to jitsi-autoscaler's representation. No I/O.

use controller_api::{GroupSpec, GroupStatus, OptionsSpec, PeriodSpec, ScheduleSpec};
use controller_plan::scaling::{GroupModel, Options};
use serde_json::{Map, Value};

use super::wire::{Group, ScalingOptions, ScheduleAnswer};

/// Key in `kept` that stores the unsupported options of schedule periods, by period name.
pub(crate) const KEPT_PERIODS: &str = "scheduledScalingPeriods";

/// A group of pods or machines.
#[derive(Clone, Debug)]
pub struct ScalingGroup {
    /// Name of the group in the REST API.
    pub name: String,
    /// The group's `type` in the REST API.
    pub type_name: String,
    /// Desired state, with all defaults applied.
    pub model: GroupModel,
    /// Explicit settings, including those that the REST API does not own.
    pub spec: GroupSpec,
    /// Configured schedule, even if it is disabled.
    pub schedule: Option<ScheduleSpec>,
    /// Last observed status.
    pub status: Option<GroupStatus>,
    pub fallbacks: Fallbacks,
}

/// Values that the REST API reports for descriptive fields, such as the region, if the group does not set them.
#[derive(Clone, Debug, Default)]
pub struct Fallbacks {
    pub region: String,
    pub environment: String,
    pub compartment_id: String,
    pub instance_configuration_id: String,
    pub cloud: String,
    /// Time zone of the schedule.
    pub time_zone: String,
}

impl ScalingGroup {
    /// Returns the group as the REST API presents it.
    pub(crate) fn to_wire(&self) -> Group {
        let kept = self.kept();
        let model = &self.model;
        let fallbacks = &self.fallbacks;

        let text = |field: &str, fallback: &str| kept.get(field).and_then(Value::as_str).unwrap_or(fallback).to_owned();
        let switch = |field: &str| kept.get(field).and_then(Value::as_bool);

        let base = options(&model.options, self.desired());
        let active = self.active_period();

        let known = [
            "id",
            "region",
            "environment",
            "compartmentId",
            "instanceConfigurationId",
            "cloud",
            "enableUntrackedThrottle",
            "enableCloudGuard",
            "enableScheduler",
            "scalingOptions",
            KEPT_PERIODS,
        ];

        let mut effective =
            active.map_or_else(|| base.clone(), |period| with_overrides(&base, &period.scaling_options));
        if let Some(Value::Object(others)) = kept.get("scalingOptions") {
            effective.others = others.clone();
        }

        Group {
            id: text("id", &self.name),
            name: self.name.clone(),
            kind: self.type_name.clone(),
            region: text("region", &fallbacks.region),
            environment: text("environment", &fallbacks.environment),
            compartment_id: text("compartmentId", &fallbacks.compartment_id),
            instance_configuration_id: text("instanceConfigurationId", &fallbacks.instance_configuration_id),
            cloud: text("cloud", &fallbacks.cloud),
            tags: self.spec.tags.clone(),
            enable_auto_scale: self
                .spec
                .scaling
                .as_ref()
                .and_then(|own| own.enable_auto_scale)
                .unwrap_or(model.autoscale),
            enable_launch: model.launch,
            // In jitsi-autoscaler, `enableScheduler` and a group's own schedule are mutually exclusive.
            enable_scheduler: if self.is_scheduled() {
                switch("enableScheduler").unwrap_or(false)
            } else {
                model.scheduler
            },
            enable_untracked_throttle: switch("enableUntrackedThrottle").unwrap_or(true),
            enable_reconfiguration: model.reconfigure,
            enable_cloud_guard: switch("enableCloudGuard"),
            grace: seconds(model.grace),
            protected: seconds(model.protected),
            scaling_options: effective,
            scheduled_scaling: self.schedule_json(&kept),
            scheduled_scaling_active_period: active.map(|period| period.name.clone()),
            scheduled_scaling_base_options: active.map(|_| ScalingOptions {
                desired_count: self.status.as_ref().and_then(|status| status.base).unwrap_or(base.desired_count),
                ..base
            }),
            others: kept.into_iter().filter(|(key, _)| !known.contains(&key.as_str())).collect(),
        }
    }

    /// Returns the desired count, including an override that the controller has not applied yet.
    pub fn desired(&self) -> i32 {
        let status = self.status.as_ref();
        match &self.model.count_override {
            Some((count, requested_at)) if status.and_then(|status| status.heard.as_ref()) != Some(requested_at) => {
                *count
            }
            _ => status.map_or(self.model.options.min, |status| status.desired),
        }
    }

    /// Returns whether the group has an enabled schedule.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.enabled)
    }

    /// Builds the response of `GET …/scheduled-scaling`.
    pub fn schedule_response(&self) -> ScheduleAnswer {
        let kept = self.kept();
        let shown = self.to_wire();
        let time_zone =
            |schedule: &ScheduleSpec| schedule.timezone.as_ref().unwrap_or(&self.fallbacks.time_zone).clone();

        ScheduleAnswer {
            scheduled_scaling: shown.scheduled_scaling,
            active_period: self.active_period().map(|period| period_json(period, &kept)),
            scheduled_scaling_active_period: shown.scheduled_scaling_active_period,
            scheduled_scaling_base_options: shown.scheduled_scaling_base_options,
            resolved_timezone: self.schedule.as_ref().map(time_zone),
        }
    }

    fn kept(&self) -> Map<String, Value> {
        self.spec.kept.as_ref().and_then(Value::as_object).cloned().unwrap_or_default()
    }

    /// Returns the active period according to the group's status.
    fn active_period(&self) -> Option<&PeriodSpec> {
        let name = self.status.as_ref()?.period.as_ref()?;
        self.model.schedule.as_ref()?.periods.iter().find(|period| &period.name == name)
    }

    fn schedule_json(&self, kept: &Map<String, Value>) -> Option<Value> {
        let schedule = self.schedule.as_ref()?;
        let mut json = serde_json::to_value(schedule).unwrap_or_default();
        json["enabled"] = schedule.enabled.into();
        json["periods"] = schedule.periods.iter().map(|period| period_json(period, kept)).collect();
        Some(json)
    }
}

fn period_json(period: &PeriodSpec, kept: &Map<String, Value>) -> Value {
    let mut json = serde_json::to_value(period).unwrap_or_default();
    let extra_options = kept.get(KEPT_PERIODS).and_then(|all| all.get(&period.name)).and_then(Value::as_object);
    if let (Some(extra_options), Some(options)) = (extra_options, json["scalingOptions"].as_object_mut()) {
        options.extend(extra_options.clone());
    }
    json
}

fn seconds(time: std::time::Duration) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Returns the base scaling options, which apply outside all periods.
fn options(options: &Options, desired_count: i32) -> ScalingOptions {
    ScalingOptions {
        min_desired: options.min,
        max_desired: options.max,
        desired_count,
        scale_up_quantity: options.up_quantity,
        scale_down_quantity: options.down_quantity,
        scale_up_threshold: options.up_threshold,
        scale_down_threshold: options.down_threshold,
        scale_period: seconds(options.period),
        scale_up_periods_count: options.up_periods.into(),
        scale_down_periods_count: options.down_periods.into(),
        others: Map::new(),
    }
}

/// Returns `base` with a period's overrides applied.
fn with_overrides(base: &ScalingOptions, period: &OptionsSpec) -> ScalingOptions {
    ScalingOptions {
        min_desired: period.min_desired.unwrap_or(base.min_desired),
        max_desired: period.max_desired.unwrap_or(base.max_desired),
        desired_count: base.desired_count,
        scale_up_quantity: period.scale_up_quantity.unwrap_or(base.scale_up_quantity),
        scale_down_quantity: period.scale_down_quantity.unwrap_or(base.scale_down_quantity),
        scale_up_threshold: period.scale_up_threshold.unwrap_or(base.scale_up_threshold),
        scale_down_threshold: period.scale_down_threshold.unwrap_or(base.scale_down_threshold),
        scale_period: period.scale_period.map_or(base.scale_period, i64::from),
        scale_up_periods_count: period.scale_up_periods_count.map_or(base.scale_up_periods_count, i64::from),
        scale_down_periods_count: period.scale_down_periods_count.map_or(base.scale_down_periods_count, i64::from),
        others: Map::new(),
    }
}
