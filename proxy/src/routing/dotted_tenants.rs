//! Keeps a room on one shard although a tenant whose name contains dots has two spellings.
//!
//! Browsers spell such a tenant as in its URL, `a.b`. Jigasi and the HTTP APIs derive it from the room's JID, which has
//! `a_b`. The spellings hash to different room keys. Giving them a common key would change the keys of existing pins,
//! and so move rooms during an upgrade. Instead, a request for `a_b` uses the pin of `a.b` if it has none of its own,
//! and a new room of `a.b` prefers the shard of `a_b`.

use router_core::{
    room::{RoomKey, RoomName},
    shard::ShardName,
};

use super::Routing;

/// Maximum number of underscores for which every combination with dots is tried.
const MAX_UNDERSCORES: usize = 4;

impl Routing {
    /// Returns the key of the pin that applies to a room.
    pub(crate) fn room_key(&self, name: &RoomName) -> RoomKey {
        let own = self.hasher.key(name);
        let is_pinned = |key: &RoomKey| self.router.lookup(*key, self.clock.now()).is_some();

        let may_come_from_jid = name.tenant().contains('_') && !name.tenant().contains('.');
        if !may_come_from_jid || is_pinned(&own) {
            return own;
        }

        let spellings = with_dots(name.tenant()).into_iter();
        spellings.map(|tenant| self.hasher.key(&RoomName::new(&tenant, name.room()))).find(is_pinned).unwrap_or(own)
    }

    /// Returns the shard of a dotted tenant's room, if it is pinned under the spelling of its JID.
    pub(super) fn shard_of_jid_spelling(&self, name: &RoomName) -> Option<ShardName> {
        if !name.tenant().contains('.') {
            return None;
        }

        let in_jid = RoomName::new(&name.tenant().replace('.', "_"), name.room());
        Some(self.router.lookup(self.hasher.key(&in_jid), self.clock.now())?.pin.shard)
    }
}

/// Returns the spellings of a tenant in which dots replace some or all of its underscores.
fn with_dots(tenant: &str) -> Vec<String> {
    if tenant.matches('_').count() > MAX_UNDERSCORES {
        return vec![tenant.replace('_', ".")];
    }

    let mut parts = tenant.split('_');
    let mut spellings: Vec<_> = parts.next().map(str::to_owned).into_iter().collect();

    for part in parts {
        spellings = spellings.iter().flat_map(|start| [format!("{start}.{part}"), format!("{start}_{part}")]).collect();
    }
    spellings.retain(|spelling| spelling != tenant);
    spellings
}
