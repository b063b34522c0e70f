//! Whether the XMPP session of a tunnel that its shard has dropped can be resumed.
//!
//! Jitsi's client answers a closed WebSocket by waiting 1.5 to 3 s and trying to resume its session, which can only work on the
//! same shard. After a stream error it does not try. So it hears nothing until the probes have found out which of the two it is.

use std::{sync::Arc, time::Duration};

use router_core::{room::RoomKey, shard::ShardId};
use tokio::time::{Instant, sleep, timeout};

use crate::{request::Shared, routing::PinOutcome};

/// Longest wait. The default probes take about 1 s to find a shard down that refuses them.
const PATIENCE: Duration = Duration::from_secs(2);
/// Between two looks at what they have found.
const LOOK: Duration = Duration::from_millis(25);
/// So much sooner is one client of a room told than the others. Whoever asks jicofo for a conference while it is being opened for
/// somebody else is made to wait a second.
const HEAD_START: Duration = Duration::from_millis(300);

/// Resolves when the shard has answered a probe, when the room has left it, or when neither has happened in time.
pub(super) async fn verdict(shared: Arc<Shared>, room: RoomKey, shard: ShardId) {
    let dropped = Instant::now();
    shared.doubts.about(shard);
    let found = async {
        while !shared.routing.has_left(room, shard) {
            if !shared.doubts.is_open(shard, dropped) {
                return;
            }
            sleep(LOOK).await;
        }
        // The try to resume would have moved the room. By the time that a page is loaded again, prosody may be back, with
        // jicofo and the bridges still outside.
        take_turn(|| shared.routing.move_on(room, shard)).await;
    };
    let _ = timeout(PATIENCE, found).await;
}

/// Resolves when the room has moved: at once for whoever has moved it, later for all others.
async fn take_turn<F: Future<Output = Option<PinOutcome>>>(move_on: impl Fn() -> F) {
    loop {
        match move_on().await {
            Some(PinOutcome::Moved) => return,
            Some(_) => return sleep(HEAD_START).await,
            // The last vote on the shard has not reached the room's owner yet.
            None => sleep(LOOK).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_client_of_a_room_is_told_before_the_other() {
        for agreed in [0, 10, 300].map(Duration::from_millis) {
            let (start, moved) = (Instant::now(), Cell::new(false));
            let outcome = || if moved.replace(true) { PinOutcome::Found } else { PinOutcome::Moved };
            let told = async || {
                take_turn(|| ready((start.elapsed() >= agreed).then(outcome))).await;
                start.elapsed()
            };
            let (one, other) = tokio::join!(told(), told());
            assert!(one.min(other) >= agreed && one.abs_diff(other) >= HEAD_START, "{agreed:?}: {one:?}, {other:?}");
        }
    }
}
