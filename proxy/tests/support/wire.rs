//! Byte-level HTTP: a connection on which a test controls exactly what is sent and sees exactly what is received.

use std::{net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    time::{sleep, timeout},
};

use super::tunnel::TunnelTransport;

/// Timeout for each I/O operation. It is generous because tests may share two cores with a compiler.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// One end of a raw connection, with or without TLS.
#[derive(Debug)]
pub(crate) struct Wire<S = TcpStream> {
    pub(crate) tcp: S,
    read: Vec<u8>,
}

/// The head and body of an HTTP response.
#[derive(Clone, Debug)]
pub(crate) struct RawResponse {
    pub(crate) status: u16,
    /// The response head as received, including the final blank line.
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl RawResponse {
    /// Returns all values of a header, in order.
    pub(crate) fn header_values(&self, name: &str) -> Vec<&str> {
        fields(&self.head, name)
    }

    /// Returns the value of a header. Panics if the header occurs more than once.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let all = self.header_values(name);
        assert!(all.len() <= 1, "{name} occurs {} times in {}", all.len(), self.head);
        all.first().copied()
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the name of the stub shard that sent this response.
    pub(crate) fn stub(&self) -> &str {
        self.header("x-stub-shard").unwrap_or_else(|| panic!("not from a stub: {}", self.head))
    }
}

/// Returns all values of a header in a message head.
pub(crate) fn fields<'h>(head: &'h str, name: &str) -> Vec<&'h str> {
    let lines = head.split("\r\n").skip(1).filter_map(|line| line.split_once(':'));
    lines.filter(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim()).collect()
}

impl Wire {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self::connect_from(1, address).await
    }

    /// Connects from the source address 127.0.0.`last`.
    pub(crate) async fn connect_from(last: u8, address: SocketAddr) -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        if last != 1 {
            socket.bind(SocketAddr::from(([127, 0, 0, last], 0))).expect("bind to loopback");
        }
        let tcp = timeout(STEP_TIMEOUT, socket.connect(address)).await.expect("connect in time").expect("connect");
        tcp.set_nodelay(true).expect("nodelay");
        Self::new(tcp)
    }
}

impl<S: TunnelTransport + 'static> Wire<S> {
    pub(crate) fn new(tcp: S) -> Self {
        Self { tcp, read: Vec::new() }
    }

    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        timeout(STEP_TIMEOUT, self.tcp.write_all(bytes.as_ref())).await.expect("send in time").expect("send");
    }

    /// Reads once into the buffer. Returns 0 on EOF or a connection reset.
    async fn fill(&mut self) -> usize {
        let read = timeout(STEP_TIMEOUT, self.tcp.read_buf(&mut self.read)).await;
        read.unwrap_or_else(|_| panic!("read timed out; received so far: {:?}", String::from_utf8_lossy(&self.read)))
            .unwrap_or(0)
    }

    /// Reads up to and including `delimiter`. Returns `None` if the peer closes the connection without sending
    /// anything.
    async fn read_until(&mut self, delimiter: &[u8]) -> Option<String> {
        loop {
            if let Some(at) = self.read.windows(delimiter.len()).position(|here| here == delimiter) {
                let taken: Vec<u8> = self.read.drain(..at + delimiter.len()).collect();
                return Some(String::from_utf8_lossy(&taken).into_owned());
            }
            if self.fill().await == 0 {
                assert!(
                    self.read.is_empty(),
                    "connection closed after partial data: {:?}",
                    String::from_utf8_lossy(&self.read)
                );
                return None;
            }
        }
    }

    /// Reads the next message head. Returns `None` if the peer closes the connection instead.
    pub(crate) async fn head(&mut self) -> Option<String> {
        self.read_until(b"\r\n\r\n").await
    }

    async fn line(&mut self) -> String {
        self.read_until(b"\r\n").await.expect("a line before EOF").trim_end().to_owned()
    }

    /// Reads exactly `count` bytes.
    pub(crate) async fn read_bytes(&mut self, count: usize) -> Vec<u8> {
        while self.read.len() < count {
            assert!(self.fill().await > 0, "connection closed after {} of {count} bytes", self.read.len());
        }
        self.read.drain(..count).collect()
    }

    /// Reads a body with the framing that `head` declares, or until EOF if it declares none.
    pub(crate) async fn body(&mut self, head: &str) -> Vec<u8> {
        if fields(head, "transfer-encoding").iter().any(|coding| coding.eq_ignore_ascii_case("chunked")) {
            let mut body = Vec::new();
            loop {
                let size = self.line().await;
                let size = usize::from_str_radix(size.split(';').next().unwrap_or(""), 16).expect("a chunk's size");
                if size == 0 {
                    while !self.line().await.is_empty() {}
                    return body;
                }
                body.extend(self.read_bytes(size).await);
                assert_eq!(self.line().await, "", "a chunk's end");
            }
        }
        match fields(head, "content-length").first() {
            Some(length) => self.read_bytes(length.parse().expect("a length")).await,
            None => self.read_to_eof().await,
        }
    }

    /// Reads the next final response and its body, skipping interim responses. Returns `None` if the connection closes
    /// first.
    pub(crate) async fn try_read_response(&mut self, bodyless: bool) -> Option<RawResponse> {
        loop {
            let head = self.head().await?;
            let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
            let status = status.unwrap_or_else(|| panic!("not an HTTP response: {head:?}"));
            if (100..200).contains(&status) && status != 101 {
                continue;
            }
            let none = bodyless || matches!(status, 101 | 204 | 304);
            let body = if none { Vec::new() } else { self.body(&head).await };
            return Some(RawResponse { status, head, body });
        }
    }

    /// Reads the next response.
    pub(crate) async fn read_response(&mut self) -> RawResponse {
        self.try_read_response(false).await.expect("a response before EOF")
    }

    /// Sends a request and reads its response.
    pub(crate) async fn request(&mut self, request: impl AsRef<[u8]>) -> RawResponse {
        self.send(request).await;
        self.read_response().await
    }

    /// Sends a 200 response with the given body and additional header lines, each ending in CRLF.
    pub(crate) async fn respond_ok(&mut self, body: &[u8], fields: &str) {
        let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n{fields}\r\n", body.len());
        self.send([head.as_bytes(), body].concat()).await;
    }

    /// Sends `piece` repeatedly until the peer closes the connection, and returns what the peer sent.
    pub(crate) async fn trickle(self, piece: &'static [u8], pause: Duration) -> String {
        let (mut read, mut write) = tokio::io::split(self.tcp);
        let sender = tokio::spawn(async move {
            while write.write_all(piece).await.is_ok() {
                sleep(pause).await;
            }
        });
        let mut received = Vec::new();
        let _ = timeout(STEP_TIMEOUT, read.read_to_end(&mut received)).await.expect("the peer closes the connection");
        sender.abort();
        String::from_utf8_lossy(&received).into_owned()
    }

    /// Reads until EOF.
    pub(crate) async fn read_to_eof(&mut self) -> Vec<u8> {
        while self.fill().await > 0 {}
        std::mem::take(&mut self.read)
    }

    /// Asserts that the peer closes the connection without sending more data.
    pub(crate) async fn assert_closed(&mut self) {
        let rest = self.read_to_eof().await;
        assert!(rest.is_empty(), "unexpected data: {:?}", String::from_utf8_lossy(&rest));
    }

    /// Returns the stream and the bytes that were buffered but not yet consumed.
    pub(crate) fn into_parts(self) -> (S, Vec<u8>) {
        (self.tcp, self.read)
    }
}

/// Formats a GET request for `target`.
pub(crate) fn get(target: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nHost: meet.example\r\n\r\n")
}

/// Formats a POST request with a `Content-Length` header.
pub(crate) fn post(target: &str, body: &str) -> String {
    format!("POST {target} HTTP/1.1\r\nHost: meet.example\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Formats a chunked POST request.
pub(crate) fn chunked(target: &str, chunks: &[&str]) -> String {
    let chunks: String = chunks.iter().map(|chunk| format!("{:x}\r\n{chunk}\r\n", chunk.len())).collect();
    format!("POST {target} HTTP/1.1\r\nHost: meet.example\r\nTransfer-Encoding: chunked\r\n\r\n{chunks}0\r\n\r\n")
}

/// Generates a byte pattern in which a lost, duplicated or reordered byte is detectable.
pub(crate) fn pattern(size: usize) -> Vec<u8> {
    (0..size).map(|at| u8::try_from((at * 31 + at / 251) % 256).expect("a byte")).collect()
}

/// Formats a WebSocket upgrade request for a room, with additional header lines that each end in CRLF.
pub(crate) fn upgrade(room: &str, more: &str) -> String {
    format!(
        "GET /xmpp-websocket?room={room} HTTP/1.1\r\nHost: meet.example\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{more}\r\n"
    )
}

/// Returns text whose parts cannot be reordered without a difference.
pub(crate) fn text(size: usize) -> String {
    (0..size / 7 + 1).map(|number| format!("{number:06} ")).collect::<String>()[..size].to_owned()
}
