//! The settings and limits that the planner receives for a group of machines.

use std::time::Duration;

use jiff::Timestamp;

use crate::scaling::GroupModel;

/// Timeouts that apply to all groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Time after the process starts during which nothing is changed, so that the sidecars of existing machines can
    /// report first.
    pub initial_wait: Duration,
    /// Time for which a launch counts as a machine although the provider's list does not show it.
    pub launch: Duration,
    /// Time in which the sidecar of a new machine must report.
    pub startup: Duration,
    /// Time without a report after which a machine is replaced.
    pub silence: Duration,
    /// Time for which a machine may keep its participants after the shutdown command.
    pub drain: Duration,
    /// Maximum age of the provider's list of machines. Launches and deletions wait while the list is older.
    pub list: Duration,
    /// If more than this time passes between two plans, the process is assumed to have been suspended, or its clock to
    /// have jumped.
    pub pause: Duration,
}

impl Timeouts {
    /// Returns the time within which every working sidecar reports.
    pub(super) fn report(&self) -> Duration {
        self.silence / 2
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            initial_wait: Duration::from_secs(120),
            launch: Duration::from_secs(300),
            startup: Duration::from_secs(900),
            silence: Duration::from_secs(300),
            drain: Duration::from_secs(4 * 3600),
            list: Duration::from_secs(600),
            pause: Duration::from_secs(95),
        }
    }
}

/// Capabilities of a group's provider.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Provider {
    pub list: bool,
    pub delete: bool,
    /// Whether a launch call can be repeated with the same idempotency token without creating a second machine.
    pub repeat_launch: bool,
    /// Whether a sidecar's report is enough to create a record for its machine. This is true for the provider that runs
    /// scripts, because jitsi-autoscaler does not tag the machines that a script launches.
    pub adopts: bool,
}

/// Input for planning one group.
#[derive(Clone, Copy, Debug)]
pub struct Input<'a> {
    pub model: &'a GroupModel,
    pub provider: Provider,
    pub timeouts: &'a Timeouts,
    /// ID of the instance configuration from which machines are launched. Changing it makes the existing machines
    /// outdated, and ends the backoff after failed starts.
    pub image: &'a str,
    /// Whether bridges may be configured with more shards than exist, so that joining only some of them is not a fault.
    pub allows_unused_shards: bool,
    /// Number of machines without a sidecar at which launches pause, or `None` if they never do.
    pub max_untracked: Option<usize>,
    /// Number of machines that may still be added to all groups together.
    pub free_machines: usize,
    /// Number of calls that the provider's rate limit allows now.
    pub free_requests: usize,
    /// Latest time at which a sidecar's message was refused or named the wrong group. That sidecar may run on any
    /// machine, including one that appears to be silent.
    pub unattributed_message: Option<Timestamp>,
    pub dry_run: bool,
    pub now: Timestamp,
}
