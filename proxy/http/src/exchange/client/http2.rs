//! An HTTP/2 stream as the client of an exchange.

use std::{
    net::SocketAddr,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use tokio::{net::TcpStream, time::timeout};

use super::Client;
use crate::{
    http1::refusal::Refusal,
    http2::{ReadLimit, Responder},
    limits::Reservation,
    rules::response::{ClientResponse, Delimiter},
};

/// Maximum time for which the proxy keeps reading and discarding a request body after it has sent the response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// Both halves of a stream.
pub(crate) struct StreamClient<'a> {
    pub(crate) body: RecvStream,
    pub(crate) responder: Responder,
    pub(crate) reservation: Reservation,
    pub(crate) read_limit: ReadLimit,
    pub(crate) proxy_addresses: &'a Option<(SocketAddr, SocketAddr)>,
}

impl StreamClient<'_> {
    /// Discards the rest of the body for a short time. Dropping an unfinished stream resets it, and some clients then
    /// discard its response, contrary to RFC 9113 §8.1.
    pub(crate) async fn discard_body(&mut self) {
        let discard = async {
            while let Some(Ok(data)) = self.body.data().await {
                let _ = self.body.flow_control().release_capacity(data.len());
                tokio::task::coop::consume_budget().await;
            }
        };
        let _ = timeout(DISCARD_TIMEOUT, discard).await;
    }
}

impl Client for StreamClient<'_> {
    const FORWARDS_EXPECT: bool = false;

    fn reservation(&mut self) -> &mut Reservation {
        &mut self.reservation
    }

    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        *self.proxy_addresses
    }

    fn read_limit(&self) -> usize {
        self.read_limit.get()
    }

    fn poll_body(&mut self, cx: &mut Context<'_>, content: &mut BytesMut) -> Poll<Result<bool, Option<Refusal>>> {
        let Some(data) = ready!(self.body.poll_data(cx)).transpose().map_err(|_| None)? else {
            return Poll::Ready(Ok(true));
        };

        self.body.flow_control().release_capacity(data.len()).map_err(|_| None)?;
        content.extend_from_slice(&data);
        Poll::Ready(Ok(self.body.is_end_stream()))
    }

    fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.responder.poll_closed(cx)
    }

    async fn send_continue(&mut self, _limit: Duration) {
        self.responder.send_continue();
    }

    async fn send_head(
        &mut self,
        response: &ClientResponse<'_>,
        part: Bytes,
        is_last: bool,
        limit: Duration,
    ) -> Result<(), Option<Refusal>> {
        self.responder.start(
            response.head.status,
            |fields| response.write_fields(fields),
            is_last && part.is_empty(),
        )?;
        if part.is_empty() { Ok(()) } else { self.responder.send(part, is_last, limit).await }
    }

    async fn send_body(
        &mut self,
        _delimiter: Delimiter,
        part: Bytes,
        is_last: bool,
        limit: Duration,
    ) -> Result<(), Option<Refusal>> {
        self.responder.send(part, is_last, limit).await
    }

    fn plain_socket(&self) -> Option<&TcpStream> {
        None
    }

    fn abort(&mut self, _is_stalled: bool) {
        self.responder.reset();
    }
}
