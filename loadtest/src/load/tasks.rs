//! Shared parts of the load generators that run on tokio.

use std::{
    cell::{Cell, RefCell},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use futures_util::{StreamExt, TryStreamExt, future::join_all, stream};
use rustls::ClientConfig;
use testkit::memory_kib;
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    Pace, Watch,
    pacer::{Measured, Pacer},
};
use crate::result::IdleRun;

/// Timeout for opening or using one connection of a memory measurement, which does not measure speed.
pub(super) const IDLE_STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of connections that are established concurrently.
const CONCURRENT_CONNECTS: usize = 16;
/// Number of connections that are opened before the baseline of a memory measurement, to exclude one-time allocations.
pub(super) const WARM_CONNECTIONS: usize = 64;

/// Parameters for measuring the memory of idle TLS connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdlePlan {
    pub(crate) connections: usize,
    /// ID of the proxy process.
    pub(crate) pid: u32,
    /// Time to wait before measuring memory.
    pub(crate) settle: Duration,
}

impl IdlePlan {
    /// Returns the result for the proxy's resident memory in KiB, before and after the connections were opened.
    pub(super) fn result(self, target: SocketAddr, [before, after]: [u64; 2], opening_time: Duration) -> IdleRun {
        IdleRun {
            target: target.to_string(),
            tunnels: self.connections,
            tls: true,
            rss_before_kib: before,
            rss_after_kib: after,
            bytes_per_tunnel: (after as f64 - before as f64) * 1_024.0 / self.connections as f64,
            kernel_bytes_per_tunnel: None,
            accept_seconds: opening_time.as_secs_f64(),
        }
    }
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    step: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    timeout(limit, step).await.with_context(|| format!("no response within {} s", limit.as_secs()))?
}

pub(super) async fn connect(target: SocketAddr, config: &Arc<ClientConfig>) -> anyhow::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(target).await?;
    stream.set_nodelay(true)?;
    Ok(TlsConnector::from(Arc::clone(config)).connect(target.ip().into(), stream).await?)
}

/// Opens `count` connections, a few at a time.
pub(super) async fn open_all<C>(
    count: usize,
    limit: Duration,
    open: &impl AsyncFn() -> anyhow::Result<C>,
) -> anyhow::Result<Vec<C>> {
    stream::iter(0..count)
        .map(|_| with_timeout(limit, open()))
        .buffer_unordered(CONCURRENT_CONNECTS)
        .try_collect()
        .await
}

/// Repeats `operation` on each client until the run ends, and returns the results and the number of errors. A failed
/// operation ends the use of its client. `wrong_shard` supplies the count for the progress display.
pub(super) async fn closed_loop<C>(
    clients: Vec<C>,
    pace: &Pace,
    watch: &Watch,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()>,
    wrong_shard: impl Fn() -> u64,
) -> (Measured, u64) {
    let (pacer, errors) = (RefCell::new(Pacer::new(pace.mode(clients.len()), Instant::now(), pace)), Cell::new(0));
    let drive = async |mut client: C| {
        while !pacer.borrow_mut().is_over(Instant::now()) && !watch.stopped() {
            let sent_at = Instant::now();
            if let Err(error) = with_timeout(pace.timeout, operation(&mut client)).await {
                tracing::debug!(%error, "operation failed");
                errors.set(errors.get() + 1);
                break;
            }
            pacer.borrow_mut().complete(sent_at, Instant::now());
            watch.set(pacer.borrow().done(), errors.get(), wrong_shard());
        }
    };
    join_all(clients.into_iter().map(drive)).await;
    (pacer.into_inner().finish(Instant::now(), std::iter::empty()), errors.get())
}

/// Measures the memory of connections that are idle after one `operation`. Afterwards, the operation is repeated on
/// each connection, because the average would be wrong if the proxy had closed some of them.
pub(super) async fn idle<C>(
    target: SocketAddr,
    plan: IdlePlan,
    open: impl AsyncFn() -> anyhow::Result<C>,
    operation: impl AsyncFn(&mut C) -> anyhow::Result<()>,
) -> anyhow::Result<IdleRun> {
    let open_and_use = async || {
        let mut connection = open().await?;
        operation(&mut connection).await?;
        anyhow::Ok(connection)
    };
    let add = async |count: usize| {
        let begun = Instant::now();
        let (connections, took) = (open_all(count, IDLE_STEP_TIMEOUT, &open_and_use).await?, begun.elapsed());
        sleep(plan.settle).await;
        anyhow::Ok((connections, memory_kib(plan.pid, "VmRSS")?, took))
    };
    let (_warm, before, _) = add(WARM_CONNECTIONS).await?;
    let (mut connections, after, took) = add(plan.connections).await?;
    let checks =
        stream::iter(&mut connections).map(|connection| with_timeout(IDLE_STEP_TIMEOUT, operation(connection)));
    checks.buffer_unordered(CONCURRENT_CONNECTS).try_collect::<()>().await?;
    Ok(plan.result(target, [before, after], took))
}
