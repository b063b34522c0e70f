//! A join is checked against the present state of its room, whatever the client claims and however long it takes.

use serde_json::json;

use super::{
    scripted::{REFUSED, Room, Shard, password},
    site::{IN_LOBBY, NEEDS_HOST, NEEDS_PASSWORD, PARTICIPANT, Person},
};

/// Starts a join that a plugin suspends.
async fn suspended(room: &Room<'_>, name: &str, action: &str) -> Person {
    let mut person = room.person(name).await;
    assert!(person.ask_jicofo().await);
    person.control("on_join", action).await;
    person.send_join(&room.jid, "secret").await;
    person.until("the suspension", |stanza| stanza.child("suspended").is_some()).await;
    person
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn client_with_the_nickname_of_jicofo_is_an_ordinary_participant() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    assert_eq!(room.person("focus").await.join(&room.jid, "").await, REFUSED);

    let mut host = room.admit("host", "").await;
    let mut namesake = room.person("focus").await;
    assert!(namesake.ask_jicofo().await);
    host.announce_failure("stop").await;
    assert_eq!(namesake.join(&room.jid, "secret").await, PARTICIPANT);

    // Its departure is no outage, which would reserve everybody's seat.
    let _guest = room.admit("guest", "secret").await;
    host.client.configure("roomsecret", "new").await;
    room.until_seats("focus", 1).await;
    namesake.leave("").await;
    assert_eq!(room.attempt("guest").await, NEEDS_PASSWORD);

    // A room that it has created gets no record, with which Jicofo would open the room on another shard.
    let other = shard.room("other");
    namesake.join(&other.jid, "").await;
    host.join(&other.jid, "").await;
    assert!(other.record().await.is_null());
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn opening_a_room_for_a_guest_does_not_log_the_guest_in_to_jicofo() {
    let shard = Shard::start().await;
    let room = shard.moved_room("hosted", json!({"lobby": true})).await;
    let mut guest = room.person("guest").await;
    guest.request = "session-id='invalid'";
    assert_eq!(guest.enter("").await, NEEDS_HOST);

    let requests = shard.log_lines("Jicofo has a request from meet.test");
    assert!(matches!(&requests[..], [only] if !only.contains("guest__") && !only.contains("invalid")), "{requests:?}");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn guest_cannot_open_a_room_with_a_lobby_unless_a_seat_is_reserved() {
    let shard = Shard::start().await;
    let room = shard.moved_room("hosted", json!({"lobby": true})).await;
    let mut guest = room.person("guest").await;
    assert_eq!(guest.enter("").await, IN_LOBBY);

    room.answer(json!({"pinned": true})).await;
    guest.control("skip", "121").await;
    room.until_seats("host", 0).await;
    assert_eq!(guest.enter("").await, NEEDS_HOST);

    // Jicofo's departure reserves no seat while the only participant is offline.
    let room = shard.room("board");
    let mut host = room.admit("host", "").await;
    host.until_moderator().await;
    host.client.configure("membersonly", "1").await;
    drop(host);
    room.until_record("the disconnect", |record| record["occupied"] == false).await;

    let mut guest = room.person("guest").await;
    guest.tell_jicofo("stop").await;
    guest.ask_jicofo().await;
    assert_eq!(shard.log_lines("Jicofo has a request from meet.test").len(), 1);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn lobby_requires_a_display_name_again_after_a_return() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", json!({"lobby": true})).await;
    let _host = room.admit("host", "").await;

    let mut guest = room.person("guest").await;
    guest.has_display_name = false;
    assert_eq!(guest.enter("").await, "not-acceptable");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn plugin_can_change_the_password_at_any_join_but_a_return() {
    let shard = Shard::start().await;

    for action in ["lock", "lock_afterwards"] {
        let room = shard.moved_room(action, password()).await;
        let _host = room.admit("host", "").await;
        let mut member = room.person("member").await;
        member.control("on_join", action).await;
        assert_eq!(member.enter("").await, PARTICIPANT);
        member.leave("switch_room").await;
        assert_eq!(member.enter("").await, PARTICIPANT);
        room.admit("first", "secret").await;

        member.leave("").await;
        member.control("on_join", action).await;
        member.enter("secret").await;
        room.admit("second", "plugin").await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn suspended_return_does_not_undo_the_password_that_a_moderator_has_set() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    let mut member = suspended(&room, "member", "suspend").await;

    host.client.configure("roomsecret", "new").await;
    assert_eq!(room.seats(&room.record().await, "member"), 0);
    host.control("resume_join", "").await;
    assert_eq!(member.join_result(&room.jid).await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn suspended_join_takes_no_seat_if_its_room_has_closed() {
    let shard = Shard::start().await;

    for (name, action) in [("guest", "suspend_early"), ("member", "suspend")] {
        let room = shard.moved_room(action, password()).await;
        let mut person = suspended(&room, name, action).await;

        let mut bystander = room.person("bystander").await;
        bystander.tell_jicofo("stop").await;
        bystander.control("resume_join", "").await;

        assert_eq!(person.has_received(REFUSED).await, action == "suspend_early");
        assert_eq!(shard.log_lines(" granted: "), [""; 0]);
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn held_join_is_not_repeated_for_a_client_that_has_left() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let held = async |name| {
        let mut person = room.person(name).await;
        assert!(person.ask_jicofo().await);
        person.control("on_join", "refuse").await;
        person.send_join(&room.jid, "").await;
        assert!(!person.has_received(REFUSED).await);
        person
    };

    let mut left = held("member").await;
    left.send("presence", &format!("to='{}' type='unavailable'", left.nick()), "").await;
    left.catch_up().await;
    held("two-tabs").await.close().await;
    let mut waiting = held("speaker").await;

    let mut host = room.admit("host", "").await;
    assert_eq!(waiting.join_result(&room.jid).await, PARTICIPANT);
    host.catch_up().await;
    assert_eq!(shard.log_lines(" granted: ").len(), 2);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn session_that_closes_during_the_lookup_does_not_enter() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    let mut guest = room.person("guest").await;

    let replica = shard.replica.lock().await;
    guest.send_join(&room.jid, "secret").await;
    replica.until_lookup(&room).await;
    host.control("close", &guest.client.jid).await;
    drop(replica);

    let _next = room.admit("next", "secret").await;
    assert!(!host.has_received(&guest.nick()).await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn rules_are_read_from_the_room_only_while_somebody_is_in_the_meeting() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut member = room.person("member").await;
    assert!(member.ask_jicofo().await);
    member.control("set_password", "").await;
    assert_eq!(member.enter("").await, PARTICIPANT);
    assert_eq!(room.attempt("stranger").await, NEEDS_PASSWORD);

    // A later return does not undo a change that the module has yet to notice.
    let mut host = room.person("host").await;
    host.control("set_password", "unnoticed").await;
    host.enter("").await;
    host.leave("").await;
    room.admit("guest", "unnoticed").await.leave("").await;

    // Jicofo stays in a room whose participants are all in breakout rooms.
    member.tell_jicofo("stay").await;
    member.leave("switch_room").await;
    member.control("set_password", "new").await;
    member.control("announce", "").await;
    assert_eq!(room.record().await["state"]["rules"]["password"], "new");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn return_keeps_the_lobby_that_a_plugin_would_destroy() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", json!({"lobby": true})).await;
    let mut member = room.person("member").await;
    member.control("on_join", "destroy_lobby").await;

    assert_eq!(member.enter("").await, PARTICIPANT);
    assert_eq!(shard.log_lines("Destroying the lobby"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn visitor_nodes_get_the_password_of_a_room_that_was_requested_over_http() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut visitor = room.person("visitor").await;
    visitor.control("enable_visitors", "").await;
    visitor.tell_jicofo("open").await;

    room.until_seats("host", 1).await;
    assert_eq!(shard.log_lines("Visitors need the password secret").len(), 1);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn request_while_jicofo_is_offline_does_not_delay_the_next() {
    let shard = Shard::start().await;
    let room = shard.moved_room("hosted", json!({"lobby": true})).await;
    let mut guest = room.person("guest").await;

    guest.tell_jicofo("miss-request").await;
    assert!(!guest.ask_jicofo().await);
    assert!(shard.log_lines("Jicofo has not responded").is_empty());
    assert_eq!(guest.enter("").await, IN_LOBBY);
}
