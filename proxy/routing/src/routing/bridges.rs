//! Finds the shard for a bridge WebSocket.
//!
//! The URL of such a WebSocket contains the bridge's `server-id` but no room. If that ID names no shard, as with Jitsi's
//! defaults, the shards are tried in turn. That works because a bridge rejects conferences that it does not host.

use std::sync::Once;

use router_core::{preference::Releases, shard::ShardId, shard_set::Shard};

use super::{PinOutcome, Routed, Routing};

/// The default of `videobridge.websockets.server-id`.
const DEFAULT_SERVER_ID: &str = "default-id";
/// Maximum number of shards that are tried for one WebSocket.
const MAX_SEARCHED_SHARDS: usize = 32;

impl Routed {
    /// Returns whether `path` leads to a bridge that may be on the routed shard. The bridge of a shard that is down is
    /// tried on another one, whose refusal is no fault.
    pub fn may_have_bridge(&self, path: &[u8]) -> bool {
        let Some(rest) = path.strip_prefix(b"/colibri-ws/") else { return false };
        let id = rest.split(|byte| *byte == b'/').next().unwrap_or_default();

        self.shards.of_bridge(&String::from_utf8_lossy(id)).is_none_or(|own| own.id == self.shard)
    }
}

impl Routing {
    /// Returns the shard that a bridge belongs to if that shard still serves its rooms, or else any shard.
    pub(super) fn bridge_shard(&self, id: &str, releases: &Releases) -> Option<(ShardId, PinOutcome)> {
        let shards = self.router.shards();
        if id == DEFAULT_SERVER_ID || (shards.len() > 1 && shards.of_bridge(id).is_none()) {
            let draining = || shards.iter().find(|shard| self.serves_rooms(shard)).map(|shard| shard.id);
            return Some((self.any_shard(releases).or_else(draining)?, PinOutcome::SearchesBridge));
        }

        let own = shards.of_bridge(id).filter(|shard| self.serves_rooms(shard)).map(|shard| shard.id);
        Some((own.or_else(|| self.any_shard(releases))?, PinOutcome::Roomless))
    }

    /// Returns the next shard to try after those in `tried` have rejected a WebSocket whose ID names no shard.
    pub fn next_bridge_shard(&self, routed: &Routed, tried: &[ShardId]) -> Option<Routed> {
        static WARNING: Once = Once::new();

        let shards = self.router.shards();
        let mut candidates = shards.iter().filter(|shard| self.serves_rooms(shard)).map(|shard| shard.id);
        if tried.len() >= MAX_SEARCHED_SHARDS {
            return None;
        }

        let shard = candidates.find(|shard| !tried.contains(shard))?;

        WARNING.call_once(|| {
            tracing::warn!(
                "the server-id of a bridge names no shard, so its WebSockets must be tried on up to \
                 {MAX_SEARCHED_SHARDS} shards; set videobridge.websockets.server-id to the name of its shard, and use \
                 that name in the colibri-ws location of the shard's nginx"
            );
        });
        Some(Routed { shard, shards: self.router.shards(), ..routed.clone() })
    }

    fn serves_rooms(&self, shard: &Shard) -> bool {
        (shard.can_carry_calls() || shard.keeps_rooms(self.clock.now())) && !shard.addresses.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn shard_does_not_answer_for_the_bridge_of_another() {
        let shards = fixtures::routing(&["a", "b"]).router.shards();
        let shard = shards.by_name("a").unwrap().id;
        let routed = Routed {
            room: None,
            shard,
            pin: PinOutcome::Roomless,
            shards,
            releases: Releases::default(),
            service: None,
            target: None,
            is_bound: false,
        };

        let paths = ["/colibri-ws/a/1/2", "/colibri-ws/unknown/1/2", "/colibri-ws/b/1/2", "/xmpp-websocket"];
        assert_eq!(paths.map(|path| routed.may_have_bridge(path.as_bytes())), [true, true, false, false]);
    }
}
