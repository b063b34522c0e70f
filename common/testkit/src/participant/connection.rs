//! A browser-like connection to a replica, used for sequential requests or as a tunnel.

use std::{fmt::Display, future::Future, io, net::SocketAddr, time::Duration};

use anyhow::{anyhow, bail};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{
    frame::{CLOSE, FIN, Header, PING, PONG, TEXT, frame},
    http::{self, Reader, Response, Shards},
    stub::WHO,
};

/// Timeout for one request, handshake or echo.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a received frame. Echoes are much shorter.
const MAX_FRAME: u64 = 64 << 10;
/// Masking key for control frames and the `who` message.
const MASK: Option<[u8; 4]> = Some([4, 3, 2, 1]);

/// A failed operation of a participant.
#[derive(Debug, thiserror::Error)]
#[error("{what}: {why}")]
pub struct SessionError {
    what: &'static str,
    why: String,
    /// The response status, if a response was received.
    pub status: Option<u16>,
}

impl SessionError {
    pub(crate) fn new(what: &'static str, why: &dyn Display) -> Self {
        Self { what, why: why.to_string(), status: None }
    }
}

/// A TCP connection to a replica.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    /// The replica's address, for the `Host` header.
    host: String,
    reader: Reader,
    shards: Shards,
    /// Whether the last response allows another request.
    keep_alive: bool,
    /// Buffered bytes of an incomplete WebSocket frame.
    buffer: Vec<u8>,
}

impl Connection {
    /// Connects to a replica.
    pub async fn open(replica: SocketAddr) -> Result<Self, SessionError> {
        let stream = with_timeout("connect", async {
            let stream = TcpStream::connect(replica).await?;
            // Disable Nagle's algorithm, which would add to the measured latency.
            stream.set_nodelay(true)?;
            Ok(stream)
        });
        Ok(Self {
            stream: stream.await?,
            host: replica.to_string(),
            reader: Reader::default(),
            shards: Shards::default(),
            keep_alive: true,
            buffer: Vec::new(),
        })
    }

    /// Returns whether the connection can carry another request. The server may have closed it while it was idle.
    pub fn is_open(&self) -> bool {
        let closed = self.stream.try_read(&mut [0]);
        self.keep_alive && closed.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Opens a tunnel for a room and returns the name of its shard.
    pub(super) async fn open_tunnel(&mut self, room: &str) -> Result<String, SessionError> {
        let (shard, _) = self.request_ok("handshake", &http::handshake(&self.host, room)).await?;
        // Check that the tunnel leads to the shard that accepted the handshake.
        let response = frame(FIN | TEXT, shard.as_bytes(), None);
        self.echo("who", &frame(FIN | TEXT, WHO.as_bytes(), MASK), &response).await?;
        Ok(shard)
    }

    /// Sends a request and reads the complete response, whatever its status.
    pub async fn exchange(&mut self, what: &'static str, request: &[u8]) -> Result<Response, SessionError> {
        let response = with_timeout(what, async {
            self.stream.write_all(request).await?;
            let mut bytes = [0; 2_048];
            loop {
                let n = self.stream.read(&mut bytes).await?;
                match self.reader.feed(&bytes[..n], &mut self.shards).map_err(anyhow::Error::msg)? {
                    Some(response) => return Ok(response),
                    None if n == 0 => bail!("connection closed before the response"),
                    None => {}
                }
            }
        });
        let response = response.await?;
        self.keep_alive = response.keep_alive;
        Ok(response)
    }

    /// Sends a request and returns the shard's name and the response body. Fails unless a stub shard responded with
    /// success.
    async fn request_ok(&mut self, what: &'static str, request: &[u8]) -> Result<(String, String), SessionError> {
        let response = self.exchange(what, request).await?;
        let why = match response.shard_if_ok().or(response.shard_if_tunnel()) {
            Some(_) if response.header_mismatch => "X-Jitsi-Shard does not match the shard that responded".to_owned(),
            Some(shard) => {
                return Ok((self.shards.name(shard), String::from_utf8_lossy(&self.reader.body).into_owned()));
            }
            None => format!("expected a successful response from a stub shard, got status {}", response.status),
        };
        Err(SessionError { what, why, status: Some(response.status) })
    }

    /// Sends a `GET` request and returns the name of the shard that responded.
    pub async fn get(&mut self, what: &'static str, path: &str) -> Result<String, SessionError> {
        Ok(self.request_ok(what, &http::get(&self.host, path)).await?.0)
    }

    /// Sends a `POST` request and returns the shard's name and the response body.
    pub async fn post(&mut self, what: &'static str, path: &str, body: &str) -> Result<(String, String), SessionError> {
        self.request_ok(what, &http::post(&self.host, path, body)).await
    }

    /// Sends the frame `out` through the tunnel and waits for the frame `expected`.
    pub(super) async fn echo(&mut self, what: &'static str, out: &[u8], expected: &[u8]) -> Result<(), SessionError> {
        with_timeout(what, async {
            self.stream.write_all(out).await?;
            self.receive(Some(expected)).await
        })
        .await
    }

    /// Reads frames and responds to pings until the frame `wanted` arrives. If `wanted` is `None`, returns only when
    /// the tunnel fails.
    pub(super) async fn receive(&mut self, wanted: Option<&[u8]>) -> anyhow::Result<()> {
        loop {
            while let Some(header) = Header::parse(&self.buffer) {
                if header.payload > MAX_FRAME {
                    bail!("received an oversized frame");
                }
                let end = header.length + usize::try_from(header.payload)?;
                let Some(whole) = self.buffer.get(..end) else { break };
                let arrived = wanted == Some(whole);
                match header.opcode() {
                    CLOSE => bail!("received a Close frame"),
                    PING => {
                        let pong = frame(FIN | PONG, &whole[header.length..], MASK);
                        self.stream.write_all(&pong).await?;
                    }
                    PONG => {}
                    _ if arrived => {}
                    _ => bail!("received a frame other than the expected echo"),
                }
                self.buffer.drain(..end);
                if arrived {
                    return Ok(());
                }
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(anyhow!("connection closed unexpectedly"));
            }
        }
    }

    /// Sends a Close frame and waits until the peer closes the tunnel.
    pub(super) async fn close_tunnel(&mut self) -> anyhow::Result<()> {
        self.stream.write_all(&frame(FIN | CLOSE, &1000_u16.to_be_bytes(), MASK)).await?;
        self.receive(None).await
    }
}

async fn with_timeout<T>(what: &'static str, step: impl Future<Output = anyhow::Result<T>>) -> Result<T, SessionError> {
    let done = timeout(TIMEOUT, step).await.unwrap_or_else(|_| Err(anyhow!("no response within 5 s")));
    done.map_err(|why| SessionError::new(what, &why))
}
