//! The entry point for client connections: reads each request head, routes the request and dispatches it.
//!
//! The requests of an HTTP/1 connection are forwarded one at a time. A WebSocket upgrade ends the connection's task and
//! becomes a tunnel.

mod admission;
mod client_hello;
mod dispatch;
mod handshake;
mod http2;
pub mod listen;
pub(crate) mod proxy_protocol;
mod replies;

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use tokio::{
    net::TcpStream,
    sync::watch,
    time::{Instant, sleep_until},
};

pub(crate) use self::admission::AcceptedConnection;
use self::dispatch::NotForwarded;
use crate::{
    ProxyState,
    forwarded::Origin,
    http1::{Transport, client::ClientStream, head},
    info::{Framing, Version},
    routes::Arrival,
    settings::Settings,
    tls::Tls,
    tunnel,
};

/// Grace period for an idle connection during shutdown. A request may already be in transit, and closing the connection
/// would fail it.
pub(crate) const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Per-connection handles: the proxy's state and the shutdown signals.
#[derive(Clone)]
pub struct ConnectionHandler {
    pub shared: Arc<ProxyState>,
    /// Becomes true when connections should close after their current request.
    pub shutting_down: watch::Receiver<bool>,
    /// TLS configuration of the listener, or `None` for plain TCP.
    pub tls: Option<Arc<Tls>>,
    /// Becomes true when idle connections should close too.
    pub close_idle: watch::Receiver<bool>,
    /// The connection's cached [`Origin`], with the settings that it was derived from.
    pub origin: Option<(Arc<Settings>, Origin)>,
}

impl ConnectionHandler {
    /// Serves a connection until it closes, becomes a tunnel or selects HTTP/2.
    pub(crate) async fn serve(mut self, mut tcp: TcpStream, connection: AcceptedConnection) {
        let _ = tcp.set_nodelay(true);
        let listener = connection.listener;
        let Some((peer, permit, deadline)) = self.admit(&mut tcp, connection).await else { return };

        let mut may_be_turn = false;
        let mut client = match self.tls.clone() {
            None => ClientStream::new(tcp, peer, permit),
            // The TLS future is boxed to keep the task of a plain connection small.
            Some(tls) => match Box::pin(self.accept_tls(&tls, tcp, peer, permit, deadline)).await {
                Some((stream, permit)) => {
                    let http2 = stream.is_http2();
                    may_be_turn = stream.alpn().is_none_or(|protocol| protocol.starts_with(b"stun."));
                    let client = ClientStream::new(Transport::Tls(stream), peer, permit);
                    if http2 {
                        return http2::spawn(self, client, listener, deadline);
                    }
                    client
                }
                None => return,
            },
        };

        // Both futures last for the whole connection, because registering them for each request is expensive.
        let mut idle_timer = pin!(sleep_until(deadline));
        let mut closing = pin!(self.closing());
        for served in 0..u32::MAX {
            let has_request = tokio::select! {
                biased;
                result = client.wait_for_request() => matches!(result, Ok(true)),
                () = &mut idle_timer => false,
                () = &mut closing => return Box::pin(client.close_idle()).await,
            };
            if !has_request {
                return;
            }

            match self.next_request(client, listener, deadline, served, may_be_turn && served == 0).await {
                Some(next) => client = next,
                None => return,
            }
            idle_timer.as_mut().reset(Instant::now() + self.shared.settings.load().front.keepalive);
        }
    }

    /// Serves a request whose first byte has arrived. `served` is the number of earlier requests. If `may_be_turn` is
    /// set, a TURN connection is relayed instead. Returns the connection if it can be reused.
    async fn next_request(
        &mut self,
        mut client: ClientStream,
        listener: SocketAddr,
        first_deadline: Instant,
        served: u32,
        may_be_turn: bool,
    ) -> Option<ClientStream> {
        let fixed_deadline = (served == 0).then_some(first_deadline);
        // Load the settings only now, so that a reload during the idle time applies to this request.
        let settings = self.shared.settings.load_full();

        // Every TURN connection starts with a STUN request, whose first byte is 0. No HTTP method starts with that
        // byte.
        if may_be_turn
            && let Some(turn) = &settings.relays.turn
            && client.unread().starts_with(&[0])
        {
            Box::pin(tunnel::opaque::open(&self.shared, client, turn, &settings)).await;
            return None;
        }

        let front = &settings.front;
        // The deadline of the first request starts when the connection is accepted, so that a new connection that sends
        // nothing is not kept for the whole `keepalive` time.
        let deadline = fixed_deadline.unwrap_or_else(|| Instant::now() + front.head_timeout);
        let bytes = match client.read_head(front.head_max_bytes, deadline).await {
            Ok(read) => read,
            Err(error) => {
                self.handle_head_error(client, error).await;
                return None;
            }
        };

        let request = match head::parse(&bytes) {
            Ok(request) => request,
            Err(error) => {
                Box::pin(self.refuse(client, error.into(), false)).await;
                return None;
            }
        };
        client.expect_body(request.framing);

        let origin = self.origin(&client, &settings);
        let is_last = front.keepalive_requests.is_some_and(|max| served + 1 >= max);
        let arrival = Arrival { listener, peer: client.peer(), origin: &origin };

        let mut exchange = match self.dispatch(&mut client, &request, arrival, &settings).await {
            Ok(exchange) => exchange,
            Err(NotForwarded::Reply(reply)) => {
                // The proxy may have replied without reading the request body.
                let is_plain = request.framing == Framing::Length(0) && request.version == Version::Http11;
                let keep_alive = !is_last && is_plain && request.keeps_connection();
                return Box::pin(self.send_reply(client, &reply, request.method, keep_alive, &settings)).await;
            }
            Err(NotForwarded::Refused(refusal)) => {
                Box::pin(self.refuse(client, refusal, request.wants_page())).await;
                return None;
            }
            Err(NotForwarded::ClientGone) => return None,
        };

        exchange.keeps_connection = !is_last;
        // The handshake is boxed, so that it does not enlarge the task of every connection.
        let result = match request.is_websocket {
            true => Box::pin(exchange.upgrade(&mut client)).await,
            false => exchange.run(&mut client).await.map(|()| None),
        };

        match result {
            Ok(Some(upgraded)) => Box::pin(tunnel::open(&self.shared, client, upgraded, &request)).await,
            Ok(None) if exchange.keeps_connection => return Some(client),
            Ok(None) => {
                drop(exchange);
                client.finish().await;
            }
            Err(Some(response)) => {
                let response = response.to_http1(request.method, true, exchange.response_headers());
                drop(exchange);
                client.respond_and_close(&response).await;
            }
            // Drop the connection, so that the client can detect a truncated response.
            Err(None) => {}
        }
        None
    }

    /// Returns the connection's origin. It is cached until the settings are reloaded.
    fn origin(&mut self, client: &ClientStream, settings: &Arc<Settings>) -> Origin {
        match &self.origin {
            Some((cached_settings, origin)) if Arc::ptr_eq(cached_settings, settings) => origin.clone(),
            _ => {
                let origin = Origin::new(client.peer(), settings.trusted()).over_tls(client.is_tls());
                self.origin = Some((Arc::clone(settings), origin.clone()));
                origin
            }
        }
    }
}
