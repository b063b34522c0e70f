//! Lends upstream connections to pingora, so that all forwarding paths connect and reuse connections in the same way.
//!
//! Pingora's own pool cannot reuse a connection from a custom connector. Before reuse, that pool checks the peer
//! address of the file descriptor, and the virtual socket that this connector returns has none.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use pingora::{
    connectors::l4,
    prelude::*,
    protocols::l4::{socket::SocketAddr as PingoraAddr, stream::Stream, virt::VirtualSocketStream},
};
use proxy_base::{socket_options, stream::OverTcp};
use proxy_routing::{routing::PinOutcome, shards::connect::ShardStream};
use tokio::io::BufWriter;

use super::socket::{LentSocket, NewSession, Upstream};
use crate::{ProxyState, forward::context::RequestContext, upstream};

/// Size of the buffer that joins pingora's small writes, such as a chunk and its framing, into one segment.
const WRITE_BUFFER_SIZE: usize = 1460;

/// The connection for one attempt to forward a request.
#[derive(Debug)]
pub(super) struct Lease {
    /// `None` for a connection from the pool.
    connect: Option<upstream::Connect>,
    pub(super) address: SocketAddr,
    /// Source and destination for the PROXY header.
    client: Option<(SocketAddr, SocketAddr)>,
    delivery_timeout: Option<Duration>,
    /// Whether the connection came from the pool.
    pub(super) reused: bool,
    upstream: Arc<Mutex<Upstream>>,
}

impl Lease {
    /// Creates a lease. If `pooled` is `None`, a new connection is opened when pingora requests it.
    pub(super) fn new(
        shared: &ProxyState,
        ctx: &mut RequestContext,
        address: SocketAddr,
        pooled: Option<ShardStream>,
    ) -> Arc<Self> {
        let new_session = match ctx.routed.pin {
            PinOutcome::OpensSession => {
                NewSession::Expected { routing: Arc::clone(&shared.routing), shard: ctx.routed.shard, seen: Vec::new() }
            }
            _ => NewSession::None,
        };
        let read_timeout = shared.settings.load().response_timeout(&ctx.routed);

        Arc::new(Self {
            connect: pooled.is_none().then(|| upstream::Connect::new(shared, &ctx.routed, &ctx.attempts)),
            address,
            client: ctx.proxy_addresses,
            delivery_timeout: shared.settings.load().delivery_timeout(&ctx.routed),
            reused: pooled.is_some(),
            upstream: Arc::new(Mutex::new(Upstream::new(
                pooled.map(buffered),
                ctx.reservation.take(),
                new_session,
                read_timeout,
            ))),
        })
    }

    /// Creates the peer through which pingora obtains this lease's connection.
    pub(super) fn peer(self: &Arc<Self>) -> HttpPeer {
        let mut peer = HttpPeer::new(self.address, false, String::new());
        peer.options.custom_l4 = Some(Arc::<Self>::clone(self));
        // Pingora may put the socket into its own pool afterwards. A random key keeps other requests from finding it
        // there.
        peer.group_key = rand::random();
        peer.options.idle_timeout = Some(Duration::ZERO);
        peer
    }

    /// Returns whether a failure may mean that the server has closed an idle connection just as it was reused.
    pub(super) fn may_be_stale(&self) -> bool {
        self.reused && !self.upstream.lock().has_responded
    }

    /// Sets whether the client has yet to send more of the request body. While that is so, a silent server does not
    /// time out.
    pub(super) fn set_awaits_client(&self, awaits_client: bool) {
        let mut upstream = self.upstream.lock();
        let starts_upload = awaits_client && !upstream.awaits_client;
        upstream.awaits_client = awaits_client;

        // A working shard may keep its window closed during an upload, which would count against the delivery timeout.
        if starts_upload && let Some(stream) = &upstream.stream {
            socket_options::limit_delivery_time(stream.get_ref().tcp(), None);
        }
    }

    /// Records the status of the final response.
    pub(super) fn set_status(&self, status: u16, is_body_sent: bool) {
        let mut upstream = self.upstream.lock();
        upstream.status = Some(status);

        if let Some(stream) = upstream.stream.as_ref()
            && status < 300
            && !is_body_sent
        {
            // The server has accepted the request before it has received the whole body. Close the connection normally,
            // because a reset would discard the end of the body.
            socket_options::reset_on_close(stream.get_ref().tcp(), false);
        }
    }

    /// Records that pingora has read the end of the response.
    pub(super) fn set_complete(&self) {
        self.upstream.lock().is_complete = true;
    }

    /// Returns the reservation to `ctx`, and the connection to the pool. Must be called when pingora has finished the
    /// attempt. By then, pingora has dropped the socket unless both messages were complete and allowed keep-alive.
    pub(super) fn release(&self, shared: &ProxyState, ctx: &mut RequestContext) {
        let mut upstream = self.upstream.lock();
        ctx.reservation = upstream.reservation.take();
        let stream = upstream.stream.take();

        let is_drained = |stream: &BufWriter<ShardStream>| stream.buffer().is_empty() && upstream.unread.is_empty();
        if let Some(stream) = stream.filter(is_drained) {
            ctx.keep_pooled(shared, stream.into_inner(), self.address);
        }
    }
}

fn buffered(stream: ShardStream) -> BufWriter<ShardStream> {
    BufWriter::with_capacity(WRITE_BUFFER_SIZE, stream)
}

#[async_trait]
impl l4::Connect for Lease {
    async fn connect(&self, _address: &PingoraAddr) -> Result<Stream> {
        if let Some(connect) = &self.connect {
            let stream = connect.to(self.address, self.client).await.map_err(|failure| match failure {
                upstream::Failure::Final(refusal) => Error::because(ConnectError, "connecting to the server", refusal),
                upstream::Failure::Retryable(error) => Error::because(ConnectError, "connecting to the server", error),
            })?;

            upstream::configure_for_requests(stream.tcp(), self.delivery_timeout);
            self.upstream.lock().stream = Some(buffered(stream));
        }

        let upstream = self.upstream.lock();
        if let Some(stream) = upstream.stream.as_ref()
            && !upstream.reservation.may_autotune
        {
            socket_options::fix_receive_buffer(stream.get_ref().tcp());
        }

        Ok(VirtualSocketStream::new(Box::new(LentSocket(Arc::clone(&self.upstream)))).into())
    }
}
