//! Describes the machine that a benchmark runs on, from `/proc` and `/etc/os-release`.

use std::{fs, thread};

use serde::{Deserialize, Serialize};

/// The features of x86-64 and ARM processors that decide the speed of TLS, by their names in `/proc/cpuinfo`.
const CRYPTOGRAPHY_FEATURES: [&str; 11] =
    ["aes", "vaes", "vpclmulqdq", "sha_ni", "adx", "avx2", "avx512f", "avx512ifma", "pmull", "sha2", "sha3"];

/// Hardware and software that affect benchmark results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Machine {
    /// CPU model name.
    pub(crate) cpu: String,
    /// Number of available cores.
    pub(crate) cores: usize,
    /// Kernel release.
    pub(crate) kernel: String,
    /// Memory, in MiB.
    pub(crate) memory_mib: u64,
    /// Name of the Linux distribution.
    pub(crate) system: String,
}

impl Machine {
    /// Describes the current machine. Values that cannot be read are `unknown` or 0.
    pub(crate) fn current() -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        Self {
            cpu: value(&read("/proc/cpuinfo"), "model name", ':'),
            cores: thread::available_parallelism().map_or(0, usize::from),
            kernel: or_unknown(read("/proc/sys/kernel/osrelease").trim()),
            memory_mib: value(&read("/proc/meminfo"), "MemTotal", ':').trim_end_matches(" kB").parse().unwrap_or(0)
                / 1024,
            system: value(&read("/etc/os-release"), "PRETTY_NAME", '=').trim_matches('"').to_owned(),
        }
    }
}

/// Returns those features of the processor that speed up cryptography.
pub(crate) fn cpu_features() -> Vec<String> {
    let text = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let is_listed = |feature: &&str| text.split_whitespace().any(|word| word == *feature);

    CRYPTOGRAPHY_FEATURES.into_iter().filter(is_listed).map(String::from).collect()
}

/// Returns the value of the first line with this key, or `unknown`.
fn value(text: &str, key: &str, separator: char) -> String {
    let lines = text.lines().filter_map(|line| line.split_once(separator));
    let mut values = lines.filter(|(name, _)| name.trim() == key).map(|(_, value)| value.trim());
    or_unknown(values.next().unwrap_or_default())
}

fn or_unknown(text: &str) -> String {
    if text.is_empty() { "unknown".to_owned() } else { text.to_owned() }
}
