//! Measures memory use, time to readiness and claim latency while a replica joins a cluster that holds a million pins
//! and keeps receiving new rooms.

mod claims;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use clap::Args;
use futures_util::future::try_join_all;
use serde::Serialize;
use testkit::{memory_kib, participant::Connection};
use tokio::time::{Instant, sleep};

use super::Budget;
use crate::{
    launch::{self, Fleet, Proxy, Replica, Shard, default_binary, loopback_hosts, stubs},
    load::{self, Pace, RequestPlan, Watch, defaults, room_name},
    result::{CommandResult, RequestRun},
    runtime::{count, duration},
};
use claims::{Claims, MAX_P99_MS};

/// Names of the shards. A supplied snapshot must not refer to any others.
pub const SHARDS: [&str; 2] = ["shard-1", "shard-2"];
/// Approximate number of each load generator's rooms that are checked on every replica at the end of the run.
const SAMPLE_SIZE: usize = 100;
/// Timeout for a replica to load its snapshot or join the cluster. The timeout is long, so that a slow start is
/// reported as a missed budget instead of aborting the run.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for a replica to write its snapshot and exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for replication to catch up after the load.
const SETTLE_DELAY: Duration = Duration::from_millis(500);
/// Budget for the peak memory of each replica, including the joining one, in bytes beyond the memory use of an empty
/// replica.
const MAX_MEMORY_BYTES: u64 = 120_000_000;
/// Budget for the time from the joining replica's start to its readiness.
const MAX_READY_MS: u64 = 5_000;
/// Default number of new rooms per second for each core.
const RATE_PER_CORE: f64 = 1_000.0;
const MAX_DEFAULT_RATE: f64 = 5_000.0;
/// Proxy settings that differ from the defaults.
const SETTINGS: &str = "rooms: { max_pins: 10_000_000 }\nsnapshot: { path: @NAME@.pins }\n\
     shutdown: { drain_delay: 100ms, drain_window: 100ms }\n";

/// Options of the `join` command.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Path to the proxy binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    pub proxy: PathBuf,
    /// Initial number of pins; they are created by requests, which takes about a minute
    #[arg(long, default_value_t = 1_000_000)]
    pub pins: usize,
    /// Load the pins from this snapshot instead; its shards must be named shard-1 and shard-2
    #[arg(long, value_name = "FILE")]
    pub snapshot: Option<PathBuf>,
    /// Number of replicas before the join
    #[arg(long, default_value_t = 3, value_parser = count(16))]
    pub replicas: usize,
    /// New rooms per second, over all replicas [default: 1000 per core, at most 5000]
    #[arg(long = "rate", value_name = "PER_SECOND", default_value_t = default_rate(), hide_default_value = true)]
    pub per_second: f64,
    /// Duration of the load before the new replica starts, and after it is ready
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "2s")]
    pub around: Duration,
    /// Seed for room names
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Returns a rate that this machine can sustain. All replicas, the shards and the load share its cores, so a higher
/// rate would measure the wait for a core.
fn default_rate() -> f64 {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    (cores as f64 * RATE_PER_CORE).min(MAX_DEFAULT_RATE)
}

/// Results of the `join` command.
#[derive(Clone, Debug, Default, Serialize)]
pub struct JoinRun {
    /// Number of pins per replica when the load started.
    pub pins: f64,
    /// Number of new rooms per second.
    pub per_second: f64,
    /// Memory of an empty replica.
    pub empty_bytes: u64,
    /// Peak memory of each replica, minus `empty_bytes`. The joining replica is listed last.
    pub over_bytes: Vec<u64>,
    /// Time from the joining replica's start to its readiness.
    pub ready_ms: u64,
    /// Number of claims that the other replicas completed during the join.
    pub claims: f64,
    /// p99 latency of the claims during the join, or `None` if there were none.
    pub claim_p99_ms: Option<f64>,
    /// Total number of rooms opened.
    pub rooms: u64,
    /// Number of failed requests.
    pub errors: u64,
    /// Final number of table entries of each replica.
    pub tables: Vec<f64>,
    /// Number of pin conflicts, summed over all replicas.
    pub conflicts: f64,
    /// Number of sampled rooms that replicas route to different shards.
    pub split: usize,
}

impl JoinRun {
    /// Returns whether all replicas agree and nothing failed. Unlike the budgets, this must hold on a slow machine too.
    pub fn is_right(&self) -> bool {
        let same = self.tables.windows(2).all(|two| two[0] == two[1]);
        same && self.errors == 0 && self.conflicts == 0.0 && self.split == 0 && self.rooms > 0
    }

    /// Returns the highest value of `over_bytes`.
    pub fn most_over(&self) -> u64 {
        self.over_bytes.iter().copied().max().unwrap_or(u64::MAX)
    }

    fn budgets(&self) -> [Budget; 3] {
        let mb = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
        let joiner = self.over_bytes.last().copied().unwrap_or(u64::MAX);
        let p99 = self.claim_p99_ms.unwrap_or(f64::INFINITY);
        let memory = format!(
            "peak memory above an empty replica ({}): highest {}, joining replica {}; budget {}",
            mb(self.empty_bytes),
            mb(self.most_over()),
            mb(joiner),
            mb(MAX_MEMORY_BYTES)
        );
        let ready = format!("joining replica ready after {} ms; budget {MAX_READY_MS} ms", self.ready_ms);
        let claims = format!("p99 of {} claims during the join: {p99:.1} ms; budget {MAX_P99_MS} ms", self.claims);
        [
            Budget { description: memory, met: self.most_over() <= MAX_MEMORY_BYTES },
            Budget { description: ready, met: self.ready_ms <= MAX_READY_MS },
            Budget { description: claims, met: p99 < MAX_P99_MS },
        ]
    }
}

impl CommandResult for JoinRun {
    fn summary(&self) -> String {
        let Self { pins, per_second, rooms, errors, conflicts, split, tables, .. } = self;
        format!(
            "joining a cluster with {pins} pins at {per_second:.0} new rooms per second\n\
             {}{} {rooms} rooms opened, {errors} errors, \
             {conflicts} conflicts, {split} sampled rooms split, table sizes {tables:?}",
            self.budgets().iter().map(Budget::line).collect::<String>(),
            if self.is_right() { "ok    " } else { "WRONG " },
        )
    }

    fn passed(&self) -> bool {
        self.is_right() && self.budgets().iter().all(|budget| budget.met)
    }
}

/// Runs the measurement: fills a cluster with pins, adds a replica under load, and checks the result.
///
/// # Errors
/// Fails if a process does not start or the load cannot be generated. Missing a budget is not an error.
pub async fn run(options: &Options) -> anyhow::Result<JoinRun> {
    let (_stubs, shards) = stubs(SHARDS.len()).await?;
    let proxy = Proxy::Roompin(options.proxy.clone());
    // Reserve a host for the joining replica, so that it is in every replica's peer list from the start.
    let fleet = Fleet::new(proxy.clone(), loopback_hosts(options.replicas + 1), shards.clone(), SETTINGS)?;
    let first = fleet.dir.path().join("replica-1.pins");
    match &options.snapshot {
        Some(snapshot) => drop(fs::copy(snapshot, &first)?),
        None => create_snapshot(proxy.clone(), &shards, options.pins, options.seed ^ u64::MAX, &first).await?,
    }
    let empty_kib = empty_replica_kib(proxy, shards).await?;

    let mut replicas = Vec::new();
    for number in 1..=options.replicas {
        if number > 1 {
            fs::copy(&first, fleet.dir.path().join(format!("replica-{number}.pins")))?;
        }
        replicas.push(fleet.start(number)?);
    }
    for replica in &mut replicas {
        replica.ready(STARTUP_TIMEOUT).await?;
    }
    let pins = replicas[0].metrics().await?.sum("roompin_table_entries", "");

    let watch = Arc::<Watch>::default();
    let load = try_join_all(plans(options, &replicas).into_iter().map(|plan| {
        let watch = Arc::clone(&watch);
        async move { load::requests(&plan, &watch).await }
    }));
    let join = async {
        sleep(options.around).await;
        let before = Claims::of(&replicas).await?;
        let started = Instant::now();
        let mut joiner = fleet.start(options.replicas + 1)?;
        joiner.ready(STARTUP_TIMEOUT).await?;
        until_copied(&joiner, pins, started + STARTUP_TIMEOUT).await?;
        let ready = started.elapsed();
        let claims = Claims::of(&replicas).await?.since(&before);
        sleep(options.around).await;
        watch.stop();
        Ok((joiner, ready, claims))
    };
    let (runs, (joiner, ready, claims)) = tokio::try_join!(load, join)?;
    sleep(SETTLE_DELAY).await;

    replicas.push(joiner);
    let requests: u64 = runs.iter().map(|run| run.requests).sum();
    let longest = runs.iter().map(|run| run.seconds).fold(f64::MIN_POSITIVE, f64::max);
    let mut run = JoinRun {
        pins,
        per_second: requests as f64 / longest,
        empty_bytes: empty_kib * 1024,
        ready_ms: u64::try_from(ready.as_millis())?,
        claims: claims.count(),
        claim_p99_ms: claims.p99_ms(),
        rooms: requests,
        errors: runs.iter().map(|run| run.errors).sum(),
        split: splits(options, &replicas, &runs).await?,
        ..JoinRun::default()
    };
    for replica in &replicas {
        let peak_kib = memory_kib(replica.process.id(), "VmHWM")?;
        run.over_bytes.push(peak_kib.saturating_sub(empty_kib) * 1024);
        let metrics = replica.metrics().await?;
        run.tables.push(metrics.sum("roompin_table_entries", ""));
        run.conflicts += metrics.sum("roompin_conflicts_total", "");
    }
    launch::kill_all(replicas).await?;
    Ok(run)
}

/// Waits for the whole table. On a slow machine, a replica reports that it is ready before it has copied it.
async fn until_copied(joiner: &Replica, pins: f64, deadline: Instant) -> anyhow::Result<()> {
    while Instant::now() < deadline && joiner.metrics().await?.sum("roompin_table_entries", "") < pins {
        sleep(SETTLE_DELAY).await;
    }
    Ok(())
}

/// Writes a snapshot with `pins` pins to `to`, by requesting that many rooms from a temporary replica. `seed`
/// determines the room names.
pub(super) async fn create_snapshot(
    proxy: Proxy,
    shards: &[Shard],
    pins: usize,
    seed: u64,
    to: &Path,
) -> anyhow::Result<()> {
    let fleet = Fleet::new(proxy, loopback_hosts(1), shards.to_vec(), SETTINGS)?;
    let mut replicas = fleet.start_all().await?;
    let plan = RequestPlan {
        rooms: pins,
        new_rooms: true,
        pace: Pace::new(None, Duration::ZERO, Duration::from_secs(3_600)),
        seed,
        ..defaults(&[replicas[0].host.serve])
    };
    load::requests(&plan, &Arc::default()).await?;
    replicas.remove(0).process.shut_down(SHUTDOWN_TIMEOUT).await?;
    fs::copy(fleet.dir.path().join("replica-1.pins"), to)?;
    Ok(())
}

/// Returns the resident memory of an empty, idle replica in KiB.
async fn empty_replica_kib(proxy: Proxy, shards: Vec<Shard>) -> anyhow::Result<u64> {
    let fleet = Fleet { peers: true, ..Fleet::new(proxy, loopback_hosts(1), shards, SETTINGS)? };
    let replicas = fleet.start_all().await?;
    sleep(SETTLE_DELAY).await;
    let kib = memory_kib(replicas[0].process.id(), "VmRSS")?;
    launch::kill_all(replicas).await?;
    Ok(kib)
}

/// Returns one plan per replica that opens new rooms at a fixed rate.
fn plans(options: &Options, replicas: &[Replica]) -> Vec<RequestPlan> {
    let rate = options.per_second / replicas.len() as f64;
    let plan = |(number, replica): (usize, &Replica)| RequestPlan {
        connections: 32,
        rooms: 10_000_000,
        new_rooms: true,
        pace: Pace::new(Some(rate), Duration::ZERO, STARTUP_TIMEOUT + options.around * 3),
        seed: seed(options, number),
        ..defaults(&[replica.host.serve])
    };
    replicas.iter().enumerate().map(plan).collect()
}

/// Returns the seed for the names of the rooms opened through one replica.
fn seed(options: &Options, replica: usize) -> u64 {
    options.seed.wrapping_mul(1_000).wrapping_add(replica as u64)
}

/// Requests a sample of the opened rooms through every replica, and counts those that reach different shards.
async fn splits(options: &Options, replicas: &[Replica], runs: &[RequestRun]) -> anyhow::Result<usize> {
    let mut connections = Vec::new();
    for replica in replicas {
        connections.push(Connection::open(replica.host.serve).await?);
    }
    let mut split = 0;
    for (number, run) in runs.iter().enumerate() {
        let opened = usize::try_from(run.requests)?;
        // The sample spans the whole run, from before the join until after it.
        for room in (0..opened).step_by((opened / SAMPLE_SIZE).max(1)) {
            let path = format!("/_unlock?room={}", room_name(seed(options, number), room));
            let mut shards = Vec::new();
            for connection in &mut connections {
                shards.push(connection.get("sample", &path).await?);
            }
            split += usize::from(shards.iter().any(|shard| *shard != shards[0]));
        }
    }
    Ok(split)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_budget_and_consistency_check_fails_independently() {
        let good = || JoinRun {
            over_bytes: vec![70_000_000, 120_000_000],
            ready_ms: 5_000,
            claim_p99_ms: Some(9.9),
            rooms: 20_000,
            tables: vec![5.0, 5.0],
            ..JoinRun::default()
        };
        assert!(good().passed());
        for (run, missed, why) in [
            (JoinRun { over_bytes: vec![120_000_001, 1], ..good() }, [true, false, false], "memory"),
            (JoinRun { over_bytes: vec![], ..good() }, [true, false, false], "no memory was measured"),
            (JoinRun { ready_ms: 5_001, ..good() }, [false, true, false], "time"),
            (JoinRun { claim_p99_ms: Some(10.0), ..good() }, [false, false, true], "claims"),
            (JoinRun { claim_p99_ms: None, ..good() }, [false, false, true], "no claims were measured"),
            (JoinRun { tables: vec![5.0, 4.0], ..good() }, [false; 3], "tables"),
            (JoinRun { errors: 1, ..good() }, [false; 3], "errors"),
            (JoinRun { split: 1, ..good() }, [false; 3], "a split"),
            (JoinRun { conflicts: 1.0, ..good() }, [false; 3], "a conflict"),
            (JoinRun { rooms: 0, ..good() }, [false; 3], "no rooms"),
        ] {
            assert_eq!(run.budgets().map(|budget| !budget.met), missed, "{why}");
            assert!(!run.passed() && run.is_right() == missed.contains(&true), "{why}");
        }
    }
}
