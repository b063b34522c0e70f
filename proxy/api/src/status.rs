//! `/v1/status`

use crate::{consequences::Forecast, shards::ShardState};

responses! {
    /// The findings, most severe first, and their summary. The comments of the fields of this type and of
    /// [`StatusView`] are the rows of a table in the reference.
    pub struct Diagnosis {
        /// The highest severity, or `null` without findings, and a summary.
        pub severity: Option<Severity>,
        pub summary: String,
        /// Each has `severity`, `pending`, [`kind`](findings.md), `subjects`, `cause`, `cure` and `link`. If only some
        /// replicas report a problem, `replicas` names them. `remote` is true if only other replicas report it.
        pub findings: Option<Vec<FindingView>>,
        /// Failed joins that are too few for a finding, in the same form.
        pub notes: Vec<FindingView>,
        /// Whether a meeting `survives` the loss of its shard, what is `missing` for that, a summary in `text`, and a
        /// [`prediction`](#predictions). `set_up` is false if the site has neither the shard module nor the page
        /// script.
        pub survival: Option<Survival>,
    }

    pub struct StatusView {
        #[serde(flatten)]
        pub diagnosis: Diagnosis,
        /// Whether this replica is ready, and the numbers of connected replicas and of
        /// [participants](../concepts.md#participants-and-meetings), which is `null` if unknown.
        pub ready: bool,
        pub replicas: usize,
        pub participants: Option<u64>,
        /// Each has `name`, `state`, `websocket`, `jicofo`, `bridges`, `recorders`, `login`, `media`, `module`,
        /// `participants` and `jitsi`, where `null` means not checked or unknown. `joining` lists the
        /// [steps](meeting-check.md#steps-of-joining), with `step`, `attempts`, `failures` and `state` (`ok`, `failing` or `untried`). `out_of_service` is true
        /// if the shard was drained, taken down or removed on purpose. `jitsi_supported` says whether its
        /// [release](jitsi-releases.md) can rejoin.
        pub shards: Vec<ShardStatus>,
    }

    /// A problem that a proxy has detected. Replicas also send this to each other.
    #[derive(Eq, PartialOrd, Ord)]
    pub struct FindingView {
        pub severity: Severity,
        pub kind: String,
        /// The shards, replicas or other things that the finding applies to.
        pub subjects: Vec<String>,
        pub cause: String,
        pub cure: String,
        /// The URL of the kind's explanation.
        pub link: String,
        /// Whether the severity will rise if the cause persists.
        pub pending: bool,
        /// The replicas that report the finding. It is empty if all of them do.
        pub replicas: Vec<String>,
        /// Whether only other replicas report the finding.
        pub remote: bool,
    }

    /// Whether a meeting would survive the loss of its shard. A process without shards reports `null` instead.
    pub struct Survival {
        pub set_up: Option<bool>,
        /// `null` if nothing is known to be missing, but the shards are not checked.
        pub survives: Option<bool>,
        pub missing: Vec<String>,
        /// The result as one line.
        pub text: String,
        pub prediction: Option<Forecast>,
    }

    pub struct ShardStatus {
        pub name: String,
        pub state: ShardState,
        pub out_of_service: Option<bool>,
        #[serde(flatten)]
        pub check: CheckView,
    }

    /// The results of the meeting check and the steps of joining. In all fields, `null` means "not checked".
    pub struct CheckView {
        pub websocket: Option<bool>,
        pub jicofo: Option<bool>,
        pub bridges: Option<u32>,
        pub recorders: Option<u32>,
        pub login: Option<String>,
        pub media: Option<StepState>,
        /// Whether the shard module is connected.
        pub module: Option<bool>,
        /// The build number of Jitsi's web application.
        pub jitsi: Option<String>,
        /// Whether the web application is recent enough for the silent rejoin.
        pub jitsi_supported: Option<bool>,
        pub participants: Option<u64>,
        pub joining: Vec<StepView>,
    }

    /// The recent attempts at one step of joining.
    pub struct StepView {
        pub step: String,
        pub state: Option<StepState>,
        pub attempts: u64,
        pub failures: u64,
    }
}

impl Diagnosis {
    #[must_use]
    pub fn findings(&self) -> &[FindingView] {
        self.findings.as_deref().unwrap_or_default()
    }
}

open_enum! {
    /// Severity of a finding. The most severe one sorts first.
    pub enum Severity {
        /// People cannot meet, or their meetings are split or less private than intended.
        Critical = "critical",
        /// Meetings work, but something needs attention.
        Warning = "warning",
        /// The condition is not checked, is deliberate, or may still resolve by itself.
        Info = "info",
    }
}

open_enum! {
    pub enum StepState {
        Ok = "ok",
        Failing = "failing",
        /// The step has not succeeded lately, and has failed too rarely for a finding.
        Untried = "untried",
    }
}
