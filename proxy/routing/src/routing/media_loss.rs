//! Moves a room whose participants have lost their media, without waiting for its shard.

use router_core::{
    preference::{Preference, Releases},
    room::RoomName,
    router::MediaReports,
};

use super::Routing;

impl Routing {
    /// Moves the room if the router decides so, and returns whether it has.
    pub async fn move_after_media_loss(&self, name: &RoomName, releases: &Releases, reports: MediaReports) -> bool {
        let room = self.room_key(name);
        let preference = self.preference(room, name, releases);
        let destination =
            self.router.destination_after_media_loss(room, reports, self.clock.now(), preference.as_ref());
        let Some(destination) = destination else { return false };

        // Several replicas can get here at once. The room is therefore placed like a new one, by its owner.
        if self.unpin(room).await != Ok(true) {
            return false;
        }
        tracing::info!(%room, ?reports, "room leaves its failing shard at once, because it has lost its media");
        self.metrics.media_loss_moves.inc();

        let shard = self.router.shards().name(destination).cloned();
        let preference = Preference { shard, ..preference.unwrap_or_default() };
        let placed = self.resolve_and_pin(room, || Some(preference.clone())).await.ok();

        if let Some((shard, pin)) = placed {
            self.notify_listener(room, name, shard, pin);
        }
        self.tunnels.close_room(room, placed.map(|(shard, _)| shard));
        true
    }
}
