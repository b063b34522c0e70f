//! Whether the XMPP session of a tunnel that its shard has dropped can be resumed.
//!
//! Jitsi's client answers a closed WebSocket by waiting 1.5 to 3 s and trying to resume its session, which can only work on the
//! same shard. After a stream error it does not try. So it hears nothing until the probes have found out which of the two it is.

use std::{sync::Arc, time::Duration};

use router_core::{room::RoomKey, shard::ShardId};
use tokio::time::{Instant, sleep, timeout};

use crate::request::Shared;

/// Longest wait. The default probes take 1.5 s at most to find a shard down that refuses them.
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
        if !shared.routing.move_on(room).await {
            sleep(HEAD_START).await;
        }
    };
    let _ = timeout(PATIENCE, found).await;
}
