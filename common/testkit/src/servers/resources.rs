//! The memory, CPU time and file limit of processes.

use std::{fs, io, time::Duration};

use nix::{
    sys::resource::{Resource, getrlimit, setrlimit},
    time::{clock_getcpuclockid, clock_gettime},
    unistd::Pid,
};

/// Returns a memory field of a process in KiB: `VmRSS` for current use, or `VmHWM` for peak use.
pub fn memory_kib(pid: u32, field: &str) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let number = line.and_then(|line| line.strip_suffix("kB")?.trim().parse().ok());
    number.ok_or_else(|| io::Error::other("the process reports no memory use; it may have exited"))
}

/// Returns the user and system CPU time of a process, summed over all threads.
pub fn cpu_time(pid: u32) -> io::Result<Duration> {
    let clock = clock_getcpuclockid(Pid::from_raw(pid.try_into().map_err(io::Error::other)?))?;
    Ok(clock_gettime(clock)?.into())
}

/// Raises the open file limit to `needed` for this process and the proxies that it starts. A login shell's soft limit
/// is only 1,024.
pub fn raise_file_limit(needed: u64) {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).expect("read the limit of open files");
    assert!(hard >= needed, "this test needs {needed} open files: raise `ulimit -Hn`");
    if soft < needed {
        setrlimit(Resource::RLIMIT_NOFILE, needed, hard).expect("raise the soft limit of open files");
    }
}
