//! The controller's page for virtual machines shares its verdict's script with the proxy's page.

use axum::{Router, extract::Path, routing::get};
use common::status_page::{CONTROLLER, Page};
use serde_json::json;
use tokio::net::TcpListener;

use super::browser::Browser;

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_for_machines_has_a_verdict() {
    let update = json!({"full": true, "at": 1, "picture": {
        "leads": "", "waits": null, "shards": [], "instances": [],
        "groups": [{"key": "eu", "desired": 2, "count": 2, "ready": 1, "draining": 0}],
        "machines": {"existing": 2, "limit": 9, "conferences": 0, "problems": ["cannot list the machines"]},
    }});
    let routes = Router::new()
        .route("/", get(async || Page::html(CONTROLLER.index)))
        .route("/page/{file}", get(async |Path(name): Path<String>| CONTROLLER.file(&name).unwrap()))
        .route("/v1/stream", get(([("content-type", "text/event-stream")], format!("data: {update}\n\n"))));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());

    let browser = Browser::open(&url).await;
    browser
        .until("the verdict", "return document.title.startsWith('1 problem, 1 group below the desired count')")
        .await;
    browser.close().await;
}
