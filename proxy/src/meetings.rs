//! The handles through which requests and XMPP sessions reach what is known about meetings.

use std::sync::Arc;

use crate::{meeting_check::MeetingCheck, routing::Routing, shard_module::Modules, shards::probe::FailureReports};

/// The handles that requests and XMPP sessions need. There is one instance per process.
pub(crate) struct Meetings {
    pub(crate) routing: Arc<Routing>,
    pub(crate) modules: Arc<Modules>,
    pub(crate) check: Arc<MeetingCheck>,
    /// Triggers an early health check of a shard whose participants have lost their media.
    pub(crate) failure_reports: FailureReports,
}
