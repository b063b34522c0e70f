//! `/v1/members`: the replicas that share pins with this one.

use axum::{Json, extract::State};
use proxy_api::members::{LinkView, MemberList, MemberView};
use proxy_routing::replicas::{ClusterHandle, Link, Member};

use crate::admin::AdminState;

fn member_view(member: &Member) -> MemberView {
    let link_view =
        |link: Link| LinkView { version: link.version, waiting_bytes: link.waiting, lag_ms: link.lag.as_millis() };
    MemberView {
        id: member.node.id.to_string(),
        address: member.node.address.to_string(),
        state: member.state.as_str().into(),
        own: member.own,
        started_ms: member.node.started.0,
        link: member.link.map(link_view),
    }
}

/// `GET /v1/members`: lists the replicas. The list is at most one second old, and is empty for a standalone replica.
pub(in crate::admin) async fn list(State(state): State<AdminState>) -> Json<MemberList> {
    let view = state.routing.cluster.as_ref().map(ClusterHandle::view).unwrap_or_default();
    Json(MemberList {
        members: view.members.iter().map(member_view).collect(),
        unreachable: view.unreachable.keys().map(ToString::to_string).collect(),
    })
}
