//! CPU pinning and accounting, and throttling of the proxy's core during peak measurements.
//!
//! Per message, the shards and the load generator together do the same work as the proxy: two reads and two writes.
//! With one core each, both sides would saturate, and all proxies would appear equally fast. Withholding half of the
//! proxy's core makes the proxy the bottleneck.

use std::{
    collections::BTreeSet,
    env, fs,
    io::{self, Write},
    thread,
    time::Duration,
};

use nix::{
    sched::{CpuSet, sched_getaffinity},
    unistd::Pid,
};
use testkit::Process;
use tokio::{process::Command, time::Instant};

use super::result::CoreUse;
use crate::{launch::READY_TIMEOUT, process::TICK};

/// Fraction of the proxy's core that is withheld.
pub(super) const WITHHELD_SHARE: f64 = 0.5;
/// Length of one throttling cycle. It is short, so that the proxy's queues do not build up.
const THROTTLE_INTERVAL: Duration = Duration::from_millis(1);
/// Line that the throttling process prints once it is running.
const READY_LINE: &str = "holding";

/// The assignment of CPU cores to the proxy under test and to all other processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cores {
    /// The proxy's dedicated core.
    pub(crate) proxy: usize,
    /// The cores for the shards and the load generator.
    pub(crate) others: Vec<usize>,
}

impl Cores {
    /// Assigns the second allowed core to the proxy and the rest to other processes. Returns `None` with fewer than two
    /// cores.
    pub(crate) fn choose(allowed: &BTreeSet<usize>) -> Option<Self> {
        let proxy = *allowed.iter().nth(1)?;
        Some(Self { proxy, others: allowed.iter().copied().filter(|&core| core != proxy).collect() })
    }

    /// Moves all threads of this process, and its future children, off the proxy's core.
    pub(crate) async fn vacate_proxy_core(&self) -> io::Result<()> {
        let mut taskset = Command::new("taskset");
        let own = std::process::id().to_string();
        let others: Vec<_> = self.others.iter().map(usize::to_string).collect();
        let done = taskset.args(["--all-tasks", "--cpu-list", "--pid", &others.join(","), &own]).output().await?;
        if done.status.success() {
            return Ok(());
        }
        Err(io::Error::other(format!("taskset: {}", String::from_utf8_lossy(&done.stderr).trim())))
    }
}

/// Returns the cores that this thread may run on.
pub(crate) fn allowed() -> io::Result<BTreeSet<usize>> {
    let set = sched_getaffinity(Pid::from_raw(0))?;
    Ok((0..CpuSet::count()).filter(|&core| set.is_set(core).unwrap_or_default()).collect())
}

/// Cumulative CPU times of one core, in ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ticks {
    idle: u64,
    stolen: u64,
}

impl Ticks {
    /// Parses one core's line in `/proc/stat`.
    fn parse(stat: &str, core: usize) -> Option<Self> {
        let name = format!("cpu{core}");
        let line = stat.lines().find(|line| line.split_ascii_whitespace().next() == Some(&name))?;
        let numbers: Option<Vec<u64>> = line.split_ascii_whitespace().skip(1).map(|text| text.parse().ok()).collect();
        let [_user, _nice, _system, idle, iowait, _irq, _softirq, stolen, ..] = numbers?[..] else { return None };
        Some(Self { idle: idle + iowait, stolen })
    }

    /// Returns the fraction of the time `elapsed` during which the core was busy.
    ///
    /// The busy time is derived from the idle time, which a tickless kernel measures exactly. The kernel only samples
    /// the busy time at its timer tick, and so misses work that is synchronised with the throttling cycle.
    fn busy(self, elapsed: Duration) -> f64 {
        (1.0 - share(self.idle + self.stolen, elapsed)).max(0.0)
    }
}

fn share(ticks: u64, elapsed: Duration) -> f64 {
    ticks as f64 / elapsed.div_duration_f64(TICK)
}

/// The use of the cores, summed over the periods in which one proxy was running.
#[derive(Clone, Debug, Default)]
pub(super) struct CoreTimes {
    elapsed: Duration,
    /// The ticks of the proxy's core, followed by those of the other cores. Empty if processes are not pinned.
    ticks: Vec<Ticks>,
}

impl CoreTimes {
    /// Runs `period` to completion, and adds the use of the cores during that time.
    pub(super) async fn during<T>(&mut self, cores: Option<&Cores>, period: impl Future<Output = T>) -> T {
        let sample = || {
            let (cores, stat) = (cores?, fs::read_to_string("/proc/stat").ok()?);
            [&cores.proxy].into_iter().chain(&cores.others).map(|&core| Ticks::parse(&stat, core)).collect()
        };
        let (before, begun): (Option<Vec<_>>, _) = (sample(), Instant::now());
        let result = period.await;
        self.add(begun.elapsed(), &before.unwrap_or_default(), &sample().unwrap_or_default());
        result
    }

    fn add(&mut self, elapsed: Duration, before: &[Ticks], after: &[Ticks]) {
        self.elapsed += elapsed;
        self.ticks.resize(self.ticks.len().max(after.len()), Ticks::default());
        for ((sum, before), after) in self.ticks.iter_mut().zip(before).zip(after) {
            // The counters of a core restart at 0 after it has been offline.
            sum.idle += after.idle.saturating_sub(before.idle);
            sum.stolen += after.stolen.saturating_sub(before.stolen);
        }
    }

    /// Returns the CPU use of a proxy that completed `operations` with the CPU time `cpu`.
    pub(super) fn core_use(&self, cpu: Duration, operations: u64) -> CoreUse {
        let (own, elapsed) = (self.ticks.first(), self.elapsed.max(TICK));
        CoreUse {
            busy: own.map_or(cpu.div_duration_f64(elapsed), |own| own.busy(elapsed)),
            busy_us_per_operation: if operations == 0 { 0.0 } else { cpu.as_secs_f64() * 1e6 / operations as f64 },
            stolen: own.map_or(0.0, |own| share(own.stolen, elapsed)),
            others_busy: self.ticks.iter().skip(1).map(|other| other.busy(elapsed)).reduce(f64::max),
        }
    }
}

/// Starts a process that occupies [`WITHHELD_SHARE`] of the proxy's core until it is killed. It needs real-time
/// priority to preempt the proxy, so this returns `None` where that is not permitted, or without a dedicated core.
pub(super) async fn throttle(cores: Option<&Cores>) -> anyhow::Result<Option<Process>> {
    let Some(cores) = cores else { return Ok(None) };
    let mut command = Command::new("taskset");
    command.args(["--cpu-list", &cores.proxy.to_string(), "chrt", "--fifo", "1"]).arg(env::current_exe()?).arg("hold");
    let mut child = Process::spawn("hold", command.into_std())?;
    match child.poll(READY_TIMEOUT, async |output| output.contains(READY_LINE).then_some(())).await {
        Ok(()) => Ok(Some(child)),
        Err(error) => {
            tracing::warn!("cannot throttle the proxy's core, so the load generator may limit the results: {error}");
            Ok(None)
        }
    }
}

/// Busy-waits for [`WITHHELD_SHARE`] of each cycle, forever.
#[expect(clippy::disallowed_methods, reason = "runs in a separate process without an async runtime")]
pub(crate) fn hold() -> io::Result<()> {
    writeln!(io::stdout(), "{READY_LINE}")?;
    let mut next = std::time::Instant::now();
    loop {
        let began = std::time::Instant::now();
        while began.elapsed() < THROTTLE_INTERVAL.mul_f64(WITHHELD_SHARE) {
            std::hint::spin_loop();
        }
        next = (next + THROTTLE_INTERVAL).max(began);
        thread::sleep(next.saturating_duration_since(std::time::Instant::now()));
    }
}
