//! Static shards, which are reported once and removed immediately when a reload drops them.

use std::time::Duration;

use router_core::shard::ShardSpec;

use super::Reporter;

/// Sends the list and returns. There is no hold-down, because removing a shard from the configuration is deliberate.
pub(super) async fn run(shards: Vec<ShardSpec>, reporter: Reporter) {
    let count = shards.len();
    if reporter.send_list(shards, Duration::ZERO).await {
        reporter.answered(count);
    }
    reporter.settled();
}
