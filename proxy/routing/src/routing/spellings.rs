//! Keeps a room on one shard although its URL and its JID spell its tenant differently.
//!
//! | in the URL | in the JID |
//! |---|---|
//! | a tenant with dots, `a.b` | `a_b` |
//! | the last segment of `jitsi.path`, which looks like a tenant | no tenant, if nginx removes the path |
//!
//! Browsers use the first spelling. Jigasi, the HTTP APIs and the shard module use the second. The spellings hash to
//! different room keys. Giving them a common key would change the keys of existing pins, and so move rooms during an
//! upgrade. Instead, a request with the JID's spelling uses the pin of the URL's if it has none of its own, and a new
//! room with the URL's spelling prefers the shard of the JID's.

use std::sync::Arc;

use proxy_config::Jitsi;
use router_core::{
    room::{RoomKey, RoomName},
    shard::ShardName,
};

use super::Routing;

/// Maximum number of underscores for which every combination with dots is tried.
const MAX_UNDERSCORES: usize = 4;

impl Routing {
    /// Applies the `jitsi` section.
    pub fn set_site(&self, jitsi: Option<&Jitsi>) {
        let tenant = jitsi.map(|jitsi| RoomName::new(&jitsi.path, "").tenant().to_owned());
        self.path_tenant.store(tenant.filter(|tenant| !tenant.is_empty()).map(Arc::new));
    }

    /// Returns the key of the pin that applies to a room.
    pub fn room_key(&self, name: &RoomName) -> RoomKey {
        let own = self.hasher.key(name);
        let is_pinned = |key: &RoomKey| self.router.lookup(*key, self.clock.now()).is_some();

        if !self.has_url_spellings(name.tenant()) || is_pinned(&own) {
            return own;
        }
        self.keys_of_jid(name).into_iter().find(is_pinned).unwrap_or(own)
    }

    /// Returns the key of the room that an operator means, who may leave out the site's path.
    pub fn likeliest_key(&self, name: &RoomName) -> RoomKey {
        let keys = self.keys_of_jid(name);
        let pinned = keys.iter().find(|key| self.router.lookup(**key, self.clock.now()).is_some());

        *pinned.unwrap_or(&keys[0])
    }

    /// Returns the keys under which the room of a JID can be pinned. There is at least one, and the likeliest is first.
    pub fn keys_of_jid(&self, name: &RoomName) -> Vec<RoomKey> {
        let key_in = |tenant: &str| self.hasher.key(&RoomName::new(tenant, name.room()));
        let mut keys = Vec::new();

        if name.tenant().is_empty() {
            keys.extend(self.path_tenant.load().as_ref().map(|tenant| key_in(tenant)));
        }
        keys.push(self.hasher.key(name));
        keys.extend(with_dots(name.tenant()).iter().map(|tenant| key_in(tenant)));
        keys
    }

    /// Returns the shard of a room that is pinned under the spelling of its JID.
    pub(super) fn shard_of_jid_spelling(&self, name: &RoomName) -> Option<ShardName> {
        let is_path = self.path_tenant.load().as_deref().is_some_and(|tenant| tenant == name.tenant());
        let tenant = if is_path { String::new() } else { name.tenant().replace('.', "_") };
        if tenant == name.tenant() {
            return None;
        }

        let key = self.hasher.key(&RoomName::new(&tenant, name.room()));
        Some(self.router.lookup(key, self.clock.now())?.pin.shard)
    }

    /// Returns whether a tenant may come from a JID, and be spelled differently in URLs.
    fn has_url_spellings(&self, tenant: &str) -> bool {
        if tenant.is_empty() {
            return self.path_tenant.load().is_some();
        }
        tenant.contains('_') && !tenant.contains('.')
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
