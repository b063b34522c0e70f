//! Runs several proxies in short alternating turns.
//!
//! The speed of a virtual machine can halve within a second, so proxies that are measured one after another are not
//! comparable. Instead, all proxies are under load at once, and all but one are stopped with SIGSTOP. A proxy with work
//! left is paused for a few turns at most, which is far shorter than the timeout of its health checks.

use std::{io, sync::Arc, time::Duration};

use anyhow::ensure;
use futures_util::future::try_join_all;
use nix::sys::signal::Signal;
use testkit::{Process, cpu_time};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    cpu::{CoreTimes, Cores},
    result::Measured,
};
use crate::{
    launch::READY_TIMEOUT,
    load::{Pace, Watch},
};

/// Time for which a proxy runs before the next one takes over.
pub(super) const TURN: Duration = Duration::from_millis(50);
/// Interval between checks of whether a turn can end early.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Time for the load generators to receive the responses that a proxy sent before it was stopped.
const DRAIN_TIME: Duration = Duration::from_millis(10);
/// Upper bound on the duration of a load generator, which is normally stopped when the measurement ends.
const MAX_DURATION: Duration = Duration::from_secs(3_600);
/// Timeout for one operation. It is longer than usual, because a proxy runs for only a fraction of that time.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The extent of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) enum Extent {
    /// Completed operations are counted while each proxy runs for this long, after a warm-up.
    Time(Duration),
    /// The measurement lasts until each load generator has opened this many connections.
    Opened(u64),
}

/// Stopped processes, which are continued on drop.
pub(super) struct Paused<'p>(&'p [&'p Process]);

impl<'p> Paused<'p> {
    pub(super) fn new(processes: &'p [&'p Process]) -> io::Result<Self> {
        let paused = Self(processes);
        processes.iter().try_for_each(|process| process.try_signal(Signal::SIGSTOP))?;
        Ok(paused)
    }

    /// Lets one process run until `turn` completes.
    pub(super) async fn run<T>(&self, index: usize, turn: impl Future<Output = T>) -> io::Result<T> {
        self.0[index].try_signal(Signal::SIGCONT)?;
        let result = turn.await;
        self.0[index].try_signal(Signal::SIGSTOP)?;
        Ok(result)
    }

    /// Returns the CPU time that each process has used.
    pub(super) async fn cpu_times(&self) -> io::Result<Vec<Duration>> {
        sleep(DRAIN_TIME).await;
        self.0.iter().map(|process| cpu_time(process.id())).collect()
    }
}

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        for process in self.0 {
            // Signalling fails only if the process has exited.
            let _ = process.try_signal(Signal::SIGCONT);
        }
    }
}

/// Returns the pace of a load generator that runs until [`measure`] stops it.
pub(super) fn until_stopped(rate: Option<f64>) -> Pace {
    Pace { timeout: OPERATION_TIMEOUT, ..Pace::new(rate, Duration::ZERO, MAX_DURATION) }
}

/// Runs `load` for the index of each proxy, and measures the proxies' CPU time per operation in alternating turns.
///
/// The rates and latencies that the load generators report include the pauses.
pub(super) async fn measure<R>(
    proxies: &[&Process],
    cores: Option<&Cores>,
    extent: Extent,
    load: impl AsyncFn(usize, &Arc<Watch>) -> anyhow::Result<R>,
) -> anyhow::Result<Vec<Measured<R>>> {
    let watches: Vec<Arc<Watch>> = proxies.iter().map(|_| Arc::default()).collect();
    let paused = Paused::new(proxies)?;
    let turns = async {
        let mut times = vec![CoreTimes::default(); proxies.len()];
        // Gives a turn to each proxy that has fewer than `count` connections, and ends the turn when it has them.
        let cycle = async |times: &mut [CoreTimes], count: u64| {
            for (index, watch) in watches.iter().enumerate().filter(|(_, watch)| watch.opened() < count) {
                let end = Instant::now() + TURN;
                let turn = async {
                    while watch.opened() < count && Instant::now() < end {
                        sleep_until(end.min(Instant::now() + POLL_INTERVAL)).await;
                    }
                };
                paused.run(index, times[index].during(cores, turn)).await?;
            }
            anyhow::Ok(())
        };
        let deadline = Instant::now() + READY_TIMEOUT * u32::try_from(proxies.len())?;
        let (cpu_before, operations) = match extent {
            Extent::Time(time) => {
                let mut is_warm = false;
                while !is_warm {
                    ensure!(Instant::now() < deadline, "a proxy completed no operation during the warm-up");
                    is_warm = watches.iter().all(|watch| watch.done() > 0);
                    cycle(&mut times, u64::MAX).await?;
                }
                times.fill(CoreTimes::default());
                let cpu_before = paused.cpu_times().await?;
                let before: Vec<_> = watches.iter().map(|watch| watch.done()).collect();
                for _ in 0..time.as_millis().div_ceil(TURN.as_millis()) {
                    cycle(&mut times, u64::MAX).await?;
                }
                let deadline = Instant::now() + OPERATION_TIMEOUT;
                while watches.iter().zip(&before).any(|(watch, before)| watch.done() == *before) {
                    ensure!(Instant::now() < deadline, "a proxy completed no operation during the measurement");
                    cycle(&mut times, u64::MAX).await?;
                }
                sleep(DRAIN_TIME).await;
                (cpu_before, watches.iter().zip(before).map(|(watch, before)| watch.done() - before).collect())
            }
            Extent::Opened(count) => {
                let cpu_before = paused.cpu_times().await?;
                while watches.iter().any(|watch| watch.opened() < count) {
                    ensure!(Instant::now() < deadline, "a proxy did not accept {count} connections");
                    cycle(&mut times, count).await?;
                }
                (cpu_before, vec![count; proxies.len()])
            }
        };
        let cpu = paused.cpu_times().await?.into_iter().zip(cpu_before).map(|(after, before)| after - before);
        let uses = times.iter().zip(cpu).zip(operations).map(|((times, cpu), done)| times.core_use(cpu, done));
        let uses: Vec<_> = uses.collect();
        watches.iter().for_each(|watch| watch.stop());
        // The load generators wait for the operations that are in flight.
        drop(paused);
        Ok(uses)
    };
    let loads = try_join_all(watches.iter().enumerate().map(|(index, watch)| load(index, watch)));
    let (runs, uses) = tokio::try_join!(loads, turns)?;
    Ok(runs.into_iter().zip(uses).map(|(run, core)| Measured { run, core: Some(core) }).collect())
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use anyhow::bail;

    use super::*;

    fn is_stopped(process: &Process) -> bool {
        fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap().contains("State:\tT")
    }

    #[tokio::test]
    async fn processes_are_continued_when_load_fails() {
        let processes = [(); 2].map(|()| {
            let mut command = Command::new("sleep");
            command.arg("600");
            Process::spawn("sleep", command).unwrap()
        });
        let fail_while_stopped = async |index: usize, _: &Arc<Watch>| -> anyhow::Result<()> {
            while !is_stopped(&processes[index]) {
                sleep(Duration::from_millis(1)).await;
            }
            bail!("load failed")
        };
        let error = measure(&processes.each_ref(), None, Extent::Time(TURN), fail_while_stopped).await.unwrap_err();
        assert_eq!(error.to_string(), "load failed");
        assert!(!processes.iter().any(is_stopped));
    }
}
