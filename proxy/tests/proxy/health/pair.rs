//! A Compose host whose accounts may be outdated gets no new rooms.

use std::fs;

use serde_json::json;

use super::{
    shard::{PASSWORD, SITE, Shard, Shards},
    until_status,
};
use crate::support::proxy::rooms;

/// The proxy cannot follow the module that has the wrong key, and still learns that its host is behind.
#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn second_host_with_another_key_gets_no_new_rooms() {
    let login = format!("{PASSWORD}; storage = 'internal'");
    let (a, b) = tokio::join!(Shard::with_site("a", &login, SITE), Shard::with_site("b", &login, SITE));
    for (own, other, is_first) in [(&a, &b, true), (&b, &a, false)] {
        let peer = json!({"url": format!("http://{}/http-bind", other.address()), "is_first": is_first});
        fs::write(own.prosody.key_file().with_file_name("peer.json"), peer.to_string()).unwrap();
    }
    fs::write(b.prosody.key_file(), "x".repeat(32)).unwrap();

    let shards = Shards(a, b);
    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 2, "a: it gets no accounts from the other host").await;

    for room in rooms("room", 20) {
        proxy.get(&format!("/http-bind?room={room}")).await;
        assert_eq!(proxy.json(&format!("/v1/rooms/{room}")).await["shard"], "a");
    }
}
