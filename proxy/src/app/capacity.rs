//! Determines the machine's limits on open files, local ports and memory. The resource budgets and some configuration
//! defaults are derived from them.

use std::fs;

use proxy_config::{Config, Front, Rooms, Upstream};
use proxy_http::limits::Capacity;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::memory;

/// File descriptors reserved for other uses: listeners, pooled connections, health checks, the mesh and the admin port.
const RESERVED_FILES: u64 = 1024;
/// Local ports reserved for health checks, each of which blocks its port for a minute.
const RESERVED_PORTS: u64 = 512;
/// Size of Linux's default `ip_local_port_range`.
const DEFAULT_LOCAL_PORTS: u64 = 28_232;
/// Maximum number of bytes that a pin takes.
const PIN_BYTES: u64 = 58;
/// Memory that a new process needs before it has pins or clients.
const PROCESS_BYTES: u64 = 16 << 20;

/// Checks that the cgroup has enough free memory for a new process that holds `pins` pins. Without enough memory, the
/// kernel would kill the largest process, which is the one that carries the calls.
///
/// If the old process of an earlier upgrade is still running, a third of the cgroup's limit must be free in addition,
/// because each of the three processes has its own budgets.
pub(super) fn check_room_for_upgrade(pins: usize, has_old_process: bool) -> Result<(), String> {
    let Some((used, limit)) = memory::Meter::new().cgroup_use() else { return Ok(()) };
    let needed = PROCESS_BYTES + PIN_BYTES * pins as u64 + if has_old_process { limit / 3 } else { 0 };
    if used + needed <= limit {
        return Ok(());
    }

    let [needed, used, limit] = [needed, used, limit].map(|bytes| bytes >> 20);
    Err(format!("another process needs {needed} MiB, but {used} of the cgroup's {limit} MiB are in use"))
}

/// Raises the soft limit on open files to the hard limit.
pub(crate) fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, wanted) {
        tracing::warn!("cannot raise the open file limit from {:?}: {error}", limit.current);
    }
}

/// Checks the configured maximums against the machine's limits, and lowers defaults that do not fit. Returns the
/// resources that remain for clients.
pub(super) fn fit(config: &mut Config) -> Capacity {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let ports = local_ports();

    let configured = config.upstream.pool_size;
    let max_pool = usize::try_from(files.min(ports) / 4).unwrap_or(0);
    if configured > max_pool {
        tracing::warn!("upstream.pool_size reduced to {max_pool}, a quarter of the open files or of the local ports");
        config.upstream.pool_size = max_pool;
    }

    Capacity {
        files: fit_files(config, files),
        connections: config.front.max_connections as u64,
        ports: ports - config.upstream.pool_size as u64 - RESERVED_PORTS.min(ports / 4),
        memory: fit_memory(config, memory::limit()),
    }
}

/// Returns the number of ports that the kernel assigns to outgoing connections.
fn local_ports() -> u64 {
    let range = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut bounds = range.split_whitespace().flat_map(str::parse::<u64>);
    bounds.next().zip(bounds.next()).map_or(DEFAULT_LOCAL_PORTS, |(first, last)| last.saturating_sub(first) + 1)
}

/// Returns the number of bytes that the process may use: the lower of `front.memory` and `available`. Also lowers the
/// default `rooms.max_pins` so that the pins fit into a quarter of that memory.
fn fit_memory(config: &mut Config, available: u64) -> u64 {
    let configured = config.front.memory.map_or(available, |bytes| bytes as u64);
    if configured > available {
        tracing::warn!("front.memory has no effect, because the process is limited to {} MiB", available >> 20);
    }
    let memory = configured.min(available);

    let max_pins = usize::try_from(memory / 4 / PIN_BYTES).unwrap_or(usize::MAX);
    if config.rooms.max_pins > max_pins && !config.shards.is_empty() {
        if config.rooms.max_pins == Rooms::default().max_pins {
            tracing::info!("rooms.max_pins reduced to {max_pins} because the process has {} MiB", memory >> 20);
            config.rooms.max_pins = max_pins;
        } else {
            tracing::warn!("rooms.max_pins may require more than a quarter of the process's {} MiB", memory >> 20);
        }
    }

    memory
}

/// Returns the number of file descriptors for clients. A connection or media flow needs one, and a tunnel needs two.
fn fit_files(config: &mut Config, file_limit: u64) -> u64 {
    let flows = config.media.as_ref().map_or(0, |media| media.bounds.flows as u64);
    if flows > file_limit.saturating_sub(RESERVED_FILES) {
        tracing::warn!(
            "the open file limit is {file_limit}, but media.max_flows ({flows}) may require {} files; raise the limit \
             (LimitNOFILE, ulimit -n) or \
             lower media.max_flows",
            flows + RESERVED_FILES
        );
    }

    let others =
        flows.min(file_limit / 3) + config.upstream.pool_size.saturating_sub(Upstream::default().pool_size) as u64;
    if !config.listen.is_empty() {
        fit_front(&mut config.front, file_limit, others);
    }
    client_files(file_limit, others)
}

/// Returns the number of file descriptors that remain after `RESERVED_FILES` and `others`, but at least half the limit.
fn client_files(file_limit: u64, others: u64) -> u64 {
    file_limit.saturating_sub(RESERVED_FILES + others).max(file_limit / 2)
}

/// Lowers `front.max_connections` to fit the open file limit if the setting has its default value, as HAProxy does with
/// `maxconn`. Any other value is kept, and a warning is logged.
fn fit_front(front: &mut Front, file_limit: u64, others: u64) {
    let wanted = front.max_connections;
    let need = 2 * wanted as u64 + RESERVED_FILES + others;
    if file_limit >= need {
        return;
    }

    if wanted == Front::default().max_connections {
        let fitting = client_files(file_limit, others) / 2;
        front.max_connections = usize::try_from(fitting).unwrap_or(wanted).max(1);
        tracing::info!(
            "front.max_connections reduced to {} because the open file limit is {file_limit} (LimitNOFILE, ulimit -n)",
            front.max_connections
        );
    } else {
        tracing::warn!(
            "the open file limit is {file_limit}, but front.max_connections ({wanted}) may require {need} files; \
             raise the limit (LimitNOFILE, ulimit -n) or lower front.max_connections"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_max_connections_is_lowered() {
        let file_limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let fitted = |max_connections| {
            let mut front = Front { max_connections, ..Front::default() };
            fit_front(&mut front, file_limit, 0);
            front.max_connections
        };
        assert!(2 * fitted(Front::default().max_connections) as u64 <= file_limit);
        assert_eq!((fitted(1), fitted(9_999_999)), (1, 9_999_999));
    }
}
