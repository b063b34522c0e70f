//! Applies operator changes to pins and shards, and propagates them to the other replicas.

use router_core::{
    registry::{ShardEvent, ShardInput},
    room::RoomKey,
    router::{PinEffect, PinError},
    shard::ShardName,
};

use super::Routing;

/// Reason why an operator's change was not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverrideError {
    /// Another process is taking over or has taken over, and would not receive the change.
    HandOverInProgress,
    /// The router rejected the pin.
    Pin(PinError),
}

impl Routing {
    /// Pins a room to a shard, or moves it there.
    ///
    /// # Errors
    /// See [`OverrideError`].
    pub async fn pin(&self, room: RoomKey, shard: &ShardName) -> Result<PinEffect, OverrideError> {
        let outcome = {
            let _deciding = self.decider.decide().ok_or(OverrideError::HandOverInProgress)?;
            self.router.pin(room, shard, self.clock.now()).map_err(OverrideError::Pin)?
        };
        self.replicate(room).await;
        Ok(outcome)
    }

    /// Deletes a room's pin. Returns false if there was none.
    ///
    /// # Errors
    /// See [`OverrideError`].
    pub async fn unpin(&self, room: RoomKey) -> Result<bool, OverrideError> {
        let existed = {
            let _deciding = self.decider.decide().ok_or(OverrideError::HandOverInProgress)?;

            // The pin is marked as ended instead of being removed. This tombstone can be sent to other replicas, and
            // it lets the room's next placement be recognised as a move.
            self.router.end(room, self.clock.now()).is_some()
        };
        if existed {
            self.replicate(room).await;
        }
        Ok(existed)
    }

    /// Applies an operator override to a shard. Returns the resulting events that the caller still has to publish.
    ///
    /// # Errors
    /// See [`OverrideError`].
    pub async fn apply_override(&self, input: ShardInput) -> Result<Vec<ShardEvent>, OverrideError> {
        if let Some(cluster) = &self.cluster {
            return if cluster.apply_override(input).await {
                Ok(Vec::new())
            } else {
                Err(OverrideError::HandOverInProgress)
            };
        }

        let _deciding = self.decider.decide().ok_or(OverrideError::HandOverInProgress)?;
        Ok(self.router.handle(input, self.clock.now()))
    }

    async fn replicate(&self, room: RoomKey) {
        if let Some(cluster) = &self.cluster {
            cluster.changed(room).await;
        }
    }
}
