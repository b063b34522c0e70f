//! Tests of operator actions, their previews and events, and placement explanations.

use router_core::{preference::Rules, shard_set::Fitness};
use serde_json::json;

use super::*;

#[tokio::test]
async fn consequences_preview_operator_actions() {
    let admin = start().await;
    let key = admin.pin("", "standup", "a");
    admin.pin("", "retro", "a");
    let open: Vec<_> = (0..3).map(|_| admin.tunnel(key, "a", ("", "standup"))).collect();
    for _ in &open {
        admin.router.tunnel_opened(key, admin.shard("a"), admin.clock.now());
    }
    let preview = async |query: &str| admin.get(&format!("/v1/consequences?{query}")).await;
    let (status, drain) = preview("order=drain&shard=a").await;
    let text = drain["text"].as_str().unwrap();
    assert_eq!((status, &drain["rooms"], &drain["people"]), (200, &json!(2), &json!(3)), "{drain}");
    assert!(text.contains("2 rooms with 3 participants stay there until they end"), "{text}");
    assert!(!text.contains("refused"), "{text}");
    let down = preview("order=down&shard=a").await.1;
    assert!(down["text"].as_str().unwrap().contains("3 participants are disconnected"), "{down}");
    let empty = preview("order=drain&shard=c").await.1;
    assert!(empty["text"].as_str().unwrap().contains("It is empty now"), "{empty}");
    for shard in ["b", "c"] {
        admin.post(&format!("/v1/shards/{shard}/drain")).await;
    }
    let last = preview("order=drain&shard=a").await.1;
    assert!(last["text"].as_str().unwrap().contains("new conferences are refused"), "{last}");
    let ready = preview("order=ready&shard=b").await.1;
    assert!(ready["text"].as_str().unwrap().contains("The override for b (draining) is cleared"), "{ready}");
    let refused = preview("order=move&room=standup&shard=b").await.1;
    assert!(refused["text"].as_str().unwrap().contains("will be refused"), "{refused}");
    admin.post("/v1/shards/b/ready").await;
    let moved = preview("order=move&room=StandUp&shard=b").await.1;
    assert!(
        moved["text"].as_str().unwrap().starts_with("The room moves from a to b. 3 participants are disconnected"),
        "{moved}"
    );
    for preview in [moved, preview("order=evacuate&shard=a").await.1, preview("order=down&shard=a").await.1] {
        assert!(preview["text"].as_str().unwrap().contains("loses its password"), "{preview}");
    }
    let unpin = preview("order=unpin&room=retro").await.1;
    assert!(unpin["text"].as_str().unwrap().contains("no participants"), "{unpin}");

    assert_error(&preview("order=unpin&room=nobody").await, 404, "not pinned");
    assert_error(&preview("order=drain").await, 400, "shard=NAME");
    assert_error(&preview("order=drain&shard=z").await, 404, "known shards: a, b, c");
    assert_error(&preview("order=move&room=standup").await, 400, "shard=NAME");
    assert_error(&preview("order=explode").await, 400, "drain");
    assert_eq!(admin.router.shards().by_name("a").unwrap().state, ShardState::Ready, "a preview changes nothing");
    assert_eq!(admin.router.len(), 2, "a preview pins nothing");
}

#[tokio::test]
async fn previews_and_refusals_tell_slowness_from_overrides() {
    let admin = start().await;
    admin.pin("", "standup", "a");
    admin.post("/v1/shards/c/drain").await;
    admin.router.set_fitness(vec![(name("b"), Fitness::Slow("a timeout".into()))], admin.clock.now());

    let preview = async |query: &str| admin.get(&format!("/v1/consequences?order={query}")).await.1;
    let assert_previews = async |query: &str, expected: &str| {
        let preview = preview(query).await;
        assert!(preview["text"].as_str().unwrap().contains(expected) && preview["refusal"].is_null(), "{preview}");
    };
    let assert_move_needs = async |cure: &str| {
        let response = admin.put("/v1/rooms/x", r#"{"shard": "b"}"#).await;
        assert_error(&response, 409, cure);
        assert_eq!(preview("move&room=x&shard=b").await["refusal"], response.1["error"]);
    };

    assert_move_needs("wait until it is no longer slow").await;
    assert_previews("drain&shard=a", "stays in service is slow").await;
    assert_previews("down&shard=a", "b is slow, so joining it takes longer").await;
    assert_previews("unpin&room=standup", "reconnect to the same shard").await;
    assert_error(&admin.post("/v1/shards/a/evacuate").await, 409, "b is slow, so wait, or run 'ctl drain a' first");

    admin.post("/v1/shards/a/drain").await;
    assert_previews("evacuate&shard=a", "b is slow, so joining it takes longer").await;
    assert_previews("unpin&room=standup", "places it on another shard").await;

    admin.post("/v1/shards/b/drain").await;
    assert_move_needs("'ctl ready b'").await;
    assert_previews("ready&shard=b", "as long as it is slow").await;

    admin.put("/v1/shards/b/weight", r#"{"weight": 0}"#).await;
    assert_previews("ready&shard=b", "its weight is 0").await;
    admin.post("/v1/shards/b/ready").await;
    assert_move_needs("'ctl weight b configured'").await;

    admin.router.set_fitness(
        vec![(name("b"), Fitness::Failing { why: "no Jicofo".into(), ends_calls: false, is_unverified: false })],
        admin.clock.now(),
    );
    assert_move_needs("'ctl status'").await;
}

#[tokio::test]
async fn previews_warn_if_no_shard_is_left() {
    let admin = start().await;
    admin.pin("", "standup", "a");
    for shard in ["a", "b", "c"] {
        admin.post(&format!("/v1/shards/{shard}/drain")).await;
    }

    for (query, expected) in [
        ("unpin&room=standup", "its meeting ends"),
        ("down&shard=a", "Its meetings end"),
        ("weight&shard=a&weight=0", "new conferences are refused"),
    ] {
        let preview = admin.get(&format!("/v1/consequences?order={query}")).await.1;
        assert!(preview["text"].as_str().unwrap().contains(expected), "{preview}");
        assert!(preview["keeps_protection"].is_null(), "no room moves: {preview}");
    }
}

#[tokio::test]
async fn preview_refuses_an_evacuation_to_a_shard_without_meetings() {
    let admin = start().await;
    admin.post("/v1/shards/a/drain").await;
    let unfit = ["b", "c"].map(|shard| {
        (name(shard), Fitness::Failing { why: "no Jicofo".into(), ends_calls: false, is_unverified: false })
    });
    admin.router.set_fitness(unfit.into(), admin.clock.now());

    let preview = admin.get("/v1/consequences?order=evacuate&shard=a").await.1;
    assert_error(&admin.post("/v1/shards/a/evacuate").await, 409, preview["refusal"].as_str().unwrap());
}

#[tokio::test]
async fn weight_override_is_set_and_reset() {
    let admin = start().await;
    let configured = admin.get("/v1/shards").await.1["shards"][0]["weight"].clone();
    let (status, shard) = admin.put("/v1/shards/a/weight", "{\"weight\":7}").await;
    assert_eq!((status, &shard["weight"], &shard["operator_weight"]), (200, &json!(700), &json!(7)), "{shard}");
    admin.post("/v1/shards/a/drain").await;
    let ready = admin.post("/v1/shards/a/ready").await.1;
    assert_eq!(ready["weight"], 700, "a state override keeps the weight: {ready}");
    let preview = async |query: &str| admin.get(&format!("/v1/consequences?order=weight&shard=a{query}")).await.1;
    assert!(preview("&weight=9").await["text"].as_str().unwrap().contains("changes from 7 to 9."));
    assert!(preview("&weight=0").await["text"].as_str().unwrap().contains("no new room"));
    let shard = admin.delete("/v1/shards/a/weight").await.1;
    assert_eq!((&shard["weight"], &shard["operator_weight"]), (&configured, &json!(null)), "{shard}");
    for weight in ["257", "300", "70000", "-1", "1.5", "true"] {
        let message = format!("the weight must be a whole number from 0 to 256, not {weight}");
        assert_error(&admin.put("/v1/shards/a/weight", &format!("{{\"weight\":{weight}}}")).await, 422, &message);
        assert_eq!(preview(&format!("&weight={weight}")).await["refusal"], json!(message));
    }
    assert_error(&admin.put("/v1/shards/z/weight", "{\"weight\":1}").await, 404, "known shards: a, b, c");
}

#[tokio::test]
async fn operator_actions_are_recorded_as_events() {
    let admin = start().await;
    admin.post("/v1/shards/a/drain").await;
    admin.put("/v1/rooms/standup", "{\"shard\":\"b\"}").await;
    admin.put("/v1/rooms/standup", "{\"shard\":\"c\"}").await;
    admin.delete("/v1/rooms/standup").await;
    let (status, list) = admin.get("/v1/events").await;
    // A timer adds the summary of the moves, at any point.
    let is_summary = |event: &&Value| event["text"].as_str().unwrap().starts_with("room ");
    let events: Vec<_> = list["events"].as_array().unwrap().iter().filter(|event| !is_summary(event)).collect();
    let texts: Vec<_> = events.iter().map(|event| event["text"].as_str().unwrap()).collect();
    assert_eq!((status, texts.len()), (200, 4), "{texts:?}");
    assert!(texts[0].contains("draining"), "the state change comes first: {texts:?}");
    assert_eq!(texts[1], "an operator requested drain for a");
    for (text, fragments) in texts[2..].iter().zip([["pinned room", "to b"], ["unpinned room", "from c"]]) {
        assert!(fragments.iter().all(|fragment| text.contains(fragment)), "{text}");
    }
    assert!(!texts.iter().any(|text| text.contains("standup")), "names are not kept: {texts:?}");
    let last = events[3]["id"].as_u64().unwrap();
    assert_eq!(admin.get(&format!("/v1/events?after={}", last - 1)).await.1["events"][0]["id"], last);
}

#[tokio::test]
async fn explain_reports_placement_and_reason() {
    let admin = start().await;
    let explain = async |room: &str| admin.get(&format!("/v1/explain?room={room}")).await;
    let (status, fresh) = explain("Standup").await;
    assert_eq!(
        (status, &fresh["name"], &fresh["pin"], &fresh["owner"]),
        (200, &json!("standup"), &json!(null), &json!(null))
    );
    let best = fresh["candidates"][0]["shard"].as_str().unwrap();
    assert_eq!(fresh["goes_to"], json!(best));
    assert!(fresh["why"].as_str().unwrap().contains("comes first"), "{fresh}");
    assert_eq!(fresh["candidates"].as_array().unwrap().len(), 3);
    assert_eq!(fresh.get("prefers"), None);
    let rules = Rules { shard_suffix: Some("_".into()), ..Rules::default() };
    admin.router.set_rules(Arc::new(rules));
    let named = explain("standup_c").await.1;
    assert_eq!((&named["prefers"]["shard"], &named["goes_to"]), (&json!("c"), &json!("c")));
    assert_eq!(named["candidates"][0]["shard"], json!("c"));
    let key = admin.pin("", "standup", best);
    let address = explain("https%3A%2F%2Fmeet.example%2FStandup%3Fjwt%3Dx").await.1;
    assert_eq!((&address["key"], &address["pin"]["shard"]), (&json!(key.to_string()), &json!(best)));
    assert_eq!(address["why"], json!(format!("pinned to {best}")));
    admin.post(&format!("/v1/shards/{best}/drain")).await;
    assert!(explain("standup").await.1["why"].as_str().unwrap().contains("stays until it ends"));
    admin.post(&format!("/v1/shards/{best}/down")).await;
    let lost = explain("standup").await.1;
    assert!(
        lost["why"].as_str().unwrap().contains("its next request moves it") && lost["goes_to"] != json!(best),
        "{lost}"
    );
    for shard in ["a", "b", "c"] {
        admin.post(&format!("/v1/shards/{shard}/down")).await;
    }
    assert_eq!(explain("other").await.1["why"], json!("not pinned, and no shard accepts new rooms"));
    assert_error(&explain("").await, 400, "tenant/room");
    assert_eq!(admin.router.len(), 1, "explaining pins nothing");
}

#[tokio::test]
async fn ready_stops_an_evacuation_even_if_a_drain_follows_at_once() {
    let admin = start().await;
    admin.pin("", "standup", "a");
    admin.post("/v1/shards/a/evacuate").await;
    assert_eq!(admin.post("/v1/shards/a/evacuate?rate=1").await.1["evacuation_rate"], 20);

    let preview = admin.get("/v1/consequences?order=drain&shard=a").await.1;
    assert!(preview["text"].as_str().unwrap().contains("its rooms keep moving"), "{preview}");

    admin.post("/v1/shards/a/ready").await;
    let shard = admin.post("/v1/shards/a/drain").await.1;
    assert_eq!(shard["evacuation_error"], "the shard was returned to service", "{shard}");
    assert_eq!((&shard["state"], &shard["rooms"]), (&json!("draining"), &json!(1)));
}
