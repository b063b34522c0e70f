//! Finding a room on the page, reading its history, and turning the pages of the list.

use serde_json::json;

use super::browser::{Browser, WIDTHS};
use crate::support::{TestProxy, cluster::TestCluster, proxy::rooms, stub};

const WITH_NAMES: &str = "admin: {address: \"@ADMIN@\", room_names: true}\n";

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn search_explains_the_room_that_it_lists() {
    let (proxy, _stub) = TestProxy::with_stub(WITH_NAMES).await;
    let _tunnels = [proxy.tunnel("stand-up").await, proxy.tunnel("sit-down").await, proxy.tunnel("sit-in").await];
    let browser = Browser::open(&proxy.admin_url("/")).await;

    for width in WIDTHS {
        for search in ["https://meet.example/Stand-Up?jwt=x#config.p2p=false", "stand"] {
            browser.reload_at(width).await;
            browser.type_into("#find", search).await;
            browser.until_texts("#room-rows th", &["stand-up"]).await;
            browser.until_text("#explained-room", "Room stand-up,").await;
            browser.until_text("#explained", "It is pinned to s1. Participants: 1.").await;
        }

        browser.type_into("#find", "sit").await;
        browser.until_text("#rooms-count", "2 rooms found").await;
        assert_eq!(browser.text("#explained").await, "", "the text means neither of them");

        browser.type_into("#find", "lie-down").await;
        browser.until_text("#no-rooms", "No room matches").await;
        browser.until_text("#explained", "It is not pinned").await;
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn other_replica_shows_when_and_why_a_room_moved() {
    let cluster = TestCluster::of(2, 2).await;
    let (acting, other) = (cluster.proxy(0), cluster.proxy(1));
    for shard in ["s0", "s1"] {
        assert_eq!(acting.put("board", shard).await.status, 200);
    }
    let _tunnels = [acting.tunnel("board").await, acting.tunnel("board").await];
    let key = acting.json("/v1/rooms/board").await["key"].as_str().unwrap()[..8].to_owned();

    let browser = Browser::open(&other.admin_url("/")).await;
    for width in WIDTHS {
        for link in ["#log a", "#room-rows a"] {
            browser.reload_at(width).await;
            browser.until_text("#log", &format!("room {key} moved from s0 to s1 (moved by an operator)")).await;

            browser.click(link).await;
            browser.until_text("#explained", "It is pinned to s1. Participants: 2.").await;
            browser.until_texts("#moves span", &["from s0 to s1: moved by an operator"]).await;
            assert!(browser.is_in_view("#moves time").await, "{link} at {width} px");
        }
        browser.screenshot(&format!("proxy-room-{width}")).await;
        assert_eq!(browser.accessibility_violations().await, [""; 0], "at {width} px");
    }

    assert_eq!(acting.admin_request("DELETE", "/v1/rooms/board").await.status, 200);
    browser.until_text("#explained", "It is not pinned").await;
    browser.until_text("#moves", "from s0 to s1").await;
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn paging_keeps_the_focus_and_follows_rooms_that_end() {
    let (proxy, _stub) = TestProxy::with_stub("").await;
    let browser = Browser::open(&proxy.admin_url("/")).await;

    for width in WIDTHS {
        proxy.visit_all(&rooms("room", 26)).await;
        browser.reload_at(width).await;
        browser.until_text("#range", "1 to 10 of 26").await;
        for range in ["11 to 20 of 26", "21 to 26 of 26"] {
            browser.click("#next").await;
            browser.until_text("#range", range).await;
            assert_eq!(browser.run("return document.activeElement.id").await, json!("next"), "{range}");
        }

        // Without tunnels, the list is in the order of the keys.
        let keys: Vec<_> = proxy.pins().await.into_keys().collect();
        for (ending, range) in [(&keys[..4], "17 to 22 of 22"), (&keys[20..], "7 to 16 of 16")] {
            for key in ending {
                assert_eq!(proxy.admin_request("DELETE", &format!("/v1/rooms/{key}")).await.status, 200);
            }
            browser.until_text("#range", range).await;
        }
        assert_eq!(browser.text("#no-rooms").await, "");
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn long_names_push_nothing_out_of_view() {
    let shards = [stub(&"a".repeat(63)).await, stub(&"b".repeat(63)).await];
    let proxy = TestProxy::for_shards(&shards.each_ref().map(|it| (it.name.as_str(), it.addr)), WITH_NAMES).await;
    let room = "w".repeat(140);
    let _tunnel = proxy.tunnel(&room).await;
    let browser = Browser::open(&proxy.admin_url("/")).await;

    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.click("#room-rows a").await;
        browser.until_text("#explained", &room).await;
        browser.screenshot(&format!("proxy-long-names-{width}")).await;
        browser.assert_nothing_overflows().await;

        browser.click("#room-rows button").await;
        browser.until_text("#order-will", "The room moves").await;
        browser.assert_nothing_overflows().await;
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn names_cannot_change_the_direction_of_other_text() {
    let (proxy, _stub) = TestProxy::with_stub(WITH_NAMES).await;
    // The second name is Hebrew, and needs no control character to run from right to left.
    let names = [("abc%E2%80%AEfed", "abc%E2%80%AEfed"), ("%D7%90%D7%91", "\u{5d0}\u{5d1}")];
    let _tunnels = [proxy.tunnel(names[0].0).await, proxy.tunnel(names[1].0).await];
    let browser = Browser::open(&proxy.admin_url("/")).await;

    for width in WIDTHS {
        for (search, shown) in names {
            browser.reload_at(width).await;
            browser.type_into("#find", search).await;
            browser.until_text("#rooms-count", "1 room found").await;
            browser.click("#room-rows button:last-child").await;
            browser.until_texts("#explained bdi, #room-rows bdi, #order-title bdi", &[shown; 3]).await;
            browser.assert_no_direction_override().await;
        }
    }
    browser.close().await;
}
