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
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    call::Call,
    cgroup::Cgroup,
    greedy::{Greed, SHARED_ROOM, Target},
};
use crate::{
    haproxy,
    launch::{self, Fleet, Host, Network, Proxy, Shard},
    load::tls::client_config,
    netns::{self, hub},
    process,
    runtime::{count, duration},
    table::{Cell, Table},
};

const CONNECTIONS: usize = 1_000;
/// The memory limit of the Helm chart.
const MEMORY_MIB: u64 = 512;
/// Number of calls that are running before the attack.
const CALLS: usize = 8;
/// Number of names in a flood of rooms, which exceeds the size of the table.
const FLOOD_ROOMS: u64 = 1_100_000;
/// Factor by which a flood of rooms may last longer than the other attacks, because the table fills slowly.
const FLOOD_DURATION_FACTOR: u32 = 10;
/// Time in which a participant must have joined or have received a response.
const PARTICIPANT_TIMEOUT: Duration = Duration::from_secs(20);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);
/// The addresses of the clients. They are not private, so a proxy does not trust them by default.
const CLIENT_NETWORK: &str = "198.18.8.0/24";
const PARTICIPANT: Ipv4Addr = Ipv4Addr::new(198, 18, 8, 250);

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
    /// Repeat the attempts against this HAProxy binary
    #[arg(long, value_name = "PATH")]
    haproxy: Option<PathBuf>,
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
pub(super) async fn run(options: &ExhaustionOptions, roompin: Proxy, network: &Network) -> anyhow::Result<Vec<Trial>> {
    process::raise_file_limit();
    netns::run("ip", &["route", "add", "local", CLIENT_NETWORK, "dev", "lo"])?;
    // The clients and shards share the kernel's memory with the proxy, so they get small socket buffers.
    for setting in ["tcp_rmem", "tcp_wmem"] {
        fs::write(format!("/proc/sys/net/ipv4/{setting}"), "4096 16384 65536")?;
    }
    let proxies = [Some(roompin), options.haproxy.clone().map(|binary| Proxy::Haproxy(binary, &HAPROXY_TEMPLATE))];
    let mut trials = Vec::new();
    for &greed in if options.exhaust.is_empty() { Greed::value_variants() } else { &options.exhaust } {
        for &addresses in &options.addresses {
            for proxy in proxies.iter().flatten() {
                let number = u8::try_from(trials.len() + 1)?;
                let host = network.host(&format!("proxy-{number}"), Ipv4Addr::new(198, 18, 1, number))?;
                trials.push(trial(greed, addresses, proxy, host, options.exhaust_duration).await?);
            }
        }
    }
    Ok(trials)
}

/// Configures a proxy with the limits of a trial.
fn confine(greed: Greed, proxy: &Proxy, host: &Host, shards: Vec<Shard>) -> anyhow::Result<(Fleet, Option<Cgroup>)> {
    let mut fleet = Fleet::new(proxy.clone(), vec![host.clone()], shards, "")?;
    fleet.table_size = 1_000_000;
    let cgroup = Cgroup::create(MEMORY_MIB << 20);
    match &cgroup {
        Ok(cgroup) => {
            fleet.wrapper.extend(["sh", "-c", r#"echo $$ > "$0" && exec "$@""#].map(Into::into));
            fleet.wrapper.push(cgroup.processes().into());
        }
        Err(error) => {
            tracing::warn!(%error, "cannot create a cgroup, so memory is not limited; Roompin gets front.memory instead");
            if let Proxy::Roompin(_) = proxy {
                fleet.extra_config = format!("front: {{ memory: {MEMORY_MIB}MiB }}\n");
            }
        }
    }
    match greed {
        Greed::Ports => host.enter(|| fs::write("/proc/sys/net/ipv4/ip_local_port_range", "40000 43999"))??,
        Greed::Files => fleet.wrapper.extend(["prlimit", "--nofile=8000"].map(Into::into)),
        _ => {}
    }
    Ok((fleet, cgroup.ok()))
}

async fn trial(greed: Greed, addresses: usize, proxy: &Proxy, host: Host, duration: Duration) -> anyhow::Result<Trial> {
    let (_stubs, shards) = launch::stub_processes_at(hub::ADDRESS, 2, Duration::ZERO).await?;
    let (certificate, (mut fleet, cgroup)) = (launch::certificate()?, confine(greed, proxy, &host, shards)?);
    fleet.certificate = Some(certificate.path().into());
    let mut process = fleet.start_all().await?.remove(0).process;
    let mut tls = client_config(certificate.path())?;
    tls.alpn_protocols = vec![b"h2".into()];
    let target = Arc::new(Target { host, tls: Arc::new(tls).into(), rooms: 0.into() });
    let open = async |room| in_time(Call::open(&target, hub::ADDRESS, &format!("call-{room}"))).await;
    let mut calls = try_join_all((0..CALLS).map(open)).await?;

    let mut attackers = attack(greed, addresses, &target)?;
    for _ in 0..if greed == Greed::Rooms { FLOOD_DURATION_FACTOR } else { 1 } {
        if target.rooms.load(Relaxed) < FLOOD_ROOMS {
            sleep(duration).await;
        }
    }
    let started = Instant::now();
    let join = async {
        Call::join(&target, PARTICIPANT, SHARED_ROOM).await?;
        Call::join(&target, PARTICIPANT, "new").await
    };
    let join_seconds = in_time(join).await.map(|()| started.elapsed().as_secs_f64()).map_err(|error| error.to_string());
    let exchanges = join_all(calls.iter_mut().map(|call| in_time(call.exchange()))).await;
    attackers.shutdown().await;
    let reopened = join_all((0..CALLS).map(open)).await;

    let survived = process.ensure_running().await.is_ok();
    let resident = process::memory_kib(process.pid(), "VmHWM").unwrap_or(0) << 10;
    process.terminate().await;
    Ok(Trial {
        load: greed.to_possible_value().and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default(),
        addresses,
        is_haproxy: matches!(proxy, Proxy::Haproxy(..)),
        survived,
        peak_mib: cgroup.map_or(resident, |cgroup| cgroup.peak()) >> 20,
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
fn attack(greed: Greed, addresses: usize, target: &Arc<Target>) -> anyhow::Result<JoinSet<()>> {
    let mut tasks = JoinSet::new();
    for number in 0..CONNECTIONS {
        let (target, from) = (Arc::clone(target), Ipv4Addr::new(198, 18, 8, u8::try_from(number % addresses + 1)?));
        tasks.spawn(async move {
            loop {
                drop(greed.run(&target, from).await);
                sleep(RECONNECT_DELAY).await;
            }
        });
    }
    Ok(tasks)
}

async fn in_time<T>(step: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    timeout(PARTICIPANT_TIMEOUT, step).await?
}
