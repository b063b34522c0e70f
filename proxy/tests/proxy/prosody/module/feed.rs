//! Only the proxies can use the module's feed.

use std::fs;

use super::{
    locked,
    site::{KEY, MODERATOR, NEEDS_PASSWORD, OTHER_KEY, Site},
};
use crate::support::proxy::client;

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn feed_is_unreachable_through_the_proxy_and_useless_without_the_key() {
    let site = Site::start().await;

    // The proxy leaves large bodies to pingora.
    for (header, length) in [("Roompin-Feed", 0), ("roompin_FEED", 100), ("Roompin-Feed", 200_000)] {
        let post = async |base: String| {
            let request = client().post(base + "/http-bind?room=board").header(header, "1");
            request.body(vec![b'x'; length]).send().await.unwrap()
        };

        let direct = post(site.shards[0].base()).await;
        assert_eq!(direct.status(), 403);
        assert!(direct.headers().contains_key("roompin-feed"));
        assert!(!post(site.cluster.proxy(0).base()).await.headers().contains_key("roompin-feed"));
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn key_is_rotated_during_a_meeting_without_a_restart() {
    let site = Site::start().await;
    let [mut host, _member] = locked(&site, "board").await;

    // The file is saved as Windows PowerShell would.
    let both = format!("\u{feff}# new and old\r\n{OTHER_KEY} \r\n\r\n{KEY}\r\n");
    let both: Vec<_> = both.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(site.shards[0].key_file(), &both).unwrap();

    for (key, status) in [("short", "no_key"), (OTHER_KEY, "wrong_key")] {
        fs::write(site.shards[1].key_file(), key).unwrap();
        site.until_module("b", status).await;
    }
    fs::write(site.cluster.key("shard"), &both).unwrap();
    site.until_module("b", "connected").await;
    site.sync("a").await;

    site.pin("board", "b").await;
    assert!(host.is_asked_to_rejoin().await);
    assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(host.come_back().await, MODERATOR);
}
