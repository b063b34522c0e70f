//! The dialog that previews and confirms an operator's action.

use serde_json::json;
use testkit::stub::StubShard;

use super::browser::{Browser, WIDTHS};
use crate::support::{TestProxy, stub};

/// Starts a proxy with the shards `a` and `b`, and opens its page.
async fn start(more: &str) -> (TestProxy, Browser, [StubShard; 2]) {
    let shards = [stub("a").await, stub("b").await];
    let proxy = TestProxy::for_shards(&[("a", shards[0].addr), ("b", shards[1].addr)], more).await;
    let browser = Browser::open(&proxy.admin_url("/")).await;
    (proxy, browser, shards)
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn dialog_shows_only_current_consequences_of_its_own_action() {
    let (proxy, browser, _shards) = start("").await;

    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.click("button[aria-label='Drain a…']").await;
        browser.until_text("#order-will", "a gets no new rooms").await;
        browser.click("#order-cancel").await;

        proxy.process.signal("STOP");
        browser.click("button[aria-label='Down b…']").await;
        assert!(!browser.text("#order-will").await.contains("a gets no new rooms"));
        browser.until_text("#order-will", "the consequences are unknown").await;
        assert!(!browser.is_enabled("#order-go").await);

        proxy.process.signal("CONT");
        browser.until_text("#order-will", "b serves no more requests. It is empty now").await;
        proxy.put("board", "b").await;
        browser.until_text("#order-will", "1 room moves").await;
        proxy.admin_request("DELETE", "/v1/rooms/board").await;
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn confirmed_action_offers_no_cancellation_and_reports_its_own_result() {
    let (proxy, browser, _shards) = start("").await;
    let hold_changes = "const send = fetch; window.fetch = (url, options) => !options?.method ? send(url, options) : \
         new Promise((resolve, reject) => Object.assign(window, {deliver: () => resolve(send(url, options)), lose: reject}))";

    for width in WIDTHS {
        for (outcome, selector, text) in [
            ("lose()", "#failure", "Drain a: The proxy is not responding. The change may still take effect"),
            ("deliver()", "#shard-rows", "set to draining by an operator"),
        ] {
            browser.reload_at(width).await;
            browser.run(hold_changes).await;
            browser.click("button[aria-label='Drain a…']").await;
            browser.click("#order-go").await;
            browser.until_text("#order-will", "can no longer be cancelled").await;
            assert_eq!(browser.text("#order-cancel").await, "Close");
            browser.click("#order-cancel").await;

            browser.click("button[aria-label='Down b…']").await;
            browser.run(outcome).await;
            browser.until_text(selector, text).await;
            browser.until_text("#order-will", "b serves no more requests").await;
            assert_eq!(browser.text("#order-refused").await, "");
        }

        proxy.admin_request("POST", "/v1/shards/a/ready").await;
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn room_that_has_ended_is_not_moved() {
    let (proxy, browser, _shards) = start("rooms: {ttl: 3s}\n").await;
    // One script, so that the dialog cannot learn of the end before the click.
    let end_and_confirm = "const request = new XMLHttpRequest(); request.open('DELETE', 'v1/rooms/board', false); \
         request.send(); document.querySelector('#order-go').click()";

    for width in WIDTHS {
        for is_confirmed in [false, true] {
            let tunnel = proxy.tunnel("board").await;
            browser.reload_at(width).await;
            browser.click("#room-rows button").await;
            browser.until_text("#order-will", "The room moves").await;

            if is_confirmed {
                browser.run(end_and_confirm).await;
                browser.until_text("#order-refused", "the room has ended").await;
            } else {
                tunnel.leave().await;
            }
            browser.until_text("#order-will", "the room has ended").await;
            assert!(!browser.is_enabled("#order-go").await);
            assert!(proxy.pins().await.is_empty());

            browser.until_text("#no-rooms", "There are no rooms").await;
            browser.click("#order-cancel").await;
            browser.until("the list has the focus", "return !!document.activeElement.closest('.rooms')").await;
        }
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn any_wrong_token_is_reported_as_wrong() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("token");
    std::fs::write(&file, "correct-horse-battery").unwrap();
    let (proxy, browser, _shards) =
        start(&format!("admin: {{address: \"@ADMIN@\", token_file: {}}}\n", file.display())).await;

    for width in WIDTHS {
        for token in ["пароль", "café", "correct\u{2013}horse"] {
            browser.reload_at(width).await;
            browser.click("button[aria-label='Drain a…']").await;
            browser.type_into("#order-token", token).await;
            browser.click("#order-go").await;
            browser.until_text("#order-refused", "Wrong token").await;
        }
    }
    assert_eq!(proxy.shard("a").await["state"], json!("ready"));
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn invalid_weight_is_explained_and_cannot_be_confirmed() {
    let (_proxy, browser, _shards) = start("").await;

    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.click("button[aria-label='Weight 100 of a…']").await;
        for weight in ["-1", "1.5", "300", "1e", "70000"] {
            browser.type_into("#order-weight", weight).await;
            browser.until_text("#order-will", &format!("a whole number from 0 to 256, not {weight}")).await;
            assert!(!browser.is_enabled("#order-go").await, "{weight}");
        }

        browser.type_into("#order-weight", "256").await;
        browser.until_text("#order-will", "from 100 to 256").await;
        assert!(browser.is_enabled("#order-go").await);
    }
    browser.close().await;
}
