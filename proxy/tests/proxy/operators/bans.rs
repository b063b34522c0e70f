//! `rooms.banned`: banned rooms are refused for every kind of request and every spelling of the name.

use crate::{
    health::run,
    support::{TestProxy, fixed, stub},
};

#[tokio::test]
async fn banned_rooms_are_refused() {
    let a = stub("a").await;
    let rooms = "rooms: {banned: [spam, 'acme/*', '*casino*']}\n";
    let proxy = TestProxy::start(&format!("{}{rooms}", fixed([&a]))).await;
    let mut refused = 0.0;
    for path in [
        "/http-bind?room=spam",
        "/http-bind?room=%2553PAM",
        "/other/http-bind?room=Spam",
        "/spam",
        "/acme/http-bind?room=standup",
        "/acme/standup",
        "/http-bind?room=my-casino-2",
    ] {
        let response = proxy.get(path).await;
        assert_eq!((response.status, response.shard), (403, None), "{path}");
        refused += 1.0;
    }
    for path in ["/http-bind?room=spam2", "/http-bind?room=standup", "/acme2/http-bind?room=standup", "/config.js"] {
        assert_eq!(proxy.get(path).await.status, 200, "{path}");
    }
    assert_eq!(proxy.refused("banned").await, refused);
    assert_eq!(proxy.pins().await.len(), 3, "banned rooms are not pinned");

    // SIGHUP reloads the list. An invalid list is rejected and the previous one stays in effect.
    assert!(proxy.reload(&format!("{}rooms: {{banned: [standup]}}\n", fixed([&a]))).await);
    assert_eq!(proxy.get("/http-bind?room=spam").await.status, 200);
    assert_eq!(proxy.get("/http-bind?room=standup").await.status, 403);
    assert!(!proxy.reload(&format!("{}rooms: {{banned: ['*']}}\n", fixed([&a]))).await);
    assert_eq!(proxy.get("/http-bind?room=standup").await.status, 403);
    proxy.until_logged(&["must contain a name, not only '*'"]).await;
}

#[tokio::test]
async fn explain_reports_a_ban() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "acme/*\n").unwrap();
    let rooms = format!("rooms: {{banned: [spam], banned_file: {}}}\n", file.path().display());
    let (proxy, _shard) = TestProxy::with_stub(&rooms).await;

    for (room, is_banned) in [("Spam", true), ("https://meet.example/acme/standup", true), ("standup", false)] {
        let (_, text) = run(&proxy, &format!("ctl explain {room}")).await;
        assert_eq!(text.contains("shard     -\nreason    banned by rooms.banned"), is_banned, "{text}");
        assert_eq!(proxy.json(&format!("/v1/explain?room={room}")).await["banned"], is_banned);
    }
}
