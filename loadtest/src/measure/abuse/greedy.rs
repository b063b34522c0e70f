//! Clients that try to use up one of the proxy's resources.

use std::{
    future::pending,
    net::{Ipv4Addr, SocketAddr},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use anyhow::ensure;
use clap::ValueEnum;
use futures_util::future::BoxFuture;
use testkit::{
    frame::{self, FIN, TEXT},
    http::{self, Reader, Shards},
    stub::{HOLD_PARAM, RESPONSE_SIZE_PARAM},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::launch::Host;

/// The room that the greedy clients share with a running call.
pub(super) const SHARED_ROOM: &str = "call-0";
/// Number of requests on each HTTP/2 connection.
const STREAMS: u32 = 100;
/// Interval between the messages of a WebSocket. Without it, the shard would run out of CPU time.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(150);

type Load<'a> = BoxFuture<'a, anyhow::Result<()>>;

/// A way to use up a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Greed {
    /// HTTP/2 downloads that are never read
    Downloads,
    /// WebSockets that write and never read
    Tunnels,
    /// HTTP/2 long polls, with 4,000 local ports
    Ports,
    /// HTTP/2 long polls, with 8,000 open files
    Files,
    /// A new room name in every request
    Rooms,
}

/// The proxy under test, as its clients see it.
pub(super) struct Target {
    pub(super) host: Host,
    pub(super) tls: TlsConnector,
    /// Number of room names that have been requested.
    pub(super) rooms: AtomicU64,
}

impl Target {
    pub(super) async fn connect_http2(&self, from: Ipv4Addr) -> anyhow::Result<TlsStream<TcpStream>> {
        Ok(self.tls.connect("localhost".try_into()?, connect(from, self.host.secure).await?).await?)
    }
}

pub(super) async fn connect(from: Ipv4Addr, to: SocketAddr) -> anyhow::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_nodelay(true)?;
    socket.bind((from, 0).into())?;
    Ok(socket.connect(to).await?)
}

impl Greed {
    /// Opens one connection. The returned future uses it until it fails.
    pub(super) async fn open(self, target: &Target, from: Ipv4Addr) -> anyhow::Result<Load<'_>> {
        let plain = || connect(from, target.host.serve);
        let (method, path) = match self {
            Self::Downloads => ("GET", format!("/_unlock?room={SHARED_ROOM}&{RESPONSE_SIZE_PARAM}=4000000")),
            Self::Ports | Self::Files => ("POST", format!("/http-bind?room={SHARED_ROOM}&{HOLD_PARAM}=45")),
            Self::Tunnels => return Ok(Box::pin(write_without_reading(plain().await?))),
            Self::Rooms => return Ok(Box::pin(request_new_rooms(plain().await?, &target.rooms))),
        };

        let mut tls = target.connect_http2(from).await?;
        tls.write_all(&http2_requests(method, &path)?).await?;
        tls.flush().await?;

        // The first byte of the server's settings shows that it has begun to serve the connection.
        tls.read_u8().await?;
        Ok(Box::pin(async move {
            let _open = tls;
            pending().await
        }))
    }
}

/// Returns the start of an HTTP/2 connection with a browser's windows, and [`STREAMS`] requests. A library would read the
/// responses and obey the server's settings.
fn http2_requests(method: &str, path: &str) -> anyhow::Result<Vec<u8>> {
    const HEADERS: u8 = 1;
    const SETTINGS: u8 = 4;
    const WINDOW_UPDATE: u8 = 8;
    const ACK: u8 = 1;
    const END_STREAM_AND_HEADERS: u8 = 5;
    let mut head = Vec::new();
    // Each value is a literal, whose name is an index into HPACK's static table (RFC 7541 §6.2.2).
    for (name, value) in [(1, "localhost"), (2, method), (4, path), (6, "https")] {
        head.extend([name, u8::try_from(value.len())?].into_iter().chain(value.bytes()));
    }
    let start = [
        (SETTINGS, 0, 0, &[0, 4, 0, 0x60, 0, 0][..]),
        (SETTINGS, ACK, 0, &[]),
        (WINDOW_UPDATE, 0, 0, &[0, 0xf0, 0, 0]),
    ];
    let requests = (0..STREAMS).map(|number| (HEADERS, END_STREAM_AND_HEADERS, 2 * number + 1, &head[..]));
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    for (kind, flags, stream, payload) in start.into_iter().chain(requests) {
        bytes.extend(
            [&[0, 0, u8::try_from(payload.len())?, kind, flags][..], &u32::to_be_bytes(stream), payload].concat(),
        );
    }
    Ok(bytes)
}

async fn write_without_reading(mut tcp: TcpStream) -> anyhow::Result<()> {
    tcp.write_all(&http::handshake("localhost", SHARED_ROOM)).await?;
    ensure!(tcp.read(&mut [0; 1024]).await? > 0, "the proxy closed the connection");
    let message = frame::frame(FIN | TEXT, &[b'x'; 16 << 10], Some([0; 4]));
    loop {
        tcp.write_all(&message).await?;
        tokio::time::sleep(MESSAGE_INTERVAL).await;
    }
}

async fn request_new_rooms(mut tcp: TcpStream, rooms: &AtomicU64) -> anyhow::Result<()> {
    let (mut reader, mut shards, mut buffer) = (Reader::default(), Shards::default(), [0; 1024]);
    loop {
        tcp.write_all(&http::get("localhost", &format!("/_unlock?room=flood-{}", rooms.fetch_add(1, Relaxed)))).await?;
        loop {
            let read = tcp.read(&mut buffer).await?;
            ensure!(read > 0, "the proxy closed the connection");
            if reader.feed(&buffer[..read], &mut shards).map_err(anyhow::Error::msg)?.is_some() {
                break;
            }
        }
    }
}
