//! The handles through which requests and XMPP sessions reach what is known about meetings.

use std::{sync::Arc, time::Instant};

use futures_util::future::BoxFuture;
use proxy_http::{
    http1::response::LocalResponse,
    info::RequestInfo,
    meetings::{MeetingHooks, XmppHooks},
};
use proxy_routing::{
    routing::{Routed, Routing},
    shards::probe::FailureReports,
};
use router_core::{
    preference::Releases,
    room::{RoomKey, RoomName},
    shard::ShardName,
};

use crate::{
    media_loss,
    meeting_check::MeetingCheck,
    shard_module::Modules,
    xmpp::{self, XmppSession},
};

/// The handles that requests and XMPP sessions need. There is one instance per process.
pub struct Meetings {
    pub routing: Arc<Routing>,
    pub modules: Arc<Modules>,
    pub check: Arc<MeetingCheck>,
    /// Triggers an early health check of a shard whose participants have lost their media.
    pub failure_reports: FailureReports,
}

impl MeetingHooks for Meetings {
    fn is_domain(&self, host: &[u8]) -> bool {
        self.check.is_domain(host)
    }

    fn muc_domains(&self) -> Vec<String> {
        self.check.rejoin().muc_domains.iter().cloned().collect()
    }

    fn shards_of_release<'a>(&'a self, number: &'a [u8]) -> BoxFuture<'a, Vec<ShardName>> {
        Box::pin(self.check.shards_of_release(number))
    }

    fn refuses_call(&self, room: RoomKey, shard: &ShardName) -> bool {
        self.modules.refuses_call(room, shard)
    }

    fn is_known_resumption(&self, request: &RequestInfo<'_>) -> bool {
        xmpp::is_known_resumption(self, request)
    }

    fn report_media_loss<'a>(
        &'a self,
        request: &'a RequestInfo<'a>,
        room: &'a RoomName,
        releases: &'a Releases,
    ) -> BoxFuture<'a, LocalResponse> {
        Box::pin(media_loss::respond(self, request, room, releases))
    }

    fn follow_tunnel(
        self: Arc<Self>,
        routed: &Routed,
        request: &RequestInfo<'_>,
        started: Instant,
    ) -> Option<Box<dyn XmppHooks>> {
        Some(Box::new(XmppSession::new(self, routed, request, started)?))
    }
}
