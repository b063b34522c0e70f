//! Tests of the status page's files and update stream.

use serde_json::json;

use super::*;

/// A reader of server-sent events.
struct Stream {
    response: reqwest::Response,
    buffer: String,
}

impl Stream {
    async fn open(admin: &Admin) -> Self {
        let response = admin.request(Method::GET, "/v1/stream").send().await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        Self { response, buffer: String::new() }
    }

    async fn next(&mut self) -> Value {
        loop {
            if let Some((event, rest)) = self.buffer.split_once("\n\n") {
                let event = serde_json::from_str(event.strip_prefix("data: ").unwrap()).unwrap();
                self.buffer = rest.to_owned();
                return event;
            }
            let chunk = self.response.chunk().await.unwrap().expect("the stream stays open");
            self.buffer.push_str(std::str::from_utf8(&chunk).unwrap());
        }
    }

    /// Returns the next update that contains `field`.
    async fn next_with(&mut self, field: &str) -> Value {
        loop {
            let update = self.next().await;
            if !update[field].is_null() {
                return update;
            }
        }
    }
}

#[tokio::test]
async fn stream_sends_full_state_then_deltas() {
    let admin = start().await;
    admin.pin("", "standup", "b");
    let mut stream = Stream::open(&admin).await;
    let mut full = stream.next().await;
    if full["shards"].as_array().unwrap().is_empty() {
        // The first update had not been computed yet.
        full = stream.next_with("shards").await;
    }
    let shards = index_by(&full["shards"], "name");
    assert_eq!((shards.len(), &shards["b"]["rooms"]), (3, &json!(1)), "{full}");
    assert_eq!((&shards["a"]["state"], &shards["a"]["why"]), (&json!("ready"), &json!("no problem found")));
    admin.post("/v1/shards/c/drain").await;
    let change = stream.next_with("shards").await;
    let changed = index_by(&change["shards"], "name");
    assert_eq!((changed.len(), &changed["c"]["state"]), (1, &json!("draining")), "{change}");
    let mut event_texts = String::new();
    let mut update = change;
    for expected in ["an operator requested drain for c", "c is drained: it has no rooms and no connections"] {
        loop {
            update["events"]
                .as_array()
                .into_iter()
                .flatten()
                .for_each(|event| event_texts += event["text"].as_str().unwrap());
            if event_texts.contains(expected) {
                break;
            }
            update = stream.next_with("events").await;
        }
    }
    // A viewer that connects later receives the full state.
    let late = Stream::open(&admin).await.next().await;
    assert_eq!(
        (&late["full"], index_by(&late["shards"], "name")["c"]["state"].as_str()),
        (&json!(true), Some("draining"))
    );
    assert!(!late["events"].as_array().unwrap().is_empty());
}

#[tokio::test]
async fn viewer_count_is_limited() {
    let admin = start().await;
    let mut streams = Vec::new();
    for _ in 0..32 {
        streams.push(Stream::open(&admin).await);
    }
    assert_error(&admin.get("/v1/stream").await, 503, "32 pages");
    drop(streams);
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    while admin.request(Method::GET, "/v1/stream").send().await.unwrap().status() != 200 {
        assert!(tokio::time::Instant::now() < deadline, "viewer slots are released");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let text = admin.get("/metrics").await.1;
    assert!(text.as_str().unwrap().contains("roompin_page_viewers_refused_total"), "{text}");
}

#[tokio::test]
async fn page_has_strict_csp_and_refuses_foreign_hosts() {
    let admin = start().await;
    let page = admin.request(Method::GET, "/").send().await.unwrap();
    let policy = page.headers()["content-security-policy"].to_str().unwrap().to_owned();
    assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    let html = page.text().await.unwrap();
    assert!(html.contains("<th scope=\"row\">a<span"), "shards are listed without JavaScript: {html}");
    for part in html.split(['"', '\'']).filter(|part| part.starts_with("page/")) {
        assert_eq!(admin.get(&format!("/{part}")).await.0, 200, "{part}");
    }
    assert!(!html.contains("style=") && !html.contains("onclick") && !html.contains("<script>"), "nothing inline");
    assert_error(&admin.get("/page/..%2Fproxy.html").await, 404, "no file");
    for path in ["/", "/v1/stream", "/v1/events", "/v1/explain?room=x"] {
        let rebound = admin.request(Method::GET, path).header("host", "evil.example");
        assert_error(&send_request(rebound).await, 403, "localhost");
    }
}
