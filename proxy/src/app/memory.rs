//! The memory that the process may use, and the memory that it uses.

use std::{
    fs,
    os::unix::fs::FileExt,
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
    let number = |path: &Path, prefix| Field::open(path, prefix)?.read();
    let machine = number(&root.join("proc/meminfo"), "MemTotal:").map(|kibibytes| kibibytes * 1024);
    files.filter_map(|file| number(&file, "")).chain(machine).min().unwrap_or(u64::MAX)
}

/// Measures the memory that the kernel cannot reclaim from this process.
pub(super) struct Meter {
    status: Option<Field>,
    /// The size of the socket buffers in the process's cgroup.
    sockets: Option<Field>,
}

impl Meter {
    pub(super) fn new() -> Self {
        let open = |directory: PathBuf| SOCKET_FILES.map(|(name, prefix)| Field::open(&directory.join(name), prefix));
        let sockets = cgroups(Path::new("/")).into_iter().flat_map(open).flatten().find(|field| field.read().is_some());
        Self { status: Field::open(Path::new("/proc/self/status"), "RssAnon:"), sockets }
    }

    /// Returns the number of bytes in use.
    pub(super) fn read(&self) -> Option<u64> {
        Some(self.status.as_ref()?.read()? * 1024 + self.sockets.as_ref().and_then(Field::read).unwrap_or(0))
    }
}

/// A number in one of the kernel's files. The file stays open, so reading takes one system call and no new descriptor.
struct Field {
    file: fs::File,
    /// The start of the number's line.
    prefix: &'static str,
}

impl Field {
    fn open(path: &Path, prefix: &'static str) -> Option<Self> {
        Some(Self { file: fs::File::open(path).ok()?, prefix })
    }

    fn read(&self) -> Option<u64> {
        let mut buffer = [0; 4096];
        let length = self.file.read_at(&mut buffer, 0).ok()?;
        let text = String::from_utf8_lossy(&buffer[..length]);
        text.lines().find_map(|line| line.strip_prefix(self.prefix))?.split_whitespace().next()?.parse().ok()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meter_can_be_read_repeatedly() {
        let (meter, _held) = (Meter::new(), std::hint::black_box(vec![1_u8; 8 << 20]));
        assert!(meter.read() > Some(8 << 20) && meter.read() > Some(8 << 20));
    }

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
