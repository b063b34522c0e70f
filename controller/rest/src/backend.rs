//! The interface between the routes and the system that runs the instances: Kubernetes pods or machines.

use std::net::IpAddr;

use controller_api::GroupSpec;
use controller_plan::{machines::Membership, report::Report};
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use serde_json::Value;

use super::{
    auth::{Caller, Guard},
    group::ScalingGroup,
    refusal::Refusal,
    sidecar::{
        SidecarState,
        report::{Details, StatsReport},
    },
    wire::Command,
};
use crate::{
    audit::Item,
    metrics::{RestMetrics, SidecarOutcome},
};

/// Result of a backend operation.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, Refusal>>;

/// Function that changes a group. It receives the group and the settings that the REST API owns, and returns the new
/// settings. It may be called again after a conflict.
pub type Edit<'a> = &'a (dyn Fn(&ScalingGroup, GroupSpec) -> Result<GroupSpec, Refusal> + Send + Sync);

/// The kind of instances that a backend runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    Pods,
    Machines,
}

/// Storage of groups and instances. Every method that takes a name fails with [`Refusal::NotFound`] if there is no such
/// group, unless it states otherwise.
pub trait Backend: Send + Sync {
    /// Returns the kind of instances, which selects the wording of the OpenAPI document.
    fn platform(&self) -> Platform;
    /// Returns the current wall-clock time.
    fn now(&self) -> Timestamp;
    /// Returns the metrics of the REST API.
    fn metrics(&self) -> &RestMetrics;
    /// Returns the authentication policy.
    fn guard(&self) -> &Guard;
    /// Reports that a request for a sidecar route has failed authentication.
    fn sidecar_refused(&self, _refusal: &Refusal, _address: Option<IpAddr>) {}
    /// Returns whether the process is shutting down.
    fn is_shutting_down(&self) -> bool;
    /// Fails until the backend has loaded its instances. Before that, every sidecar would wrongly appear unknown.
    fn in_sync(&self) -> Result<(), Refusal>;
    /// Returns whether the backend's dependencies work, for `/health?deep`.
    fn is_healthy(&self) -> BoxFuture<'_, bool>;

    /// Returns all groups, sorted by name.
    fn groups(&self) -> Pending<'_, Vec<ScalingGroup>>;
    /// Returns one group.
    fn group<'a>(&'a self, name: &'a str) -> Pending<'a, ScalingGroup>;
    /// Returns a group with its instances.
    fn instances<'a>(&'a self, name: &'a str) -> Pending<'a, (ScalingGroup, Vec<InstanceState>)>;
    /// Returns a group's audit log, oldest item first.
    fn audit<'a>(&'a self, name: &'a str) -> Pending<'a, Vec<Item>>;

    /// Validates and stores a change to a group.
    fn write<'a>(&'a self, name: &'a str, edit: Edit<'a>) -> Pending<'a, ()>;
    /// Replaces a group by `body`, which is in jitsi-autoscaler's format. Creates a missing group if possible.
    fn put<'a>(&'a self, name: &'a str, body: &'a Value) -> Pending<'a, ()>;
    /// Deletes a group that has no instances.
    fn delete<'a>(&'a self, name: &'a str) -> Pending<'a, ()>;
    /// Restores the configured settings of all groups, except for the desired count.
    fn reset(&self) -> Pending<'_, ()>;
    /// Requests a reconfiguration of a group's instances, and returns those instances.
    fn reconfigure<'a>(&'a self, name: &'a str) -> Pending<'a, Vec<InstanceState>>;
    /// Starts the gradual replacement of a group's instances.
    fn replace<'a>(&'a self, _name: &'a str) -> Pending<'a, ()> {
        Box::pin(async { Err(Refusal::Disabled("pods are replaced automatically when their spec changes".to_owned())) })
    }

    /// Handles a message from a sidecar. Fails only if the client may not report for the instance.
    fn sidecar<'a>(&'a self, message: &'a SidecarMessage, caller: &'a Caller) -> Pending<'a, SidecarReply>;
}

/// State of a pod or machine.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InstanceState {
    /// Name of the pod, or the cloud's ID of the machine.
    pub id: String,
    /// Name of the pod or machine.
    pub name: String,
    pub private_ip: Option<String>,
    /// State in the cloud or cluster, as the group report shows it.
    pub cloud_status: &'static str,
    pub created: Option<Timestamp>,
    /// Whether the instance is still starting.
    pub starting: bool,
    /// Latest statistics.
    pub report: Option<Report>,
    /// Latest state of the sidecar, or `None` if no sidecar reports.
    pub sidecar: Option<SidecarState>,
    /// Whether a drain is in progress. A drain can still be cancelled.
    pub draining: bool,
    pub shutdown_requested: bool,
    pub shutdown_requested_at: Option<Timestamp>,
    pub terminated: bool,
    pub terminated_at: Option<Timestamp>,
    /// Whether the instance is protected from scale-down.
    pub protected: bool,
    /// Time of the pending reconfiguration request.
    pub reconfigure: Option<String>,
    /// For a bridge on a machine: how many shards it has joined, and how many it is configured for.
    pub membership: Option<Membership>,
    /// Whether a machine was launched with an earlier configuration.
    pub is_outdated: bool,
}

/// Warning for an instance whose sidecar reports a failed reconfiguration. The sidecar sends the same report for a
/// missing script and for one that fails.
pub(super) const SCRIPT_FAILED: &str = "the last reconfiguration failed: the sidecar's RECONFIGURE_SCRIPT is missing \
    or exited with an error";
const NO_SIDECAR: &str = "no sidecar reports for this instance, so no reconfiguration script can run; \
    the request stays pending until a sidecar confirms it";

impl InstanceState {
    /// Returns a warning if a reconfiguration is pending but no sidecar could run it, or if the last reconfiguration
    /// failed.
    pub(super) fn reconfigure_warning(&self) -> Option<&'static str> {
        match &self.sidecar {
            None => self.reconfigure.is_some().then_some(NO_SIDECAR),
            Some(sidecar) => sidecar.reconfigure_error.then_some(SCRIPT_FAILED),
        }
    }
}

/// A request from a sidecar.
#[derive(Clone, Debug)]
pub enum SidecarMessage {
    /// A request for pending commands, without statistics.
    Poll(Details),
    /// Statistics and status flags.
    Report(Box<StatsReport>),
    /// The notification that the instance has shut down.
    Shutdown(Details),
}

impl SidecarMessage {
    /// Returns the identity that the sidecar claims.
    pub fn details(&self) -> &Details {
        match self {
            Self::Poll(details) | Self::Shutdown(details) => details,
            Self::Report(report) => &report.details,
        }
    }
}

/// Result of a [`SidecarMessage`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SidecarReply {
    /// Pending commands. They are valid even if the message could not be stored.
    pub command: Command,
    pub outcome: SidecarOutcome,
    /// Whether the message completes a pending reconfiguration, successfully or not.
    pub reconfigured: bool,
}

impl SidecarReply {
    /// Creates a reply without commands.
    pub fn without_commands(outcome: SidecarOutcome) -> Self {
        Self { command: Command { shutdown: false, reconfigure: String::new() }, outcome, reconfigured: false }
    }
}
