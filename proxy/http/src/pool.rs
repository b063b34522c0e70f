//! Pool of idle upstream connections.

use std::{
    collections::HashMap,
    net::SocketAddr,
    pin::Pin,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use proxy_base::stream::OverTcp;
use proxy_routing::shards::connect::{Connector, ShardStream};
use router_core::{
    shard::{ShardId, ShardState},
    shard_set::{Shard, ShardSet},
};
use tokio::time::{Sleep, sleep};

use super::{forwarded::ClientId, workers};

/// A connection to a server that carries no request.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) stream: ShardStream,
    pub(crate) address: SocketAddr,
    /// The timer for the requests on this connection.
    pub(crate) timer: Pin<Box<Sleep>>,
}

impl Connection {
    pub(crate) fn new(stream: ShardStream, address: SocketAddr) -> Self {
        Self { stream, address, timer: Box::pin(sleep(Duration::ZERO)) }
    }
}

/// The connection pool, with one partition per worker. Workers do not share connections, because a socket's readiness
/// events go to the worker that opened it.
#[derive(Debug)]
pub struct Pool(Box<[Partition]>);

/// One worker's idle connections, aligned to avoid false sharing.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Partition {
    /// Idle connections in LIFO order, so that the surplus from a burst stays unused and expires.
    idle: Mutex<HashMap<PoolKey, Vec<IdleConn>>>,
    count: AtomicUsize,
}

/// Pool key: the shard, its address, and the client that has logged in on the connection, if any. Only that client may
/// reuse such a connection. The shard is included because an address can be reassigned to another shard. The servers of
/// all routes share one placeholder shard ID.
type PoolKey = (ShardId, SocketAddr, Option<ClientId>);

#[derive(Debug)]
struct IdleConn {
    connection: Connection,
    since: Instant,
}

impl IdleConn {
    fn is_usable(&self, idle_timeout: Duration) -> bool {
        let tls_is_usable = match &self.connection.stream {
            ShardStream::Plain(_) => true,
            ShardStream::Tls(tls) => !tls.is_outdated() && !tls.has_buffered_input(),
        };
        tls_is_usable && self.since.elapsed() < idle_timeout && is_quiet(&self.connection.stream)
    }
}

impl Pool {
    /// Creates a pool with one partition per worker.
    pub fn new(workers: usize) -> Self {
        Self((0..workers).map(|_| Partition::default()).collect())
    }

    fn part(&self) -> &Partition {
        &self.0[workers::current_index()]
    }

    fn count(&self) -> usize {
        self.0.iter().map(|part| part.count.load(Relaxed)).sum()
    }

    /// Takes a connection to one of `addresses`. The connection must have been opened with the current settings of
    /// `connector`, still appear open, and have been idle for less than `idle_timeout`.
    pub(crate) fn take(
        &self,
        connector: &Connector,
        (shard, owner): (ShardId, Option<ClientId>),
        addresses: &[SocketAddr],
        idle_timeout: Duration,
    ) -> Option<Connection> {
        let part = self.part();
        let mut all = part.lock();

        addresses.iter().find_map(|&address| {
            let idle = all.get_mut(&(shard, address, owner))?;
            loop {
                // Skip connections with other TLS settings, but leave them in the pool: another route with the same
                // address may use them.
                let conn = idle.remove(idle.iter().rposition(|conn| connector.may_reuse(&conn.connection.stream))?);
                part.count.fetch_sub(1, Relaxed);
                if conn.is_usable(idle_timeout) {
                    return Some(conn.connection);
                }
            }
        })
    }

    /// Returns a connection to the pool after a complete response, unless all workers together already hold `max_idle`
    /// connections, or the settings of `connector` have changed since it opened the connection.
    pub(crate) fn keep(
        &self,
        connector: &Connector,
        (shard, owner): (ShardId, Option<ClientId>),
        connection: Connection,
        max_idle: usize,
    ) {
        if !connector.may_reuse(&connection.stream) {
            return;
        }

        let part = self.part();
        // Read the other workers' counts only if this worker has used up its share. A race can exceed the limit
        // slightly, which is harmless.
        if part.count.load(Relaxed) < max_idle / self.0.len() || self.count() < max_idle {
            part.count.fetch_add(1, Relaxed);
            let key = (shard, connection.address, owner);
            part.lock().entry(key).or_default().push(IdleConn { connection, since: Instant::now() });
        }
    }

    /// Closes connections that have been idle for `idle_timeout`, that the shard has closed, or whose TLS settings have
    /// been replaced. Must be called periodically.
    pub fn sweep(&self, idle_timeout: Duration) {
        self.retain(|_, conn| conn.is_usable(idle_timeout));
    }

    /// Closes the connections to shards that are down or silent. A machine that loses power closes none itself, and
    /// would reset them after its boot, which fails a request that cannot be repeated.
    pub fn sweep_failed(&self, shards: &ShardSet) {
        let has_failed = |shard: &Shard| shard.health == ShardState::Down || shard.is_silent();
        self.retain(|shard, _| !shards.get(shard).is_some_and(has_failed));
    }

    fn retain(&self, keep: impl Fn(ShardId, &IdleConn) -> bool) {
        for part in &self.0 {
            part.lock().retain(|(shard, ..), idle| {
                let before = idle.len();
                idle.retain(|conn| keep(*shard, conn));
                part.count.fetch_sub(before - idle.len(), Relaxed);
                !idle.is_empty()
            });
        }
    }
}

impl Partition {
    fn lock(&self) -> MutexGuard<'_, HashMap<PoolKey, Vec<IdleConn>>> {
        self.idle.lock()
    }
}

/// Returns whether the connection has received neither EOF nor data. Unsolicited data also makes it unusable. Makes a
/// system call only if the socket is readable.
fn is_quiet(stream: &ShardStream) -> bool {
    let mut byte = [0];
    stream.tcp().try_read(&mut byte).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
}

#[cfg(test)]
mod tests;
