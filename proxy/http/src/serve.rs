//! The entry point for client connections: reads each request head, routes the request and dispatches it.
//!
//! Ordinary requests are forwarded one at a time: simple ones on the fast path, and others by lending the stream to
//! pingora. A WebSocket upgrade ends the connection's task and becomes a tunnel. A keep-alive connection may carry
//! ordinary requests before an upgrade.

mod admission;
mod client_hello;
mod dispatch;
mod handshake;
mod http2;
pub mod listen;
pub(crate) mod proxy_protocol;
mod replies;
mod requester;

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use pingora::proxy::HttpProxy;
use tokio::{
    net::TcpStream,
    sync::watch,
    time::{Instant, sleep_until},
};

pub(crate) use self::admission::AcceptedConnection;
use self::dispatch::NotForwarded;
use super::{forward::General, http2::ReadLimit};
use crate::{
    ProxyState,
    access_log::Served,
    forward::{Direct, PingoraHooks, RequestContext},
    http1::{client::ClientStream, forwarded::Origin, transport::Transport},
    info::RequestInfo,
    limits::BodyPace,
    routes::Arrival,
    settings::Settings,
    tls::Tls,
    tunnel::{self, Upgrade},
};

/// Grace period for an idle connection during shutdown. A request may already be in transit, and closing the connection
/// would fail it.
pub(crate) const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Per-connection handles: the proxy's state, the pingora service and the shutdown signals.
#[derive(Clone)]
pub struct ConnectionHandler {
    pub shared: Arc<ProxyState>,
    pub proxy: Arc<HttpProxy<PingoraHooks>>,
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
            && client.buffered_body().starts_with(&[0])
        {
            Box::pin(tunnel::opaque::open(&self.shared, client, turn, &settings)).await;
            return None;
        }

        let front = &settings.front;
        // The deadline of the first request starts when the connection is accepted, so that a new connection that sends
        // nothing is not kept for the whole `keepalive` time.
        let deadline = fixed_deadline.unwrap_or_else(|| Instant::now() + front.head_timeout);
        let (head, bytes) = match client.read_head(front.head_max_bytes, deadline).await {
            Ok(read) => read,
            Err(error) => {
                self.handle_head_error(client, error).await;
                return None;
            }
        };

        let request = RequestInfo::from_head(&head, &bytes);
        let origin = self.origin(&client, &settings);
        let is_last = front.keepalive_requests.is_some_and(|max| served + 1 >= max);
        client.set_body_pace(BodyPace::new(front.body_timeout, front.body_rate));
        let arrival = Arrival { listener, peer: client.peer(), origin: &origin };

        let mut ctx = match self.dispatch(&mut client, &head, &request, arrival, &settings).await {
            Ok(ctx) => ctx,
            Err(NotForwarded::Reply(reply)) => {
                // The proxy has replied without reading the request body, so the connection can be reused only if the
                // request has no body.
                let keep_alive = !is_last && head.simple.is_some_and(|simple| simple.body == 0 && !simple.close);
                return Box::pin(self.send_reply(client, &reply, request.method, keep_alive, &settings)).await;
            }
            Err(NotForwarded::Refused(refusal)) => {
                self.refuse(client, refusal, request.wants_page()).await;
                return None;
            }
            Err(NotForwarded::ClientGone) => return None,
        };

        if head.websocket {
            let RequestContext { origin, routed, permit, reservation, generated_id, proxy_addresses, started, .. } =
                ctx;
            let upgrade = Upgrade {
                head: &bytes,
                origin,
                routed,
                permit,
                reservation,
                request: &request,
                generated_id,
                proxy_addresses,
                started,
                attempts: 0,
            };
            tunnel::open(&self.shared, client, upgrade).await;
            return None;
        }

        ctx.close_connection = is_last;
        let shared = &*self.shared;
        let shutting_down = &self.shutting_down;
        if let Some(simple) = ctx.simple {
            ctx.close_connection |= simple.close;
            let mut direct = Direct {
                shared,
                shutting_down,
                request: &request,
                bytes: &bytes,
                simple,
                ctx,
                served: Served::default(),
                is_logged: false,
                read_limit: ReadLimit::default(),
            };
            return direct.serve(client).await;
        }

        let general = General { shared, proxy: &self.proxy, shutting_down, front, request: &request, bytes: &bytes };
        Box::pin(general.serve(client, ctx)).await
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
