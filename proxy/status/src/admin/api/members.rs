//! `/v1/members`: the replicas that share pins with this one.

use std::net::SocketAddr;

use axum::{Json, extract::State};
use proxy_routing::replicas::{ClusterHandle, LaneBytes, Link, Member};
use router_core::cluster::ReplicaState;
use serde::Serialize;

use crate::admin::AdminState;

/// API representation of a live replica.
#[derive(Serialize)]
pub(in crate::admin) struct MemberView {
    id: String,
    /// Address that other replicas connect to.
    address: SocketAddr,
    state: ReplicaState,
    /// Whether this is the replica that serves the request.
    own: bool,
    /// Start time in Unix milliseconds, according to the replica's own clock.
    started_ms: u64,
    /// The mesh connection; `null` if disconnected, and for the local replica.
    link: Option<LinkView>,
}

/// The mesh connection to a replica.
#[derive(Serialize)]
struct LinkView {
    /// Mesh protocol version in use.
    version: u16,
    waiting_bytes: LaneBytes,
    /// Age of the oldest urgent message in the send queue.
    lag_ms: u128,
}

impl LinkView {
    fn new(link: Link) -> Self {
        Self { version: link.version, waiting_bytes: link.waiting, lag_ms: link.lag.as_millis() }
    }
}

impl MemberView {
    fn new(member: &Member) -> Self {
        Self {
            id: member.node.id.to_string(),
            address: member.node.address,
            state: member.state,
            own: member.own,
            started_ms: member.node.started.0,
            link: member.link.map(LinkView::new),
        }
    }
}

#[derive(Serialize)]
pub(in crate::admin) struct MemberList {
    members: Vec<MemberView>,
    /// The members and discovered peers that this replica has no link to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreachable: Vec<SocketAddr>,
}

/// `GET /v1/members`: lists the replicas. The list is at most one second old, and is empty for a standalone replica.
pub(in crate::admin) async fn list(State(state): State<AdminState>) -> Json<MemberList> {
    let view = state.routing.cluster.as_ref().map(ClusterHandle::view).unwrap_or_default();
    Json(MemberList {
        members: view.members.iter().map(MemberView::new).collect(),
        unreachable: view.unreachable.keys().copied().collect(),
    })
}
