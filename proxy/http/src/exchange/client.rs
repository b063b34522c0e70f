//! The client's side of an exchange.

mod http1;
mod http2;

use std::{
    future::poll_fn,
    net::SocketAddr,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use tokio::net::TcpStream;

pub(crate) use self::http2::StreamClient;
use crate::{
    http1::refusal::Refusal,
    limits::Reservation,
    rules::response::{ClientResponse, Delimiter},
};

/// The sender of a request: an HTTP/1 connection or an HTTP/2 stream.
///
/// A method that fails gives the reason to refuse the request, or `None` if the client is gone. `limit` is the time
/// that the client has to accept the data.
pub(crate) trait Client {
    /// Whether `Expect: 100-continue` is forwarded, so that the server can decline the body.
    const FORWARDS_EXPECT: bool;

    /// Returns the reservation that covers the state of the request.
    fn reservation(&mut self) -> &mut Reservation;

    /// Returns the source and destination for a PROXY header.
    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)>;

    /// Returns the largest part of a response to read from the server at a time.
    fn read_limit(&self) -> usize;

    /// Appends the next part of the request body to `content`, and returns whether it was the last.
    fn poll_body(&mut self, cx: &mut Context<'_>, content: &mut BytesMut) -> Poll<Result<bool, Option<Refusal>>>;

    /// Resolves when the client no longer waits for a response.
    fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()>;

    async fn gone(&mut self) {
        poll_fn(|cx| self.poll_gone(cx)).await;
    }

    /// Sends `100 Continue`. An error is ignored, because reading the body then fails too.
    async fn send_continue(&mut self, limit: Duration);

    /// Sends the response head and the first part of the body, which may be empty.
    async fn send_head(
        &mut self,
        response: &ClientResponse<'_>,
        part: Bytes,
        is_last: bool,
        limit: Duration,
    ) -> Result<(), Option<Refusal>>;

    /// Sends another part of the body.
    async fn send_body(
        &mut self,
        delimiter: Delimiter,
        part: Bytes,
        is_last: bool,
        limit: Duration,
    ) -> Result<(), Option<Refusal>>;

    /// Returns the socket if a body can be written to it unchanged.
    fn plain_socket(&self) -> Option<&TcpStream>;

    /// Ensures that the client can detect that the response is incomplete. `is_stalled` is set if the client has stopped
    /// reading.
    fn abort(&mut self, is_stalled: bool);
}
