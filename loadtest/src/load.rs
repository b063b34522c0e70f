//! Load generators that are efficient enough for the proxy to be the bottleneck.
//!
//! Each generator runs on a dedicated thread, so its cost is a single number: `generator_cpu`. Only HTTP/2,
//! joins and TURN use tokio; the others use [`reactor`]. The thread inherits the caller's CPU affinity. The plan bounds
//! the duration and the number of sockets, and its timeout bounds each operation. Generators connect only to the
//! addresses in the plan.

mod clock;
pub(crate) mod http2;
pub(crate) mod join;
mod pacer;
pub(crate) mod participants;
mod plan;
mod pool;
mod reactor;
mod tasks;
pub(crate) mod tls;
pub(crate) mod turn;
mod watch;

#[cfg(test)]
mod tests;

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow};
pub(crate) use clock::LatencyHistogram;
use pacer::Pacer;
pub(crate) use plan::{Pace, RequestPlan, TunnelPlan, defaults};
use pool::{Pool, PoolEvent};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rustls::client::Resumption;
pub(crate) use tasks::IdlePlan;
use tasks::WARM_CONNECTIONS;
use testkit::{
    frame::EchoMessage,
    http::{ShardId, get, get_and_close, handshake, post},
    memory_kib,
    stub::{RESPONSE_SIZE_PARAM, presence},
};
pub(crate) use watch::{Watch, on_thread};

use crate::{
    process::{kernel_bytes, raise_file_limit},
    result::{IdleRun, Mode, RequestRun, TunnelRun},
    runtime::{Usage, one_thread},
};

/// Default timeout for one connection attempt, handshake or request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum duration of a run.
const MAX_DURATION: Duration = Duration::from_secs(24 * 3_600);
/// Number of connections that are established concurrently.
const CONCURRENT_CONNECTS: usize = 64;
/// File descriptors reserved for other uses: standard streams, the runtime, and stubs in tests.
const SPARE_FILES: usize = 64;
/// A tunnel has four sockets if client, proxy and shard run on one machine, and two of them belong to the proxy.
const PROXY_SHARE_OF_SOCKETS: f64 = 0.5;

/// Returns the name of room number `room`, as it appears in the query string.
pub(crate) fn room_name(seed: u64, room: usize) -> String {
    format!("load-{seed:x}-{room}")
}

/// Returns the path and query of a request for room number `room`.
fn request_target(plan: &RequestPlan, room: usize) -> String {
    let size_query = plan.answer.map_or_else(String::new, |bytes| format!("&{RESPONSE_SIZE_PARAM}={bytes}"));
    format!("{}?room={}{size_query}", plan.path, room_name(plan.seed, room))
}

/// Opens tunnels and measures the round-trip time of messages. A broken tunnel counts as an error. If the run is
/// stopped early, it returns the results so far.
pub(crate) async fn tunnels(plan: &TunnelPlan, watch: &Arc<Watch>) -> anyhow::Result<TunnelRun> {
    check_pace(&plan.pace, plan.tunnels)?;
    check_tunnels(plan, plan.tunnels)?;
    check((1..=64 << 10).contains(&plan.message_bytes), || "the message size must be 1 to 65536 bytes".to_owned())?;
    let plan = plan.clone();
    on_thread("tunnels", watch, move |watch| {
        let (mut pool, mode, begun) = (tunnel_pool(&plan)?, plan.pace.mode(plan.tunnels), Instant::now());
        pool.open(plan.tunnels, CONCURRENT_CONNECTS, watch)?;
        let (opening, opened) = (begun.elapsed().as_secs_f64(), pool.open_count());
        let mut pacer = Pacer::new(mode, Instant::now(), &plan.pace);
        let end = drive(&mut pool, &mut pacer, &mut Placements::new(1), || Some(0), watch)?;
        let measured = pacer.finish(end, pool.in_flight());
        Ok(TunnelRun {
            target: plan.target.to_string(),
            tunnels: opened,
            message_bytes: plan.message_bytes,
            mode,
            seconds: measured.seconds,
            round_trips: measured.done,
            per_second: measured.per_second,
            latency: measured.latency,
            connects_per_second: opened as f64 / opening,
            errors: pool.errors,
            generator_cpu: measured.generator_cpu,
        })
    })
    .await
}

/// Measures the latency of requests, and checks that each room stays on one shard. A broken connection counts as an
/// error. If the run is stopped early, it returns the results so far.
pub(crate) async fn requests(plan: &RequestPlan, watch: &Arc<Watch>) -> anyhow::Result<RequestRun> {
    check_pace(&plan.pace, plan.connections)?;
    check_counts(&[("connections", plan.connections), ("rooms", plan.rooms)])?;
    check_files(plan.connections)?;
    let valid = plan.path.starts_with('/') && plan.path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'?');
    check(valid, || "the path must start with / and contain no query or spaces".to_owned())?;
    let plan = plan.clone();
    on_thread("requests", watch, move |watch| {
        if plan.http2 {
            return one_thread()?.block_on(http2::requests(&plan, watch));
        }
        let (host, body, request_plan) = (plan.target.to_string(), "x".repeat(plan.body.into()), plan.clone());
        let request = move |room| {
            let path = request_target(&request_plan, room);
            match (request_plan.reconnect, body.is_empty()) {
                (true, _) => get_and_close(&host, &path),
                (false, true) => get(&host, &path),
                (false, false) => post(&host, &path, &body),
            }
        };
        let tls = plan.certificate.as_deref().map(tls::client_config).transpose()?.map(|mut config| {
            if plan.reconnect {
                config.resumption = Resumption::disabled();
            }
            Arc::new(config)
        });
        let (mut pool, mut placements) =
            (Pool::new(plan.target, plan.pace.timeout, tls, None, request)?, Placements::new(plan.rooms));
        pool.open(plan.connections, CONCURRENT_CONNECTS, watch)?;
        let (mode, mut rooms) = (plan.pace.mode(plan.connections), 0..plan.rooms);
        if !plan.new_rooms {
            // Request each room once to pin it. Races between first requests are tested by `conferences`, not here.
            let once = Mode::ClosedLoop { in_flight: plan.connections };
            let mut at_once = Pacer::new(once, Instant::now(), &Pace::new(None, MAX_DURATION, MAX_DURATION));
            drive(&mut pool, &mut at_once, &mut placements, || rooms.next(), watch)?;
        }
        let (mut pacer, mut rng) = (Pacer::new(mode, Instant::now(), &plan.pace), StdRng::seed_from_u64(plan.seed));
        let next = || if plan.new_rooms { rooms.next() } else { Some(rng.random_range(0..plan.rooms)) };
        let end = drive(&mut pool, &mut pacer, &mut placements, next, watch)?;
        Ok(pacer.finish(end, pool.in_flight()).into_request_run(&plan, pool.errors, placements.wrong))
    })
    .await
}

/// Measures the memory that idle tunnels use in the process `pid`, each time after waiting for `settle`. Fails if any
/// tunnel breaks, because the average per tunnel would be wrong.
pub(crate) async fn idle(plan: &TunnelPlan, pid: u32, settle: Duration, watch: &Arc<Watch>) -> anyhow::Result<IdleRun> {
    check_tunnels(plan, plan.tunnels.saturating_add(WARM_CONNECTIONS))?;
    let plan = plan.clone();
    on_thread("idle", watch, move |watch| {
        let sample = || {
            let resident = memory_kib(pid, "VmRSS").with_context(|| format!("process {pid}"))?;
            anyhow::Ok((resident, kernel_bytes()?))
        };
        sample()?;
        let mut pool = tunnel_pool(&plan)?;
        let mut add = |count: usize| {
            let begun = Instant::now();
            pool.open(count, CONCURRENT_CONNECTS, watch)?;
            let took = begun.elapsed();
            // Send one message per tunnel first, because real idle tunnels have carried traffic before.
            let (mut all, mode) = (0..pool.open_count(), Mode::ClosedLoop { in_flight: 64 });
            let mut first_message_pacer =
                Pacer::new(mode, Instant::now(), &Pace::new(None, MAX_DURATION, MAX_DURATION));
            drive(&mut pool, &mut first_message_pacer, &mut Placements::new(1), || all.next().map(|_| 0), watch)?;
            let settled_at = Instant::now() + settle;
            while Instant::now() < settled_at && !watch.stopped() {
                pool.poll(settled_at, &mut Vec::new())?;
            }
            if watch.stopped() {
                return Err(anyhow!("the run was stopped before it produced a result"));
            }
            if pool.errors > 0 { Err(pool.failed()) } else { Ok((sample()?, took)) }
        };
        let (before, kernel_before) = add(WARM_CONNECTIONS)?.0;
        let ((after, kernel_after), took) = add(plan.tunnels)?;
        let kernel_growth = kernel_after.saturating_sub(kernel_before) as f64;
        Ok(IdleRun {
            target: plan.target.to_string(),
            tunnels: plan.tunnels,
            tls: plan.certificate.is_some(),
            rss_before_kib: before,
            rss_after_kib: after,
            bytes_per_tunnel: (after as f64 - before as f64) * 1_024.0 / plan.tunnels as f64,
            kernel_bytes_per_tunnel: Some(kernel_growth * PROXY_SHARE_OF_SOCKETS / plan.tunnels as f64),
            accept_seconds: took.as_secs_f64(),
        })
    })
    .await
}

fn tunnel_pool(plan: &TunnelPlan) -> anyhow::Result<Pool> {
    let (host, rooms, seed) = (plan.target.to_string(), plan.rooms, plan.seed);
    let request = move |id| handshake(&host, &room_name(seed, id % rooms));
    let tls = plan.certificate.as_deref().map(tls::client_config).transpose()?.map(Arc::new);
    let message =
        if plan.requests_presence { presence::burst_request() } else { EchoMessage::new(plan.message_bytes, seed) };
    Ok(Pool::new(plan.target, plan.pace.timeout, tls, Some(message), request)?)
}

/// Tracks the first shard of each room, and counts responses from other shards.
struct Placements {
    first_shard: Vec<Option<ShardId>>,
    wrong: u64,
}

impl Placements {
    fn new(rooms: usize) -> Self {
        Self { first_shard: vec![None; rooms], wrong: 0 }
    }

    fn record(&mut self, room: usize, shard: ShardId) {
        self.wrong += u64::from(*self.first_shard[room].get_or_insert(shard) != shard);
    }
}

/// Sends load at the pacer's rate until the run ends or `room` returns `None`. Returns the end time.
fn drive(
    pool: &mut Pool,
    pacer: &mut Pacer,
    placements: &mut Placements,
    mut room: impl FnMut() -> Option<usize>,
    watch: &Watch,
) -> anyhow::Result<Instant> {
    let mut free: VecDeque<usize> = pool.free().collect();
    let (mut now, mut next, mut done) = (Instant::now(), room(), Vec::new());
    while !pacer.is_over(now)
        && !watch.stopped()
        && !pool.all_closed()
        && (next.is_some() || pool.in_flight().next().is_some())
    {
        while let (Some(id), Some(number)) = (free.front().copied(), next) {
            if pool.is_free(id) {
                let Some(scheduled) = pacer.take(now) else { break };
                pool.send(id, number, scheduled);
                next = room();
            }
            free.pop_front();
        }
        pool.poll(pacer.next_wakeup(!free.is_empty() && next.is_some()), &mut done)?;
        for done in done.drain(..) {
            match done {
                PoolEvent::Free { id } => free.push_back(id),
                PoolEvent::Lost => pacer.release(),
                PoolEvent::Completed { room, shard, scheduled, at } => {
                    pacer.complete(scheduled, at);
                    placements.record(room, shard);
                }
            }
        }
        watch.set(pacer.done(), pool.errors, placements.wrong);
        now = Instant::now();
    }
    Ok(now)
}

/// Returns a usage error unless `valid` is true. Plans are checked before any connection is opened.
pub(crate) fn check(valid: bool, problem: impl FnOnce() -> String) -> Result<(), Usage> {
    if valid { Ok(()) } else { Err(Usage(format!("invalid options: {}", problem()))) }
}

fn check_pace(pace: &Pace, connections: usize) -> Result<(), Usage> {
    check_time(pace.warm_up + pace.duration)?;
    match pace.mode(connections) {
        Mode::ClosedLoop { in_flight } => check((1..=connections).contains(&in_flight), || {
            format!("cannot keep {in_flight} in flight over {connections} connections: each carries one at a time")
        }),
        Mode::Rate { per_second } => check((0.001..=10_000_000.0).contains(&per_second), || {
            format!("a rate of {per_second} per second is out of range")
        }),
    }
}

fn check_tunnels(plan: &TunnelPlan, sockets: usize) -> Result<(), Usage> {
    check_counts(&[("tunnels", plan.tunnels), ("rooms", plan.rooms)])?;
    check_files(sockets)
}

pub(crate) fn check_time(time: Duration) -> Result<(), Usage> {
    check(time <= MAX_DURATION, || "a duration exceeds one day".to_owned())
}

pub(crate) fn check_counts(counts: &[(&str, usize)]) -> Result<(), Usage> {
    counts.iter().try_for_each(|(what, count)| {
        check((1..=10_000_000).contains(count), || format!("{what}: {count} is out of range"))
    })
}

pub(crate) fn check_files(sockets: usize) -> Result<(), Usage> {
    let limit = raise_file_limit();
    check(sockets <= limit.saturating_sub(SPARE_FILES), || {
        format!("{sockets} sockets are needed, but the open file limit is {limit} (ulimit -n)")
    })
}
