//! An HTTP/1 connection as the client of an exchange.

use std::{
    io::IoSlice,
    net::SocketAddr,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Buf, Bytes, BytesMut};
use proxy_base::{
    socket_options,
    stream::{MIN_UNCOPIED, SCRATCH_SIZE},
};
use tokio::{net::TcpStream, time::sleep};

use super::Client;
use crate::{
    http1::{client::ClientStream, refusal::Refusal},
    limits::Reservation,
    rules::response::{ClientResponse, Delimiter},
};

/// Enough for a typical response head with a small body.
const RESPONSE_CAPACITY: usize = 1024;

impl Client for ClientStream {
    const FORWARDS_EXPECT: bool = true;

    fn reservation(&mut self) -> &mut Reservation {
        &mut self.permit.reservation
    }

    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        self.addresses()
    }

    fn read_limit(&self) -> usize {
        SCRATCH_SIZE
    }

    fn poll_body(&mut self, cx: &mut Context<'_>, content: &mut BytesMut) -> Poll<Result<bool, Option<Refusal>>> {
        self.poll_content(cx, content)
    }

    fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_disconnect(cx)
    }

    async fn send_continue(&mut self, limit: Duration) {
        let _ = send_within(self, b"HTTP/1.1 100 Continue\r\n\r\n", limit).await;
    }

    async fn send_head(
        &mut self,
        response: &ClientResponse<'_>,
        part: Bytes,
        is_last: bool,
        limit: Duration,
    ) -> Result<(), Option<Refusal>> {
        // The client takes a normal close as the end of this body. If the transfer fails or the process exits, the
        // kernel must therefore reset the connection instead.
        if response.delimiter() == Delimiter::Close {
            self.reset_on_drop();
        }

        let mut bytes = Vec::with_capacity(RESPONSE_CAPACITY);
        response.write_http1(&mut bytes);
        send_part(self, bytes, response.delimiter(), part, is_last, limit).await
    }

    async fn send_body(
        &mut self,
        delimiter: Delimiter,
        part: Bytes,
        is_last: bool,
        limit: Duration,
    ) -> Result<(), Option<Refusal>> {
        send_part(self, Vec::new(), delimiter, part, is_last, limit).await
    }

    fn plain_socket(&self) -> Option<&TcpStream> {
        (!self.is_tls()).then(|| self.socket())
    }

    fn abort(&mut self, is_stalled: bool) {
        // A normal close would leave the unread data in the kernel. Any other client notices the missing end.
        if is_stalled {
            self.reset_on_drop();
        }
    }
}

/// Sends `bytes` and then a part of the body, in one write.
async fn send_part(
    client: &mut ClientStream,
    mut bytes: Vec<u8>,
    delimiter: Delimiter,
    mut part: Bytes,
    is_last: bool,
    limit: Duration,
) -> Result<(), Option<Refusal>> {
    if delimiter == Delimiter::Chunks && !part.is_empty() {
        bytes.extend_from_slice(format!("{:x}\r\n", part.len()).as_bytes());
    }
    let end: &[u8] = match (delimiter, part.is_empty(), is_last) {
        (Delimiter::Chunks, false, false) => b"\r\n",
        (Delimiter::Chunks, false, true) => b"\r\n0\r\n\r\n",
        (Delimiter::Chunks, true, true) => b"0\r\n\r\n",
        _ => b"",
    };

    if bytes.is_empty() && end.is_empty() {
        send_within(client, &part, limit).await?;
    } else {
        // An error of the vectored write is ignored, because `send_within` either waits for the socket or fails too.
        let slices = [IoSlice::new(&bytes), IoSlice::new(&part), IoSlice::new(end)];
        let socket = client.plain_socket().filter(|_| part.len() >= MIN_UNCOPIED);
        let sent = socket.and_then(|socket| socket.try_write_vectored(&slices).ok()).unwrap_or(0);

        let (of_bytes, of_part) = (sent.min(bytes.len()), sent.saturating_sub(bytes.len()).min(part.len()));
        bytes.drain(..of_bytes);
        part.advance(of_part);
        bytes.extend_from_slice(&std::mem::take(&mut part));
        bytes.extend_from_slice(&end[sent - of_bytes - of_part..]);
        send_within(client, &bytes, limit).await?;
    }

    if is_last && delimiter == Delimiter::Close {
        socket_options::reset_on_close(client.socket(), false);
    }
    Ok(())
}

async fn send_within(client: &mut ClientStream, bytes: &[u8], limit: Duration) -> Result<(), Option<Refusal>> {
    tokio::select! {
        biased;
        sent = client.send(bytes) => sent.map_err(|_| None),
        // The `async` block delays the creation of the timer until a write has to wait.
        () = async { sleep(limit).await } => Err(Some(Refusal::WriteTimeout)),
    }
}
