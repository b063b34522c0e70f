//! Measures how often a room is split when its first two participants join in quick succession.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context;
use futures_util::future::join_all;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::participant::Connection;
use tokio::time::sleep;

use super::{
    Bench, Setup,
    result::{ShardChangeRun, SplitRun},
    shard_changes,
};
use crate::{
    conferences::{ConferencePlan, conferences},
    launch::{self, Replica, Shard},
    load::defaults,
};

/// Gaps between the two joins, in milliseconds.
pub(super) const GAPS_MS: [u64; 4] = [0, 1, 5, 20];
/// Replica counts to measure.
pub(super) const REPLICAS: [usize; 3] = [1, 2, 5];
/// The replica count that the summary table shows, and at which shard changes are measured.
pub(super) const TYPICAL_REPLICAS: usize = 2;
/// Maximum random start delay of a room, so that the requests of different rooms interleave.
const MAX_START_DELAY: Duration = Duration::from_millis(30);
/// Target rate of new rooms per millisecond. It determines how many rooms run concurrently for each gap between joins.
const ROOMS_PER_MS: u64 = 2;
/// Maximum number of open sockets: three times the number that the longest gap between joins needs at the target rate.
const MAX_SOCKETS: usize = 1_024;
/// Time limit for measuring one gap between joins. Rooms that are not opened in time count as failures.
const GAP_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum pause between two background page loads. The mean is half of this.
const MAX_PAUSE: Duration = Duration::from_millis(8);
/// Delay before a background client reconnects.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);

impl Bench {
    /// Measures splits for each proxy: for each replica count and gap, and when the shards change. `spare` is the shard
    /// to add.
    pub(super) async fn splits(&mut self, spare: Shard) -> anyhow::Result<Vec<(Vec<SplitRun>, Vec<ShardChangeRun>)>> {
        let mut all = vec![(Vec::new(), Vec::new()); self.subjects.len()];
        for (subject, (races, changes)) in all.iter_mut().enumerate() {
            if !self.subjects[subject].splits {
                continue;
            }
            // A few rooms suffice to measure how often HAProxy splits a room. Many rooms are needed to show that
            // Roompin never does.
            let rooms = if subject == 0 { self.settings.split_rooms } else { self.settings.split_rooms_others };
            let name = self.subjects[subject].name.clone();
            for count in REPLICAS {
                self.next_step(&format!("splits, {rooms} rooms, {count} replica(s): {name}"));
                let (mut fleet, replicas) = self.start(subject, count, Setup::default()).await?;
                races.extend(self.gaps(subject, &replicas, rooms).await.with_context(|| name.clone())?);
                if count == TYPICAL_REPLICAS {
                    let measured = shard_changes::measure(&mut fleet, &replicas, spare, rooms).await;
                    *changes = measured.with_context(|| name.clone())?;
                }
                launch::kill_all(replicas).await?;
            }
        }
        Ok(all)
    }

    /// Measures splits for each gap between joins, dividing `rooms` evenly among the gaps.
    async fn gaps(&self, subject: usize, replicas: &[Replica], rooms: usize) -> anyhow::Result<Vec<SplitRun>> {
        let count = replicas.len();
        let targets: Vec<_> = replicas.iter().map(|replica| replica.host.serve).collect();
        // Without a partition, Roompin can only split a room after a peer timeout. A single replica has no peers.
        let has_peer_timeouts = subject == 0 && count > 1;
        let (mut runs, mut late_before) =
            (Vec::new(), if has_peer_timeouts { Some(late(replicas).await?) } else { None });
        for gap_ms in GAPS_MS {
            let asked = rooms.div_ceil(GAPS_MS.len());
            // Estimated duration of one room. A longer gap needs more concurrent rooms to reach the same rate.
            let duration_ms = 15 + gap_ms + 2 * self.settings.split_delay_ms;
            let plan = ConferencePlan {
                shuffled: true,
                rooms: asked,
                gap_ms: Some(gap_ms),
                stagger: MAX_START_DELAY,
                at_once: usize::try_from(duration_ms * ROOMS_PER_MS)?.min(MAX_SOCKETS / 3),
                max_sockets: MAX_SOCKETS,
                prefix: format!("gap{gap_ms}"),
                duration: GAP_TIMEOUT,
                seed: self.settings.seed,
                ..defaults(&targets)
            };
            let watch = Arc::default();
            let run = tokio::select! {
                run = conferences(&plan, &watch) => run?,
                () = load_pages_in_background(&targets, self.settings.seed) => continue,
            };
            let late_after = if has_peer_timeouts { Some(late(replicas).await?) } else { None };
            let late = late_after.zip(late_before).map(|(after, before)| after.saturating_sub(before));
            late_before = late_after;
            runs.push(SplitRun { gap_ms, replicas: count, asked, late, run });
        }
        Ok(runs)
    }
}

/// Returns the number of decisions that Roompin's replicas have made after a peer timeout: claims without a response,
/// plus unconfirmed decisions.
#[expect(clippy::cast_possible_truncation, reason = "the values are counts, and the cast saturates")]
async fn late(replicas: &[Replica]) -> anyhow::Result<u64> {
    let mut late = 0;
    for replica in replicas {
        let metrics = replica.metrics().await?;
        late += metrics.sum("roompin_claim_seconds_count", "\"fallback\"") as u64;
        late += metrics.count("roompin_claims_unconfirmed_total");
    }
    Ok(late)
}

/// Loads pages in the background until dropped, with one client per replica. These requests have no room, like much of
/// a real proxy's traffic.
///
/// They advance the round-robin counters. Without them, two replicas that start together stay synchronised, so either
/// all rooms are split or none, which is not representative of long-running replicas.
async fn load_pages_in_background(replicas: &[SocketAddr], seed: u64) {
    let clients = replicas.iter().enumerate().map(|(number, &replica)| async move {
        let mut rng = StdRng::seed_from_u64(seed.wrapping_add(number as u64));
        loop {
            if let Ok(mut connection) = Connection::open(replica).await {
                while connection.get("page", "/page").await.is_ok() {
                    sleep(MAX_PAUSE.mul_f64(rng.random())).await;
                }
            }
            sleep(RECONNECT_DELAY).await;
        }
    });
    join_all(clients).await;
}
