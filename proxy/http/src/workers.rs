//! Worker threads that serve client connections. Each has its own single-threaded runtime, so one thread handles all
//! I/O and timers of a connection and workers never wait for each other.

use std::{cell::Cell, io, thread, time::Duration};

use proxy_base::liveness::TASKS;
use tokio::{
    net::{TcpListener, TcpStream},
    runtime::{Builder, Handle},
    sync::watch,
};

/// Time for the workers to close and log their remaining connections.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

thread_local! {
    static WORKER_INDEX: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Returns the index of the current worker, or 0 on a thread that is not a worker.
pub(crate) fn current_index() -> usize {
    WORKER_INDEX.get().unwrap_or(0)
}

/// Handle to a worker thread, which runs until [`stop`] is called.
#[derive(Debug)]
pub struct Worker {
    number: usize,
    pub runtime: Handle,
    stop: watch::Sender<bool>,
}

/// Returns the number of workers for the `threads` setting, where 0 means one per core.
pub fn count(configured: usize) -> usize {
    if configured > 0 { configured } else { thread::available_parallelism().map_or(1, usize::from) }
}

/// Starts `count` workers, or one per core if `count` is 0, and returns them in index order.
///
/// # Errors
/// Fails if the process cannot create more threads or file descriptors.
pub fn start(count: usize) -> io::Result<Vec<Worker>> {
    let start = |number| {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, mut stopped) = watch::channel(false);
        let worker = Worker { number, runtime: runtime.handle().clone(), stop };

        let name = format!("client-{number}");
        thread::Builder::new().name(name.clone()).spawn(move || {
            WORKER_INDEX.set(Some(number));
            TASKS.thread(&name, |monitor| {
                runtime.block_on(async {
                    tokio::select! {
                        () = monitor.heartbeat() => {}
                        Ok(_) = stopped.wait_for(|stop| *stop) => {}
                    }
                });
            });

            // The shutdown drops the connections' tasks, which write their access log entries when dropped. Dropping
            // `stopped` then notifies `stop` that this worker has finished.
            runtime.shutdown_background();
            drop(stopped);
        })?;
        Ok(worker)
    };
    (0..self::count(count)).map(start).collect()
}

/// Ends the connections that are still open, so that the access log records them before the process exits.
pub async fn stop(workers: &[Worker]) {
    let stopped = workers.iter().map(|worker| {
        worker.stop.send_replace(true);
        worker.stop.closed()
    });

    let _ = tokio::time::timeout(STOP_TIMEOUT, futures_util::future::join_all(stopped)).await;
}

impl Worker {
    /// Spawns a connection's task on this worker. May be called from any worker.
    ///
    /// # Errors
    /// Fails if the socket cannot be registered with this worker's runtime.
    pub(crate) fn serve<F>(&self, tcp: TcpStream, serve: impl FnOnce(TcpStream) -> F) -> io::Result<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if WORKER_INDEX.get() == Some(self.number) {
            tokio::spawn(serve(tcp));
            return Ok(());
        }

        // Re-register the socket with this worker's runtime, so that its readiness events go to that thread.
        let tcp = tcp.into_std()?;
        let _runtime_guard = self.runtime.enter();
        tokio::spawn(serve(TcpStream::from_std(tcp)?));
        Ok(())
    }

    /// Spawns a listener's accept loop on this worker.
    ///
    /// # Errors
    /// Same as [`Worker::serve`].
    pub fn accept<F>(&self, listener: TcpListener, accept: impl FnOnce(TcpListener) -> F) -> io::Result<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = listener.into_std()?;
        let _runtime_guard = self.runtime.enter();
        tokio::spawn(accept(TcpListener::from_std(listener)?));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use common::metrics::Registry;
    use tokio::io::AsyncReadExt;

    use super::*;
    use crate::{
        limits::{Budgets, Capacity, Connections, Cost},
        metrics::HttpMetrics,
    };

    #[tokio::test]
    async fn connections_are_spread_evenly_and_run_on_assigned_worker() {
        let workers = start(3).unwrap();
        let metrics = HttpMetrics::register(&Registry::new());
        let connections =
            Connections::new(workers.len(), metrics.connections_open.clone(), metrics.connections.clone());
        let budgets = Budgets::new(Capacity::default(), 1, metrics.into());
        let admit = || connections.admit(budgets.reserve(None, Cost::default()).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (served, seen) = mpsc::channel();
        let (mut clients, mut permits) = (Vec::new(), Vec::new());
        for _ in 0..6 {
            clients.push(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
            let (worker, permit) = admit();
            permits.push(permit);
            let served = served.clone();
            let serve = async move |mut tcp: TcpStream| {
                // The read checks that this worker also receives the socket's readiness events.
                let end = tcp.read(&mut [0]).await;
                served.send((current_index(), end.is_ok_and(|read| read == 0))).unwrap();
            };
            workers[worker].serve(listener.accept().await.unwrap().0, serve).unwrap();
        }
        drop(clients);
        let mut seen: Vec<_> = (0..6).map(|_| seen.recv().unwrap()).collect();
        seen.sort_unstable();
        assert_eq!(seen, [0, 0, 1, 1, 2, 2].map(|number| (number, true)));
        drop(permits.remove(1));
        assert_eq!(admit().0, 1, "the released permit frees capacity on its worker");
    }
}
