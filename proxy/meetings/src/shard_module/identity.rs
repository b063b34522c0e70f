//! Finds the room key under which a meeting's record is stored.
//!
//! The module knows a room only by its JID, which can stand for several keys (`routing::spellings`). The record follows
//! the key that the participants use, so that a lookup finds it under whichever spelling the room is pinned next.

use std::cmp::Reverse;

use router_core::{room::RoomName, shard::ShardName};

use super::{Modules, protocol::MeetingId};

impl Modules {
    /// Returns the ID of a meeting on `shard`, and moves its record there. `jid` has the form `room@domain` or
    /// `[tenant]room@domain`.
    pub(super) fn identify(&self, jid: &str, shard: &ShardName) -> MeetingId {
        let node = jid.split_once('@').map_or(jid, |(node, _)| node);
        let (tenant, room) = node.strip_prefix('[').and_then(|rest| rest.split_once(']')).unwrap_or(("", node));

        let jid = blake3::hash(jid.as_bytes()).into();
        let keys = self.routing.keys_of_jid(&RoomName::new(tenant, room));
        let mut ids: Vec<_> = keys.into_iter().map(|room| MeetingId { room, jid }).collect();

        let mut store = self.store.lock();
        ids.sort_by_cached_key(|id| {
            let view = self.routing.router.lookup(id.room, self.routing.clock.now());
            let here = view.as_ref().filter(|view| view.pin.shard == *shard);
            let is_in_use = here.is_some_and(|view| view.tunnels > 0);

            Reverse((is_in_use, here.is_some(), store.contains(*id), view.is_some()))
        });

        for other in &ids[1..] {
            store.rename(*other, ids[0]);
        }
        ids[0]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proxy_config::Jitsi;
    use proxy_routing::{
        fixtures::{self, name},
        routing::Routing,
    };
    use router_core::room::RoomKey;
    use serde_json::json;

    use super::*;
    use crate::shard_module::protocol::Answer;

    /// The shards `a` and `b` of a site below `/video`, and one room.
    struct Site {
        modules: Arc<Modules>,
        jid: &'static str,
    }

    impl Site {
        fn new(jid: &'static str) -> Self {
            let routing = Arc::new(fixtures::routing(&["a", "b"]));
            routing.set_site(Some(&Jitsi { path: "/apps/Video".into(), ..Jitsi::default() }));

            let modules = Modules::new(&routing);
            modules.store.lock().max_bytes = 100_000;
            Self { modules, jid }
        }

        fn pin(&self, tenant: &str, shard: &str) -> RoomKey {
            let routing = &self.modules.routing;
            let key = routing.hasher.key(&RoomName::new(tenant, "board"));

            routing.router.pin(key, &name(shard), routing.clock.now()).unwrap();
            key
        }

        /// Lets a shard look the room up. Shard `a` also reports its meeting.
        fn look_up(&self, shard: &str) -> Answer {
            let record = json!({"generation": 1, "rules": "locked", "occupied": true, "state": "x"});
            let records = if shard == "a" { json!({self.jid: record}) } else { json!({}) };
            let page = json!({"version": "", "boot": "", "cursor": 0, "supported": {}, "records": records, "lookups": {self.jid: ""}});

            self.modules.exchange(&name(shard), serde_json::from_value(page).unwrap()).next().unwrap().1
        }
    }

    #[tokio::test]
    async fn record_follows_a_room_under_any_spelling_of_its_tenant() {
        for (jid, before, after) in [
            ("board@muc.test", "video", "video"),
            ("board@muc.test", "video", ""),
            ("board@muc.test", "", "video"),
            ("[video]board@muc.test", "video", "video"),
            ("[x_y]board@muc.test", "x.y", "x_y"),
            ("[x_y]board@muc.test", "x_y", "x.y"),
        ] {
            let site = Site::new(jid);
            site.pin(before, "a");
            assert!(site.look_up("a").pinned && !site.look_up("b").pinned, "{jid} as {before}");

            let key = site.pin(after, "b");
            let answer = site.look_up("b");
            assert!(answer.pinned && answer.record.is_some(), "{jid} as {before}, then as {after}");
            assert!(site.modules.keeps_rules(key, "locked") && !site.modules.keeps_rules(key, "earlier"));
        }
    }

    #[tokio::test]
    async fn second_spelling_gets_the_record_only_if_the_participants_use_it() {
        let site = Site::new("board@muc.test");
        let first = site.pin("", "a");
        site.look_up("a");

        let second = site.pin("video", "a");
        site.look_up("a");
        assert!(site.modules.keeps_rules(first, "locked"));

        let Routing { router, clock, .. } = &*site.modules.routing;
        assert!(router.tunnel_opened(second, router.shards().by_name("a").unwrap().id, clock.now()));
        site.look_up("a");
        assert!(site.modules.keeps_rules(second, "locked"));
        assert_eq!(site.modules.store.lock().count(), 1);
    }
}
