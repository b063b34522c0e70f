//! The memory that the process may use, and the memory that it uses.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Files with a cgroup's limits, for cgroup v2 and v1.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];
/// Files and lines with the size of a cgroup's socket buffers, for v2 and v1.
const SOCKET_FILES: [(&str, &str); 2] = [("memory.stat", "sock "), ("memory.kmem.tcp.usage_in_bytes", "")];

/// Returns the lowest limit in bytes among the machine, the process's cgroup and that cgroup's ancestors.
pub(super) fn limit() -> u64 {
    limit_below(Path::new("/"))
}

fn limit_below(root: &Path) -> u64 {
    let files = cgroups(root).into_iter().flat_map(|directory| LIMIT_FILES.map(|name| directory.join(name)));
    let machine = number(&root.join("proc/meminfo"), "MemTotal:").map(|kibibytes| kibibytes * 1024);
    files.filter_map(|file| number(&file, "")).chain(machine).min().unwrap_or(u64::MAX)
}

/// Measures the memory that the kernel cannot reclaim from this process.
pub(super) struct Meter {
    /// The file and the line with the size of the socket buffers in the process's cgroup.
    sockets: Option<(PathBuf, &'static str)>,
}

impl Meter {
    pub(super) fn new() -> Self {
        let files = |directory: PathBuf| SOCKET_FILES.map(|(name, prefix)| (directory.join(name), prefix));
        Self {
            sockets: cgroups(Path::new("/"))
                .into_iter()
                .flat_map(files)
                .find(|(file, prefix)| number(file, prefix).is_some()),
        }
    }

    /// Returns the number of bytes in use.
    pub(super) fn read(&self) -> Option<u64> {
        let sockets = self.sockets.as_ref().and_then(|(file, prefix)| number(file, prefix)).unwrap_or(0);
        Some(number(Path::new("/proc/self/status"), "RssAnon:")? * 1024 + sockets)
    }
}

/// Returns the directories of the process's memory cgroup and of its ancestors. In a container, only the last may exist.
fn cgroups(root: &Path) -> Vec<PathBuf> {
    let mut directories = Vec::new();
    for line in fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default().lines() {
        if let [_, controller @ ("" | "memory"), path] = line.splitn(3, ':').collect::<Vec<_>>()[..] {
            let mount = root.join("sys/fs/cgroup").join(controller);
            directories.extend(Path::new(path.trim_start_matches('/')).ancestors().map(|path| mount.join(path)));
        }
    }
    directories
}

/// Returns the number on the first line of a file that starts with `prefix`.
fn number(file: &Path, prefix: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(prefix))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_the_lowest_of_the_machine_and_all_enclosing_cgroups() {
        for (cgroup, files, expected) in [
            ("0::/", &[("memory.max", "max")][..], 8192),
            ("0::/", &[("memory.max", "512\n")], 512),
            ("0::/a.slice/b", &[("a.slice/b/memory.max", "900"), ("a.slice/memory.high", "700")], 700),
            ("5:cpu:/x\n4:memory:/docker/1\n0::/", &[("memory/memory.limit_in_bytes", "300")], 300),
        ] {
            let root = tempfile::tempdir().unwrap();
            let write = |name: &str, text: &str| {
                let path = root.path().join(name);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, text).unwrap();
            };
            write("proc/self/cgroup", cgroup);
            write("proc/meminfo", "MemTotal:       8 kB\n");
            files.iter().for_each(|(name, text)| write(&format!("sys/fs/cgroup/{name}"), text));
            assert_eq!(limit_below(root.path()), expected, "{cgroup}");
        }
    }
}
