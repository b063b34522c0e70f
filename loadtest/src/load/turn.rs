//! Relays media packets through TURN over TLS (RFC 8656) to a UDP echo peer, with one packet in flight per connection.
//!
//! The server must accept allocations without credentials.

use std::{
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Instant,
};

use anyhow::{Context, ensure};
use nix::sys::socket::{setsockopt, sockopt::RcvBuf};
use rustls::ClientConfig;
use testkit::stub::ice::MEDIA;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
};
use tokio_rustls::client::TlsStream;

use super::{
    Pace, Watch, check_files, on_thread,
    tasks::{self, IdlePlan},
    tls,
};
use crate::{
    result::{IdleRun, TunnelRun},
    runtime::one_thread,
};

const MAGIC_COOKIE: u32 = 0x2112_a442;
const STUN_HEADER_BYTES: usize = 20;
/// The bits of a message type that mark a success response.
const SUCCESS: u16 = 0x0100;
const ALLOCATE: u16 = 0x0003;
const CHANNEL_BIND: u16 = 0x0009;
const CHANNEL_NUMBER: u16 = 0x000c;
const XOR_PEER_ADDRESS: u16 = 0x0012;
const REQUESTED_TRANSPORT: u16 = 0x0019;
const UDP: u8 = 17;
const IPV4: u16 = 1;
const CHANNEL: u16 = 0x4000;
/// Size of a ChannelData message. The payload's size is a multiple of four, so the message needs no padding.
const MESSAGE_BYTES: usize = 4 + MEDIA.len();
/// Receive buffer of the echo peer, which must hold a packet from each connection.
const ECHO_BUFFER_BYTES: usize = 1 << 20;

type Stream = TlsStream<TcpStream>;

/// The TLS endpoint in front of a TURN server.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) address: SocketAddr,
    /// The only trusted certificate.
    pub(crate) certificate: PathBuf,
}

/// Measures round trips of media packets. A broken connection or a lost packet counts as an error.
pub(crate) async fn round_trips(
    target: Target,
    connections: usize,
    pace: Pace,
    watch: &Arc<Watch>,
) -> anyhow::Result<TunnelRun> {
    check_files(connections)?;
    on_thread("turn", watch, move |watch| {
        one_thread()?.block_on(async {
            let (client, begun) = (Client::new(&target).await?, Instant::now());
            let streams = tasks::open_all(connections, pace.timeout, &async || client.open().await)
                .await
                .context(target.address)?;
            let opening = begun.elapsed();
            let echo = async |stream: &mut Stream| client.round_trip(stream).await;
            let (measured, errors) = tasks::closed_loop(streams, &pace, watch, echo, || 0).await;
            Ok(TunnelRun {
                target: target.address.to_string(),
                tunnels: connections,
                message_bytes: MEDIA.len(),
                mode: pace.mode(connections),
                seconds: measured.seconds,
                round_trips: measured.done,
                per_second: measured.per_second,
                latency: measured.latency,
                connects_per_second: connections as f64 / opening.as_secs_f64(),
                errors,
                generator_cpu: measured.generator_cpu,
            })
        })
    })
    .await
}

/// Measures the memory of TURN connections that are idle after one round trip.
pub(crate) async fn idle(target: Target, plan: IdlePlan) -> anyhow::Result<IdleRun> {
    check_files(plan.connections + tasks::WARM_CONNECTIONS)?;
    on_thread("idle", &Arc::default(), move |_| {
        one_thread()?.block_on(async {
            let client = Client::new(&target).await?;
            let echo = async |stream: &mut Stream| client.round_trip(stream).await;
            tasks::idle(target.address, plan, async || client.open().await, echo).await
        })
    })
    .await
}

/// State shared by the connections of a run.
struct Client {
    target: SocketAddr,
    tls: Arc<ClientConfig>,
    /// The echo peer as the value of an XOR-PEER-ADDRESS attribute.
    peer: Vec<u8>,
    /// The ChannelData message. The echo is identical, because it returns on the same channel.
    message: Vec<u8>,
}

impl Client {
    /// Starts the echo peer, which runs until the runtime is dropped.
    async fn new(target: &Target) -> anyhow::Result<Self> {
        let echo = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        setsockopt(&echo, RcvBuf, &ECHO_BUFFER_BYTES)?;
        let port = echo.local_addr()?.port() ^ u16::try_from(MAGIC_COOKIE >> 16)?;
        let ip = Ipv4Addr::LOCALHOST.to_bits() ^ MAGIC_COOKIE;
        tokio::spawn(async move {
            let mut packet = [0; MESSAGE_BYTES];
            while let Ok((length, from)) = echo.recv_from(&mut packet).await {
                // The sender of a packet that is not echoed reports a timeout.
                let _ = echo.send_to(&packet[..length], from).await;
            }
        });
        Ok(Self {
            target: target.address,
            tls: Arc::new(tls::client_config(&target.certificate)?),
            peer: [&IPV4.to_be_bytes()[..], &port.to_be_bytes(), &ip.to_be_bytes()].concat(),
            message: field(CHANNEL, MEDIA)?,
        })
    }

    /// Connects, allocates a relayed address and binds a channel to the echo peer.
    async fn open(&self) -> anyhow::Result<Stream> {
        let mut stream = tasks::connect(self.target, &self.tls).await?;
        request(&mut stream, ALLOCATE, &field(REQUESTED_TRANSPORT, &[UDP, 0, 0, 0])?).await.context("Allocate")?;
        let channel = field(CHANNEL_NUMBER, &[CHANNEL.to_be_bytes(), [0; 2]].concat())?;
        let attributes = [channel, field(XOR_PEER_ADDRESS, &self.peer)?].concat();
        request(&mut stream, CHANNEL_BIND, &attributes).await.context("ChannelBind")?;
        Ok(stream)
    }

    async fn round_trip(&self, stream: &mut Stream) -> anyhow::Result<()> {
        stream.write_all(&self.message).await?;
        stream.flush().await?;
        let mut echo = [0; MESSAGE_BYTES];
        stream.read_exact(&mut echo).await?;
        ensure!(self.message == echo, "the echo differs from the packet");
        Ok(())
    }
}

/// Encodes a type, a length and a value. Attributes and ChannelData messages share this layout.
fn field(kind: u16, value: &[u8]) -> anyhow::Result<Vec<u8>> {
    Ok([&kind.to_be_bytes(), &u16::try_from(value.len())?.to_be_bytes(), value].concat())
}

/// Sends a STUN request, and fails unless the response reports success.
async fn request(stream: &mut Stream, method: u16, attributes: &[u8]) -> anyhow::Result<()> {
    let (length, id) = (u16::try_from(attributes.len())?, rand::random::<[u8; 12]>());
    let header = [&method.to_be_bytes()[..], &length.to_be_bytes(), &MAGIC_COOKIE.to_be_bytes(), &id].concat();
    stream.write_all(&[&header, attributes].concat()).await?;
    stream.flush().await?;
    let (kind, length) = (stream.read_u16().await?, stream.read_u16().await?);
    ensure!(kind == method | SUCCESS, "expected a success response, got message type {kind:#06x}");
    stream.read_exact(&mut vec![0; STUN_HEADER_BYTES - 4 + usize::from(length)]).await?;
    Ok(())
}
