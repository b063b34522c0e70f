//! The page that a participant gets while no shard is available.

use super::browser::Browser;
use crate::support::{RawShard, TestProxy};

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_opens_the_meeting_when_a_shard_returns_unless_that_takes_minutes() {
    let page = "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 14\r\n\r\n<h1>Jitsi</h1>";
    let shard = RawShard::responding_with(page).await;
    let proxy = TestProxy::for_shards(&[("a", shard.addr)], "").await;
    let browser = Browser::open("about:blank").await;

    for (minutes, expected) in [(0, "Jitsi"), (3, "Meetings are available again")] {
        proxy.admin_request("POST", "/v1/shards/a/down").await;
        browser.client.goto(&format!("{}/board{minutes}#config.startWithAudioMuted=true", proxy.base())).await.unwrap();
        browser.until_text("#state", "This page tries again every few seconds.").await;
        browser.screenshot("retry").await;

        browser.run(&format!("const later = Date.now() + {minutes} * 60000; Date.now = () => later")).await;
        proxy.admin_request("POST", "/v1/shards/a/ready").await;
        browser.until_text("h1", expected).await;
        assert_eq!(browser.run("return location.hash").await, "#config.startWithAudioMuted=true");
    }
    browser.close().await;
}
