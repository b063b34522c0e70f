//! The page's figures and events are true, and it says when they are out of date.

use serde_json::json;

use super::{
    accessibility::write_expiring_certificate,
    browser::{Browser, WIDTHS},
};
use crate::support::{Port, TestProxy, cluster::TestCluster, proxy::rooms, relay::Relay, shards::named};

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_counts_the_participants_of_each_shard_on_all_replicas() {
    let cluster = TestCluster::of(2, 2).await;
    let mut tunnels = Vec::new();
    for (room, shard, replicas) in [("board", "s0", &[0, 1, 1][..]), ("sales", "s1", &[1, 1])] {
        assert_eq!(cluster.proxy(1).put(room, shard).await.status, 200);
        for &replica in replicas {
            tunnels.push(cluster.proxy(replica).tunnel(room).await);
        }
    }

    let browser = Browser::open(&cluster.proxy(0).admin_url("/")).await;
    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.until_texts("#f-people, #shard-rows .participants", &["5", "3", "2"]).await;

        browser.click("button[aria-label='Down s0…']").await;
        browser.until_text("#order-will", "3 participants").await;
        assert!(!browser.text("#order-will").await.contains("No participant"));
    }

    browser.disable_scripts().await;
    browser.until_text("noscript", "Participants: 5.").await;
    assert!(!browser.text("header").await.contains("connecting"), "nothing connects without scripts");
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_is_marked_as_out_of_date_wherever_it_is_scrolled_to() {
    let (mut proxy, _stub) = TestProxy::with_stub("").await;
    let browser = Browser::open("about:blank").await;
    let opacity = "let product = 1; \
         for (let it = document.querySelector('#room-rows'); it; it = it.parentElement) \
           if (getComputedStyle(it).display !== 'contents') product *= getComputedStyle(it).opacity; \
         return product";

    for width in WIDTHS {
        proxy.visit_all(&rooms("room", 12)).await;
        browser.client.goto(&proxy.admin_url("/")).await.unwrap();
        browser.reload_at(width).await;
        browser.until_text("#range", "1 to 10 of 12").await;
        browser.run("document.querySelector('#range').scrollIntoView()").await;

        proxy.process.kill();
        browser.until_text("#lost", "out of date").await;
        assert!(browser.is_in_view("#lost").await, "at {width} px");
        assert!(browser.run(opacity).await.as_f64().unwrap() < 0.6, "at {width} px");
        assert!(browser.client.title().await.unwrap().starts_with("Disconnected"));
        browser.until_text("#rooms-error", "The proxy is not responding").await;
        browser.screenshot(&format!("proxy-lost-{width}")).await;

        proxy.restart().await;
        browser.until_text("#no-rooms", "There are no rooms").await;
        browser
            .until("nothing is marked", &format!("{opacity} === 1 && !document.title.includes('Disconnected')"))
            .await;
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn return_of_a_shard_that_fails_its_checks_is_not_shown_as_good_news() {
    let mut cluster = TestCluster::new(2).await;
    let relay = Relay::start(cluster.shards[0].addr).await;
    let shards = named(&[("s0", relay.address), ("s1", cluster.shards[1].addr)]);
    cluster
        .start_replicas(2, |replica, config| {
            if replica == 0 {
                config.shards.clone_from(&shards);
            }
        })
        .await;

    let proxy = cluster.proxy(0);
    drop(relay);
    proxy.until_shard("s0", "is outvoted", |shard| shard["why"].to_string().contains("outvoted")).await;
    for order in ["drain", "ready"] {
        assert_eq!(proxy.admin_request("POST", &format!("/v1/shards/s0/{order}")).await.status, 200);
    }

    let browser = Browser::open(&proxy.admin_url("/")).await;
    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.until_text("#log", "s0 changed from draining to ready: outvoted").await;
        let mark = "return [...document.querySelectorAll('#log li')] \
             .find((it) => it.textContent.includes('from draining to ready')).querySelector('.state').className";
        assert_eq!(browser.run(mark).await, json!("state warn"));
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn events_have_utc_like_the_findings() {
    let (proxy, _stub) = TestProxy::with_stub("").await;
    proxy.admin_request("POST", "/v1/shards/s1/drain").await;
    let browser = Browser::open(&proxy.admin_url("/")).await;
    browser.set_time_zone("Asia/Kolkata").await;

    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.until_text("#log", "drain").await;
        let time =
            browser.run("const it = document.querySelector('#log time'); return [it.dateTime, it.innerText]").await;
        let utc: jiff::Timestamp = time[0].as_str().unwrap().parse().unwrap();
        assert!(time[1].as_str().unwrap().ends_with(&utc.strftime("%T").to_string()), "{time}");
        browser.until_text(".events header", "UTC").await;
    }
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn foreign_text_is_isolated_with_and_without_scripts() {
    let (directory, port) = (tempfile::tempdir().unwrap(), Port::reserve());
    write_expiring_certificate(&directory.path().join("abc\u{202e}fed.pem"));
    let (secure, certificates) = (port.address(), directory.path().display());
    let (proxy, _stub) = TestProxy::with_stub(&format!(
        "listen: [\"@LISTEN@\", \"{secure}\"]\ntls: {{listen: \"{secure}\", certificates: [{{directory: {certificates}}}]}}\n"
    ))
    .await;

    let browser = Browser::open(&proxy.admin_url("/")).await;
    for selector in ["#certificate-rows", "noscript"] {
        for width in WIDTHS {
            browser.reload_at(width).await;
            browser.until_text(selector, "abc%E2%80%AEfed.pem").await;
            browser.assert_no_direction_override().await;
            browser.assert_nothing_overflows().await;
        }
        browser.disable_scripts().await;
    }
    browser.close().await;
}
