//! The state of a group of machines that is stored on disk.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::scaling::ScalingState;

/// Number of consecutive failed starts after which machines are launched one at a time.
pub(super) const MAX_FAILED_STARTS: u32 = 3;

/// Persistent state of a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupState {
    #[serde(with = "StoredScalingState")]
    pub scaling: ScalingState,
    /// Whether the next decision raises the desired count to the number of existing machines. The count in a groups
    /// file or a backup says nothing about the current load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_existing: bool,
    /// The group's maximum, if more machines than that already existed when this process found them. Until the maximum
    /// is changed, a scale-down keeps the machines that are in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) outdated_max: Option<i32>,
    /// Machines by ID.
    pub machines: BTreeMap<String, Record>,
    /// Launches whose machine has no known ID yet, by machine name.
    pub launches: BTreeMap<String, PendingLaunch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_starts: Option<FailedStarts>,
    /// IDs of the machines whose records were most recently removed without proof that the machines are gone. If one of
    /// them reports again, it is not mistaken for the result of a pending launch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) recently_lost: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "ScalingState", rename_all = "camelCase")]
struct StoredScalingState {
    desired: Option<i32>,
    applied_override: Option<String>,
    grace_until: Option<Timestamp>,
    period: Option<String>,
    period_options: Option<String>,
    base: Option<i32>,
    ramp: Option<(i32, Timestamp)>,
}

/// The way in which a machine became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// This installation launched it.
    Launched,
    /// The machine was found in the provider's list. It may already have been in use at that time.
    Listed,
    /// Only its sidecar's reports show that it exists.
    Reported,
    /// A launch had an unknown result, and the provider has no list of machines, so the machine is assumed to exist.
    /// Its name serves as its ID.
    Assumed,
}

/// Reason why the provider's list cannot show that a machine is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Unlisted {
    /// No list has shown the machine since its launch.
    Never,
    /// The machine disappeared from the list, but its sidecar kept reporting.
    Dropped,
}

/// Record of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub name: String,
    pub origin: Origin,
    /// Time at which the machine's ID became known.
    pub created: Timestamp,
    /// Start of the launch, if the machine is the result of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) requested: Option<Timestamp>,
    /// The instance configuration with which the machine was launched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) configuration: Option<String>,
    /// Whether an operator has asked for the machine to be replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) replace: bool,
    /// Whether the machine's sidecar has ever reported.
    pub reported: bool,
    /// Set while the machine may exist even if the provider's list does not show it. The value gives the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unlisted: Option<Unlisted>,
    /// Approximate last time at which this silent machine may have been reporting under another sidecar ID. A sidecar can
    /// choose a new ID when it restarts, and a machine image can contain a fixed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) possibly_reported: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protected_until: Option<Timestamp>,
    /// Time of the pending reconfiguration request, as sent to the sidecar.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reconfigure: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown: Option<Shutdown>,
    /// Time at which the sidecar or an operator confirmed that the machine has shut down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<Timestamp>,
    /// Time at which the provider accepted the request to delete the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<Timestamp>,
}

impl Record {
    pub(super) fn new(name: &str, origin: Origin, created: Timestamp) -> Self {
        Self {
            name: name.to_owned(),
            origin,
            created,
            requested: None,
            configuration: None,
            replace: false,
            reported: false,
            unlisted: None,
            possibly_reported: None,
            protected_until: None,
            reconfigure: None,
            shutdown: None,
            confirmed: None,
            deleted: None,
        }
    }

    /// Returns whether the machine is new and has not reported yet, so that it is assumed to have no participants.
    pub fn is_starting(&self) -> bool {
        matches!(self.origin, Origin::Launched | Origin::Assumed) && !self.reported
    }

    /// Returns whether the machine's launch had begun at `time`.
    pub(super) fn may_have_started_by(&self, time: Timestamp) -> bool {
        self.requested.unwrap_or(self.created) <= time
    }

    /// Returns whether the machine is marked for replacement, or was launched with an instance configuration other than
    /// the current one, `image`.
    pub fn is_outdated(&self, image: &str) -> bool {
        self.replace || self.configuration.as_ref().is_some_and(|own| own != image)
    }

    /// Returns whether the machine is exempt from scale-down.
    pub fn is_protected(&self, now: Timestamp) -> bool {
        self.protected_until.is_some_and(|until| until > now)
    }

    /// Returns whether the machine missed the startup timeout and has still not reported.
    pub(super) fn failed_to_start(&self) -> bool {
        self.is_starting() && self.shutdown.is_some_and(|shutdown| shutdown.reason == Reason::NeverReported)
    }
}

/// The decision to shut a machine down. It cannot be cancelled once a sidecar may have received the shutdown command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Shutdown {
    pub reason: Reason,
    pub requested: Timestamp,
    /// Time at which the sidecar first reported the shutdown as begun or complete. The deadline for deleting the
    /// machine counts from this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<Timestamp>,
    /// Unused, but part of the stored format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    empty_since: Option<Timestamp>,
}

/// Reason for shutting a machine down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reason {
    ScaleDown,
    /// The sidecar did not report within the startup timeout.
    NeverReported,
    /// The sidecar stopped reporting.
    Silent,
    /// The machine is powered off.
    PoweredOff,
    /// The shutdown or deletion was started outside of this process.
    External,
    /// The recorder accepts no further recordings.
    Expired,
    /// The instance has been unhealthy, without statistics or missing from its shards for too long.
    Unhealthy,
}

impl Reason {
    pub const ALL: [Self; 7] = [
        Self::ScaleDown,
        Self::NeverReported,
        Self::Silent,
        Self::PoweredOff,
        Self::External,
        Self::Expired,
        Self::Unhealthy,
    ];

    /// Returns whether the reason is only a lack of reports, so that a report cancels the shutdown.
    pub(super) fn is_silence(self) -> bool {
        matches!(self, Self::NeverReported | Self::Silent | Self::PoweredOff)
    }

    /// Returns whether the reason indicates a broken image.
    pub(super) fn is_failed_start(self) -> bool {
        matches!(self, Self::NeverReported | Self::Unhealthy)
    }

    /// Returns the label value for metrics and logs.
    pub fn label(self) -> &'static str {
        match self {
            Self::ScaleDown => "scale_down",
            Self::NeverReported => "never_reported",
            Self::Silent => "silent",
            Self::PoweredOff => "powered_off",
            Self::External => "external",
            Self::Expired => "expired",
            Self::Unhealthy => "unhealthy",
        }
    }
}

/// A launch that is in progress, or whose result is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingLaunch {
    pub started: Timestamp,
    /// The instance configuration with which the machine was launched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) configuration: Option<String>,
    /// Whether an operator has asked for the machine to be replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) replace: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protected_until: Option<Timestamp>,
}

/// Consecutive launches that did not result in a working machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedStarts {
    pub count: u32,
    /// Time at which the latest failure was detected.
    pub last: Timestamp,
    /// Time at which the newest of the failed machines was launched. Earlier releases did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub launched: Option<Timestamp>,
    /// The instance configuration with which the failed machines were launched.
    pub image: String,
}

impl FailedStarts {
    /// Returns whether a working machine that was launched at this time ends the series of failures.
    pub(super) fn is_ended_by(&self, launched: Timestamp) -> bool {
        launched >= self.last || self.launched.is_some_and(|failed| launched > failed)
    }
}

impl GroupState {
    /// Creates the state of a new group.
    pub fn new(desired: i32, keep_existing: bool) -> Self {
        let scaling = ScalingState { desired: Some(desired), ..ScalingState::default() };
        Self { scaling, keep_existing, ..Self::default() }
    }

    /// Returns the number of machines that exist or may exist.
    pub fn size(&self) -> usize {
        self.machines.len() + self.launches.len()
    }

    /// Returns the ID of the machine that a sidecar belongs to. A sidecar that does not know the provider's ID is
    /// recognised by the machine's name, if that is unique. Returns `instance_id` if no machine matches.
    pub fn machine_id<'a>(&'a self, instance_id: &'a str, name: Option<&str>) -> &'a str {
        if self.machines.contains_key(instance_id) {
            return instance_id;
        }

        let mut named = self.machines.iter().filter(|(_, record)| {
            record.origin != Origin::Reported && (record.name == instance_id || Some(record.name.as_str()) == name)
        });
        match (named.next(), named.next()) {
            (Some((id, _)), None) => id,
            _ => instance_id,
        }
    }

    /// Records a launch. The state must be stored before the provider is called.
    pub fn begin_launch(&mut self, name: &str, image: &str, protected_until: Option<Timestamp>, now: Timestamp) {
        let launch =
            PendingLaunch { started: now, configuration: Some(image.to_owned()), replace: false, protected_until };
        self.launches.insert(name.to_owned(), launch);
    }

    /// Marks all machines and launches for replacement, and ends the backoff after failed starts.
    pub fn replace_all(&mut self) {
        self.machines.values_mut().for_each(|record| record.replace = true);
        self.launches.values_mut().for_each(|launch| launch.replace = true);
        self.failed_starts = None;
    }

    /// Records that a machine has shut down. Returns whether the machine is known.
    pub fn confirm_shutdown(&mut self, id: &str, now: Timestamp) -> bool {
        self.machines.get_mut(id).map(|record| record.confirmed.get_or_insert(now)).is_some()
    }

    /// Stores the time of a machine's shutdown confirmation as the time at which it acknowledged the shutdown command.
    /// This keeps the confirmation valid after a restart of this process: the reports that made it plausible are held
    /// only in memory, and a deleted machine cannot send them again.
    pub(super) fn accept_confirmation(&mut self, id: &str) {
        if let Some(Record { shutdown: Some(shutdown), confirmed, .. }) = self.machines.get_mut(id) {
            shutdown.acknowledged = shutdown.acknowledged.or(*confirmed);
        }
    }

    /// Ends the backoff after failed starts, and removes the records of launches whose result was never known. Also
    /// clears `unlisted` on all machines, so that absence from the provider's list again shows that a machine is gone.
    pub fn clear_failed_starts(&mut self) {
        self.failed_starts = None;
        self.machines.retain(|_, record| record.origin != Origin::Assumed || record.reported);
        self.machines.values_mut().for_each(|record| record.unlisted = None);
    }

    /// Moves future timestamps to `now`. If the clock was set back, timeouts then start again instead of waiting until
    /// the clock has caught up.
    pub(super) fn clamp_times(&mut self, grace: Duration, now: Timestamp) {
        // The end of a grace period is rounded up to a whole second.
        let latest_end = now.checked_add(grace + Duration::from_secs(1)).unwrap_or(Timestamp::MAX);
        self.scaling.grace_until = self.scaling.grace_until.map(|until| until.min(latest_end));

        let records = self.machines.values_mut().flat_map(
            |Record { created, shutdown, deleted, requested, confirmed, possibly_reported, .. }| {
                let shutdown =
                    shutdown.iter_mut().flat_map(|one| one.acknowledged.iter_mut().chain([&mut one.requested]));
                shutdown
                    .chain([deleted, requested, confirmed, possibly_reported].into_iter().flatten())
                    .chain([created])
            },
        );
        let launches = self.launches.values_mut().map(|launch| &mut launch.started);
        for time in records.chain(launches).chain(self.failed_starts.iter_mut().map(|failed| &mut failed.last)) {
            *time = now.min(*time);
        }
    }

    /// Marks a machine for shutdown.
    pub(super) fn retire(&mut self, id: &str, reason: Reason, image: &str, now: Timestamp) {
        let Some(record) = self.machines.get_mut(id) else { return };
        let new = Shutdown { reason, requested: now, acknowledged: None, empty_since: None };
        record.shutdown.get_or_insert(new).reason = reason;

        if reason.is_failed_start() && !record.replace {
            let launched = record.created;
            self.count_failed_start(launched, image, now);
        }
    }

    /// Counts a failed start. Once the count has reached `MAX_FAILED_STARTS`, only machines that were launched after
    /// the previous failure increase it, so that one large batch of failures does not cause the longest backoff.
    pub(super) fn count_failed_start(&mut self, launched: Timestamp, image: &str, now: Timestamp) {
        let first = || FailedStarts { count: 0, last: now, launched: None, image: image.to_owned() };
        let failed = self.failed_starts.get_or_insert_with(first);

        if failed.count < MAX_FAILED_STARTS || launched > failed.last {
            failed.count = failed.count.saturating_add(1);
        }
        failed.last = now;
        failed.launched = failed.launched.max(Some(launched));
    }
}
