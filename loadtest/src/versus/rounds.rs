//! Runs the throughput and latency measurements of a comparison.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use testkit::cpu_time;

use super::{
    Bench, Setup,
    alternate::{self, Extent, until_stopped},
    cpu::{self, CoreTimes},
    result::{HalfLoad, KeyType, KindRun, Measured, RequestKind, Round, SubjectRun},
    workloads::{POST, SMALL, Workload},
};
use crate::{
    launch::{self, Coturn, Host},
    load::{self, Pace, RequestPlan, TunnelPlan, Watch, defaults, join, turn},
    stats::median,
};

/// Number of concurrent large responses or joins. It is low, so that transfers cut off by the start or end of the measurement
/// barely affect the result.
const LARGE_CONCURRENCY: usize = 4;
/// Number of concurrent TLS handshakes.
const HANDSHAKE_CONCURRENCY: usize = 16;
/// Number of HTTP/2 connections if each carries several streams.
const MULTIPLEXED_CONNECTIONS: usize = 8;
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

impl Bench {
    /// Measures the workloads at peak load, and adds the rounds to `runs`. `throttle` withholds part of the proxy's core.
    pub(super) async fn peak_load(
        &mut self,
        workloads: &[Workload],
        throttle: bool,
        runs: &mut [SubjectRun],
    ) -> anyhow::Result<()> {
        let throttler = cpu::throttle(self.cores.as_ref().filter(|_| throttle)).await?;
        self.settings.held = if throttler.is_some() { cpu::WITHHELD_SHARE } else { 0.0 };
        for round in 0..self.settings.rounds {
            self.next_step(&format!("peak load, round {} of {}", round + 1, self.settings.rounds));
            let mut results = vec![Round::default(); runs.len()];
            for &workload in workloads {
                self.measure(workload, round, &mut results).await.with_context(|| workload.label())?;
            }
            for subject in self.subjects_where(|subject| subject.load) {
                runs[subject].rounds.push(std::mem::take(&mut results[subject]));
            }
        }
        if let Some(mut throttler) = throttler {
            throttler.ensure_running().await?;
        }
        Ok(())
    }

    /// Measures one workload with fresh processes, and stores each proxy's result in its entry of `results`.
    async fn measure(&self, workload: Workload, round: usize, results: &mut [Round]) -> anyhow::Result<()> {
        let mut order = self.subjects_where(|subject| subject.runs(workload));
        // Rotating the order cancels out any advantage of a position.
        let shift = round % order.len();
        order.rotate_left(shift);
        let coturn = if workload == Workload::Turn { Some(Coturn::start(&self.coturn).await?) } else { None };
        let kind = if let Workload::Requests(kind) = workload { kind } else { SMALL };
        let is_large = kind.is_large() || workload == Workload::Joins;
        let setup = Setup {
            access_log: kind.access_log,
            rsa: kind.handshake == Some(KeyType::Rsa),
            large_bodies: is_large,
            observes_sessions: matches!(workload, Workload::Joins | Workload::Presence),
            follows_feeds: true,
            pingora: kind.pingora,
            turn: coturn.as_ref().map(|coturn| coturn.address),
            ..Setup::default()
        };
        let mut started = Vec::new();
        for &subject in &order {
            started.push(self.start(subject, 1, setup).await?);
        }
        let proxies: Vec<_> = started.iter().map(|(_, replicas)| &replicas[0].process).collect();
        let host = |index: usize| &started[index].1[0].host;
        let (settings, cores) = (&self.settings, self.cores.as_ref());
        let time = Duration::from_secs_f64(settings.peak_seconds.unwrap_or(settings.seconds));
        // Few large responses complete per turn, so they need more time for the same precision.
        let extent = Extent::Time(if is_large { 2 * time } else { time });
        let mut store = |index: usize, update: &dyn Fn(&mut Round)| update(&mut results[order[index]]);
        match workload {
            Workload::Joins => {
                let load = async |index, watch: &Arc<Watch>| {
                    let plan = self.request_plan(host(index), RequestKind { tls: true, ..SMALL }, until_stopped(None));
                    join::joins(RequestPlan { connections: LARGE_CONCURRENCY, ..plan }, watch).await
                };
                for (index, run) in alternate::measure(&proxies, cores, extent, load).await?.iter().enumerate() {
                    store(index, &|round| round.joins_peak = Some(run.clone()));
                }
            }
            Workload::RoundTrips => {
                let load = async |index, watch: &Arc<Watch>| {
                    load::tunnels(&self.tunnel_plan(host(index), until_stopped(None)), watch).await
                };
                for (index, run) in alternate::measure(&proxies, cores, extent, load).await?.iter().enumerate() {
                    store(index, &|round| round.tunnels_peak = Some(run.clone()));
                }
            }
            Workload::Presence => {
                let load = async |index, watch: &Arc<Watch>| {
                    let plan = self.tunnel_plan(host(index), until_stopped(None));
                    load::tunnels(&TunnelPlan { requests_presence: true, ..plan }, watch).await
                };
                for (index, run) in alternate::measure(&proxies, cores, extent, load).await?.iter().enumerate() {
                    store(index, &|round| round.presence_peak = Some(run.clone()));
                }
            }
            Workload::Opening => {
                let (tunnels, rooms) = (settings.tunnels_opened, settings.rooms);
                // Open tunnels stay almost idle until all proxies have finished.
                let load = async |index, watch: &Arc<Watch>| {
                    let plan = TunnelPlan { tunnels, rooms, ..self.tunnel_plan(host(index), until_stopped(Some(1.0))) };
                    load::tunnels(&plan, watch).await
                };
                let extent = Extent::Opened(tunnels as u64);
                for (index, run) in alternate::measure(&proxies, cores, extent, load).await?.iter().enumerate() {
                    store(index, &|round| round.tunnels_opened = Some(run.clone()));
                }
            }
            Workload::Requests(_) => {
                let load = async |index, watch: &Arc<Watch>| {
                    load::requests(&self.request_plan(host(index), kind, until_stopped(None)), watch).await
                };
                for (index, run) in alternate::measure(&proxies, cores, extent, load).await?.iter().enumerate() {
                    store(index, &|round| match kind {
                        SMALL => round.requests_peak = Some(run.clone()),
                        POST => round.posts_peak = Some(run.clone()),
                        _ => round.kinds_peak.push(KindRun { kind, measured: run.clone() }),
                    });
                }
            }
            Workload::Turn => {
                let load = async |index, watch: &Arc<Watch>| {
                    let target = turn::Target { address: host(index).secure, certificate: self.certificate(false) };
                    turn::round_trips(target, settings.connections, until_stopped(None), watch).await
                };
                for (index, run) in alternate::measure(&proxies, cores, extent, load).await?.iter().enumerate() {
                    store(index, &|round| round.turn_peak = Some(run.clone()));
                }
            }
        }
        for (subject, (fleet, mut replicas)) in order.into_iter().zip(started) {
            if kind.access_log {
                let dropped = fleet.log_dropped(&mut replicas[0], "/_unlock").await?;
                *results[subject].log_dropped.get_or_insert(0) += dropped;
            }
            if self.is_training {
                replicas.remove(0).process.shut_down(SHUTDOWN_TIMEOUT).await?;
            }
            launch::kill_all(replicas).await?;
        }
        Ok(())
    }

    /// Measures latency at half of the lowest peak rate, adds the results to the rounds in `runs`, and returns the
    /// rates. The proxies run one after another, because pauses would count as latency.
    pub(super) async fn half_load(&mut self, runs: &mut [SubjectRun]) -> anyhow::Result<HalfLoad> {
        let half_of_lowest = |workload: Workload| {
            runs.iter().filter_map(|run| median(&run.rates(workload))).fold(f64::INFINITY, f64::min) / 2.0
        };
        let half = HalfLoad {
            tunnels: half_of_lowest(Workload::RoundTrips),
            requests: half_of_lowest(Workload::Requests(SMALL)),
        };
        let time = Duration::from_secs_f64(self.settings.seconds);
        // The warm-up lets connections and branch predictors settle.
        let pace = |rate| Pace::new(Some(rate), (time / 4).min(Duration::from_millis(500)), time);
        #[expect(clippy::needless_range_loop, reason = "each round indexes the results of several subjects")]
        for round in 0..self.settings.rounds {
            self.next_step(&format!("half load, round {} of {}", round + 1, self.settings.rounds));
            for subject in self.subjects_where(|subject| subject.runs(Workload::RoundTrips)) {
                let (_fleet, replicas) = self.start(subject, 1, Setup::default()).await?;
                let (host, pid, result) =
                    (&replicas[0].host, replicas[0].process.id(), &mut runs[subject].rounds[round]);
                let plan = self.tunnel_plan(host, pace(half.tunnels));
                let load = async |watch: &Arc<Watch>| load::tunnels(&plan, watch).await;
                result.tunnels_half = Some(self.alone(pid, &plan.pace, load).await?);
                let plan = self.request_plan(host, SMALL, pace(half.requests));
                let load = async |watch: &Arc<Watch>| load::requests(&plan, watch).await;
                result.requests_half = Some(self.alone(pid, &plan.pace, load).await?);
                launch::kill_all(replicas).await?;
            }
        }
        Ok(half)
    }

    /// Runs `load` without pauses, and measures the CPU use of the process `pid` from the first measured operation on.
    async fn alone<R>(
        &self,
        pid: u32,
        pace: &Pace,
        load: impl AsyncFn(&Arc<Watch>) -> anyhow::Result<R>,
    ) -> anyhow::Result<Measured<R>> {
        let watch: Arc<Watch> = Arc::default();
        let warm_up = async {
            while watch.done() == 0 {
                tokio::time::sleep(pace.warm_up / 10).await;
            }
        };
        let mut load = std::pin::pin!(load(&watch));
        tokio::select! {
            run = &mut load => return Ok(Measured { run: run?, core: None }),
            () = warm_up => {}
        }
        let (cpu, done, mut times) = (cpu_time(pid)?, watch.done(), CoreTimes::default());
        let run = times.during(self.cores.as_ref(), load).await?;
        Ok(Measured { run, core: Some(times.core_use(cpu_time(pid)? - cpu, watch.done() - done)) })
    }

    fn tunnel_plan(&self, host: &Host, pace: Pace) -> TunnelPlan {
        let (tunnels, message_bytes, seed) = (self.settings.tunnels, self.settings.message_bytes, self.settings.seed);
        TunnelPlan { tunnels, rooms: tunnels, message_bytes, pace, seed, ..TunnelPlan::new(host.serve) }
    }

    fn request_plan(&self, host: &Host, kind: RequestKind, pace: Pace) -> RequestPlan {
        let settings = &self.settings;
        let [connections, rooms] = match kind {
            _ if kind.is_large() => [LARGE_CONCURRENCY; 2],
            RequestKind { handshake: Some(_), .. } => [HANDSHAKE_CONCURRENCY; 2],
            RequestKind { streams: Some(_), .. } => [MULTIPLEXED_CONNECTIONS, settings.rooms],
            _ => [settings.connections, settings.rooms],
        };
        RequestPlan {
            connections,
            rooms,
            body: kind.body_bytes,
            answer: kind.answer_bytes,
            certificate: kind.tls.then(|| self.certificate(kind.handshake == Some(KeyType::Rsa))),
            http2: kind.http2,
            streams: kind.streams.unwrap_or(1),
            reconnect: kind.handshake.is_some(),
            pace,
            seed: settings.seed,
            ..defaults(&[if kind.tls { host.secure } else { host.serve }])
        }
    }
}
