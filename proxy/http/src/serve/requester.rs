//! What the steps of a request need from its sender, whichever version of HTTP it uses.

use std::{net::SocketAddr, time::Duration};

use tokio::time::timeout;

use crate::{
    http1::{
        client::ClientStream,
        head::{Head, Simple},
        refusal::Refusal,
    },
    limits::Reservation,
};

/// The sender of a request: an HTTP/1.1 connection or an HTTP/2 stream.
pub(super) trait Requester {
    /// Whether `Expect: 100-continue` is forwarded, so that the server can decline the body.
    const FORWARDS_EXPECT: bool;

    /// Returns the request's properties for the fast path, or `None` if it does not qualify. The body must have been
    /// buffered.
    fn simple(&self, head: &Head, method: &[u8]) -> Option<Simple>;

    /// Returns the reservation that covers the state of the request.
    fn reservation(&mut self) -> &mut Reservation;

    /// Sends `100 Continue`. An error is ignored, because reading the body then fails too.
    async fn send_continue(&mut self, limit: Duration);

    /// Buffers the start of the body and returns it.
    ///
    /// # Errors
    /// Fails with a refusal if the body is malformed or too slow, and with `None` if the client is gone.
    async fn buffer(&mut self) -> Result<&[u8], Option<Refusal>>;

    /// Resolves when the client no longer waits for a response.
    async fn gone(&mut self);

    /// Returns the source and destination for a PROXY header.
    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)>;
}

impl Requester for ClientStream {
    const FORWARDS_EXPECT: bool = true;

    fn simple(&self, head: &Head, _method: &[u8]) -> Option<Simple> {
        head.simple
    }

    fn reservation(&mut self) -> &mut Reservation {
        &mut self.permit.reservation
    }

    async fn send_continue(&mut self, limit: Duration) {
        let _ = timeout(limit, self.send(b"HTTP/1.1 100 Continue\r\n\r\n")).await;
    }

    async fn buffer(&mut self) -> Result<&[u8], Option<Refusal>> {
        self.buffer_body().await?;
        Ok(self.buffered_body())
    }

    async fn gone(&mut self) {
        self.disconnected().await;
    }

    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        self.addresses()
    }
}
