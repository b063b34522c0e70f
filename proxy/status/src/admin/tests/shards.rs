use serde_json::json;

use super::*;

#[tokio::test]
async fn shard_list_includes_state_from_every_source() {
    let admin = start().await;
    let key = admin.pin("", "room", "b");
    let _open = admin.tunnel(key, "b", ("", "room"));
    let (status, body) = admin.get("/v1/shards").await;
    assert_eq!(status, 200);
    let names: Vec<_> = body["shards"].as_array().unwrap().iter().map(|shard| &shard["name"]).collect();
    assert_eq!(names, ["a", "b", "c"]);
    let shard = index_by(&body["shards"], "name")["b"];
    let expected = json!({
        "state": "ready", "discovery": "ready", "operator": null, "health": "ready", "agent": null, "weight": 10_000,
        "addresses": ["127.0.0.1:80"], "source": "static", "present": true, "rooms": 1, "tunnels": 1,
    });
    for (field, expected) in expected.as_object().unwrap() {
        assert_eq!(&shard[field], expected, "{field}");
    }
    assert!(shard["why"].is_string());
}

#[tokio::test]
async fn override_applies_until_cleared() {
    let mut admin = start().await;
    for (order, state, operator) in
        [("drain", "draining", json!("draining")), ("down", "down", json!("down")), ("ready", "ready", json!(null))]
    {
        let (status, shard) = admin.post(&format!("/v1/shards/a/{order}")).await;
        assert_eq!((status, &shard["state"], &shard["operator"]), (200, &json!(state), &operator));
        assert_eq!(admin.get("/v1/shards").await.1["shards"][0], shard);
        assert!(admin.published.has_changed().unwrap());
        assert_eq!(admin.published.borrow_and_update().by_name("a").unwrap().state.as_str(), state);
    }
    // Repeating an override publishes no second change.
    admin.post("/v1/shards/a/drain").await;
    admin.published.mark_unchanged();
    assert_eq!(admin.post("/v1/shards/a/drain").await.0, 200);
    assert!(!admin.published.has_changed().unwrap());
}

#[tokio::test]
async fn unknown_shard_or_action_error_lists_valid_values() {
    let admin = start().await;
    let response = admin.post("/v1/shards/d/drain").await;
    assert_error(&response, 404, "known shards: a, b, c");
    assert_error(&admin.post("/v1/shards/a/maint").await, 404, "drain, down, or ready");
    assert!(!admin.published.has_changed().unwrap());
}
