//! Shows fixed states on the controller's page, which shares its scripts with the proxy's page.

use axum::{Router, extract::Path, routing::get};
use common::status_page::{CONTROLLER, Page};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::browser::{Browser, WIDTHS};

async fn open(update: &Value) -> Browser {
    let routes = Router::new()
        .route("/", get(async || Page::html(CONTROLLER.index)))
        .route("/page/{file}", get(async |Path(name): Path<String>| CONTROLLER.file(&name).unwrap()))
        .route("/v1/stream", get(([("content-type", "text/event-stream")], format!("data: {update}\n\n"))));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());

    Browser::open(&url).await
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_for_machines_has_a_verdict() {
    let update = json!({"full": true, "at": 1, "picture": {
        "leads": "", "waits": null, "shards": [], "instances": [],
        "groups": [{"key": "eu", "desired": 2, "count": 2, "ready": 1, "draining": 0}],
        "machines": {"existing": 2, "limit": 9, "conferences": 0, "problems": ["cannot list the machines"]},
    }});

    let browser = open(&update).await;
    browser
        .until("the verdict", "return document.title.startsWith('1 problem, 1 group below the desired count')")
        .await;
    browser.close().await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_isolates_foreign_text_and_shows_no_unknown_count_as_zero() {
    let (foreign, shown) = ("abc\u{202e}fed", "abc%E2%80%AEfed");
    let update = json!({
        "full": true, "at": 1,
        "events": [{"id": 1, "at_ms": 1, "weight": "info", "text": foreign}],
        "picture": {
            "leads": "", "waits": null, "groups": [],
            "shards": [{"key": "a".repeat(140), "phase": "ready", "why": foreign, "people": null, "conferences": null}],
            "instances": [{"key": foreign, "kind": "bridge", "state": "active", "stress": null}],
        },
    });

    let browser = open(&update).await;
    for width in WIDTHS {
        browser.reload_at(width).await;
        browser.until_texts("#f-conferences", &["unknown"]).await;
        browser.until_texts("#shard-rows .why, #bridge-rows th span, #log .what", &[shown; 3]).await;
        browser.assert_no_direction_override().await;
        browser.assert_nothing_overflows().await;
    }
    browser.close().await;
}
