//! Obtains a connection, sends the request on it, and reads the response head.

use std::time::Duration;

use proxy_base::{socket_options, stream::OverTcp};
use proxy_routing::{metrics::RequestOutcome, routing::Routed};

use super::{Admitted, Client, Exchange, ExchangeFailure, outcome, server::Server};
use crate::{
    http1::refusal::Refusal,
    pool::Connection,
    rules::{
        request::{Outline, ServerRequest},
        response::{ResponseError, ResponseHead},
    },
    upstream::{self, Attempts, Dialled},
};

impl Exchange<'_> {
    /// Sends the client's request, or another `outline` of it, and returns the final response head.
    ///
    /// The server may close a pooled connection just as it is reused. The request is then repeated on a new connection,
    /// if it is idempotent (RFC 9110 §9.2.2). A BOSH server recognises a repeated request by its ID (XEP-0124 §14.3).
    pub(super) async fn request(
        &mut self,
        client: &mut impl Client,
        outline: Option<Outline<'_>>,
    ) -> Result<(Server, ResponseHead), ExchangeFailure> {
        let mut pooled = self.take_pooled().await?;

        loop {
            let is_reused = pooled.is_some();
            let connection = match pooled.take() {
                Some(connection) => connection,
                // Boxed, so that it does not enlarge the future of requests that use a pooled connection.
                None => Box::pin(self.connect(client, Attempts::default())).await?,
            };

            let mut server = self.start(connection, outline)?;
            match self.read_head(client, &mut server, outline).await {
                Err(ExchangeFailure::Response(_))
                    if is_reused && self.may_repeat() && server.with_socket(|socket| socket.received == 0) =>
                {
                    self.attempts = 0;
                }
                Err(failure) => return Err(Box::pin(self.explain_close(&mut server, failure)).await),
                Ok(head) => return Ok((server, head)),
            }
        }
    }

    fn may_repeat(&self) -> bool {
        let method = self.admitted.request.method;
        let is_idempotent = matches!(method, b"GET" | b"HEAD" | b"OPTIONS" | b"TRACE" | b"PUT" | b"DELETE");
        (is_idempotent || self.bosh_session.is_some()) && self.body.is_replayable()
    }

    /// Writes the request head and the buffered part of the body.
    pub(super) fn start(
        &mut self,
        connection: Connection,
        outline: Option<Outline<'_>>,
    ) -> Result<Server, ExchangeFailure> {
        let Admitted { settings, request, ref origin, uses_pingora, .. } = self.admitted;
        self.check_body_length()?;

        if !self.reservation.may_autotune {
            socket_options::fix_receive_buffer(connection.stream.tcp());
        }
        // A working shard may keep its window closed during an upload, which would count against the delivery timeout.
        if !self.body.is_received() {
            socket_options::limit_delivery_time(connection.stream.tcp(), None);
        }

        let head = ServerRequest {
            outline: outline.unwrap_or_else(|| self.outline()),
            request,
            origin,
            id: request.id(&self.generated_id),
            server: connection.address,
            forwards_expect: self.body.needs_continue(),
            configured: settings.request_headers(&self.routed),
        };
        let mut server = Server::start(connection, &head, uses_pingora)?;
        server.write_body(self.body.buffered(), self.body.is_received())?;

        if !(self.may_repeat() && self.body.is_received()) {
            self.body.take();
        }
        Ok(server)
    }

    /// Reads the final response head. Interim responses are discarded, except for an expected `100 Continue`.
    pub(super) async fn read_head(
        &mut self,
        client: &mut impl Client,
        server: &mut Server,
        outline: Option<Outline<'_>>,
    ) -> Result<ResponseHead, ExchangeFailure> {
        let Admitted { settings, request, .. } = self.admitted;
        let method = outline.map_or(request.method, |outline| outline.method);

        loop {
            let limit = client.read_limit();
            let head = self.wait(client, server, |server, cx| server.poll_head(cx, method, limit)).await?;
            match head.status {
                100 => Box::pin(self.body.send_continue(client, settings.front.write_timeout)).await,
                101 if !(request.is_websocket && head.names_websocket) => {
                    return Err(ResponseError::Switch.into());
                }
                102..200 => {}
                _ => return Ok(head),
            }
        }
    }

    /// Opens a connection. If the shard cannot be reached, the request may fail over to another.
    pub(super) async fn connect(
        &mut self,
        client: &mut impl Client,
        mut attempts: Attempts,
    ) -> Result<Connection, ExchangeFailure> {
        let Admitted { shared, settings, request, proxy_addresses, .. } = self.admitted;
        let failed = |routed: &Routed| outcome::count(shared, request, routed, RequestOutcome::ConnectFailed);
        let dial = upstream::dial(shared, &mut self.routed, &mut self.permit, &mut attempts, proxy_addresses, failed);

        let dialled = tokio::select! {
            biased;
            dialled = dial => dialled.map_err(ExchangeFailure::from),
            () = client.gone() => Err(ExchangeFailure::ClientGone),
        };
        self.attempts += attempts.count();

        let Dialled { stream, address, took } = dialled?;
        self.connect_time = Some(took);
        if !request.is_websocket {
            upstream::configure_for_requests(stream.tcp(), settings.delivery_timeout(&self.routed));
        }
        Ok(Connection::new(stream, address))
    }

    /// Takes an idle connection to the route's preferred server, or to any address of the shard. A connection that is
    /// private to this client is preferred, because an NTLM login takes several requests on the same connection.
    async fn take_pooled(&mut self) -> Result<Option<Connection>, Refusal> {
        let Admitted { shared, settings, ref origin, proxy_addresses, .. } = self.admitted;
        let routed = &self.routed;
        if proxy_addresses.is_some() {
            return Ok(None);
        }

        let server;
        let addresses = if let Some(service) = &routed.service {
            let address = Box::pin(service.next_address(&[], settings.upstream.connect_timeout)).await;
            server = [address.ok_or(Refusal::Unreachable)?];
            &server[..]
        } else {
            routed.shard().map_or(&[][..], |shard| &shard.addresses)
        };

        let (pool, connector) = (shared.pool_for(routed), shared.connector_for(routed));
        let take = |owner| pool.take(connector, (routed.shard, owner), addresses, settings.upstream.pool_idle);
        let own = (self.is_private || routed.service.is_some()).then(|| take(Some(origin.client))).flatten();
        self.is_private |= own.is_some();

        let connection = own.or_else(|| take(None));
        if connection.is_some() {
            (self.attempts, self.connect_time) = (self.attempts.max(1), Some(Duration::ZERO));
        }
        Ok(connection)
    }

    /// Returns a connection to the pool after a response with this head, or closes it.
    pub(super) fn release(&self, server: Server, head: &ResponseHead) {
        let Admitted { shared, settings, request, ref origin, proxy_addresses, .. } = self.admitted;
        let routed = &self.routed;

        if head.is_reusable
            && proxy_addresses.is_none()
            && !request.is_websocket
            && let Some(connection) = server.into_idle()
        {
            let key = (routed.shard, self.is_private.then_some(origin.client));
            shared.pool_for(routed).keep(shared.connector_for(routed), key, connection, settings.pool_size(routed));
        }
    }
}
