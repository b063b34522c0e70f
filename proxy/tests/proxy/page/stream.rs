//! Shows fixed states on the proxy's page, from a stub of the event stream and the room list.

use axum::{Json, Router, extract::Path, routing::get};
use common::status_page::{PROXY, Page};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::browser::{Browser, WIDTHS};

/// Returns a shard's row as an older process sends it, without `check`.
fn shard(name: &str, rooms: u32) -> Value {
    json!({
        "name": name, "addresses": [], "state": "ready", "why": "no problem found", "since_ms": 0, "weight": 100,
        "operator_weight": null, "rooms": rooms, "people": 0, "here": 0, "rate": 0, "errors": 0,
    })
}

/// Opens the page of one of two replicas. Its pin table has nine slots and five rooms, one with local participants.
async fn open(shards: &[Value]) -> Browser {
    let member = |id: &str| json!({"id": id, "address": id, "state": "ready", "own": id == "one", "started_ms": 0});
    let events = [(1, 2000, "second"), (2, 3000, "third"), (3, 1000, "first")]
        .map(|(id, at_ms, text)| json!({"id": id, "at_ms": at_ms, "text": text, "weight": "good"}));
    let update = json!({
        "full": true, "at": 1, "every_s": 10, "shards": shards, "trends": {"a": [0, 0, 0]},
        "members": [member("one"), member("two")], "events": events,
        "own": {"started_ms": 0, "rooms": 9, "max_rooms": 100, "expects_shards": true, "missing_replicas": 0},
    });
    let rooms = [("1", 2), ("2", 0), ("3", 0), ("4", 0), ("5", 0)]
        .map(|(key, tunnels)| json!({"key": key, "shard": "b", "tunnels": tunnels}));
    let routes = Router::new()
        .route("/", get(async || Page::html(PROXY.index)))
        .route("/page/{file}", get(async |Path(name): Path<String>| PROXY.file(&name).unwrap()))
        .route("/v1/rooms", get(Json(json!({"rooms": rooms, "total": 5, "next": null}))))
        .route("/v1/stream", get(([("content-type", "text/event-stream")], format!("data: {update}\n\n"))));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());

    let browser = Browser::open(&url).await;
    browser.until_text("#rooms-count", "5 rooms").await;
    browser
}

async fn texts(browser: &Browser, selector: &str) -> Value {
    browser.run(&format!("return [...document.querySelectorAll('{selector}')].map((it) => it.textContent)")).await
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_lists_checks_and_steps_with_failing_shards_first() {
    let checked = |name: &str, login_state: &str| {
        let mut row = shard(name, 0);
        row["check"] = json!({
            "websocket": true, "jicofo": null, "bridges": 2, "login": "<b>jwt</b>", "media": "untried", "module": false,
            "jitsi": "9268", "jitsi_supported": true,
            "joining": [
                {"step": "tls", "state": null, "attempts": 0, "failures": 0},
                {"step": "page", "state": "ok", "attempts": 41, "failures": 1},
                {"step": "websocket", "state": "ok", "attempts": 40, "failures": 0},
                {"step": "login", "state": login_state, "attempts": 40, "failures": 39},
                {"step": "conference", "state": "untried", "attempts": 1, "failures": 1},
                {"step": "media", "state": "untried", "attempts": 0, "failures": 0},
            ],
        });
        row
    };
    let browser = open(&[checked("a", "ok"), checked("b", "failing"), shard("c", 5)]).await;

    assert_eq!(texts(&browser, "#check-rows th").await, json!(["b", "a"]));
    assert_eq!(
        texts(&browser, "#check-rows tr:first-child [data-heading]").await,
        json!(["OK", "not checked", "2", "<b>jwt</b>", "unconfirmed", "not connected", "9268 (supported)"])
    );
    assert_eq!(
        texts(&browser, "#check-rows tr:first-child .out-of-sight").await,
        json!([
            "Page: OK, 1 of 41 attempts failed",
            "WebSocket: OK, 0 of 40 attempts failed",
            "Login: failing, 39 of 40 attempts failed",
            "Conference: unconfirmed, 1 of 1 attempt failed",
            "Media: unconfirmed",
        ])
    );
    browser.close().await;

    let browser = open(&["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| checked(name, "ok"))).await;
    browser.set_viewport(390, 800).await;
    let hidden = "const box = document.querySelector('.checks .scroll'); return box.scrollHeight - box.clientHeight";
    assert_eq!(browser.run(hidden).await, 0, "a phone shows no scroll bar");
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn events_are_listed_by_time_and_not_by_arrival() {
    let browser = open(&[shard("a", 5)]).await;
    assert_eq!(texts(&browser, "#log .what").await, json!(["third", "second", "first"]));
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn room_figures_show_only_what_the_replica_knows() {
    let browser = open(&[shard("a", 0), shard("b", 6)]).await;

    assert_eq!(browser.text("#f-rooms").await, "5", "tombstones and expired pins are not rooms");
    assert_eq!(
        texts(&browser, "#room-rows td:nth-child(3)").await,
        json!(["at least 2", "unknown", "unknown", "unknown", "unknown"])
    );
    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.until_texts("#f-people, #shard-rows .participants", &["unknown"; 3]).await;
    }

    let line = browser.run("return document.querySelector('.trend path:last-child').getAttribute('d')").await;
    assert_eq!(line, "M0.0,20.0 60.0,20.0 120.0,20.0", "a constant 0 is drawn at the bottom");
    browser.close().await;
}
