//! The calls with which the request path lets another part follow meetings, without knowing XMPP or the shard module.

use std::{
    io,
    sync::Arc,
    task::Context,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use proxy_routing::{
    prediction::{Prediction, Scenario},
    routing::Routed,
    shards::connect::ShardStream,
    tunnel_registry::HealthChange,
};
use router_core::{
    preference::Releases,
    room::{RoomKey, RoomName},
    shard::{ShardId, ShardName},
};

use super::{
    http1::{Transport, response::LocalResponse},
    info::RequestInfo,
    limits::Reservation,
};

/// What the request path asks about meetings. One instance serves all connections.
pub trait MeetingHooks: Send + Sync {
    /// Returns whether a request's `Host` is that of the Jitsi site.
    fn is_domain(&self, host: &[u8]) -> bool;

    /// Returns the domains of the shards' conference components, as far as they are known.
    fn muc_domains(&self) -> Vec<String>;

    /// Returns the only shards that may serve a script with this `?v=` number, or none if any may.
    fn shards_of_release<'a>(&'a self, number: &'a [u8]) -> BoxFuture<'a, Vec<ShardName>>;

    /// Returns whether a new telephone call must be refused, because the room may have lost its protection.
    fn refuses_call(&self, room: RoomKey, shard: &ShardName) -> bool;

    /// Returns whether the request resumes a session that was in a room a moment ago.
    fn is_known_resumption(&self, request: &RequestInfo<'_>) -> bool;

    /// Handles a page's report that it no longer receives media.
    fn report_media_loss<'a>(
        &'a self,
        request: &'a RequestInfo<'a>,
        room: &'a RoomName,
        releases: &'a Releases,
    ) -> BoxFuture<'a, LocalResponse>;

    /// Starts to follow a tunnel that carries XMPP, whose request arrived at `started`. Returns `None` if the request
    /// has no room.
    fn follow_tunnel(
        self: Arc<Self>,
        routed: &Routed,
        request: &RequestInfo<'_>,
        started: Instant,
    ) -> Option<Box<dyn XmppHooks>>;
}

/// What a tunnel tells and asks about its XMPP session. `pin` is the tunnel's room and shard.
pub trait XmppHooks: Send {
    /// Inspects the bytes that the client sends.
    fn scan_client(&mut self, bytes: &[u8]);

    /// Inspects the bytes that the shard sends.
    fn scan_shard(&mut self, bytes: &[u8]);

    /// Returns whether the client may be resuming a session that a move or a restart has ended.
    fn resumes_after_failure(&self, pin: (RoomKey, ShardId), request: &RequestInfo<'_>) -> bool;

    /// Relays the login until the shard accepts or refuses the resumption. Before and after the call, `to_client` holds
    /// the bytes that are still to be sent, and starts at a message boundary. `time_limit` applies to each write.
    fn relay_login<'a>(
        &'a mut self,
        client: &'a mut Transport,
        shard: &'a mut ShardStream,
        to_client: &'a mut Vec<u8>,
        time_limit: Duration,
        pin: (RoomKey, ShardId),
    ) -> BoxFuture<'a, io::Result<()>>;

    /// Returns whether the shard has refused to resume the session.
    fn was_refused(&self) -> bool;

    /// Returns whether the client has sent a Close frame.
    fn is_closing(&self) -> bool;

    /// Returns the frame with which to test a shard whose health has changed, if any.
    fn probe(&mut self, change: HealthChange) -> &'static [u8];

    /// Returns whether the shard has stayed silent after [`Self::probe`].
    fn is_shard_frozen(&mut self, cx: &mut Context<'_>) -> bool;

    /// Records that the shard has disconnected before the client.
    fn shard_disconnected(&mut self);

    /// Returns the number of bytes that incomplete messages occupy.
    fn held(&self) -> u32;

    /// Reserves memory for those bytes. If the memory budget is exhausted, the session is no longer observed.
    fn account(&mut self, reservation: &mut Reservation);

    /// Passes what is known about the session on to the tunnel through which the client will resume it. `has_left`
    /// tells whether the client was the first to close.
    fn suspend(&mut self, shard: ShardId, has_left: bool);

    /// Ends a session whose room has moved, and decides what its client is asked to do.
    fn end(&mut self, pin: (RoomKey, ShardId)) -> LostSession;

    /// Adds the client to a prediction, if it takes part in a meeting. `age` is that of its tunnel.
    fn predict(&self, pin: (RoomKey, ShardId), age: Duration, scenario: &Scenario, prediction: &mut Prediction);
}

/// An XMPP session that cannot be resumed.
pub struct LostSession {
    /// The frames that ask the client to rejoin or to leave, if any.
    pub rejoin_frames: Vec<u8>,
    /// Whether those frames ask the client to leave.
    pub is_leaving: bool,
    /// Whether the client's data so far ends with a complete message.
    pub client_at_boundary: bool,
}
