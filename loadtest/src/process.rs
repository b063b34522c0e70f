//! CPU and memory use of this thread, of other processes and of the kernel.

use std::{fs, io, time::Duration};

use nix::{
    sys::resource::{Resource, getrlimit, setrlimit},
    time::{ClockId, clock_getcpuclockid, clock_gettime},
    unistd::Pid,
};

/// The unit of CPU times in `/proc` (`USER_HZ` is 100 on all supported machines).
pub(crate) const TICK: Duration = Duration::from_millis(10);

/// Returns the CPU time that this thread has used.
pub(crate) fn thread_time() -> Duration {
    // The calling thread's clock always exists. If it failed anyway, the report would show zero CPU use.
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// Returns a memory field of a process in KiB: `VmRSS` for current use, or `VmHWM` for peak use.
pub(crate) fn memory_kib(pid: u32, field: &str) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let number = line.and_then(|line| line.strip_suffix("kB")?.trim().parse().ok());
    number.ok_or_else(|| io::Error::other("the process reports no memory use; it may have exited"))
}

/// Returns the user and system CPU time of a process, summed over all threads.
///
/// # Errors
/// Fails if the process does not exist.
pub fn cpu_time(pid: u32) -> io::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    ticks(&stat).map(|ticks| TICK * ticks).ok_or_else(|| io::Error::other("no CPU times in /proc/PID/stat"))
}

/// Like [`cpu_time`], but with the scheduler's resolution instead of [`TICK`].
pub(crate) fn precise_cpu_time(pid: u32) -> io::Result<Duration> {
    let clock = clock_getcpuclockid(Pid::from_raw(pid.try_into().map_err(io::Error::other)?))?;
    Ok(clock_gettime(clock)?.into())
}

/// Parses the sum of `utime` and `stime`. The process name that precedes them may contain spaces and parentheses.
fn ticks(stat: &str) -> Option<u32> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).map(|field| field.parse::<u32>().ok());
    Some(fields.next()?? + fields.next()??)
}

/// Returns the combined size of the kernel's slab memory and TCP buffers, both of which grow with the number of
/// sockets.
pub(crate) fn kernel_bytes() -> io::Result<u64> {
    // `Slab` includes free objects, so it grows too little when sockets reuse them. Only root can read the exact counts.
    let slab = match fs::read_to_string("/proc/slabinfo") {
        Ok(slabinfo) => active_slab_bytes(&slabinfo),
        Err(_) => number_after(&fs::read_to_string("/proc/meminfo")?, "Slab:", "Slab:") * 1_024,
    };
    Ok(slab + number_after(&fs::read_to_string("/proc/net/sockstat")?, "TCP:", "mem") * 4_096)
}

/// Returns the total size of the objects in use. A line of `/proc/slabinfo` starts with the cache's name, the number of
/// objects in use, the number of all objects, and the size of an object.
fn active_slab_bytes(slabinfo: &str) -> u64 {
    let bytes = |line: &str| {
        let mut numbers = line.split_whitespace().skip(1).map(|word| word.parse::<u64>().ok());
        Some(numbers.next()?? * numbers.nth(1)??)
    };
    slabinfo.lines().filter_map(bytes).sum()
}

/// Returns the number after `key` in the first line that starts with `prefix`, or 0.
fn number_after(text: &str, prefix: &str, key: &str) -> u64 {
    let line = text.lines().find(|line| line.starts_with(prefix)).unwrap_or_default();
    let mut words = line.split_whitespace().skip_while(|found| *found != key);
    words.nth(1).and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// Raises this process's limit on open files as far as possible, and returns it.
pub(crate) fn raise_file_limit() -> usize {
    // A login shell's soft limit is only 1,024. If it cannot be raised, it still applies.
    let _ = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard));

    getrlimit(Resource::RLIMIT_NOFILE).map_or(1_024, |(soft, _)| usize::try_from(soft).unwrap_or(usize::MAX))
}
