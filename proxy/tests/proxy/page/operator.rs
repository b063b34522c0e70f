//! An operator's workflows on the status page.

use fantoccini::{Locator, key::Key};
use serde_json::json;

use super::browser::Browser;
use crate::support::{
    TestProxy, fixed,
    proxy::{FAST_HEALTH_CHECKS, WITH_TOKEN, rooms},
    stub,
};

const TOKEN: &str = "correct-horse-battery";

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn operator_sees_shard_failure_finds_room_and_drains_shard() {
    let (a, b, c) = (stub("a").await, stub("b").await, stub("c").await);
    let mut proxy = TestProxy::launch(&format!("{WITH_TOKEN}{FAST_HEALTH_CHECKS}{}", fixed([&a, &b, &c])));
    std::fs::write(proxy.file("token"), format!("{TOKEN}\n")).unwrap();
    // Restart, because the proxy may have started before the token file was written.
    proxy.restart().await;
    let names = rooms("room", 12);
    let placements = proxy.visit_all(&names).await;
    let mut tunnels = Vec::new();
    for room in names.iter().flat_map(|room| [room; 2]) {
        tunnels.push(proxy.tunnel(room).await);
    }
    let browser = Browser::open(&proxy.admin_url("/")).await;
    browser.until("three shards are shown", "return document.querySelectorAll('#shard-rows tr').length === 3").await;
    browser.until_text("#f-people-note", "24 tunnels").await;
    assert_eq!(browser.text("#f-shards").await, "3 of 3");
    assert_eq!(browser.text("#health").await, "No problem found, but not everything is checked");
    browser.until_text("#shard-rows", &a.addr.to_string()).await;

    // A room can be found by name, although replicas store only a hash of the name.
    browser.type_into("#find", "Room7").await;
    browser.until_text("#rooms-count", "1 room found").await;
    let shard = &placements["room7"];
    browser.until_text("#room-rows", shard).await;
    browser.until_text("#explained", &format!("pinned to {shard}")).await;
    assert!(!browser.text("#room-rows").await.contains("room7"), "room names are shown only when enabled");
    browser.type_into("#find", "nobody-is-here").await;
    browser.until_text("#no-rooms", "No room matches").await;
    browser.run("document.querySelector('#find').value = ''; document.querySelector('#find').dispatchEvent(new Event('input'))").await;

    // A shard fails while the page is open.
    drop(b);
    browser.until_text("#shard-rows tr:first-child", "down").await;
    browser.until_text("#log", "b changed from ready to down").await;
    browser.until_text("#f-shards-note", "1 down").await;
    browser.until_text("#findings", "the shard is down").await;

    // Draining is refused without the correct token.
    let there = proxy.shard("a").await;
    let (there, connected) = (there["rooms"].as_u64().unwrap(), there["tunnels"].as_u64().unwrap());
    assert!(there > 1 && connected > 1, "rooms are spread by hash: {placements:?}");
    browser.click("button[aria-label='Drain a…']").await;
    browser
        .until_text("#order-will", &format!("{there} rooms with {connected} participants stay there until they end"))
        .await;
    browser.click("#order-go").await;
    browser.until_text("#order-refused", "need a token").await;
    assert_eq!(proxy.shard("a").await["state"], "ready");
    browser.type_into("#order-token", "guess").await;
    browser.click("#order-go").await;
    browser.until_text("#order-refused", "Wrong token").await;
    assert_eq!(proxy.shard("a").await["state"], "ready");

    // With the token, shard `a` is drained and its tunnels stay open.
    browser.type_into("#order-token", TOKEN).await;
    browser.click("#order-go").await;
    until_dialog_closes(&browser).await;
    browser.until_text("#shard-rows", "set to draining by an operator").await;
    assert_eq!(proxy.shard("a").await["state"], "draining");
    browser.until_text("#log", "an operator requested drain for a").await;
    assert_eq!(proxy.shard("a").await["tunnels"], json!(connected));
    let kept = browser
        .run("return [sessionStorage.getItem('roompin-token'), JSON.stringify(localStorage), document.cookie]")
        .await;
    assert_eq!(kept[0], json!(TOKEN));
    assert!(!kept[1].as_str().unwrap().contains(TOKEN) && kept[2] == json!(""), "{kept}");

    // The page remembers the token. The next steps use only the keyboard.
    browser.run("document.querySelector(`button[aria-label='Ready a…']`).focus()").await;
    let keys = browser.client.active_element().await.unwrap();
    keys.send_keys(&String::from(char::from(Key::Enter))).await.unwrap();
    browser.until_text("#order-will", "The override for a (draining) is cleared").await;
    let focus = "return document.activeElement.id || document.activeElement.getAttribute('aria-label')";
    assert_eq!(browser.run(focus).await, json!("order-cancel"), "an accidental Enter cancels the dialog");
    let cancel = browser.client.active_element().await.unwrap();
    cancel.send_keys(&String::from(char::from(Key::Escape))).await.unwrap();
    assert_eq!(browser.run(focus).await, json!("Ready a…"), "focus returns to the button");
    let keys = browser.client.active_element().await.unwrap();
    keys.send_keys(&String::from(char::from(Key::Enter))).await.unwrap();
    browser.until_text("#order-will", "The override for a (draining) is cleared").await;
    let cancel = browser.client.active_element().await.unwrap();
    cancel.send_keys(&String::from(char::from(Key::Tab))).await.unwrap();
    assert_eq!(browser.run(focus).await, json!("order-go"));
    let go = browser.client.active_element().await.unwrap();
    go.send_keys(&String::from(char::from(Key::Enter))).await.unwrap();
    until_dialog_closes(&browser).await;
    browser.until_text("#f-shards", "2 of 3").await;
    assert_eq!(proxy.shard("a").await["state"], "ready");

    browser.click("button[aria-label='Weight 100 of c…']").await;
    browser.type_into("#order-weight", "50").await;
    browser.until_text("#order-will", "from 100 to 50").await;
    browser.click("#order-go").await;
    until_dialog_closes(&browser).await;
    browser.until_text("button[aria-label='Weight 50 of c…']", "Weight 50").await;

    move_and_unpin_room(&browser, &proxy).await;
    assert_refused_change_cannot_be_confirmed(&browser).await;
    assert_self_contained(&browser, &proxy).await;
    browser.close().await;
}

/// The dialog blocks the page until its request has a response, which can be after the page shows the result.
async fn until_dialog_closes(browser: &Browser) {
    browser.until("the dialog is closed", "return !document.querySelector('#order').open").await;
}

async fn move_and_unpin_room(browser: &Browser, proxy: &TestProxy) {
    proxy.visit("standup").await;
    let at = proxy.json("/v1/rooms/standup").await["shard"].as_str().unwrap().to_owned();
    let to = if at == "a" { "c" } else { "a" };
    browser.type_into("#find", "standup").await;
    browser.until_text("#rooms-count", "1 room found").await;
    browser.until("one room is listed", "return document.querySelectorAll('#room-rows tr').length === 1").await;
    browser.click("#room-rows tr button:first-child").await;
    browser.until_text("#order-will", &format!("The room moves from {at} to {to}")).await;
    browser.click("#order-go").await;
    until_dialog_closes(browser).await;
    assert_eq!(proxy.json("/v1/rooms/standup").await["shard"], to);
    browser.click("#room-rows tr button:last-child").await;
    browser.until_text("#order-will", "is deleted").await;
    browser.click("#order-go").await;
    browser.until_text("#no-rooms", "No room matches").await;
    assert_eq!(proxy.admin_request("GET", "/v1/rooms/standup").await.status, 404);
}

/// Shard `b` is down, so the rooms of `a` have nowhere to go once `c` drains.
async fn assert_refused_change_cannot_be_confirmed(browser: &Browser) {
    until_dialog_closes(browser).await;
    for shard in ["a", "c"] {
        browser.click(&format!("button[aria-label='Drain {shard}…']")).await;
        browser.until_text("#order-will", &format!("{shard} gets no new rooms")).await;
        browser.click("#order-go").await;
        until_dialog_closes(browser).await;
    }

    browser.click("button[aria-label='Evacuate a…']").await;
    browser.until_text("#order-will", "This will be refused").await;
    assert!(!browser.is_enabled("#order-go").await);
    browser.click("#order-cancel").await;
}

/// Asserts that the page loads nothing from other origins and runs no inline scripts. `src/admin/tests/page.rs` tests
/// the page without JavaScript.
async fn assert_self_contained(browser: &Browser, proxy: &TestProxy) {
    let loaded = browser.run("return performance.getEntriesByType('resource').map((entry) => entry.name)").await;
    let (all, own) = (loaded.as_array().unwrap(), proxy.admin_url("/"));
    assert!(all.len() >= 5 && all.iter().all(|url| url.as_str().unwrap().starts_with(&own)), "{loaded}");
    let inline = "const script = document.createElement('script'); script.textContent = 'window.ran = true'; document.body.append(script); return window.ran ?? false";
    assert_eq!(browser.run(inline).await, json!(false), "the content security policy holds");
    let title = browser.client.find(Locator::Css("h1")).await.unwrap().text().await.unwrap();
    assert_eq!(title, "Roompin proxy");
}
