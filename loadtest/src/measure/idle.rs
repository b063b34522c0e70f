//! Measures the process memory, kernel memory and setup time of thousands of idle tunnels through one proxy, and
//! extrapolates linearly to larger numbers.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use clap::Args;
use serde::Serialize;
use tokio::time::sleep;

use crate::{
    launch::{self, Fleet, Proxy, default_binary, loopback_hosts, stubs},
    load::{self, TunnelPlan},
    result::{CommandResult, IdleRun},
    table::{Cell, Table},
};

/// Sockets per tunnel in the proxy.
const PROXY_SOCKETS_PER_TUNNEL: f64 = 2.0;
/// Tunnel counts to extrapolate to.
const EXTRAPOLATED_COUNTS: [usize; 2] = [100_000, 1_000_000];
const MIB: f64 = 1_048_576.0;
/// Time between opening the tunnels and measuring.
const SETTLE_DELAY: Duration = Duration::from_secs(1);
/// Interval between samples of resource use.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Options of the `idle` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the proxy binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Number of tunnels; each needs two file descriptors in the proxy and two in this process
    #[arg(long, default_value_t = 8_000)]
    tunnels: usize,
}

/// Results of the `idle` command.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct IdleReport {
    /// Process memory and setup time.
    run: IdleRun,
    /// Tunnels opened per second.
    per_second: f64,
    /// Open files of the proxy with all tunnels open.
    open_files: usize,
    /// Kernel memory per idle socket: slab objects plus buffers (`mem` in /proc/net/sockstat). The slab figure is
    /// system-wide, so other programs affect it.
    kernel_bytes_per_socket: f64,
}

impl IdleReport {
    /// Extrapolates the results to `tunnels` tunnels. Returns the process memory in MiB, the kernel memory of the
    /// proxy's sockets in MiB, the number of open files, and the seconds needed to open the tunnels.
    fn extrapolate(&self, tunnels: usize) -> (f64, f64, usize, f64) {
        let (count, start) = (tunnels as f64, self.run.rss_before_kib as f64 / 1_024.0);
        let base = self.open_files.saturating_sub(2 * self.run.tunnels);
        (
            start + count * self.run.bytes_per_tunnel / MIB,
            count * PROXY_SOCKETS_PER_TUNNEL * self.kernel_bytes_per_socket / MIB,
            base + 2 * tunnels,
            count / self.per_second,
        )
    }
}

impl CommandResult for IdleReport {
    fn summary(&self) -> String {
        let Self { run, per_second, open_files, kernel_bytes_per_socket } = self;
        let mut table = Table::new(["tunnels", "process", "kernel", "total", "files", "opened in"]);
        for tunnels in std::iter::once(run.tunnels).chain(EXTRAPOLATED_COUNTS) {
            let (process, kernel, files, seconds) = self.extrapolate(tunnels);
            let [process, kernel, both] = [process, kernel, process + kernel].map(|mib| format!("{mib:.1} MiB"));
            let cells = [tunnels.to_string(), process, kernel, both, files.to_string(), format!("{seconds:.0} s")];
            table.rows.push(cells.map(Cell::number).into());
        }
        format!(
            "{}; {per_second:.0} per second, {open_files} open files, \
             {kernel_bytes_per_socket:.0} kernel bytes per socket\n{}",
            run.summary(),
            table.markdown()
        )
    }

    fn passed(&self) -> bool {
        true
    }
}

/// Runs the measurement.
pub(crate) async fn run(options: &Options) -> anyhow::Result<IdleReport> {
    let (_stubs, shards) = stubs(1).await?;
    let fleet = Fleet::new(Proxy::Roompin(options.proxy.clone()), loopback_hosts(1), shards, "threads: 2\n")?;
    let replicas = fleet.start_all().await?;
    let (serve, pid) = (replicas[0].host.serve, replicas[0].process.id());
    let plan = TunnelPlan { tunnels: options.tunnels, rooms: 1_000, ..TunnelPlan::new(serve) };
    let mut open_files = 0;
    let watch = Arc::default();
    let idle = load::idle(&plan, pid, SETTLE_DELAY, &watch);
    tokio::pin!(idle);
    let run = loop {
        tokio::select! {
            run = &mut idle => break run?,
            () = sleep(SAMPLE_INTERVAL) => {}
        }
        open_files = open_files.max(fs::read_dir(format!("/proc/{pid}/fd"))?.count());
    };
    launch::kill_all(replicas).await?;
    let kernel_bytes_per_socket = run.kernel_bytes_per_tunnel.unwrap_or_default() / PROXY_SOCKETS_PER_TUNNEL;
    let per_second = run.tunnels as f64 / run.accept_seconds;
    Ok(IdleReport { per_second, open_files, kernel_bytes_per_socket, run })
}
