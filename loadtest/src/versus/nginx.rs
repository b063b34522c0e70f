//! `versus nginx`: measures how many media packets Roompin's media router and nginx's UDP proxy forward on one core,
//! while another core sends as fast as it can. The two alternate in short turns.
//!
//! Receivers do not read, because that would halve the send rate. Their buffers stay full, so the kernel's drop
//! counters give the number of packets that arrive.

use std::{
    fs,
    net::SocketAddr,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::Context;
use clap::Args;
use nix::sys::socket::{
    setsockopt,
    sockopt::{RcvBuf, UdpGsoSegment},
};
use serde::Serialize;
use tempfile::TempDir;
use testkit::{
    Process,
    stub::ice::{MEDIA, Peer},
};
use tokio::time::sleep;

use super::{
    alternate::{Paused, TURN},
    cpu::{self, Cores},
};
use crate::{
    launch::{READY_TIMEOUT, default_binary},
    result::CommandResult,
    runtime::{count, duration},
    stats::{median, ratio},
    table::{Cell, Table, format_number},
};

#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the Roompin binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Path to the nginx binary
    #[arg(long, value_name = "PATH", default_value = "/usr/sbin/nginx")]
    nginx: PathBuf,
    /// Path to nginx's stream module (Debian package libnginx-mod-stream)
    #[arg(long, value_name = "PATH", default_value = "/usr/lib/nginx/modules/ngx_stream_module.so")]
    module: PathBuf,
    /// Number of rounds per proxy
    #[arg(long, default_value_t = 9, value_parser = count(100))]
    rounds: usize,
    /// Time for which each proxy is measured in each direction
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration)]
    duration: Duration,
    /// Number of client flows
    #[arg(long, default_value_t = 200, value_parser = count(4_000))]
    flows: usize,
    /// Packets per burst; audio and paced video arrive as single packets
    #[arg(long, default_value_t = 1, value_parser = count(32))]
    burst: usize,
}

/// Packet rates, with one value for each round.
#[derive(Debug, Default, Serialize)]
struct Rates {
    /// Packets sent per second.
    offered: Vec<f64>,
    /// Packets forwarded per second.
    carried: Vec<f64>,
    /// Packets forwarded per second of the proxy's CPU time.
    per_cpu_second: Vec<f64>,
}

impl Rates {
    /// Returns the proxy's CPU use during its turns. Well below 100, the load did not saturate it.
    fn cpu_percent(&self) -> Vec<f64> {
        self.carried.iter().zip(&self.per_cpu_second).map(|(carried, per_cpu)| 100.0 * carried / per_cpu).collect()
    }
}

/// Results of `versus nginx`. Each pair holds the rates towards the bridge and towards the clients.
#[derive(Debug, Default, Serialize)]
pub(crate) struct MediaRun {
    roompin: [Rates; 2],
    nginx: [Rates; 2],
}

impl CommandResult for MediaRun {
    fn summary(&self) -> String {
        let mut table = Table::new([
            "packets per CPU second",
            "Roompin",
            "CPU use, %",
            "nginx",
            "CPU use, %",
            "Roompin ÷ nginx (quartiles)",
        ]);
        for ((direction, ours), theirs) in
            ["to the bridge", "to clients"].into_iter().zip(&self.roompin).zip(&self.nginx)
        {
            let rates = [&ours.per_cpu_second, &ours.cpu_percent(), &theirs.per_cpu_second, &theirs.cpu_percent()]
                .map(|rates| median(rates).map(format_number));
            let times = ratio(&ours.per_cpu_second, &theirs.per_cpu_second)
                .map(|(times, [low, high])| format!("{times:.2} ({low:.2} to {high:.2})"));
            let numbers = rates.into_iter().chain([times]).map(|text| Cell::number(text.unwrap_or_default()));
            table.rows.push([Cell::text(direction)].into_iter().chain(numbers).collect());
        }
        table.text(None)
    }

    fn passed(&self) -> bool {
        self.roompin.iter().chain(&self.nginx).flat_map(|rates| &rates.carried).all(|rate| *rate > 0.0)
    }
}

pub(crate) async fn run(options: &Options) -> anyhow::Result<MediaRun> {
    let cores = Cores::choose(&cpu::allowed()?).context("this benchmark requires two cores")?;
    cores.vacate_proxy_core().await?;
    let mut run = MediaRun::default();
    for _ in 0..options.rounds {
        let relays = [start(options, &cores, true).await?, start(options, &cores, false).await?];
        for direction in 0..2 {
            let [ours, theirs] = measure(options, &relays, direction).await?;
            for (rates, [offered, carried, per_cpu_second]) in
                [(&mut run.roompin[direction], ours), (&mut run.nginx[direction], theirs)]
            {
                rates.offered.push(offered);
                rates.carried.push(carried);
                rates.per_cpu_second.push(per_cpu_second);
            }
        }
        for mut relay in relays {
            relay.process.ensure_running().await?;
        }
    }
    Ok(run)
}

/// A running proxy with its flows.
struct Relay {
    process: Process,
    public: SocketAddr,
    bridge: Peer,
    /// The clients, each with its address as the bridge sees it.
    clients: Vec<(Peer, SocketAddr)>,
    _dir: TempDir,
}

impl Relay {
    /// Returns the sender and destination of each flow, and the receivers. Direction 0 is towards the bridge.
    fn paths(&self, direction: usize) -> (Vec<(&Peer, SocketAddr)>, Vec<SocketAddr>) {
        if direction == 0 {
            (self.clients.iter().map(|(client, _)| (client, self.public)).collect(), vec![self.bridge.address])
        } else {
            self.clients.iter().map(|(client, inner)| ((&self.bridge, *inner), client.address)).unzip()
        }
    }
}

async fn start(options: &Options, cores: &Cores, is_roompin: bool) -> anyhow::Result<Relay> {
    let (dir, bridge) = (tempfile::tempdir()?, Peer::bind("127.0.0.1:0")?);
    let (file, public, inner) = (dir.path().join("config"), Peer::bind("127.0.0.1:0")?.address, bridge.address);
    let mut command = Command::new("taskset");
    command.args(["--cpu-list", &cores.proxy.to_string()]);
    let config = if is_roompin {
        command.arg(&options.proxy).args(["run", "--config"]).arg(&file);
        format!(
            "admin: {{address: '127.0.0.1:0'}}\n\
             media: {{listen: '{public}', state: flows, bridges: {{static: [{{name: first, address: '{inner}'}}]}}}}"
        )
    } else {
        command.arg(&options.nginx).args(["-e", "stderr", "-p"]).arg(dir.path()).arg("-c").arg(&file);
        format!(
            "daemon off; master_process off; pid pid; load_module {:?}; events {{ worker_connections 16384; multi_accept on; }}\n\
             stream {{ server {{ listen {public} udp rcvbuf=4m sndbuf=4m; proxy_pass {inner}; }} }}",
            options.module
        )
    };
    fs::write(&file, config)?;
    let mut relay = Process::spawn(if is_roompin { "roompin-proxy" } else { "nginx" }, command)?;
    relay
        .poll(
            READY_TIMEOUT,
            async |output| {
                if !is_roompin || output.contains("routing media") { arrived(&[public]) } else { None }
            },
        )
        .await?;
    let mut clients = Vec::new();
    for _ in 0..options.flows {
        let client = Peer::bind("127.0.0.1:0")?;
        setsockopt(&client.socket, RcvBuf, &0)?;
        let inner = client.connect(public, &bridge, "first+load")?;
        clients.push((client, inner));
    }
    Ok(Relay { process: relay, public, bridge, clients, _dir: dir })
}

/// Returns one round of each relay's [`Rates`] in one direction.
async fn measure(options: &Options, relays: &[Relay; 2], direction: usize) -> anyhow::Result<[[f64; 3]; 2]> {
    // Wait until the flows are established and the packets queued in the other direction have drained.
    sleep(Duration::from_millis(200)).await;
    let processes = relays.each_ref().map(|relay| &relay.process);
    let (paused, paths) = (Paused::new(&processes)?, relays.each_ref().map(|relay| relay.paths(direction)));
    let alternate = async |time: Duration| {
        let (mut sent, mut elapsed) = ([0; 2], [Duration::ZERO; 2]);
        for index in (0..time.as_millis().div_ceil(TURN.as_millis())).flat_map(|_| 0..2) {
            let begun = Instant::now();
            sent[index] += paused.run(index, async { send(&paths[index].0, options.burst, TURN) }).await??;
            elapsed[index] += begun.elapsed();
        }
        let cpu = paused.cpu_times().await?;
        let sample = |index: usize| {
            let arrived = arrived(&paths[index].1).context("failed to read /proc/net/udp")?;
            anyhow::Ok((sent[index], elapsed[index].as_secs_f64(), arrived, cpu[index]))
        };
        anyhow::Ok([sample(0)?, sample(1)?])
    };
    let (warm, measured) = (alternate(options.duration / 4).await?, alternate(options.duration).await?);
    Ok([0, 1].map(|index| {
        let ((_, _, arrived_before, cpu_before), (sent, seconds, arrived, cpu)) = (warm[index], measured[index]);
        let carried = arrived.saturating_sub(arrived_before) as f64;
        [sent as f64 / seconds, carried / seconds, carried / (cpu - cpu_before).as_secs_f64()]
    }))
}

/// Sends bursts on all paths in turn for the duration `time`, and returns the number of packets sent.
fn send(paths: &[(&Peer, SocketAddr)], burst: usize, time: Duration) -> anyhow::Result<usize> {
    let (packets, size) = (MEDIA.repeat(burst), MEDIA.len().try_into()?);
    paths.iter().try_for_each(|(from, _)| setsockopt(&from.socket, UdpGsoSegment, &size))?;
    let (start, mut sent) = (Instant::now(), 0);
    while start.elapsed() < time {
        paths.iter().try_for_each(|(from, to)| from.socket.send_to(&packets, to).map(drop))?;
        sent += burst * paths.len();
    }
    Ok(sent)
}

/// Returns the total number of packets that these sockets have dropped, or `None` if none of the sockets exists.
fn arrived(at: &[SocketAddr]) -> Option<u64> {
    let dropped = |line: &str| {
        let mut fields = line.split_whitespace();
        let port = u16::from_str_radix(fields.nth(1)?.split_once(':')?.1, 16).ok()?;
        if at.iter().any(|address| address.port() == port) { fields.last()?.parse::<u64>().ok() } else { None }
    };
    fs::read_to_string("/proc/net/udp").ok()?.lines().filter_map(dropped).reduce(|sum, one| sum + one)
}
