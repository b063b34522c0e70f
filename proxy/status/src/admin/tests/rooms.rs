use serde_json::json;

use super::*;

#[tokio::test]
async fn room_is_found_by_any_spelling() {
    let admin = start().await;
    let key = admin.pin("ten", "caf\u{e9}", "a").to_string();
    for spelling in [
        "ten/caf%C3%A9",
        "Ten/Caf%c3%a9",
        "TEN/CAF%25C3%2589",
        "ten/cafe%CC%81",
        "x/ten/caf%C3%A9",
        &key,
        &key.to_uppercase(),
    ] {
        let (status, room) = admin.get(&format!("/v1/rooms/{spelling}")).await;
        assert_eq!((status, &room["key"], &room["shard"]), (200, &json!(key), &json!("a")), "{spelling}");
    }
    let md5 = "d41d8cd98f00b204e9800998ecf8427e";
    let key = admin.pin("", md5, "b").to_string();
    assert_eq!(admin.get(&format!("/v1/rooms/{md5}")).await.1["key"], json!(key), "a room named like a key");
    for other in ["caf%C3%A9", "ten/x/caf%C3%A9", "ten%2Fcaf%C3%A9", "ten/cafe"] {
        assert_error(&admin.get(&format!("/v1/rooms/{other}")).await, 404, "not pinned");
    }
}

#[tokio::test]
async fn room_reports_age_expiry_and_tunnels() {
    let admin = start().await;
    let key = admin.pin("", "room", "a");
    let (_, room) = admin.get("/v1/rooms/room").await;
    assert_eq!((&room["name"], &room["tunnels"]), (&json!(null), &json!(0)));
    // Allow a tolerance of one minute, in case the test machine is busy.
    let seconds = |field: &str| room[field].as_u64().unwrap();
    assert!(seconds("age_s") < 60 && seconds("idle_s") < 60, "{room}");
    assert!((540..=600).contains(&seconds("expires_in_s")), "{room}");
    admin.router.tunnel_opened(key, admin.shard("a"), admin.clock.now());
    let _open = admin.tunnel(key, "a", ("", "room"));
    let (_, room) = admin.get("/v1/rooms/room").await;
    assert_eq!((&room["name"], &room["tunnels"], &room["expires_in_s"]), (&json!("room"), &json!(1), &json!(null)));
    assert_eq!(admin.router.len(), 1, "a lookup creates no pin");
    assert_error(&admin.get("/v1/rooms/other").await, 404, "not pinned");
    assert_eq!(admin.router.len(), 1, "a lookup creates no pin");
}

#[tokio::test]
async fn pages_cover_every_room_once() {
    let admin = start().await;
    let mut keys: Vec<_> =
        (0..250).map(|n| admin.pin("", &format!("room{n}"), ["a", "b"][n % 2]).to_string()).collect();
    keys.sort();
    let mut seen = Vec::new();
    let mut path = "/v1/rooms?limit=100".to_owned();
    for expected in [100, 100, 50] {
        let (status, page) = admin.get(&path).await;
        assert_eq!(status, 200);
        let rooms: Vec<_> =
            page["rooms"].as_array().unwrap().iter().map(|room| room["key"].as_str().unwrap().to_owned()).collect();
        assert_eq!((rooms.len(), &page["total"]), (expected, &json!(250)));
        path = format!("/v1/rooms?limit=100&after={}", page["next"].as_str().unwrap_or_default());
        assert_eq!(page["next"].is_null(), expected == 50);
        seen.extend(rooms);
    }
    assert_eq!(seen, keys);
    assert_eq!(admin.get(&format!("/v1/rooms?shard=b&after={}", keys[99])).await.1["total"], 125);
    let (_, page) = admin.get("/v1/rooms?shard=b&limit=1000").await;
    assert_eq!(page["rooms"].as_array().unwrap().len(), 125);
    assert!(page["rooms"].as_array().unwrap().iter().all(|room| room["shard"] == "b"));
    assert_eq!(admin.get("/v1/rooms?limit=250").await.1["next"], json!(null));
    assert_eq!(admin.get("/v1/rooms").await.1["rooms"].as_array().unwrap().len(), 100);
}

#[tokio::test]
async fn invalid_query_gets_descriptive_error() {
    let admin = start().await;
    for limit in ["0", "1001"] {
        assert_error(&admin.get(&format!("/v1/rooms?limit={limit}")).await, 400, "1 to 1000");
    }
    assert_error(&admin.get("/v1/rooms?limit=many").await, 400, "limit");
    assert_error(&admin.get("/v1/rooms?after=7").await, 400, "`next` value of the previous page");
    assert_error(&admin.get("/v1/rooms?shard=z").await, 400, "known shards: a, b, c");
    assert_error(&admin.get("/v1/rooms?colour=red").await, 400, "colour");
    assert_error(&admin.get("/v1/rooms/ten/").await, 400, "missing");
    assert_eq!(admin.get(&format!("/v1/rooms/{}", "x".repeat(5_000))).await.0, 414);
}

#[tokio::test]
async fn put_creates_keeps_or_moves_pin() {
    let admin = start().await;
    let (status, made) = admin.put("/v1/rooms/ten/room", "{\"shard\":\"a\"}").await;
    assert_eq!((status, &made["outcome"], &made["room"]["shard"]), (200, &json!("made"), &json!("a")), "{made}");
    let key = KeyHasher::default().key(&RoomName::new("ten", "room"));
    assert_eq!(made["room"]["key"], json!(key.to_string()));
    let epoch = made["room"]["epoch"].as_u64().unwrap();
    let _open = [(); 2].map(|()| admin.tunnel(key, "a", ("ten", "room")));
    let (_, same) = admin.put("/v1/rooms/ten/room", "{\"shard\":\"a\"}").await;
    assert_eq!(
        (&same["outcome"], &same["tunnels_closing"], &same["from"]),
        (&json!("unchanged"), &json!(0), &json!(null))
    );
    assert_eq!(same["room"]["epoch"], json!(epoch));
    let (_, moved) = admin.put(&format!("/v1/rooms/{key}"), "{\"shard\":\"c\"}").await;
    assert_eq!(
        (&moved["outcome"], &moved["from"], &moved["tunnels_closing"]),
        (&json!("moved"), &json!("a"), &json!(2))
    );
    assert_eq!((&moved["room"]["shard"], &moved["room"]["epoch"]), (&json!("c"), &json!(epoch + 1)));
}

#[tokio::test]
async fn key_of_an_ended_room_is_not_taken_for_a_name() {
    let admin = start().await;
    let to_b = "{\"shard\":\"b\"}";
    let quiet = admin.pin("", "quiet", "a");
    let moved = admin.pin("", "moved", "a");
    admin.put("/v1/rooms/moved", to_b).await;
    assert!(admin.router.unpin(quiet, admin.clock.now()) && admin.router.unpin(moved, admin.clock.now()));

    for (key, digits) in [(quiet.to_string(), 32), (moved.to_string(), 32), (moved.to_string(), 8)] {
        let room = &key[..digits];
        let path = format!("/v1/rooms/{room}");
        for response in [admin.put(&path, to_b).await, admin.delete(&path).await, admin.get(&path).await] {
            assert_error(&response, 404, "the room has ended");
        }

        let preview = admin.get(&format!("/v1/consequences?order=move&shard=b&room={room}")).await.1;
        assert!(preview["refusal"].as_str().unwrap().starts_with("the room has ended"), "{preview}");
        assert_eq!(admin.get(&format!("/v1/explain?room={room}")).await.1["key"], json!(key));
    }
    assert_eq!(admin.router.len(), 0);

    let md5 = "d41d8cd98f00b204e9800998ecf8427e";
    for (path, name) in [(format!("/{md5}"), md5), ("12345678".into(), "12345678")] {
        let key = KeyHasher::default().key(&RoomName::new("", name)).to_string();
        assert_eq!(admin.put(&format!("/v1/rooms/{path}"), to_b).await.1["room"]["key"], json!(key), "{path}");
    }
}

#[tokio::test]
async fn put_refuses_shards_that_accept_no_rooms() {
    let admin = start().await;
    assert_error(&admin.put("/v1/rooms/x", "{\"shard\":\"z\"}").await, 422, "known shards: a, b, c");
    admin.pin("", "there", "a");
    for order in ["drain", "down"] {
        admin.post(&format!("/v1/shards/a/{order}")).await;
        assert_error(&admin.put("/v1/rooms/x", "{\"shard\":\"a\"}").await, 409, "accepts no new rooms");
    }
    assert_eq!(admin.router.len(), 1);
    admin.post("/v1/shards/a/drain").await;
    assert_eq!(admin.put("/v1/rooms/there", "{\"shard\":\"a\"}").await.1["outcome"], json!("unchanged"));
}

#[tokio::test]
async fn delete_removes_pin_and_closes_tunnels() {
    let admin = start().await;
    let key = admin.pin("", "room", "a");
    let open = admin.tunnel(key, "a", ("", "room"));
    let (status, gone) = admin.delete("/v1/rooms/room").await;
    assert_eq!((status, &gone["shard"], &gone["tunnels_closing"]), (200, &json!("a"), &json!(1)));
    assert_eq!(open.tunnel().close_cause(), Some(CloseCause::Moved));
    assert_error(&admin.delete("/v1/rooms/room").await, 404, "not pinned");
    assert_error(&admin.get("/v1/rooms/room").await, 404, "not pinned");
}

#[tokio::test]
async fn put_fails_when_table_is_full() {
    let admin = start().await;
    admin.router.set_limits(Duration::from_secs(600), 1);
    assert_eq!(admin.put("/v1/rooms/x", "{\"shard\":\"a\"}").await.0, 200);
    let full = admin.put("/v1/rooms/y", "{\"shard\":\"a\"}").await;
    assert_error(&full, 503, "rooms.max_pins");
}

#[tokio::test]
async fn search_matches_only_names_and_key_prefixes() {
    let admin = start().await;
    let keys: Vec<_> = (0..40).map(|n| admin.pin("", &format!("room{n}"), ["a", "b"][n % 2])).collect();
    let _open = [admin.tunnel(keys[3], "b", ("", "room3")), admin.tunnel(keys[4], "a", ("", "room4"))];
    let find = async |query: &str| {
        let (status, list) = admin.get(&format!("/v1/rooms?limit=1000&{query}")).await;
        assert_eq!(status, 200, "{list}");
        let rooms = list["rooms"].as_array().unwrap().iter();
        let mut found: Vec<_> = rooms.map(|room| room["key"].as_str().unwrap().parse().unwrap()).collect();
        assert_eq!(list["total"], json!(found.len()));
        found.sort();
        found
    };
    let sorted = |mut keys: Vec<RoomKey>| {
        keys.sort();
        keys
    };
    // The full name matches in any encoding, even if this replica does not know the name.
    assert_eq!(find("search=Room%2531%2537").await, [keys[17]]);
    let link = "search=https%3A%2F%2Fmeet.example%2FRoom17%2F%3Fjwt%3D";
    assert_eq!(find(&format!("{link}{}%23config.x%3D1", "t".repeat(5_000))).await, [keys[17]]);
    // A substring matches only rooms that have a tunnel.
    assert_eq!(find("search=ROOM").await, sorted(vec![keys[3], keys[4]]));
    assert_eq!(find("search=ROOM&shard=a").await, [keys[4]]);
    let text = keys[9].to_string();
    assert!(find(&format!("search={}", &text[..4])).await.contains(&keys[9]));
    assert_eq!(find(&format!("search={}", text.to_uppercase())).await, [keys[9]]);
    assert_eq!(find("search=nobody-is-called-so").await, []);
    assert_eq!(find("search=+").await.len(), 40);
    let long = "x".repeat(5_000);
    assert_error(&admin.get(&format!("/v1/rooms?search={long}")).await, 400, "4096");
}

#[tokio::test]
async fn pagination_works_in_every_sort_order() {
    let admin = start().await;
    for n in 0..25 {
        let key = admin.pin("", &format!("room{n}"), "a");
        for _ in 0..n % 7 {
            admin.router.tunnel_opened(key, admin.shard("a"), admin.clock.now());
        }
    }
    for sort in ["key", "newest", "oldest", "recent", "idle", "tunnels"] {
        let (mut seen, mut tunnels, mut after) = (Vec::new(), Vec::new(), String::new());
        loop {
            let (status, page) = admin.get(&format!("/v1/rooms?sort={sort}&limit=10{after}")).await;
            assert_eq!((status, &page["total"]), (200, &json!(25)), "{page}");
            let is_counted = sort != "key" || seen.is_empty();
            assert_eq!(page["offset"], json!(is_counted.then_some(seen.len())), "{sort}");
            for room in page["rooms"].as_array().unwrap() {
                seen.push(room["key"].as_str().unwrap().to_owned());
                tunnels.push(room["tunnels"].as_u64().unwrap());
            }
            match page["next"].as_str() {
                Some(next) => after = format!("&after={next}"),
                None => break,
            }
        }
        assert!(sort != "tunnels" || tunnels.is_sorted_by(|a, b| a >= b), "{tunnels:?}");
        seen.sort();
        seen.dedup();
        assert_eq!(seen.len(), 25, "{sort}");
    }
    assert_error(&admin.get("/v1/rooms?after=7-x").await, 400, "next");
    assert_error(&admin.get("/v1/rooms?sort=colour").await, 400, "newest");
}
