//! A participant's media flow: ICE checks, and numbered packets that the bridge echoes.

use std::{fmt, net::SocketAddr, time::Duration};

use anyhow::{Context as _, ensure};
use testkit::stub::ice;
use tokio::{
    net::UdpSocket,
    sync::watch,
    time::{Instant, MissedTickBehavior, interval},
};

use super::participant::Status;

const PACKET_INTERVAL: Duration = Duration::from_millis(40);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time from the invitation to the first echo, similar to a browser's ICE timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest tolerated run of lost packets.
const MAX_GAP: Duration = Duration::from_millis(200);
/// The longest tolerated time without any echo. It exceeds `MAX_GAP` because a busy test machine delays packets.
const MAX_SILENCE: Duration = Duration::from_secs(5);
/// The first byte of an RTP packet.
const RTP: u8 = 0x80;

#[derive(Clone, Copy, Default)]
pub(super) struct Statistics {
    /// The candidate that ICE selected.
    pub(super) address: Option<SocketAddr>,
    /// Sequence number of the last echoed packet.
    pub(super) last_echo: Option<u32>,
    longest_gap: Duration,
    longest_silence: Duration,
}

impl fmt::Display for Statistics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "longest media gap {:.0?}, longest silence {:.0?}", self.longest_gap, self.longest_silence)
    }
}

/// Waits for the invitation, then sends media until packet loss or silence exceeds its limit.
pub(super) async fn run(status: watch::Sender<Status>) -> anyhow::Result<()> {
    let invite =
        status.subscribe().wait_for(|status| status.invite.is_some()).await?.invite.clone().context("no invitation")?;
    let mut candidates = invite.candidates.split(',').map(str::parse).collect::<Result<Vec<SocketAddr>, _>>()?;
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    let (mut packets, mut checks) = (interval(PACKET_INTERVAL), interval(CHECK_INTERVAL));
    packets.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut statistics, mut sent, mut last_echo_at) = (Statistics::default(), 0_u32, Instant::now());
    let mut buffer = [0; 2048];
    loop {
        tokio::select! {
            _ = checks.tick() => {
                let limit = if statistics.last_echo.is_some() { MAX_SILENCE } else { CONNECT_TIMEOUT };
                ensure!(last_echo_at.elapsed() < limit, "no media from {} at {candidates:?} for {limit:?}", invite.bridge);
                for candidate in &candidates {
                    socket.send_to(&ice::request(&format!("{}:e2e", invite.ufrag)), candidate).await?;
                }
            }
            _ = packets.tick(), if statistics.address.is_some() => {
                sent += 1;
                socket.send_to(&[&[RTP][..], &sent.to_be_bytes(), &[0; 160]].concat(), candidates[0]).await?;
            }
            received = socket.recv_from(&mut buffer) => {
                let (length, source) = received?;
                let packet = &buffer[..length];
                if !candidates.contains(&source) {
                    continue;
                }
                if ice::username(packet).is_some() {
                    (candidates, statistics.address) = (vec![source], Some(source));
                    socket.send_to(&ice::success(packet), source).await?;
                } else if let [RTP, a, b, c, d, ..] = *packet {
                    let number = u32::from_be_bytes([a, b, c, d]);
                    if let Some(last) = statistics.last_echo {
                        let gap = PACKET_INTERVAL * number.saturating_sub(last + 1);
                        ensure!(gap <= MAX_GAP, "{gap:?} of media were lost");
                        statistics.longest_gap = statistics.longest_gap.max(gap);
                        statistics.longest_silence = statistics.longest_silence.max(last_echo_at.elapsed());
                    }
                    (statistics.last_echo, last_echo_at) = (statistics.last_echo.max(Some(number)), Instant::now());
                    status.send_modify(|status| status.media = statistics);
                }
            }
        }
    }
}
