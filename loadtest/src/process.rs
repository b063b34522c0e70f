//! The CPU time of this thread, the memory of the kernel, and the limit of open files.

use std::{fs, io, time::Duration};

use nix::{
    sys::resource::{Resource, getrlimit, setrlimit},
    time::{ClockId, clock_gettime},
};

/// The unit of CPU times in `/proc` (`USER_HZ` is 100 on all supported machines).
pub(crate) const TICK: Duration = Duration::from_millis(10);

/// Returns the CPU time that this thread has used.
pub(crate) fn thread_time() -> Duration {
    // The calling thread's clock always exists. If it failed anyway, the report would show zero CPU use.
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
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
