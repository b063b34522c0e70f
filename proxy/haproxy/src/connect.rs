//! Establishes connections with HAProxy: accepts inbound ones, and dials peers that have a configured address.

use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::{Buf, BytesMut};
use proxy_base::{local_error, log::LogThrottle};
use proxy_config::{Haproxy, HaproxyPeer, Peer};
use proxy_routing::shards::discovery::Hosts;
use rand::RngExt;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{Semaphore, mpsc, watch},
    time::{sleep, timeout},
};

use super::{
    hello::{Hello, MAX_LINE, Status},
    link::{self, Report, Reporter, Up},
    session::{Session, SharedDefinition},
};
use crate::metrics::{HaproxyRefusal, PeeringMetrics};

/// Timeout for a handshake, from connecting to receiving the status line.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent inbound handshakes.
const MAX_HANDSHAKES: usize = 32;
/// Delay between two attempts to dial a peer. Jitter is added so that two peers dialling each other do not keep
/// colliding.
const REDIAL_DELAY: Duration = Duration::from_secs(2);
const MAX_JITTER_MS: u64 = 2_000;
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// State shared by all handshakes.
pub(super) struct Connector {
    pub(super) config: Haproxy,
    pub(super) metrics: Arc<PeeringMetrics>,
    pub(super) reports: mpsc::Sender<(u64, Report)>,
    /// Names of the connected peers.
    pub(super) connected: watch::Receiver<BTreeSet<String>>,
    pub(super) next_link_id: AtomicU64,
    pub(super) shared_definition: SharedDefinition,
}

/// Reason for a failed outbound handshake.
#[derive(Debug, thiserror::Error)]
enum HandshakeError {
    #[error("{}", .0.explanation())]
    Rejected(Status),
    #[error("the handshake timed out")]
    TimedOut,
    #[error("the peer sent an invalid status line")]
    InvalidStatus,
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// Accepts connections for the lifetime of the process.
pub(super) async fn accept(connector: Arc<Connector>, listener: Arc<TcpListener>) {
    let log_throttle = LogThrottle::default();
    let permits = Arc::new(Semaphore::new(MAX_HANDSHAKES));

    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        match common::net::accept(&listener).await {
            Ok((stream, from)) => {
                let connector = Arc::clone(&connector);
                tokio::spawn(async move {
                    connector.handle_inbound(stream, from).await;
                    drop(permit);
                });
            }
            Err(error) => {
                if let Some(times) = log_throttle.due(Instant::now()) {
                    tracing::warn!(%error, times, "failed to accept a connection from HAProxy");
                }
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Dials one peer whenever it is not connected, for the lifetime of the process.
pub(super) async fn dial(connector: Arc<Connector>, peer: HaproxyPeer, address: Peer) {
    let hosts = Hosts::new(Vec::new());
    let mut connected = connector.connected.clone();
    let mut last_error = None;

    loop {
        if connected.wait_for(|connected| !connected.contains(&peer.name)).await.is_err() {
            return;
        }

        let result = timeout(HANDSHAKE_TIMEOUT, connector.connect_outbound(&hosts, &peer, &address)).await;
        match result.unwrap_or(Err(HandshakeError::TimedOut)) {
            Ok(()) => last_error = None,
            Err(error) => {
                let error = error.to_string();
                if last_error.as_ref() != Some(&error) {
                    tracing::warn!(peer = %peer.name, %address, %error, "failed to connect to HAProxy, retrying");
                }
                last_error = Some(error);
            }
        }

        let jitter = Duration::from_millis(rand::rng().random_range(0..MAX_JITTER_MS));
        sleep(REDIAL_DELAY + jitter).await;
    }
}

impl Connector {
    fn refuse(&self, from: SocketAddr, why: HaproxyRefusal, detail: &str) {
        self.metrics.refusals.inc(why);
        tracing::warn!(%from, "rejected HAProxy peer: {detail}");
    }

    async fn handle_inbound(&self, mut stream: TcpStream, from: SocketAddr) {
        if !timeout(HANDSHAKE_TIMEOUT, is_allowed(&self.config, from.ip())).await.unwrap_or(false) {
            let list = if self.config.allow.is_some() { "haproxy.allow" } else { "haproxy.peers" };
            return self.refuse(from, HaproxyRefusal::Address, &format!("its address is not in {list}"));
        }

        let _ = stream.set_nodelay(true);
        let mut bytes = BytesMut::new();
        let hello = match timeout(HANDSHAKE_TIMEOUT, read_hello(&mut stream, &mut bytes)).await {
            Ok(Ok(hello)) => hello,
            Ok(Err(_)) => {
                return self.refuse(
                    from,
                    HaproxyRefusal::Protocol,
                    "it closed the connection or sent invalid data during the handshake",
                );
            }
            Err(_) => {
                return self.refuse(from, HaproxyRefusal::Protocol, "it did not complete the handshake within 5 s");
            }
        };

        let status = match &hello {
            Err(status) => *status,
            Ok(hello) if hello.to != self.config.name => Status::WrongName,
            Ok(hello) if !self.config.peers.iter().any(|peer| peer.name == hello.from) => Status::UnknownPeer,
            Ok(_) => Status::Accepted,
        };
        let written = timeout(HANDSHAKE_TIMEOUT, stream.write_all(status.line().as_bytes())).await;

        match (hello, status) {
            (Ok(hello), Status::Accepted) => {
                if matches!(written, Ok(Ok(()))) {
                    self.spawn_link(stream, bytes, hello.from, from, false);
                }
            }
            (Ok(hello), Status::WrongName) => {
                let detail = format!("it addresses this replica as {:?}, which does not match haproxy.name", hello.to);
                self.refuse(from, HaproxyRefusal::Name, &detail);
            }
            (Ok(hello), _) => {
                let detail = format!("its name {:?} is not in haproxy.peers", hello.from);
                self.refuse(from, HaproxyRefusal::Name, &detail);
            }
            // If `status` rejects the protocol version, HAProxy immediately reconnects and offers an older version.
            (Err(status), _) => self.refuse(from, HaproxyRefusal::Protocol, status.explanation()),
        }
    }

    async fn connect_outbound(&self, hosts: &Hosts, peer: &HaproxyPeer, address: &Peer) -> Result<(), HandshakeError> {
        let address = *resolve(hosts, address).await?.first().ok_or(io::Error::from(io::ErrorKind::NotFound))?;

        let mut stream = local_error::connect(address).await?;
        let _ = stream.set_nodelay(true);

        let hello = Hello { to: peer.name.clone(), from: self.config.name.clone() };
        stream.write_all(hello.write().as_bytes()).await?;

        let mut bytes = BytesMut::new();
        let line = read_line(&mut stream, &mut bytes).await?;
        match Status::read(&line).ok_or(HandshakeError::InvalidStatus)? {
            Status::Accepted => {
                self.spawn_link(stream, bytes, peer.name.clone(), address, true);
                Ok(())
            }
            other => Err(HandshakeError::Rejected(other)),
        }
    }

    fn spawn_link(&self, stream: TcpStream, buffered: BytesMut, peer: String, address: SocketAddr, dialled: bool) {
        let number = self.next_link_id.fetch_add(1, Relaxed);
        let reporter = Reporter { number, reports: self.reports.clone() };
        let session = Session::new(&self.config.table, Arc::clone(&self.shared_definition));

        tokio::spawn(async move {
            let (commands, command_rx) = mpsc::unbounded_channel();
            if reporter.send(Report::Up(Up { peer, address, dialled, commands })).await {
                link::run(stream, buffered, session, reporter, command_rx).await;
            }
        });
    }
}

async fn is_allowed(config: &Haproxy, from: IpAddr) -> bool {
    if let Some(allow) = &config.allow {
        return allow.iter().any(|network| network.contains(&from));
    }
    if from.is_loopback() {
        return true;
    }

    let hosts = Hosts::new(Vec::new());
    for peer in config.peers.iter().filter_map(|peer| peer.address.as_ref()) {
        if resolve(&hosts, peer).await.is_ok_and(|addresses| addresses.iter().any(|address| address.ip() == from)) {
            return true;
        }
    }
    false
}

async fn resolve(hosts: &Hosts, peer: &Peer) -> io::Result<Vec<SocketAddr>> {
    match peer {
        Peer::Address(address) => Ok(vec![*address]),
        Peer::Name { host, port } => {
            let found = hosts.addresses(host, &[]).await.map_err(io::Error::other)?;
            Ok(found.iter().map(|ip| SocketAddr::new(*ip, *port)).collect())
        }
    }
}

async fn read_hello(stream: &mut TcpStream, bytes: &mut BytesMut) -> io::Result<Result<Hello, Status>> {
    let protocol = read_line(stream, bytes).await?;
    if !protocol.starts_with("HAProxyS ") {
        return Ok(Err(Status::Protocol));
    }

    let to = read_line(stream, bytes).await?;
    let from = read_line(stream, bytes).await?;
    Ok(Hello::read([&protocol, &to, &from]))
}

/// Reads one line and strips its terminator. Any following data stays in `bytes`.
async fn read_line(stream: &mut TcpStream, bytes: &mut BytesMut) -> io::Result<String> {
    loop {
        if let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            let line = bytes.split_to(end);
            bytes.advance(1);
            let line = line.strip_suffix(b"\r").unwrap_or(&line);
            return String::from_utf8(line.to_vec()).map_err(|_| io::ErrorKind::InvalidData.into());
        }

        if bytes.len() > MAX_LINE {
            return Err(io::ErrorKind::InvalidData.into());
        }
        if stream.read_buf(bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use proxy_config::Config;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_listed_peers_may_connect_unless_allow_is_set() {
        for (allow, expected) in [("", [true, false, true]), (", allow: 10.0.0.6", [false, true, false])] {
            let text = format!(
                "shards: {{static: [{{name: a, address: '192.0.2.1:80'}}]}}\n\
                 haproxy: {{name: new, table: t, peers: [{{name: old, address: '10.0.0.5:1024'}}]{allow}}}"
            );
            let config = Config::parse(&text, Path::new("")).unwrap().config.haproxy.unwrap();

            for (from, expected) in ["10.0.0.5", "10.0.0.6", "127.0.0.1"].into_iter().zip(expected) {
                assert_eq!(is_allowed(&config, from.parse().unwrap()).await, expected, "{from}{allow}");
            }
        }
    }
}
