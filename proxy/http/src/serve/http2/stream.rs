//! Serves one request of an HTTP/2 connection.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crate::{
    access_log::Served,
    forward::{Direct, General},
    http1::{
        forwarded::Origin,
        head::{Head, Simple},
        refusal::Refusal,
    },
    http2::{ReadLimit, RequestBody, Responder},
    info::RequestInfo,
    limits::Reservation,
    routes::Arrival,
    serve::{ConnectionHandler, dispatch::NotForwarded, requester::Requester},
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
pub(super) enum Outcome {
    Responded,
    /// The client reset the stream before the response started.
    Cancelled,
}

/// A stream whose request head has been translated to HTTP/1.1 and validated.
pub(super) struct Stream<'a> {
    pub(super) handler: &'a ConnectionHandler,
    pub(super) settings: Arc<Settings>,
    pub(super) origin: Origin,
    pub(super) read_limit: ReadLimit,
    pub(super) client: StreamClient<'a>,
}

/// The client's addresses and both halves of its stream.
pub(super) struct StreamClient<'a> {
    pub(super) endpoints: &'a Endpoints,
    pub(super) body: RequestBody,
    pub(super) responder: Responder,
    pub(super) reservation: Reservation,
}

impl Stream<'_> {
    /// Serves the request. `bytes` is the translated head that `head` was parsed from.
    pub(super) async fn serve(mut self, head: Head, bytes: Vec<u8>) -> Outcome {
        let request = &RequestInfo::from_head(&head, &bytes);
        let handler = self.handler;
        let client = &mut self.client;
        let front = &self.settings.front;
        let &Endpoints { listener, peer, .. } = client.endpoints;
        let arrival = Arrival { listener, peer, origin: &self.origin };

        match handler.dispatch(client, &head, request, arrival, &self.settings).await {
            Ok(ctx) => {
                let shared = &*handler.shared;
                let shutting_down = &handler.shutting_down;
                let bytes = &bytes[..];

                if let Some(simple) = ctx.simple {
                    let served = Served::default();
                    let read_limit = self.read_limit;
                    let mut direct = Direct {
                        shared,
                        shutting_down,
                        request,
                        bytes,
                        simple,
                        ctx,
                        served,
                        is_logged: false,
                        read_limit,
                    };
                    direct.serve_http2(&mut client.responder, &mut client.body).await;
                } else {
                    let general = General { shared, proxy: &handler.proxy, shutting_down, front, request, bytes };
                    Box::pin(general.serve_http2(&mut client.responder, &mut client.body, ctx)).await;
                }
            }
            Err(NotForwarded::Reply(reply)) => {
                client.responder.send_local(&reply.response, request.method, self.settings.reply_headers(&reply));
            }
            Err(NotForwarded::Refused(refusal)) => {
                handler.record_refusal(peer, refusal);
                client.responder.send_local(
                    &refusal.response(front.error_page.as_ref(), request.wants_page()),
                    request.method,
                    &front.response_headers,
                );
            }
            Err(NotForwarded::ClientGone) => {}
        }

        if !client.responder.has_started() {
            return Outcome::Cancelled;
        }
        if !client.body.is_received() {
            client.body.discard().await;
        }
        Outcome::Responded
    }
}

impl Requester for StreamClient<'_> {
    const FORWARDS_EXPECT: bool = false;

    fn simple(&self, _head: &Head, method: &[u8]) -> Option<Simple> {
        self.body.is_received().then(|| Simple::of_http2(method))
    }

    fn reservation(&mut self) -> &mut Reservation {
        &mut self.reservation
    }

    async fn send_continue(&mut self, _limit: Duration) {
        if !self.body.is_received() {
            self.responder.send_continue();
        }
    }

    async fn buffer(&mut self) -> Result<&[u8], Option<Refusal>> {
        self.body.buffer().await
    }

    async fn gone(&mut self) {
        self.responder.closed().await;
    }

    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        self.endpoints.proxy_addresses
    }
}
