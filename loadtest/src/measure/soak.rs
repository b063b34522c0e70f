//! Soak test: runs conferences with all transports and frequent reconnects through two replicas, and samples their
//! resource use. Memory must not grow under constant load, and no file descriptor or task may remain afterwards.

mod leaks;

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use clap::Args;
use futures_util::future::try_join_all;
use serde::Serialize;
use testkit::participant::Transport;
use tokio::time::{Instant, interval, sleep};

use crate::{
    conferences::{ConferencePlan, conferences},
    launch::{self, Fleet, Proxy, Replica, default_binary, loopback_hosts, stubs},
    load::{Watch, defaults},
    result::{CommandResult, ConferenceRun},
};
use leaks::{Sample, Trend};

const REPLICAS: usize = 2;
/// Interval between samples.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// Delay before the baseline is sampled. [`CLEANUP_TIMEOUT`] is the time for resources to be released after the load,
/// and exceeds every idle timeout and the pin TTL.
const BASELINE_DELAY: Duration = Duration::from_secs(5);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(90);
/// Number of samples taken to measure an idle replica. Their minimum is used, because a single sample may include a
/// running health check.
const IDLE_SAMPLES: usize = 5;
/// Proxy settings with shorter timeouts, so that all resources are released within 90 s. The timeouts do not change
/// which resources are held.
const SETTINGS: &str = "rooms: { ttl: 60s }\nfront: { keepalive: 20s }\nupstream: { pool_idle: 20s }\n\
     snapshot: { path: @NAME@.pins, interval: 10s }\n";
/// Number of conferences per round. Each round uses new connections and room names.
const ROOMS_PER_ROUND: usize = 200;
/// Duration of a conference, during which each participant leaves and rejoins [`REJOINS`] times.
const STAY_DURATION: Duration = Duration::from_secs(8);
const REJOINS: u32 = 2;

/// Options of the `soak` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the proxy binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Duration of the load, in minutes
    #[arg(long, default_value_t = 30.0)]
    minutes: f64,
    /// Number of concurrent conferences for each transport: WebSocket, BOSH and plain requests
    #[arg(long, value_name = "N", default_value_t = 8)]
    at_once: usize,
    /// Random seed for room names and join times
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Results of the `soak` command.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct SoakRun {
    /// Duration of the load.
    minutes: f64,
    /// Number of conferences.
    rooms: usize,
    /// Number of conferences whose participants were on different shards.
    splits: u64,
    /// Number of unexpected disconnects.
    disconnects: u64,
    /// Number of failed requests and handshakes.
    errors: u64,
    /// Resource trend of each replica.
    trends: Vec<Trend>,
    /// All samples, by replica.
    samples: Vec<Vec<Sample>>,
    /// Descriptions of the failed checks. Empty if the run passed.
    findings: Vec<String>,
}

impl CommandResult for SoakRun {
    fn summary(&self) -> String {
        let Self { rooms, splits, disconnects, errors, minutes, .. } = self;
        let sum =
            format!("{rooms} rooms, {splits} split, {disconnects} disconnects, {errors} errors in {minutes:.1} min");
        let findings = self.findings.iter().map(|finding| format!("FAILED {finding}"));
        let all_clear = self.findings.is_empty().then(|| "memory is stable and no resources leaked".to_owned());
        let lines = std::iter::once(sum).chain(self.trends.iter().map(Trend::summary)).chain(findings).chain(all_clear);
        lines.collect::<Vec<_>>().join("\n")
    }

    fn passed(&self) -> bool {
        self.findings.is_empty()
    }
}

/// Runs the soak test and calls `report` with one line per sample. A leak is reported in the result, not as an error.
pub(crate) async fn run(options: &Options, report: impl Fn(&str)) -> anyhow::Result<SoakRun> {
    let (_stubs, shards) = stubs(2).await?;
    let fleet = Fleet::new(Proxy::Roompin(options.proxy.clone()), loopback_hosts(REPLICAS), shards, SETTINGS)?;
    let mut replicas = fleet.start_all().await?;
    sleep(BASELINE_DELAY).await;
    let before = sample_idle(&replicas).await?;
    report(leaks::TABLE_HEADER);

    let (watch, started) = (Arc::<Watch>::default(), Instant::now());
    let targets: Vec<_> = replicas.iter().map(|replica| replica.host.serve).collect();
    let time = Duration::from_secs_f64(options.minutes.clamp(0.1, 10_000.0) * 60.0);
    let kinds = [Transport::Websocket, Transport::Bosh, Transport::Get].map(|by| rounds(options, by, &targets, &watch));
    let sampling = async {
        let mut samples: Vec<Vec<Sample>> = vec![Vec::new(); REPLICAS];
        let mut ticks = interval(SAMPLE_INTERVAL);
        while started.elapsed() < time {
            ticks.tick().await;
            for (index, replica) in replicas.iter_mut().enumerate() {
                replica.process.ensure_running().await?;
                let sample = sample(replica, started.elapsed()).await?;
                report(&sample.line(index + 1));
                samples[index].push(sample);
            }
        }
        watch.stop();
        Ok(samples)
    };
    let (held, samples) = tokio::try_join!(try_join_all(kinds), sampling)?;
    let mut run = SoakRun { minutes: started.elapsed().as_secs_f64() / 60.0, ..SoakRun::default() };
    for held in held.into_iter().flatten() {
        run.rooms += held.rooms;
        run.splits += held.splits;
        run.disconnects += held.disconnects;
        run.errors += held.errors;
    }
    report("the load has ended");
    let deadline = Instant::now() + CLEANUP_TIMEOUT;
    let mut after = sample_idle(&replicas).await?;
    while Instant::now() < deadline && !before.iter().zip(&after).all(|(before, after)| after.is_back_to(before)) {
        after = sample_idle(&replicas).await?;
    }
    for (index, samples) in samples.iter().enumerate() {
        report(&after[index].line(index + 1));
        run.trends.push(Trend::of(format!("replica {}", index + 1), samples, &before[index], &after[index]));
    }
    run.findings = run.trends.iter().flat_map(Trend::findings).collect();
    // The leak checks are only meaningful if the load itself succeeded.
    for (count, what) in [(run.splits, "rooms split"), (run.disconnects, "disconnects"), (run.errors, "errors")] {
        run.findings.extend((count > 0).then(|| format!("{count} {what}")));
    }
    run.findings.extend((run.rooms == 0).then(|| "no conference took place".to_owned()));
    run.samples = samples;
    launch::kill_all(replicas).await?;
    Ok(run)
}

/// Runs rounds of conferences with one transport until stopped. Each round uses new rooms.
async fn rounds(
    options: &Options,
    by: Transport,
    targets: &[SocketAddr],
    watch: &Arc<Watch>,
) -> anyhow::Result<Vec<ConferenceRun>> {
    let stays = by != Transport::Get;
    let mut plan = ConferencePlan {
        random: true,
        rooms: ROOMS_PER_ROUND,
        participants: 3,
        window_ms: 500,
        stagger: Duration::from_millis(500),
        by,
        stay: stays.then_some(STAY_DURATION),
        rejoins: if stays { REJOINS } else { 0 },
        at_once: options.at_once,
        seed: options.seed,
        ..defaults(targets)
    };
    let mut runs = Vec::new();
    while !watch.stopped() {
        plan.prefix = format!("soak-{by:?}-{}", runs.len());
        runs.push(conferences(&plan, watch).await?);
    }
    Ok(runs)
}

/// Returns the minimum of several samples for each replica.
async fn sample_idle(replicas: &[Replica]) -> anyhow::Result<Vec<Sample>> {
    let mut minimum: Vec<Sample> = Vec::new();
    for _ in 0..IDLE_SAMPLES {
        sleep(Duration::from_millis(300)).await;
        for (index, replica) in replicas.iter().enumerate() {
            let sample = sample(replica, Duration::ZERO).await?;
            match minimum.get_mut(index) {
                Some(minimum) => minimum.lower_to(&sample),
                None => minimum.push(sample),
            }
        }
    }
    Ok(minimum)
}

async fn sample(replica: &Replica, at: Duration) -> anyhow::Result<Sample> {
    Ok(Sample::read(at, &replica.metrics().await?))
}
