//! Wrappers that keep functions from earlier releases available. They take a JitsiShard's group or its pods, and
//! forward to the functions that work with any backend.
#![allow(missing_docs, reason = "each function only forwards to a documented one")]

use controller_rest::{
    audit::{Item, instance_records},
    report::group_report,
    wire::{GroupReport, InstanceAudit},
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use super::{find::Found, instance::Instance};

#[must_use]
pub fn report(found: &Found, pods: &[Pod], now: Timestamp) -> GroupReport {
    let instances: Vec<_> = pods.iter().map(|pod| Instance(pod).state(now)).collect();
    group_report(&found.scaling_group(), &instances)
}

#[must_use]
pub fn instance_audit(items: &[Item], pods: &[Pod]) -> Vec<InstanceAudit> {
    // Any time will do as the argument of `state`. It affects only the protection from scale-down, which the audit does
    // not show.
    let instances: Vec<_> = pods.iter().map(|pod| Instance(pod).state(Timestamp::MAX)).collect();
    instance_records(items, &instances)
}

pub mod view {
    use controller_api::{GroupSpec, ScheduleSpec};
    pub use controller_rest::group::KEPT_PERIODS;
    use controller_rest::wire::{Group, ScheduleAnswer};

    use crate::rest::find::Found;

    #[must_use]
    pub fn written(found: &Found) -> GroupSpec {
        found.scaling_group().spec
    }

    #[must_use]
    pub fn group(found: &Found) -> Group {
        found.scaling_group().to_wire()
    }

    #[must_use]
    pub fn desired(found: &Found) -> i32 {
        found.scaling_group().desired()
    }

    #[must_use]
    pub fn schedule(found: &Found) -> Option<ScheduleSpec> {
        found.scaling_group().schedule
    }

    #[must_use]
    pub fn schedule_view(found: &Found) -> ScheduleAnswer {
        found.scaling_group().schedule_response()
    }
}

pub mod change {
    use controller_api::GroupSpec;
    pub use controller_rest::edit::partial;
    use controller_rest::{edit, refusal::Refusal};
    use jiff::Timestamp;
    use serde_json::Value;

    use crate::rest::find::Found;

    pub fn desired(found: &Found, own: GroupSpec, body: &Value, now: Timestamp) -> Result<GroupSpec, Refusal> {
        edit::desired(&found.scaling_group(), own, body, now)
    }

    pub fn options(_: &Found, own: GroupSpec, body: &Value) -> Result<GroupSpec, Refusal> {
        edit::options(own, body)
    }

    pub fn activities(found: &Found, own: GroupSpec, body: &Value) -> Result<GroupSpec, Refusal> {
        edit::activities(&found.scaling_group(), own, body)
    }

    pub fn configuration(_: &Found, own: GroupSpec, body: &Value) -> Result<GroupSpec, Refusal> {
        edit::configuration(own, body)
    }

    pub fn launch_protected(found: &Found, own: GroupSpec, body: &Value, now: Timestamp) -> Result<GroupSpec, Refusal> {
        edit::launch_protected(&found.scaling_group(), own, body, now)
    }

    pub fn whole(found: &Found, before: &GroupSpec, body: &Value, now: Timestamp) -> Result<GroupSpec, Refusal> {
        edit::whole(&found.scaling_group(), before, body, now)
    }

    pub fn schedule(_: &Found, own: GroupSpec, body: Option<&Value>) -> Result<GroupSpec, Refusal> {
        edit::schedule(own, body)
    }
}
