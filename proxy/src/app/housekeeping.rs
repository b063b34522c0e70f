//! Periodic housekeeping: closes idle tunnels and connections, updates budgets, loads and the metrics of use, and
//! expires unused pins.

use std::{sync::Arc, time::Duration};

use proxy_base::log;
use proxy_http::ProxyState;
use proxy_routing::{participants::UsageMeter, replicas::ClusterHandle};
use router_core::{shard_set::Shard, time::Timestamp};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::memory;

/// Resolution of the idle timeouts.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between measurements of the memory in use.
const MEMORY_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between expiry scans. Each scan covers one of the table's 256 groups, so a full pass takes about five
/// seconds. Lookups ignore an expired pin even before it is removed.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(20);

/// Runs for the lifetime of the process. `started` is the origin of the tunnels' idle clock, which must survive a
/// restart of this task.
pub(super) async fn run(shared: Arc<ProxyState>, started: Instant) {
    let mut tick = ticks(TICK_INTERVAL);
    let mut expiry = ticks(EXPIRY_INTERVAL);
    let mut measurement = ticks(MEMORY_INTERVAL);

    let meter = memory::Meter::new();
    let mut usage = UsageMeter::new(&shared.routing);
    let mut reported = log::dropped();
    let mut scanned = scan_slot(shared.routing.clock.now());

    loop {
        tokio::select! {
            _ = tick.tick() => {
                let dropped = log::dropped();
                if dropped > reported {
                    tracing::warn!(lines = dropped - reported, "dropped log lines because the log reader is too slow");
                    reported = dropped;
                }

                shared.routing.clock.follow();
                let settings = shared.settings.load();
                shared.tunnels.tick(started.elapsed(), settings.tunnels.idle, settings.relays.idle);

                update_loads(&shared);
                usage.sample(&shared.routing);
                shared.routing.moves.expire();

                let shards = shared.routing.router.shards();
                for pool in &shared.pools {
                    pool.sweep(settings.upstream.pool_idle);
                    pool.sweep_failed(&shards);
                }
                shared.files.sweep(&shared.budgets);
                shared.budgets.tick(&shards, std::time::Instant::now());
            }
            _ = measurement.tick() => shared.budgets.set_measured_memory(meter.read(&shared.tunnels.old_processes, shared.files.size())),
            _ = expiry.tick() => {
                let now = shared.routing.clock.now();
                let due = scan_slot(now);
                for group in due_groups(scanned, due) {
                    shared.routing.metrics.pins_expired.inc_by(shared.routing.router.expire_group(group, now) as u64);
                }
                scanned = scanned.max(due);
            }
        }
    }
}

/// Gives placement the number of tunnels to each shard, which all releases in a cluster report.
fn update_loads(shared: &ProxyState) {
    let routing = &shared.routing;
    let now = routing.clock.now();

    if let Some(view) = routing.cluster.as_ref().map(ClusterHandle::view) {
        return routing.router.count_participants(|shard| view.tunnels.get(&shard.name).copied().unwrap_or(0), now);
    }

    let open = shared.tunnels.open_by_shard();
    let participants = |shard: &Shard| open.get(&shard.id).map_or(0, |open| u32::try_from(*open).unwrap_or(u32::MAX));
    routing.router.count_participants(participants, now);
}

fn ticks(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// Returns the number of the expiry interval that contains `now`. Deriving it from the clock makes all replicas expire
/// a pin at the same time. Otherwise, the periodic repair would find spurious differences between their tables.
fn scan_slot(now: Timestamp) -> u64 {
    now.0 / u64::try_from(EXPIRY_INTERVAL.as_millis()).unwrap_or(1)
}

/// Returns the pin table groups that have become due for an expiry scan since the last scan. Each group is returned at
/// most once, even after a long pause of the process.
fn due_groups(scanned: u64, due: u64) -> impl Iterator<Item = u8> {
    (scanned.max(due.saturating_sub(256))..due).map(|scan_slot| scan_slot.to_le_bytes()[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_due_group_is_scanned_exactly_once() {
        assert_eq!(due_groups(7, 7).count(), 0);
        assert_eq!(due_groups(8, 7).count(), 0, "the clock moved backwards");
        assert!(due_groups(254, 258).eq([254, 255, 0, 1]));
        let mut all: Vec<_> = due_groups(1_000, 1_000_000).collect();
        all.sort_unstable();
        assert!(all.into_iter().eq(0..=255));
        assert_eq!(scan_slot(Timestamp(5_120)) - scan_slot(Timestamp(0)), 256);
    }
}
