//! The memory that the process may use, and the memory that it uses.

use std::{
    fs,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use proxy_http::limits::MemoryUse;
use proxy_routing::tunnel_registry::older::OlderTunnels;

/// Files with a cgroup's limits, for cgroup v2 and v1.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];
/// Files and lines with the size of a cgroup's socket buffers, for v2 and v1.
const SOCKETS: [Lines; 2] = [("memory.stat", &["sock "]), ("memory.kmem.tcp.usage_in_bytes", &[""])];
/// Files and lines with the memory of a cgroup's processes, without the page cache, which the kernel can reclaim.
const PROCESSES: [Lines; 2] = [("memory.stat", &["anon ", "shmem "]), ("memory.stat", &["total_rss ", "total_shmem "])];
/// Files and lines with the size of kernel objects, such as sockets. Only cgroup v2 reports its caches separately.
const KERNEL: [Lines; 2] =
    [("memory.stat", &["slab_unreclaimable ", "kernel_stack "]), ("memory.kmem.usage_in_bytes", &[""])];

/// A file name, and the prefixes of the lines in that file whose numbers are summed.
type Lines = (&'static str, &'static [&'static str]);

/// Returns the lowest limit in bytes among the machine, the process's cgroup and that cgroup's ancestors.
pub(super) fn limit() -> u64 {
    limit_below(Path::new("/"))
}

fn limit_below(root: &Path) -> u64 {
    cgroups(root).iter().filter_map(|directory| limit_of(directory)).fold(machine_memory(root), u64::min)
}

fn machine_memory(root: &Path) -> u64 {
    read_once(root, ("proc/meminfo", &["MemTotal:"])).map_or(u64::MAX, |kibibytes| kibibytes * 1024)
}

fn limit_of(cgroup: &Path) -> Option<u64> {
    LIMIT_FILES.into_iter().filter_map(|name| read_once(cgroup, (name, &[""]))).min()
}

fn read_once(directory: &Path, lines: Lines) -> Option<u64> {
    Field::open(directory, lines)?.read()
}

/// Measures the memory that the kernel cannot reclaim.
pub(super) struct Meter {
    status: Option<Field>,
    /// The size of the socket buffers in the process's cgroup.
    sockets: Option<Field>,
    /// The memory limit of the process's own cgroup, and the counters for its processes and kernel objects. `None` if
    /// that cgroup has no limit. Such a cgroup is not measured, nor is an ancestor, because most of their memory may
    /// belong to other programs.
    cgroup: Option<(u64, Vec<Field>)>,
}

impl Meter {
    pub(super) fn new() -> Self {
        Self::below(Path::new("/"))
    }

    fn below(root: &Path) -> Self {
        let own = cgroups(root).into_iter().find(|directory| directory.join("memory.stat").exists());
        let first = |candidates: &[Lines]| {
            let mut fields = candidates.iter().filter_map(|lines| Field::open(own.as_ref()?, *lines));
            fields.find(|field| field.read().is_some())
        };

        let limit = own.as_deref().and_then(limit_of).filter(|limit| *limit < machine_memory(root));
        Self {
            status: Field::open(root, ("proc/self/status", &["RssAnon:"])),
            sockets: first(&SOCKETS),
            cgroup: limit.map(|limit| (limit, [first(&PROCESSES), first(&KERNEL)].into_iter().flatten().collect())),
        }
    }

    /// Measures this process together with the old processes of in-place upgrades.
    pub(super) fn read(&self, old: &OlderTunnels, copies: u64) -> MemoryUse {
        let of_old = |pid: i32| read_once(Path::new(&format!("/proc/{pid}")), ("status", &["RssAnon:"]));
        let own = self.status.as_ref().and_then(Field::read);
        let kibibytes: u64 = old.process_ids().into_iter().filter_map(of_old).chain(own).sum();

        MemoryUse {
            bytes: kibibytes * 1024 + self.sockets.as_ref().and_then(Field::read).unwrap_or(0),
            cgroup: self.cgroup_use().map_or(0.0, |(used, limit)| used as f64 / limit as f64),
            old_tunnels: old.count().1 as u64,
            copies,
        }
    }

    /// Returns the bytes in use and the limit of the process's cgroup, if it has a limit.
    pub(super) fn cgroup_use(&self) -> Option<(u64, u64)> {
        let (limit, parts) = self.cgroup.as_ref()?;
        Some((parts.iter().chain(&self.sockets).filter_map(Field::read).sum(), *limit))
    }
}

/// Numbers in one of the kernel's files. The file stays open, so reading takes one system call and no new descriptor.
struct Field {
    file: fs::File,
    prefixes: &'static [&'static str],
}

impl Field {
    fn open(directory: &Path, (name, prefixes): Lines) -> Option<Self> {
        Some(Self { file: fs::File::open(directory.join(name)).ok()?, prefixes })
    }

    fn read(&self) -> Option<u64> {
        let mut buffer = [0; 4096];
        let length = self.file.read_at(&mut buffer, 0).ok()?;
        let text = String::from_utf8_lossy(&buffer[..length]);

        let number = |prefix| text.lines().find_map(|line| line.strip_prefix(prefix))?.split_whitespace().next();
        self.prefixes.iter().map(|prefix| number(*prefix)?.parse::<u64>().ok()).sum()
    }
}

/// Returns the directories of the process's memory cgroup and of its ancestors, ending with the mount point. In a
/// container, the mount point may be the only one that exists.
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
        assert!((0..2).all(|_| meter.read(&OlderTunnels::default(), 0).bytes > 8 << 20));
    }

    #[test]
    fn limit_is_the_lowest_of_the_machine_and_all_enclosing_cgroups() {
        for (cgroup, files, expected) in [
            ("0::/", &[("memory.max", "max")][..], 8192),
            ("0::/", &[("memory.max", "512\n")], 512),
            ("0::/a.slice/b", &[("a.slice/b/memory.max", "900"), ("a.slice/memory.high", "700")], 700),
            ("5:cpu:/x\n4:memory:/docker/1\n0::/", &[("memory/memory.limit_in_bytes", "300")], 300),
        ] {
            assert_eq!(limit_below(machine(cgroup, files).path()), expected, "{cgroup}");
        }
    }

    #[test]
    fn limited_cgroup_counts_everything_except_its_caches() {
        let version_1 = [
            ("memory/memory.limit_in_bytes", "512"),
            ("memory/memory.stat", "shmem 2\ntotal_cache 99\ntotal_rss 1\ntotal_shmem 2"),
            ("memory/memory.kmem.usage_in_bytes", "4"),
            ("memory/memory.kmem.tcp.usage_in_bytes", "8"),
        ];
        let stat = "anon 1\nfile 99\nkernel 99\nkernel_stack 1\nsock 8\nshmem 2\nslab_unreclaimable 3";

        for (cgroup, files, expected) in [
            ("4:memory:/docker/1", &version_1[..], Some((15, 512))),
            ("0::/", &[("memory.max", "512"), ("memory.stat", stat)], Some((15, 512))),
            ("0::/a", &[("memory.max", "512"), ("a/memory.max", "max"), ("a/memory.stat", stat)], None),
        ] {
            assert_eq!(Meter::below(machine(cgroup, files).path()).cgroup_use(), expected, "{files:?}");
        }
    }

    fn machine(cgroup: &str, files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };

        write("proc/self/cgroup", cgroup);
        write("proc/meminfo", "MemTotal:       8 kB\n");
        files.iter().for_each(|(name, text)| write(&format!("sys/fs/cgroup/{name}"), text));
        root
    }
}
