//! `shards`: measures how Roompin's CPU use and failure detection depend on the number of shards.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context;
use clap::Args;
use serde::Serialize;
use serde_json::Value;
use testkit::cpu_time;
use tokio::{
    net::TcpSocket,
    time::{Instant, sleep},
};

use super::{
    alternate::{self, Extent, until_stopped},
    cpu::{self, Cores},
};
use crate::{
    launch::{self, Fleet, Proxy, Replica, Shard, default_binary, loopback_hosts, stubs},
    load::{self, RequestPlan, Watch, check_files, defaults},
    result::CommandResult,
    runtime::{count, duration},
    stats::{median, ratio},
    table::{Cell, Table, format_count, format_number},
};

/// Number of rooms under load. It is low, so that the number of connections to shards is similar for all shard counts.
const ROOMS: usize = 16;
/// Number of shards that are stopped. Each has its own phase of health checks, so one alone would give a random time.
const STOPPED_SHARDS: usize = 7;
/// Time after which a stopped shard counts as undetected.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between requests for the shards' states.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Configuration for measuring requests. Health checks would accumulate while a proxy is paused and distort its turns.
const RARE_CHECKS: &str = "probes: {http: off, tcp: {interval: 1h}}\n";

/// Options of the `shards` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the Roompin binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Also measure this Roompin binary
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// Numbers of shards, separated by commas
    #[arg(long, value_name = "N", value_delimiter = ',', default_value = "20,200,2000", value_parser = count(4_096))]
    shards: Vec<usize>,
    /// Number of rounds of the request measurement
    #[arg(long, default_value_t = 7, value_parser = count(100))]
    rounds: usize,
    /// Duration of the idle measurement and of its warm-up; requests are measured for a tenth of it in each round
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = duration)]
    duration: Duration,
}

/// Results for one binary and one number of shards.
#[derive(Debug, Serialize)]
struct Case {
    name: &'static str,
    binary: PathBuf,
    shards: usize,
    /// CPU use without requests, as a fraction of one core.
    idle_cpu: f64,
    /// CPU time per request for a known room, with one value for each round.
    request_us: Vec<f64>,
    /// Median time until a stopped shard is down, or `None` if it exceeds [`DETECTION_TIMEOUT`].
    down_seconds: Option<f64>,
    /// Number of failed requests and responses from a wrong shard.
    errors: u64,
}

/// Results of the `shards` command.
#[derive(Debug, Serialize)]
pub(crate) struct ShardCostRun {
    cases: Vec<Case>,
}

impl CommandResult for ShardCostRun {
    fn summary(&self) -> String {
        let mut table =
            Table::new(["", "Shards", "Idle CPU, %", "CPU per request, µs", "÷ first row", "Stopped shard down, s"]);
        for case in &self.cases {
            let first = self.cases.iter().find(|first| first.name == case.name).unwrap_or(case);
            let numbers = [
                format_count(case.shards as u64),
                format_number(case.idle_cpu * 100.0),
                median(&case.request_us).map(format_number).unwrap_or_default(),
                ratio(&case.request_us, &first.request_us).map(|(ratio, _)| format!("{ratio:.2}")).unwrap_or_default(),
                case.down_seconds
                    .map_or_else(|| format!("over {}", DETECTION_TIMEOUT.as_secs()), |s| format!("{s:.1}")),
            ];
            table.rows.push([Cell::text(case.name)].into_iter().chain(numbers.map(Cell::number)).collect());
        }
        format!("{}\n\nFailed requests: {}.", table.markdown(), self.cases.iter().map(|case| case.errors).sum::<u64>())
    }

    fn passed(&self) -> bool {
        self.cases.iter().all(|case| case.errors == 0 && (case.down_seconds.is_some() || case.name != "Roompin"))
    }
}

/// Runs the measurement.
pub(crate) async fn run(options: &Options) -> anyhow::Result<ShardCostRun> {
    let most = options.shards.iter().copied().max().unwrap_or_default();
    // Each shard has a listener and up to two connections for health checks.
    check_files(3 * most)?;
    let cores = Cores::choose(&cpu::allowed()?);
    if let Some(cores) = &cores {
        cores.vacate_proxy_core().await?;
    }
    let cores = cores.as_ref();
    let mut cases = Vec::new();
    for (name, binary) in [("Roompin", Some(&options.proxy)), ("Baseline", options.baseline.as_ref())] {
        for (binary, &shards) in binary.into_iter().flat_map(|binary| std::iter::repeat(binary).zip(&options.shards)) {
            let (binary, request_us) = (binary.clone(), Vec::new());
            let mut case = Case { name, binary, shards, idle_cpu: 0.0, request_us, down_seconds: None, errors: 0 };
            case.measure_health_checks(cores, options.duration).await?;
            cases.push(case);
        }
    }
    let (_stubs, shards) = stubs(most).await?;
    let _throttler = cpu::throttle(cores).await?;
    for _ in 0..options.rounds {
        measure_requests(&mut cases, &shards, cores, options.duration / 10).await?;
    }
    Ok(ShardCostRun { cases })
}

impl Case {
    async fn start(&self, shards: &[Shard], cores: Option<&Cores>, config: &str) -> anyhow::Result<(Fleet, Replica)> {
        let (proxy, shards) = (Proxy::Roompin(self.binary.clone()), shards[..self.shards].to_vec());
        let fleet = Fleet::new(proxy, loopback_hosts(1), shards, &format!("threads: 1\n{config}"))?;
        let fleet = Fleet { core: cores.map(|cores| cores.proxy), ..fleet };
        let replica = fleet.start_all().await?.remove(0);
        Ok((fleet, replica))
    }

    /// Measures idle CPU use and the time until stopped shards are down, with the default health checks.
    async fn measure_health_checks(&mut self, cores: Option<&Cores>, time: Duration) -> anyhow::Result<()> {
        let (mut stubs, shards) = stubs(self.shards).await?;
        let (_fleet, replica) = self.start(&shards, cores, "").await?;
        // The first checks of a shard run at a shorter interval.
        sleep(time).await;
        let (before, begun) = (cpu_time(replica.process.id())?, Instant::now());
        sleep(time).await;
        self.idle_cpu = (cpu_time(replica.process.id())? - before).div_duration_f64(begun.elapsed());

        let (mut stopped, mut reserved) = (Vec::new(), Vec::new());
        for stub in stubs.drain(..STOPPED_SHARDS.min(self.shards.div_ceil(2))) {
            stopped.push(stub.name.clone());
            let (address, socket) = (stub.addr, reserved.push_mut(TcpSocket::new_v4()?));
            stub.stop().await;
            // If another program listened on the port, the health checks would pass again.
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
        }
        let begun = Instant::now();
        while self.down_seconds.is_none() && begun.elapsed() < DETECTION_TIMEOUT {
            sleep(POLL_INTERVAL).await;
            let response: Value = serde_json::from_str(&replica.admin_get("/v1/shards").await?)?;
            let shards = response["shards"].as_array().context("the admin API listed no shards")?;
            let is_detected =
                |shard: &&Value| shard["state"] == "down" && stopped.iter().any(|name| shard["name"] == *name);
            if 2 * shards.iter().filter(is_detected).count() > stopped.len() {
                self.down_seconds = Some(begun.elapsed().as_secs_f64());
            }
        }
        launch::kill_all(vec![replica]).await
    }
}

/// Runs one round of requests, in which all cases alternate.
async fn measure_requests(
    cases: &mut [Case],
    shards: &[Shard],
    cores: Option<&Cores>,
    time: Duration,
) -> anyhow::Result<()> {
    let mut started = Vec::new();
    for case in &*cases {
        started.push(case.start(shards, cores, RARE_CHECKS).await?);
    }
    let proxies: Vec<_> = started.iter().map(|(_, replica)| &replica.process).collect();
    let load = async |index: usize, watch: &Arc<Watch>| {
        let plan = RequestPlan { rooms: ROOMS, pace: until_stopped(None), ..defaults(&[started[index].1.host.serve]) };
        load::requests(&plan, watch).await
    };
    for (case, measured) in cases.iter_mut().zip(alternate::measure(&proxies, cores, Extent::Time(time), load).await?) {
        case.request_us.extend(measured.core.map(|core| core.busy_us_per_operation));
        case.errors += measured.run.errors + measured.run.wrong_shard;
    }
    launch::kill_all(started.into_iter().map(|(_, replica)| replica).collect()).await
}
