//! The handles through which requests and XMPP sessions reach what is known about meetings.

use std::sync::Arc;

use proxy_routing::{routing::Routing, shards::probe::FailureReports};

use crate::{meeting_check::MeetingCheck, shard_module::Modules};

/// The handles that requests and XMPP sessions need. There is one instance per process.
pub struct Meetings {
    pub routing: Arc<Routing>,
    pub modules: Arc<Modules>,
    pub check: Arc<MeetingCheck>,
    /// Triggers an early health check of a shard whose participants have lost their media.
    pub failure_reports: FailureReports,
}
