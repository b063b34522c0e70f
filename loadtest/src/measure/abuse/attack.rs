//! Misbehaving clients. Each kind connects from its own loopback address.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use clap::ValueEnum;
use testkit::http::{get, handshake};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    sync::Semaphore,
    task::JoinSet,
    time::sleep,
};

use super::faulty_shard::{SILENT_ROOM, SLOW_ROOM, STREAMING_ROOM};
use crate::load;

/// A kind of misbehaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Attack {
    /// 500 slow request heads
    SlowHeads,
    /// 500 slow request bodies
    SlowBodies,
    /// 200 tunnels that never read
    DeafTunnels,
    /// 5,000 connections from one source
    Flood,
    /// 500 requests to a shard that never responds
    MuteShard,
    /// 100 requests to a shard that responds byte by byte
    DrippingShard,
}

/// Delay before an attacker reconnects.
const RECONNECT_DELAY: Duration = Duration::from_secs(10);

/// Maximum number of concurrent connection attempts.
const MAX_CONCURRENT_CONNECTS: usize = 64;

impl Attack {
    /// Returns the description used in tables and in `--help`.
    pub(super) fn name(self) -> String {
        let value = self.to_possible_value();
        value.and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }

    fn connections(self) -> usize {
        match self {
            Self::SlowHeads | Self::SlowBodies | Self::MuteShard => 500,
            Self::DeafTunnels => 200,
            Self::Flood => 5_000,
            Self::DrippingShard => 100,
        }
    }

    /// Returns the bytes to send after connecting.
    fn initial_bytes(self) -> Vec<u8> {
        let to = |room: &str| get("m", &format!("/http-bind?room={room}"));
        match self {
            Self::SlowHeads => b"GET / HTTP/1.1\r\nHost: m\r\nX-Pad: ".to_vec(),
            Self::SlowBodies => {
                format!("POST /http-bind?room={SILENT_ROOM} HTTP/1.1\r\nHost: m\r\nContent-Length: 99999\r\n\r\n")
                    .into()
            }
            Self::DeafTunnels => handshake("m", STREAMING_ROOM),
            Self::Flood => Vec::new(),
            Self::MuteShard => to(SILENT_ROOM),
            Self::DrippingShard => to(SLOW_ROOM),
        }
    }

    /// Returns the last octet of the source address.
    fn address(self) -> u8 {
        10 + self as u8
    }
}

/// Running attackers. Dropping this closes their connections.
#[derive(Debug)]
pub(super) struct Attackers {
    _tasks: JoinSet<()>,
}

impl Attackers {
    pub(super) fn start(attack: Attack, target: SocketAddr) -> Self {
        let mut tasks = JoinSet::new();
        let connecting = Arc::new(Semaphore::new(MAX_CONCURRENT_CONNECTS));
        for _ in 0..attack.connections() {
            let connecting = Arc::clone(&connecting);
            tasks.spawn(async move {
                loop {
                    let connected = {
                        let Ok(_permit) = connecting.acquire().await else { return };
                        tokio::time::timeout(load::TIMEOUT, connect(attack, target)).await
                    };
                    if let Ok(Ok(tcp)) = connected {
                        // Reconnect after a disconnect, but with a delay. Thousands of connections per second would
                        // only measure how fast this machine can connect.
                        drop(misbehave(attack, tcp).await);
                    }
                    sleep(RECONNECT_DELAY).await;
                }
            });
        }
        Self { _tasks: tasks }
    }
}

async fn connect(attack: Attack, target: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from(([127, 0, 0, attack.address()], 0)))?;
    socket.connect(target).await
}

/// Misbehaves on one connection until the proxy closes it.
async fn misbehave(attack: Attack, mut tcp: TcpStream) -> io::Result<()> {
    tcp.write_all(&attack.initial_bytes()).await?;
    match attack {
        Attack::SlowHeads | Attack::SlowBodies => loop {
            tcp.write_all(b"x").await?;
            sleep(Duration::from_secs(1)).await;
        },
        Attack::DeafTunnels => {
            sleep(Duration::from_secs(3_600)).await;
            Ok(())
        }
        Attack::Flood | Attack::MuteShard | Attack::DrippingShard => {
            let mut discard = [0; 512];
            while tcp.read(&mut discard).await? > 0 {}
            Ok(())
        }
    }
}
