//! Forwards one routed request and its response, whichever protocol the client uses.
//!
//! An [`Exchange`] has a [`Client`] on one side. On the other, it has a connection that pingora or the fast path reads
//! and writes. Neither side has rules, timers or retries of its own: the heads come from [`crate::rules`], and the rest
//! is done here.

mod attempt;
mod client;
mod closed;
mod failure;
mod files;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
mod handshake;
mod outcome;
mod relay;
mod request_body;
mod server;
mod splice;
mod wait;

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use proxy_routing::routing::Routed;
use tokio::sync::watch;

use self::failure::ExchangeFailure;
pub(crate) use self::{
    client::{Client, StreamClient},
    handshake::Upgraded,
    request_body::RequestBody,
};
use crate::{
    ProxyState,
    access_log::Served,
    bosh, file_cache,
    forwarded::Origin,
    http1::response::LocalResponse,
    info::{GeneratedId, RequestInfo},
    limits::{Reservation, ShardPermit},
    rules::request::Outline,
    settings::Settings,
};

/// A request that has been routed and admitted.
pub(crate) struct Admitted<'a> {
    pub(crate) shared: &'a ProxyState,
    pub(crate) settings: &'a Settings,
    /// True once the process is shutting down or has handed over to a new process.
    pub(crate) shutting_down: &'a watch::Receiver<bool>,
    pub(crate) request: &'a RequestInfo<'a>,
    pub(crate) origin: Origin,
    pub(crate) peer: SocketAddr,
    /// Source and destination for the PROXY header, if one is sent. Such a connection is never shared with another
    /// request.
    pub(crate) proxy_addresses: Option<(SocketAddr, SocketAddr)>,
    pub(crate) uses_pingora: bool,
    /// Time at which the request head was fully received.
    pub(crate) started: Instant,
}

/// A request that is being forwarded.
pub(crate) struct Exchange<'a> {
    admitted: Admitted<'a>,
    body: RequestBody,
    routed: Routed,
    /// Connection permit for the shard, if shards have a connection limit.
    permit: Option<ShardPermit>,
    /// The request's share of the budgets: its upstream socket and its buffers.
    reservation: Reservation,
    /// Whether the client has logged in on the upstream connection (as with NTLM), so that no other client may reuse
    /// it.
    is_private: bool,
    /// Whether an HTTP/1 connection can carry another request.
    pub(crate) keeps_connection: bool,
    generated_id: GeneratedId,
    /// A hash of the BOSH session ID in the request's body.
    bosh_session: Option<u64>,
    /// Whether the response terminates that session.
    ends_session: bool,
    /// Number of connection attempts across all shards.
    attempts: u32,
    /// Duration of the last connection attempt; zero for a pooled connection.
    connect_time: Option<Duration>,
    /// Time from the start until the response head arrived.
    response_time: Option<Duration>,
    served: Served,
    /// Whether the client has received the whole response.
    is_delivered: bool,
    is_logged: bool,
}

impl<'a> Exchange<'a> {
    pub(crate) fn new(
        admitted: Admitted<'a>,
        body: RequestBody,
        routed: Routed,
        permit: Option<ShardPermit>,
        reservation: Reservation,
    ) -> Self {
        Self {
            is_private: admitted.request.authenticates_connection,
            bosh_session: routed.key().and_then(|_| bosh::session_hash(body.buffered())),
            ends_session: false,
            admitted,
            body,
            routed,
            permit,
            reservation,
            keeps_connection: true,
            generated_id: GeneratedId::random(),
            attempts: 0,
            connect_time: None,
            response_time: None,
            served: Served::default(),
            is_delivered: false,
            is_logged: false,
        }
    }

    /// Forwards a request other than a WebSocket handshake, and records its outcome.
    ///
    /// # Errors
    /// Fails if the client has not received a whole response, with the error response if it can still receive one.
    pub(crate) async fn run(&mut self, client: &mut impl Client) -> Result<(), Option<LocalResponse>> {
        let result = self.forward(client).await;
        self.finish(result)
    }

    async fn forward(&mut self, client: &mut impl Client) -> Result<(), ExchangeFailure> {
        let is_file = self.routed.service.is_none() && file_cache::is_application_file(self.admitted.request);
        // Boxed, so that it does not enlarge the future of other requests.
        if is_file && Box::pin(self.send_copy(client)).await? {
            return Ok(());
        }

        let (server, head) = self.request(client, None).await?;
        self.relay(client, server, &head).await
    }

    /// Returns the outline of the client's own request.
    fn outline(&self) -> Outline<'_> {
        let request = self.admitted.request;
        Outline { method: request.method, target: self.routed.target.as_deref().unwrap_or(request.target), only: None }
    }
}
