//! The rules ID changes whenever a record becomes too weak, and reaches only clients that may rejoin with it.

use serde_json::json;

use super::{
    BREAKOUT,
    scripted::{GENERATION, RULES_ID, Shard, password},
    site::{IN_LOBBY, PARTICIPANT},
};

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn change_of_the_rules_or_loss_of_a_right_is_published_at_once() {
    let shard = Shard::start().await;

    for change in ["form", "moderation", "metadata", "plugin", "eviction", "demotion"] {
        let room = shard.moved_room(change, json!({"password": "secret", "started": "1000"})).await;
        let mut host = room.admit("host", "").await;
        let cohost = room.admit("cohost", "").await;
        let mut guest = room.admit("guest", "secret").await;
        assert_eq!(room.until_seats("guest", 1).await["rules"], RULES_ID);

        // A departure delays all routine records.
        guest.leave("").await;
        match change {
            "form" => {
                // A plugin that handles the form need not announce its change.
                host.control("set_password", "new").await;
                host.client.configure("roomsecret", "new").await;
            }
            "moderation" => host.moderate("mediaType='audio' enable='true'").await,
            "metadata" => {
                let value = json!({"key": "startMuted", "data": {"audio": true}});
                let command = format!(
                    "<room_metadata xmlns='http://jitsi.org/jitmeet' room='{}'>{value}</room_metadata>",
                    room.jid
                );
                host.send("message", "to='metadata.meet.test'", &command).await;
            }
            "plugin" => {
                host.control("set_password", "new").await;
                host.control("announce", "").await;
            }
            "eviction" => room.admit("member", "").await.control("set_members_only", "").await,
            _ => assert!(host.affiliate(&cohost, "member").await),
        }

        host.catch_up().await;
        assert_ne!(room.record().await["rules"], RULES_ID, "{change}");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn change_without_an_event_is_found_by_the_periodic_check() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut guest = room.admit("guest", "secret").await;
    room.until_seats("guest", 1).await;

    guest.control("set_password", "new").await;
    guest.control("skip", "46").await;
    room.until_record("the password", |record| record["state"]["rules"]["password"] == "new").await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn unloading_the_module_announces_an_id_that_no_record_has() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut guest = room.admit("guest", "secret").await;
    let record = room.until_seats("guest", 1).await;

    let _paused = shard.replica.lock().await;
    guest.control("unload", "").await;
    let published = record["rules"].as_str();
    guest.until("another ID", |stanza| stanza.child("rules").is_some_and(|it| it.attribute("id") != published)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn id_is_announced_only_to_clients_that_would_return_to_the_same_place() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", json!({"lobby": true})).await;
    let mut guest = room.person("guest").await;
    assert_eq!(guest.enter("").await, IN_LOBBY);
    let mut host = room.admit("host", "").await;

    let mut in_breakout_room = room.admit("member", "").await;
    in_breakout_room.leave("switch_room").await;
    in_breakout_room.join(BREAKOUT, "").await;
    let mut second_tab = room.person("host").await;
    assert_eq!(second_tab.enter("").await, IN_LOBBY);
    let mut without_machine_id = room.person("unknown").await;
    assert_eq!(without_machine_id.join(&room.jid, "").await, IN_LOBBY);

    host.client.configure("roomsecret", "secret").await;
    let record = room.record().await;
    let id = record["rules"].as_str().unwrap();
    assert!(guest.has_received(id).await && guest.has_seen("waiting"));
    for person in [&mut in_breakout_room, &mut second_tab, &mut without_machine_id] {
        assert!(!person.has_received(id).await, "{}", person.nick());
    }

    assert_eq!(guest.enter("secret").await, PARTICIPANT);
    let notice = guest.until("the rules", |stanza| stanza.child("rules").is_some()).await;
    assert_eq!(notice.child("rules").unwrap().attribute("waiting"), None);

    guest.leave("").await;
    host.client.configure("roomsecret", "new").await;
    assert!(!guest.has_received(room.record().await["rules"].as_str().unwrap()).await);

    let open = shard.room("open");
    let mut guest = open.admit("guest", "").await;
    open.until_seats("guest", 1).await;
    assert!(guest.has_received(&open.seat_id("guest")).await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participant_with_a_seat_learns_at_once_from_which_ids_the_rules_have_developed() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", json!({"password": "secret", "moderated": {"audio": true}})).await;
    let mut host = room.admit("host", "").await;
    host.moderate("mediaType='video' enable='true'").await;
    room.until_record("a new ID", |record| record["rules"] != RULES_ID).await;

    let mut guest = room.admit("guest", "secret").await;
    guest.until_announced().await;
    assert!(!guest.has_received("earlier").await, "it has no seat");

    // A departure delays all routine announcements.
    guest.leave("").await;
    let mut speaker = room.admit("speaker", "").await;
    assert!(speaker.has_received(RULES_ID).await);
    let position = |text| speaker.seen.iter().position(|stanza| format!("{stanza:?}").contains(text)).unwrap();
    assert!(position("approved") < position(RULES_ID));

    // Only the latest IDs are kept, and they survive a further move.
    let mut ids = Vec::new();
    for n in 0..17 {
        ids.push(room.record().await["rules"].as_str().unwrap().to_owned());
        host.client.configure("roomsecret", &n.to_string()).await;
    }
    let mut record = room.record().await;
    record["state"] = record["state"].to_string().into();

    let other_shard = Shard::start().await;
    let moved = other_shard.room("board");
    moved.answer(json!({"pinned": true, "record": record})).await;
    let notice = moved.admit("cohost", "").await.until("the rules", |stanza| stanza.child("rules").is_some()).await;
    assert_eq!(notice.child("rules").unwrap().attribute("earlier"), Some(ids[1..].join(" ").as_str()));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn rules_that_have_lost_a_protection_confirm_no_earlier_id() {
    let shard = Shard::with_configuration(|it| it.replace("\"muc_lobby_rooms\", \"persistent_lobby\",", "")).await;
    let room = shard.moved_room("board", json!({"lobby": true})).await;

    let mut member = room.admit("member", "").await;
    member.until_announced().await;
    assert!(!member.has_received(RULES_ID).await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn returning_client_learns_that_the_meeting_has_ended_unless_it_has_continued_elsewhere() {
    let shard = Shard::start().await;

    for (name, has_continued) in [("board", false), ("standup", true)] {
        let room = shard.moved_room(name, password()).await;
        let mut host = room.admit("host", "").await;
        let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
        host.client.session.send_iq("set", &room.jid, destroy).await.unwrap();

        let mut record = room.record_with(&password());
        record["generation"] = json!(GENERATION + 1000);
        room.answer(if has_continued { json!({"pinned": true, "record": record}) } else { json!({"pinned": true}) })
            .await;

        let member = room.admit("member", "").await;
        let ids = member.seen.iter().find_map(|stanza| stanza.child("ended")?.attribute("ids"));
        assert_eq!(ids.is_some_and(|ids| ids.contains(RULES_ID)), !has_continued, "{name}");
    }
}
