//! A cgroup that limits the memory of a proxy, as a container does.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process,
};

/// A memory cgroup. Dropping it removes the cgroup, whose processes must have exited.
pub(super) struct Cgroup(PathBuf);

impl Cgroup {
    /// Creates a cgroup with a limit of `bytes`. This needs root.
    pub(super) fn create(bytes: u64) -> io::Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup")?;
        let (parent, limits) = match own.lines().find_map(|line| line.split_once(":memory:/")) {
            // Version 1 counts socket buffers separately, and only if they have a limit.
            Some((_, path)) => (
                Path::new("/sys/fs/cgroup/memory").join(path),
                [("memory.limit_in_bytes", bytes), ("memory.kmem.tcp.limit_in_bytes", 16 * bytes)],
            ),
            // In version 2, a cgroup that has processes cannot have limited children.
            None => (PathBuf::from("/sys/fs/cgroup"), [("memory.max", bytes), ("memory.swap.max", 0)]),
        };
        let cgroup = Self(parent.join(format!("roompin-loadtest-{}", process::id())));
        fs::create_dir(&cgroup.0)?;
        // Only a real cgroup contains files from the start.
        cgroup.processes().metadata()?;
        limits.iter().try_for_each(|(name, value)| fs::write(cgroup.0.join(name), value.to_string()))?;
        Ok(cgroup)
    }

    /// Returns the file to which a process writes its ID in order to join.
    pub(super) fn processes(&self) -> PathBuf {
        self.0.join("cgroup.procs")
    }

    /// Returns the highest number of bytes in use so far, including socket buffers.
    pub(super) fn peak(&self) -> u64 {
        let read = |name| fs::read_to_string(self.0.join(name)).ok()?.trim().parse::<u64>().ok();
        ["memory.peak", "memory.max_usage_in_bytes", "memory.kmem.tcp.max_usage_in_bytes"]
            .into_iter()
            .filter_map(read)
            .sum()
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
