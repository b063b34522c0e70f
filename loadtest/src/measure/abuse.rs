//! Measures how misbehaving clients and a misbehaving shard affect well-behaved clients.
//!
//! Each phase runs one kind of abuse next to the same background load: requests and tunnel messages at a fixed rate,
//! for rooms on a healthy shard. A phase is compared with the quiet phase of the same round, and the median over all
//! rounds is reported, so that temporary slowness of the machine affects both sides. [`exhaustion`] then tries to use
//! up each resource of the proxy, and [`crowd`] checks that the same limits serve an honest crowd.

mod attack;
mod call;
mod cgroup;
mod crowd;
mod exhaustion;
mod faulty_shard;
mod greedy;
mod site;

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context;
use attack::{Attack, Attackers};
use clap::{Args, ValueEnum};
use faulty_shard::FaultyShard;
use serde::Serialize;
use testkit::Metrics;
use tokio::time::sleep;

use self::{
    crowd::CrowdTrial,
    exhaustion::{ExhaustionOptions, Trial},
};
use crate::{
    launch::{self, Fleet, Network, Proxy, Replica, Shard, ShardState, default_binary, loopback_hosts, stub_processes},
    load::{self, Pace, RequestPlan, TunnelPlan, defaults, room_name},
    result::{CommandResult, RequestRun, TunnelRun},
    runtime::{count, duration},
    stats::{median, ratio},
    table::{Cell, Table},
};

/// Number of rooms in the background load.
const ROOMS: usize = 32;
/// Delay between the start of the abuse and the start of the background load, and also the load's warm-up time.
const START_DELAY: Duration = Duration::from_millis(500);
/// Time for the attackers' connections to close before the next phase.
const COOLDOWN_DELAY: Duration = Duration::from_secs(1);
/// Budget for the ratio of the background load's p99 under abuse to its p99 in the quiet phase.
const MAX_P99_RATIO: f64 = 2.0;
/// Proxy settings with connection limits per source address and per shard. The connection flood opens five times as
/// many connections as one source is allowed.
const SETTINGS: &str = "\
front: { source_connections: 1000, trusted_proxies: [] }
upstream: { shard_connections: 300, queue: 100, queue_timeout: 1s }
probes: { tcp: off }
";

/// Options of the `abuse` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the proxy binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Run only these kinds of abuse [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Attack>,
    /// Number of rounds
    #[arg(long, default_value_t = 5, value_parser = count(100))]
    rounds: usize,
    /// Duration of each measurement
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "3s")]
    duration: Duration,
    /// Rate of well-behaved requests, and of tunnel messages
    #[arg(long, value_name = "PER_SECOND", default_value_t = 500.0)]
    rate: f64,
    /// Seed for room names
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run only the honest crowd, with this many participants, which needs root [default: 500]
    #[arg(long, value_name = "COUNT", value_parser = count(5_000))]
    crowd: Option<usize>,
    #[command(flatten)]
    exhaustion: ExhaustionOptions,
}

/// Results of the `abuse` command. The first phase is the quiet baseline.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct AbuseRun {
    /// Number of rounds.
    rounds: usize,
    /// Duration of each measurement.
    seconds: f64,
    /// Rate per second of well-behaved requests. Tunnel messages are sent at the same rate.
    per_second: f64,
    phases: Vec<Phase>,
    exhaustion: Vec<Trial>,
    crowd: Vec<CrowdTrial>,
}

/// Results for one kind of abuse.
#[derive(Clone, Debug, Default, Serialize)]
struct Phase {
    /// Description of the abuse.
    name: String,
    /// p99 latency of well-behaved requests in µs, per round.
    requests_p99_us: Vec<f64>,
    /// p99 latency of well-behaved tunnel messages in µs, per round.
    tunnels_p99_us: Vec<f64>,
    /// Number of well-behaved requests and messages that failed.
    errors: u64,
    /// Number of refusals by the proxy over all rounds, by reason.
    refused: BTreeMap<String, u64>,
}

/// Runs the measurement. Exceeding the budget is not an error.
pub(crate) async fn run(options: &Options, network: &Network) -> anyhow::Result<AbuseRun> {
    let wants_exhaustion = !options.exhaustion.exhaust.is_empty();
    let needs_root = wants_exhaustion || options.crowd.is_some();
    let wants_all = !needs_root && options.only.is_empty();
    anyhow::ensure!(
        network.has_namespaces() || !needs_root,
        "--exhaust and --crowd need a network namespace; run as root, with iproute2 installed"
    );

    let seconds = options.duration.as_secs_f64();
    let mut run = AbuseRun { rounds: options.rounds, seconds, per_second: options.rate, ..AbuseRun::default() };
    if wants_all || !options.only.is_empty() {
        run.phases = measure_latency(options).await?;
    }
    if !network.has_namespaces() {
        if wants_all {
            tracing::warn!("skipping the crowd and the attempts to exhaust a resource, which need root and iproute2");
        }
        return Ok(run);
    }

    site::prepare_clients()?;
    let proxies = options.exhaustion.proxies(options.proxy.clone());
    if let Some(participants) = options.crowd.or(wants_all.then_some(crowd::DEFAULT_PARTICIPANTS)) {
        run.crowd = crowd::run(participants, &proxies, network).await?;
    }
    if wants_all || wants_exhaustion {
        run.exhaustion = exhaustion::run(&options.exhaustion, &proxies, network).await?;
    }
    Ok(run)
}

async fn measure_latency(options: &Options) -> anyhow::Result<Vec<Phase>> {
    let (_healthy, mut shards) = stub_processes(1, &[]).await?;
    let faulty = FaultyShard::start().await?;
    shards.push(Shard { number: 2, address: faulty.address, state: ShardState::Ready });
    let fleet = Fleet::new(Proxy::Roompin(options.proxy.clone()), loopback_hosts(1), shards, SETTINGS)?;
    let mut replicas = fleet.start_all().await?;
    // Before the load generators start, pin their rooms to the healthy shard.
    for room in (0..ROOMS).map(|room| room_name(options.seed, room)) {
        pin(&replicas[0], &room, "shard-1").await?;
    }
    for room in faulty_shard::ROOMS {
        pin(&replicas[0], room, "shard-2").await?;
    }

    let attacks = if options.only.is_empty() { Attack::value_variants() } else { &options.only };
    let kinds: Vec<_> = std::iter::once(None).chain(attacks.iter().copied().map(Some)).collect();
    let phase = |kind: &Option<Attack>| Phase {
        name: kind.map_or_else(|| "quiet".to_owned(), Attack::name),
        ..Phase::default()
    };
    let mut phases: Vec<_> = kinds.iter().map(phase).collect();
    for _ in 0..options.rounds {
        for (phase, kind) in phases.iter_mut().zip(&kinds) {
            let (serve, before) = (replicas[0].host.serve, refusals(&replicas[0].metrics().await?));
            let attackers = kind.map(|attack| Attackers::start(attack, serve));
            sleep(START_DELAY).await;
            let (requests, tunnels) = background_load(options, serve).await?;
            drop(attackers);
            sleep(COOLDOWN_DELAY).await;
            phase.requests_p99_us.push(requests.latency.p99_us as f64);
            phase.tunnels_p99_us.push(tunnels.latency.p99_us as f64);
            phase.errors += requests.errors + requests.wrong_shard + tunnels.errors;
            for (reason, count) in refusals(&replicas[0].metrics().await?) {
                let more = count - before.get(&reason).copied().unwrap_or(0);
                if more > 0 {
                    *phase.refused.entry(reason).or_default() += more;
                }
            }
            replicas[0].process.ensure_running().await?;
        }
    }
    launch::kill_all(replicas).await?;
    Ok(phases)
}

async fn background_load(options: &Options, target: SocketAddr) -> anyhow::Result<(RequestRun, TunnelRun)> {
    let (seed, pace) = (options.seed, Pace::new(Some(options.rate), START_DELAY, options.duration));
    let requests = RequestPlan { connections: 16, rooms: ROOMS, pace: pace.clone(), seed, ..defaults(&[target]) };
    let tunnels = TunnelPlan { tunnels: ROOMS, rooms: ROOMS, pace, seed, ..TunnelPlan::new(target) };
    let watch = Arc::default();
    tokio::try_join!(load::requests(&requests, &watch), load::tunnels(&tunnels, &watch))
}

/// Pins a room to a shard through the admin API.
async fn pin(replica: &Replica, room: &str, shard: &str) -> anyhow::Result<()> {
    let put = replica.http.put(format!("http://{}/v1/rooms/{room}", replica.host.admin));
    put.json(&serde_json::json!({ "shard": shard })).send().await?.error_for_status().context("pin")?;
    Ok(())
}

/// Returns the proxy's refusal counts by reason.
fn refusals(metrics: &Metrics) -> BTreeMap<String, u64> {
    #[expect(clippy::cast_possible_truncation, reason = "the values are counts, and the cast saturates")]
    let one = |(labels, count): (&str, f64)| Some((Metrics::label(labels, "reason")?.to_owned(), count as u64));
    metrics.series("roompin_front_refusals_total").filter_map(one).collect()
}

impl AbuseRun {
    /// Returns the ratios of a phase's p99 to the quiet phase's, for requests and for messages.
    fn ratios(&self, phase: &Phase) -> [Option<f64>; 2] {
        let quiet = &self.phases[0];
        let ratio = |ours: &[f64], theirs: &[f64]| ratio(ours, theirs).map(|(ratio, _)| ratio);
        [ratio(&phase.requests_p99_us, &quiet.requests_p99_us), ratio(&phase.tunnels_p99_us, &quiet.tunnels_p99_us)]
    }

    /// Builds a table with one row per phase.
    fn table(&self) -> Table {
        let mut table =
            Table::new(["abuse", "requests p99", "÷ quiet", "messages p99", "÷ quiet", "failed", "refused"]);
        let time = |times: &[f64]| median(times).map_or_else(String::new, |us| format!("{:.2} ms", us / 1000.0));
        let times = |ratio: Option<f64>| ratio.map_or_else(String::new, |ratio| format!("{ratio:.2}"));
        for phase in &self.phases {
            let [requests, tunnels] = self.ratios(phase);
            let reasons = phase.refused.iter().map(|(reason, count)| format!("{count} {reason}"));
            table.rows.push(vec![
                Cell::text(&phase.name),
                Cell::number(time(&phase.requests_p99_us)),
                Cell::number(times(requests)),
                Cell::number(time(&phase.tunnels_p99_us)),
                Cell::number(times(tunnels)),
                Cell::number(phase.errors.to_string()),
                Cell::text(reasons.collect::<Vec<_>>().join(", ")),
            ]);
        }
        table
    }

    /// Formats the tables that have rows.
    fn render(&self, format: impl Fn(&Table) -> String) -> String {
        let Self { rounds, seconds, per_second, phases, exhaustion, crowd } = self;
        let caption = format!(
            "{per_second:.0} requests and as many messages a second; medians of {rounds} rounds of {seconds} s"
        );
        let mut parts = if phases.is_empty() { Vec::new() } else { vec![format(&self.table()), caption] };
        parts.extend((!exhaustion.is_empty()).then(|| format(&exhaustion::table(exhaustion))));
        parts.extend((!crowd.is_empty()).then(|| format(&crowd::table(crowd))));
        parts.join("\n\n")
    }

    pub(crate) fn markdown(&self) -> String {
        self.render(Table::markdown) + "\n"
    }
}

impl CommandResult for AbuseRun {
    fn summary(&self) -> String {
        self.render(|table| table.text(None))
    }

    /// Passes if no well-behaved operation failed and no p99 more than doubled.
    fn passed(&self) -> bool {
        let ratios = self.phases.iter().flat_map(|phase| self.ratios(phase));
        ratios.into_iter().all(|ratio| ratio.is_some_and(|ratio| ratio <= MAX_P99_RATIO))
            && self.phases.iter().all(|phase| phase.errors == 0)
            && self.exhaustion.iter().all(Trial::passed)
            && self.crowd.iter().all(CrowdTrial::passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_is_twice_quiet_p99_of_same_round() {
        let quiet = ([100.0, 300.0, 100.0], [50.0; 3], 0);
        for (other, passed) in [
            (([200.0, 590.0, 900.0], [100.0, 20.0, 30.0], 0), true),
            (([210.0, 630.0, 100.0], [50.0; 3], 0), false),
            (([1.0; 3], [1.0; 3], 1), false),
        ] {
            let phase = |(requests, tunnels, errors): ([f64; 3], [f64; 3], u64)| Phase {
                requests_p99_us: requests.to_vec(),
                tunnels_p99_us: tunnels.to_vec(),
                errors,
                refused: [("queue_full".to_owned(), 5)].into(),
                ..Phase::default()
            };
            let run = AbuseRun {
                rounds: 3,
                seconds: 1.0,
                per_second: 10.0,
                phases: vec![phase(quiet), phase(other)],
                ..AbuseRun::default()
            };
            assert_eq!(run.passed(), passed, "{other:?}");
            assert!(
                run.markdown().contains("| 5 queue_full |") && run.summary().contains("0.10 ms"),
                "{}",
                run.markdown()
            );
        }
    }

    #[test]
    fn refusal_reasons_are_read_from_metrics() {
        let text = "# HELP x\nroompin_front_refusals_total{reason=\"queue_full\"} 7\nother 3\n";
        assert_eq!(refusals(&Metrics(text.to_owned())), [("queue_full".to_owned(), 7)].into());
    }
}
