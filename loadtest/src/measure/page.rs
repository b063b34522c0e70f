//! Measures the CPU cost and response times of the status page in a cluster with many replicas and rooms.

mod follow_up;
mod viewer;

use std::{ffi::OsString, path::PathBuf, time::Duration};

use anyhow::bail;
use clap::Args;
use serde::Serialize;
use testkit::cpu_time;
use tokio::time::{Instant, sleep};

use super::{Budget, join::create_snapshot};
use crate::{
    launch::{self, Fleet, Proxy, Replica, default_binary, loopback_hosts, stubs},
    load::room_name,
    result::CommandResult,
    runtime::count,
    stats::median,
};
use viewer::Viewer;

/// Duration of one measurement. It is a multiple of the 5 s interval at which replicas compare tables, so each
/// measurement includes the same amount of that work.
const MEASUREMENT_DURATION: Duration = Duration::from_secs(10);
/// Time for replication to finish after the replicas have converged.
const SETTLE_DELAY: Duration = Duration::from_secs(5);
/// Number of room searches to measure.
const SEARCHES: usize = 20;
/// Number of replicas to start concurrently. More would only compete for the CPU on a machine with few cores.
const START_BATCH_SIZE: usize = 4;
/// Time for one replica to become ready.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for the running replicas to learn about all members and rooms.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Budget for the CPU cost of the page, in percent of one core.
const MAX_CPU_PERCENT: f64 = 1.0;
/// Settings under which no pin expires and no snapshot is written during a run.
const SETTINGS: &str = "rooms: { max_pins: 10_000_000, ttl: 24h }\nsnapshot: { path: @NAME@.pins, interval: 1h }\n\
     shutdown: { drain_delay: 100ms, drain_window: 100ms }\n";

/// Options of the `page` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the proxy binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Number of replicas
    #[arg(long, default_value_t = 50, value_parser = count(64))]
    members: usize,
    /// Number of pinned rooms
    #[arg(long, default_value_t = 100_000, value_parser = count(5_000_000))]
    rooms: usize,
    /// Number of rounds; each measures 10 s without and 10 s with a viewer
    #[arg(long, default_value_t = 3, value_parser = count(100))]
    turns: usize,
    /// Seed for room names
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Command to run afterwards while the cluster is still up, with the page's URL in ROOMPIN_PAGE
    #[arg(last = true, value_name = "COMMAND")]
    then: Vec<OsString>,
}

/// Results of the `page` command.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct PageRun {
    members: usize,
    /// Number of pinned rooms.
    rooms: usize,
    /// Time from the start of the first replica until all had converged, in seconds.
    agreed_s: f64,
    /// For each round, the CPU use of the replica that serves the page while the page has no viewer, in percent of one
    /// core.
    alone: Vec<f64>,
    /// For each round, the CPU use of that replica while the page has a viewer, in percent of one core.
    looked_at: Vec<f64>,
    /// Longest time until the first, complete update of the live stream arrived, in milliseconds.
    first_ms: f64,
    /// Size of the live stream's first update, in bytes. This is the maximum over all rounds.
    first_bytes: usize,
    /// Number of subsequent updates.
    pictures: usize,
    /// Total size of the subsequent updates.
    bytes: usize,
    /// Duration of each search for a room by name, in milliseconds.
    search_ms: Vec<f64>,
    /// Whether the follow-up command succeeded, or `None` if there was none.
    then_passed: Option<bool>,
}

impl PageRun {
    /// Checks the page's CPU cost against the budget. The check fails if no updates were received.
    fn budget(&self) -> Budget {
        let mean = |turns: &[f64]| turns.iter().sum::<f64>() / turns.len() as f64;
        let (with, without) = (mean(&self.looked_at), mean(&self.alone));
        let cost = with - without;
        let description = format!(
            "the page costs {cost:.2}% of a core: {with:.2}% with a viewer, {without:.2}% without; budget {MAX_CPU_PERCENT}%"
        );
        Budget { description, met: cost < MAX_CPU_PERCENT && self.pictures > 0 }
    }
}

impl CommandResult for PageRun {
    fn summary(&self) -> String {
        let Self { members, rooms, agreed_s, first_ms, first_bytes, pictures, search_ms, .. } = self;
        let turns = |turns: &[f64]| turns.iter().map(|turn| format!(" {turn:.2}")).collect::<String>();
        let longest = search_ms.iter().copied().fold(0.0, f64::max);
        let then = match self.then_passed {
            Some(true) => "\nthe follow-up command passed",
            Some(false) => "\nthe follow-up command FAILED",
            None => "",
        };
        format!(
            "{members} replicas agree on {rooms} rooms, {agreed_s:.0} s after the first start\n{}       per round: with{}, \
             without{}\n       first update after {first_ms:.1} ms at most, of {first_bytes} bytes; \
             then {pictures} of {} bytes on \
             average\n       room search: median {:.1} ms, the longest of {} {longest:.1} ms{then}",
            self.budget().line(),
            turns(&self.looked_at),
            turns(&self.alone),
            self.bytes / (*pictures).max(1),
            median(search_ms).unwrap_or(f64::NAN),
            search_ms.len(),
        )
    }

    fn passed(&self) -> bool {
        self.budget().met && self.then_passed != Some(false)
    }
}

/// Runs the measurement: starts a cluster with pins, waits for it to converge, and views the page. Missing the budget
/// is not an error.
pub(crate) async fn run(options: &Options) -> anyhow::Result<PageRun> {
    let (_stubs, shards) = stubs(2).await?;
    let proxy = Proxy::Roompin(options.proxy.clone());
    let mut fleet = Fleet { peers: true, ..Fleet::new(proxy.clone(), Vec::new(), shards.clone(), SETTINGS)? };
    // The first replica loads the rooms from its snapshot, and the others replicate them.
    create_snapshot(proxy, &shards, options.rooms, options.seed, &fleet.dir.path().join("replica-1.pins")).await?;
    let began = Instant::now();
    let replicas = start(&mut fleet, options).await?;
    let mut run = PageRun {
        members: options.members,
        rooms: options.rooms,
        agreed_s: began.elapsed().as_secs_f64(),
        ..PageRun::default()
    };
    sleep(SETTLE_DELAY).await;

    let viewed_replica = &replicas[0];
    let viewer = Viewer::new(viewed_replica.host.admin)?;
    for _ in 0..options.turns {
        let no_viewer = async {
            sleep(MEASUREMENT_DURATION).await;
            Ok(())
        };
        run.alone.push(used(viewed_replica, no_viewer).await?.0);
        let (percent, stats) = used(viewed_replica, viewer.view(MEASUREMENT_DURATION)).await?;
        run.looked_at.push(percent);
        run.first_ms = run.first_ms.max(stats.first.as_secs_f64() * 1e3);
        run.first_bytes = run.first_bytes.max(stats.first_bytes);
        run.pictures += stats.updates;
        run.bytes += stats.bytes;
    }
    for room in (0..options.rooms).step_by((options.rooms / SEARCHES).max(1)).take(SEARCHES) {
        run.search_ms.push(viewer.search(&room_name(options.seed, room)).await?.as_secs_f64() * 1e3);
    }
    // Check that no replica or room was lost, or the results would describe a smaller cluster.
    wait_for_convergence(&replicas, options.rooms).await?;
    if !options.then.is_empty() {
        run.then_passed = Some(follow_up::run(&options.then, viewed_replica.host.admin).await?);
    }
    launch::kill_all(replicas).await?;
    Ok(run)
}

/// Starts the replicas in batches, and waits until each knows all members and rooms.
async fn start(fleet: &mut Fleet, options: &Options) -> anyhow::Result<Vec<Replica>> {
    let mut replicas = Vec::new();
    while replicas.len() < options.members {
        let started = replicas.len();
        // Start the first replica alone, so that no other replica becomes ready without the snapshot's pins.
        let more = if started == 0 { 1 } else { START_BATCH_SIZE.min(options.members - started) };
        // A replica's peer list contains only the replicas started so far, so that it does not wait for later ones. It
        // discovers the later replicas through its peers.
        fleet.hosts.extend(loopback_hosts(more));
        for number in started + 1..=started + more {
            replicas.push(fleet.start(number)?);
        }
        for replica in &mut replicas[started..] {
            replica.ready(STARTUP_TIMEOUT).await?;
        }
        // Each new link triggers a table comparison. On few cores, starting more replicas during that work would make
        // them miss heartbeats.
        wait_for_convergence(&replicas, options.rooms).await?;
        tracing::info!(replicas = replicas.len(), "replicas have converged");
    }
    Ok(replicas)
}

/// Waits until each replica knows all members and `rooms` rooms.
async fn wait_for_convergence(replicas: &[Replica], rooms: usize) -> anyhow::Result<()> {
    let (all, deadline) = ((replicas.len(), rooms as u64), Instant::now() + CONVERGENCE_TIMEOUT);
    for replica in replicas {
        loop {
            let actual = (replica.members().await?, replica.metrics().await?.count("roompin_table_entries"));
            if actual == all {
                break;
            }
            if Instant::now() >= deadline {
                bail!("{} has (members, rooms) = {actual:?}, expected {all:?}", replica.name);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Runs `work`, and returns the replica's CPU use during that time in percent of one core.
async fn used<T>(replica: &Replica, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<(f64, T)> {
    let pid = replica.process.id();
    let (before, began) = (cpu_time(pid)?, Instant::now());
    let result = work.await?;
    let used = cpu_time(pid)?.saturating_sub(before);
    Ok((100.0 * used.as_secs_f64() / began.elapsed().as_secs_f64(), result))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_applies_to_extra_cpu_use() {
        let run = PageRun { alone: vec![3.0, 5.0], looked_at: vec![4.0, 5.5], pictures: 1, ..PageRun::default() };
        assert!(run.passed() && run.summary().contains("costs 0.75% of a core"), "{}", run.summary());
        for (missed, why) in [
            (PageRun { looked_at: vec![5.0], ..run.clone() }, "the cost reaches the budget"),
            (PageRun { pictures: 0, ..run.clone() }, "no updates were received"),
            (PageRun { pictures: 1, ..PageRun::default() }, "nothing was measured"),
            (PageRun { then_passed: Some(false), ..run }, "the follow-up command failed"),
        ] {
            assert!(!missed.passed(), "{why}");
        }
    }
}
