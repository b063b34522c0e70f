//! Serves one request of an HTTP/2 connection.

use std::{net::SocketAddr, sync::Arc};

use http::request::Parts;

use crate::{
    exchange::StreamClient,
    forwarded::Origin,
    http1::refusal::Refusal,
    http2::{Responder, request},
    routes::Arrival,
    serve::{ConnectionHandler, dispatch::NotForwarded},
    settings::Settings,
};

/// The addresses of an HTTP/2 connection.
pub(super) struct Endpoints {
    /// The listener's address as written in the configuration.
    pub(super) listener: SocketAddr,
    pub(super) peer: SocketAddr,
    /// Source and destination for a PROXY header.
    pub(super) proxy_addresses: Option<(SocketAddr, SocketAddr)>,
}

/// The result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamOutcome {
    Responded,
    Malformed,
    /// The client reset the stream before the response started.
    Cancelled,
}

/// A stream that has been accepted.
pub(super) struct Stream<'a> {
    pub(super) handler: &'a ConnectionHandler,
    pub(super) endpoints: &'a Endpoints,
    pub(super) settings: Arc<Settings>,
    pub(super) origin: Origin,
    pub(super) parts: Parts,
    pub(super) has_body: bool,
    pub(super) client: StreamClient<'a>,
}

impl Stream<'_> {
    pub(super) async fn serve(&mut self) -> StreamOutcome {
        let (handler, &Endpoints { listener, peer, .. }) = (self.handler, self.endpoints);
        let (client, settings) = (&mut self.client, &*self.settings);

        let method = self.parts.method.clone();
        let refuse = |responder: &mut Responder, refusal: Refusal, wants_page| {
            handler.record_refusal(peer, refusal);
            responder.refuse(refusal, wants_page, method.as_str().as_bytes(), &settings.front);
        };

        let request = match request::parse(&mut self.parts, self.has_body) {
            Ok(request) => request,
            Err(error) => {
                refuse(&mut client.responder, error.into(), false);
                return StreamOutcome::Malformed;
            }
        };

        match handler.dispatch(client, &request, Arrival { listener, peer, origin: &self.origin }, settings).await {
            Ok(ref mut exchange) => {
                if let Err(Some(response)) = exchange.run(client).await {
                    client.responder.send_local(&response, request.method, exchange.response_headers());
                }
            }
            Err(NotForwarded::Reply(reply)) => {
                client.responder.send_local(&reply.response, request.method, settings.reply_headers(&reply));
            }
            Err(NotForwarded::Refused(refusal)) => refuse(&mut client.responder, refusal, request.wants_page()),
            Err(NotForwarded::ClientGone) => {}
        }

        if !client.responder.has_started() {
            return StreamOutcome::Cancelled;
        }
        if self.has_body && !client.body.is_end_stream() {
            Box::pin(client.discard_body()).await;
        }
        StreamOutcome::Responded
    }
}
