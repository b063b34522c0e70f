//! Checks that calls continue while 1,000 connections try to use up a resource of a proxy with default settings.

use std::{
    fs,
    net::Ipv4Addr,
    path::PathBuf,
    sync::{Arc, LazyLock, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use clap::{Args, ValueEnum};
use futures_util::future::{join_all, try_join_all};
use serde::Serialize;
use testkit::netns::hub;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    call::Call,
    greedy::{Greed, SHARED_ROOM, Target},
    site::{MEMORY_MIB, PARTICIPANT, Site},
};
use crate::{
    haproxy,
    launch::{Host, Network, Proxy},
    runtime::{count, duration},
    table::{Cell, Table},
};

const CONNECTIONS: usize = 1_000;
/// Size and number of the files that a participant's page loads.
const PAGE: [(usize, usize); 1] = [(50_000, 30)];
/// Number of calls that are running before the attack.
const CALLS: usize = 8;
/// Number of names in a flood of rooms, which exceeds the size of the table.
const FLOOD_ROOMS: u64 = 1_100_000;
/// Factor by which a flood of rooms may last longer than the other attacks, because the table fills slowly.
const FLOOD_DURATION_FACTOR: u32 = 10;
/// Time in which a participant must have joined or have received a response.
const PARTICIPANT_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum time to wait for the greedy clients to connect. A proxy at its connection limit may never accept them.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);

/// The tuned configuration, with the connection limit that HAProxy derives from the open file limit.
static HAPROXY_TEMPLATE: LazyLock<String> = LazyLock::new(|| haproxy::TUNED.replace("    maxconn @MAXCONN@\n", ""));

/// Options for the attempts to exhaust a resource.
#[derive(Args, Clone, Debug)]
pub(super) struct ExhaustionOptions {
    /// Run only these attempts to exhaust a resource, which need root [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) exhaust: Vec<Greed>,
    /// Numbers of addresses from which the 1,000 connections of each attempt come
    #[arg(long, value_name = "COUNTS", value_delimiter = ',', default_value = "1,200", value_parser = count(200))]
    addresses: Vec<usize>,
    /// Duration of each attempt before a participant joins; a flood of rooms lasts up to ten times as long
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "12s")]
    exhaust_duration: Duration,
    /// Repeat the attempts and the crowd against this HAProxy binary
    #[arg(long, value_name = "PATH")]
    haproxy: Option<PathBuf>,
}

impl ExhaustionOptions {
    /// Returns the proxies to compare.
    pub(super) fn proxies(&self, roompin: PathBuf) -> Vec<Proxy> {
        let haproxy = self.haproxy.clone().map(|binary| Proxy::Haproxy(binary, &HAPROXY_TEMPLATE));
        [Proxy::Roompin(roompin)].into_iter().chain(haproxy).collect()
    }
}

/// The result of one attack on one proxy.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Trial {
    load: String,
    addresses: usize,
    is_haproxy: bool,
    survived: bool,
    /// Includes socket buffers if the proxy has a cgroup.
    peak_mib: u64,
    rooms_moved: usize,
    websockets_closed: usize,
    /// Time in which a participant joined a running room and then a new room, or the reason for the failure.
    join_seconds: Result<f64, String>,
}

impl Trial {
    pub(super) fn passed(&self) -> bool {
        let is_unharmed = self.rooms_moved + self.websockets_closed == 0 && self.join_seconds.is_ok();
        self.is_haproxy || (self.survived && self.peak_mib < MEMORY_MIB && is_unharmed)
    }
}

/// Builds a table with one row per trial.
pub(super) fn table(trials: &[Trial]) -> Table {
    let mut table =
        Table::new(["load", "addresses", "proxy", "process", "peak MiB", "rooms moved", "WebSockets closed", "join"]);
    table.rows.extend(trials.iter().map(|trial| {
        vec![
            Cell::text(&trial.load),
            Cell::number(trial.addresses.to_string()),
            Cell::text(if trial.is_haproxy { "HAProxy" } else { "Roompin" }),
            Cell::text(if trial.survived { "survived" } else { "killed" }),
            Cell::number(trial.peak_mib.to_string()),
            Cell::number(trial.rooms_moved.to_string()),
            Cell::number(trial.websockets_closed.to_string()),
            Cell::text(trial.join_seconds.as_ref().map_or_else(Clone::clone, |seconds| format!("{seconds:.1} s"))),
        ]
    }));
    table
}

/// Runs the trials. `network` must have namespaces.
pub(super) async fn run(
    options: &ExhaustionOptions,
    proxies: &[Proxy],
    network: &Network,
) -> anyhow::Result<Vec<Trial>> {
    // The clients and shards share the kernel's memory with the proxy, so they get small socket buffers.
    for setting in ["tcp_rmem", "tcp_wmem"] {
        fs::write(format!("/proc/sys/net/ipv4/{setting}"), "4096 16384 65536")?;
    }

    let mut trials = Vec::new();
    for &greed in if options.exhaust.is_empty() { Greed::value_variants() } else { &options.exhaust } {
        for &addresses in &options.addresses {
            for proxy in proxies {
                let number = u8::try_from(trials.len() + 1)?;
                let host = network.host(&format!("proxy-{number}"), Ipv4Addr::new(198, 18, 1, number))?;
                trials.push(trial(greed, addresses, proxy, host, options.exhaust_duration).await?);
            }
        }
    }
    Ok(trials)
}

async fn trial(greed: Greed, addresses: usize, proxy: &Proxy, host: Host, duration: Duration) -> anyhow::Result<Trial> {
    if greed == Greed::Ports {
        host.enter(|| fs::write("/proc/sys/net/ipv4/ip_local_port_range", "40000 43999"))??;
    }
    let wrapper: &[&str] = if greed == Greed::Files { &["prlimit", "--nofile=8000"] } else { &[] };
    let site = Site::start(proxy, host, wrapper).await?;
    let target = Arc::clone(&site.target);

    let open = async |room| in_time(Call::open(&target, hub::ADDRESS, &format!("call-{room}"))).await;
    let mut calls = try_join_all((0..CALLS).map(open)).await?;

    let mut attackers = attack(greed, addresses, &target).await?;
    for _ in 0..if greed == Greed::Rooms { FLOOD_DURATION_FACTOR } else { 1 } {
        if target.rooms.load(Relaxed) < FLOOD_ROOMS {
            sleep(duration).await;
        }
    }
    let started = Instant::now();
    let join = async {
        Call::join(&target, PARTICIPANT, SHARED_ROOM, &PAGE).await?;
        Call::join(&target, PARTICIPANT, "new", &PAGE).await.map(drop)
    };
    let join_seconds = in_time(join).await.map(|()| started.elapsed().as_secs_f64()).map_err(|error| error.to_string());
    let exchanges = join_all(calls.iter_mut().map(|call| in_time(call.exchange()))).await;
    attackers.shutdown().await;
    let reopened = join_all((0..CALLS).map(open)).await;

    let (survived, peak_mib) = site.stop().await;
    Ok(Trial {
        load: greed.to_possible_value().and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default(),
        addresses,
        is_haproxy: matches!(proxy, Proxy::Haproxy(..)),
        survived,
        peak_mib,
        rooms_moved: calls
            .iter()
            .zip(reopened)
            .filter(|(old, new)| new.as_ref().is_ok_and(|new| new.shard != old.shard))
            .count(),
        websockets_closed: exchanges.iter().filter(|result| result.is_err()).count(),
        join_seconds,
    })
}

/// Starts the greedy clients, which reconnect until the returned tasks are stopped.
///
/// Returns once each client has connected or failed. Their handshakes are a fixed amount of work, so on a slow machine
/// the participant would otherwise wait behind those, before any resource is exhausted.
async fn attack(greed: Greed, addresses: usize, target: &Arc<Target>) -> anyhow::Result<JoinSet<()>> {
    let (connecting, mut all_connected) = mpsc::channel::<()>(1);
    let mut tasks = JoinSet::new();

    for number in 0..CONNECTIONS {
        let (target, from) = (Arc::clone(target), Ipv4Addr::new(198, 18, 8, u8::try_from(number % addresses + 1)?));
        let mut connecting = Some(connecting.clone());
        tasks.spawn(async move {
            loop {
                let opened = greed.open(&target, from).await;
                drop(connecting.take());

                if let Ok(load) = opened {
                    drop(load.await);
                }
                sleep(RECONNECT_DELAY).await;
            }
        });
    }

    drop(connecting);
    let _ = timeout(CONNECT_TIMEOUT, all_connected.recv()).await;
    Ok(tasks)
}

async fn in_time<T>(step: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    timeout(PARTICIPANT_TIMEOUT, step).await?
}
