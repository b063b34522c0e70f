//! The client side of the fast path: an HTTP/1.1 connection or an HTTP/2 stream.

use std::{io::IoSlice, mem, time::Duration};

use bytes::{Buf, Bytes, BytesMut};
use proxy_base::{socket_options, stream::MIN_UNCOPIED};
use tokio::{net::TcpStream, time::sleep};

use crate::{
    forward::response::ResponseHead,
    http1::{chunks::MalformedChunk, client::ClientStream, response_body::ResponseBody},
    http2::{Responder, SendError},
};

/// The receiver of a response. The methods that send `data` may take it or leave it in place.
pub(super) trait Client {
    /// Advances `body` over `data`, and reduces `data` to the bytes that the client must receive. Returns whether all
    /// of `data` belonged to the body.
    fn extract_body(body: &mut ResponseBody, data: &mut BytesMut) -> Result<bool, MalformedChunk>;

    /// Resolves if the client disconnects.
    async fn gone(&mut self);

    /// Sends the response head and the first part of the body. `response.body` has been advanced over that part.
    async fn send_head(
        &mut self,
        response: &mut ResponseHead,
        data: &mut BytesMut,
        limit: Duration,
    ) -> Result<(), SendError>;

    /// Sends another part of the body.
    async fn send_body(&mut self, data: &mut BytesMut, is_last: bool, limit: Duration) -> Result<(), SendError>;

    /// Returns the client's socket if the body can be written to it unchanged.
    fn body_socket(&self) -> Option<&TcpStream>;

    /// Ensures that the client can detect that the response is incomplete. `needs_reset` is set if closing a connection
    /// normally would look like the end of the body, or would leave unread data in the kernel.
    fn abort(&mut self, needs_reset: bool);

    /// Sets whether closing an HTTP/1.1 connection resets it.
    fn set_reset_on_close(&self, _reset: bool) {}
}

impl Client for ClientStream {
    fn extract_body(body: &mut ResponseBody, data: &mut BytesMut) -> Result<bool, MalformedChunk> {
        let received = data.len();
        let body_len = body.take(data)?;
        data.truncate(body_len);
        Ok(body_len == received)
    }

    async fn gone(&mut self) {
        self.disconnected().await;
    }

    async fn send_head(
        &mut self,
        response: &mut ResponseHead,
        data: &mut BytesMut,
        limit: Duration,
    ) -> Result<(), SendError> {
        let mut bytes = mem::take(&mut response.head);
        if data.len() >= MIN_UNCOPIED
            && let Some(socket) = self.plain_socket()
        {
            // An error is ignored, because `send_within` below either waits until the socket is writable or fails too.
            let sent = socket.try_write_vectored(&[IoSlice::new(&bytes), IoSlice::new(data)]).unwrap_or(0);
            let sent_of_head = sent.min(bytes.len());
            bytes.drain(..sent_of_head);
            data.advance(sent - sent_of_head);
        }

        bytes.extend_from_slice(data);
        send_within(self, &bytes, limit).await
    }

    async fn send_body(&mut self, data: &mut BytesMut, _is_last: bool, limit: Duration) -> Result<(), SendError> {
        send_within(self, data, limit).await
    }

    fn body_socket(&self) -> Option<&TcpStream> {
        self.plain_socket()
    }

    fn set_reset_on_close(&self, reset: bool) {
        socket_options::reset_on_close(self.socket(), reset);
    }

    fn abort(&mut self, needs_reset: bool) {
        // If no reset is needed, the client detects the incomplete response when the caller drops the connection.
        if needs_reset {
            self.reset_on_drop();
        }
    }
}

async fn send_within(client: &mut ClientStream, bytes: &[u8], limit: Duration) -> Result<(), SendError> {
    tokio::select! {
        biased;
        sent = client.send(bytes) => sent.map_err(|_| SendError::Closed),
        // The `async` block delays the creation of the timer until a write has to wait.
        () = async { sleep(limit).await } => Err(SendError::TimedOut),
    }
}

impl Client for Responder {
    fn extract_body(body: &mut ResponseBody, data: &mut BytesMut) -> Result<bool, MalformedChunk> {
        let received = data.len();
        Ok(body.decode(data)? == received)
    }

    async fn gone(&mut self) {
        self.closed().await;
    }

    async fn send_head(
        &mut self,
        response: &mut ResponseHead,
        data: &mut BytesMut,
        limit: Duration,
    ) -> Result<(), SendError> {
        let is_last = response.body.is_complete();
        self.start(response.status, &mem::take(&mut response.head), is_last && data.is_empty())?;
        if data.is_empty() { Ok(()) } else { self.send_body(data, is_last, limit).await }
    }

    async fn send_body(&mut self, data: &mut BytesMut, is_last: bool, limit: Duration) -> Result<(), SendError> {
        self.send(take_bytes(data), is_last, limit).await
    }

    fn body_socket(&self) -> Option<&TcpStream> {
        None
    }

    fn abort(&mut self, _needs_reset: bool) {
        self.reset();
    }
}

/// Returns the data for a stream's send queue. Data that fills little of its buffer is copied, because a stalled
/// stream would otherwise hold the whole buffer.
fn take_bytes(data: &mut BytesMut) -> Bytes {
    let data = mem::take(data);
    if data.len() < data.capacity() / 2 { Bytes::copy_from_slice(&data) } else { data.into() }
}
