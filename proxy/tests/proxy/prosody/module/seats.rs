//! Who can take a seat, and when a seat is lost.

use serde_json::json;

use super::{
    BREAKOUT,
    scripted::{RULES_ID, Room, Shard, password},
    site::{IN_LOBBY, MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person},
};
use crate::prosody::session::Session;

/// Joins as a client that has asked Jicofo over HTTP, and therefore sends its machine ID with the join.
async fn join_with_machine_id(person: &mut Person, machine_id: &str) -> String {
    let join = format!("<x xmlns='http://jabber.org/protocol/muc'><billingid>{machine_id}</billingid></x>");
    person.send("presence", &format!("to='{}'", person.nick()), &join).await;
    person.join_result(&person.room.clone()).await
}

/// Returns the host and two participants of a locked room.
async fn meet(room: &Room<'_>) -> [Person; 3] {
    let people = [room.admit("host", "").await, room.admit("member", "").await, room.admit("guest", "secret").await];
    room.until_seats("guest", 1).await;
    people
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn decisions_are_logged_without_passwords_or_machine_ids() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let [mut host, mut member, _guest] = meet(&room).await;
    member.leave("").await;
    assert!(host.administer("nick='guest' role='none'").await);
    host.control("skip", "121").await;
    room.until_seats("speaker", 0).await;

    for (name, expected) in [
        ("host", &["reserved", "granted"][..]),
        ("member", &["reserved", "granted", "kept", "released"]),
        ("guest", &["refused", "revoked", "released"]),
        ("speaker", &["reserved", "expired"]),
        ("cohost", &["reserved", "kept", "expired"]),
    ] {
        let prefix = format!("debug\tSeat {} in {} ", room.seat_id(name), room.jid);
        let lines = shard.log_lines(&prefix);
        let decisions: Vec<_> = lines.iter().filter_map(|line| line.split_once(&prefix)?.1.split(':').next()).collect();
        assert_eq!(decisions, expected, "{name}");
    }

    // The tests' machine IDs are padded with underscores.
    let log = shard.log_lines("meet.test:roompin ").join("\n");
    assert!(log.contains("Seat") && !log.contains("secret") && !log.contains("________"), "{log}");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_is_bound_to_the_first_machine_id_of_a_session_and_to_its_token_and_room() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let machine_id = format!("{:_<32}", "host");

    // Naming a second room makes the module compute the seat's ID again.
    let other = shard.moved_room("other", password()).await;
    let mut member = other.admit("member", "").await;
    member.room.clone_from(&room.jid);
    assert!(room.person("opener").await.ask_jicofo().await);
    assert_eq!(join_with_machine_id(&mut member, &machine_id).await, PARTICIPANT);

    let mut host = other.person("host").await;
    assert_eq!(join_with_machine_id(&mut host, &"x".repeat(32)).await, NEEDS_PASSWORD);
    host.room.clone_from(&room.jid);
    assert_eq!(host.enter("").await, NEEDS_PASSWORD);

    let mut host = room.person("host").await;
    assert!(host.ask_jicofo().await);
    host.control("set_token", "other").await;
    assert_eq!(host.enter("").await, NEEDS_PASSWORD);

    assert_eq!(join_with_machine_id(&mut room.person("host").await, &machine_id).await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn short_machine_id_gets_no_seat() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    let _host = room.admit("host", "").await;
    assert_eq!(join_with_machine_id(&mut room.person("short").await, &"x".repeat(15)).await, PARTICIPANT);

    let _member = room.admit("member", "").await;
    let record = room.until_seats("member", 1).await;
    assert_eq!(record["state"]["seats"].as_object().unwrap().len(), 2, "{record}");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn removal_revokes_the_seats_of_all_tabs_and_outdates_the_record_at_once() {
    let shard = Shard::start().await;

    for removal in ["kick", "outcast", "none"] {
        let room = shard.moved_room(removal, json!({"lobby": true, "started": "1000"})).await;
        let mut host = room.admit("host", "").await;
        let tab = room.admit("two-tabs", "").await;

        // A departure delays all routine records.
        room.admit("member", "").await.leave("").await;
        if removal == "kick" {
            assert!(host.administer("nick='two-tabs' role='none'").await);
        } else {
            assert!(host.affiliate(&tab, removal).await);
        }
        assert_ne!(room.record().await["rules"], RULES_ID, "{removal}");
        assert_eq!(room.attempt("two-tabs").await, IN_LOBBY, "{removal}");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn new_lobby_cancels_the_seats_of_all_but_moderators() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    let mut speaker = room.admit("speaker", "").await;
    speaker.leave("").await;
    host.client.configure("membersonly", "1").await;

    assert_eq!(speaker.enter("").await, IN_LOBBY, "a used seat leaves no membership");
    assert_eq!(room.attempt("member").await, IN_LOBBY);
    assert_eq!(room.attempt("cohost").await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn late_moderator_keeps_its_seat_only_until_the_meeting_has_another() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut guest = room.person("guest").await;
    assert!(guest.ask_jicofo().await);
    guest.tell_jicofo("promote-nobody").await;
    assert_eq!(guest.enter("secret").await, PARTICIPANT);

    guest.control("skip", "121").await;
    room.until_seats("member", 0).await;
    let _host = room.admit("host", "").await;
    room.until_seats("cohost", 0).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn password_is_supplied_only_on_the_way_back_from_a_breakout_room_of_the_same_meeting() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let [mut host, mut member, _guest] = meet(&room).await;

    member.leave("switch_room").await;
    assert_eq!(member.enter("").await, PARTICIPANT);
    member.leave("").await;
    assert_eq!(member.enter("").await, NEEDS_PASSWORD);

    let other = shard.moved_room("other", password()).await;
    let _other_host = other.admit("host", "").await;
    member.room.clone_from(&other.jid);
    other.admit("member", "").await.leave("").await;
    assert_eq!(member.enter("secret").await, PARTICIPANT);
    member.leave("switch_room").await;
    assert_eq!(member.enter("").await, NEEDS_PASSWORD);

    let mut speaker = room.admit("speaker", "").await;
    speaker.leave("switch_room").await;
    host.client.configure("roomsecret", "new").await;
    assert_eq!(speaker.enter("").await, NEEDS_PASSWORD);
    assert_eq!(speaker.enter("new").await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participant_who_does_not_arrive_in_a_breakout_room_loses_its_seat() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let [mut host, mut member, mut guest] = meet(&room).await;
    member.leave("switch_room").await;
    guest.leave("switch_room").await;
    guest.join(BREAKOUT, "").await;

    // Each announcement makes the module read the room.
    host.control("announce", "").await;
    assert_eq!(room.seats(&room.record().await, "member"), 1);
    host.control("skip", "11").await;
    host.control("announce", "").await;

    assert_eq!(room.seats(&room.until_seats("member", 0).await, "guest"), 1);

    guest.close().await;
    host.control("announce", "").await;
    room.until_seats("guest", 0).await;
    assert_eq!(shard.log_lines(&format!("released: {}", guest.client.jid)).len(), 1);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn switch_keeps_no_seat_in_a_meeting_without_breakout_rooms() {
    let shard = Shard::with_configuration(|it| it.replace("\"breakout_room\"", "")).await;
    let room = shard.moved_room("board", password()).await;
    let [_host, mut member, _guest] = meet(&room).await;

    member.leave("switch_room").await;
    assert_eq!(member.enter("").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_of_a_closed_session_is_listed_once_until_it_expires_or_the_rules_change() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let [mut host, mut member, mut guest] = meet(&room).await;

    guest.close().await;
    member.leave("").await;
    member.close().await;
    assert_eq!(room.seats(&room.until_seats("member", 0).await, "guest"), 1);

    let mut guest = room.admit("guest", "secret").await;
    let mut member = room.admit("member", "secret").await;
    assert_eq!(room.seats(&room.until_seats("member", 1).await, "guest"), 1);

    guest.close().await;
    host.client.configure("roomsecret", "new").await;
    room.until_seats("guest", 0).await;

    member.close().await;
    host.control("skip", "121").await;
    room.until_seats("member", 0).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn session_that_expires_while_a_replica_polls_keeps_no_seat() {
    let shard = Shard::with_configuration(|it| it.replace("hibernation_time = 60", "hibernation_time = 1")).await;
    let room = shard.moved_room("board", password()).await;
    let _host = room.admit("host", "").await;
    let mut guest = room.admit("guest", "secret").await;
    room.until_seats("guest", 1).await;

    guest.client.session = Session::Closed;
    room.until_seats("guest", 0).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn outage_reserves_no_seat_that_was_lost_after_an_earlier_failed_call() {
    let shard = Shard::start().await;

    for event in ["kick", "return", "time"] {
        let room = shard.moved_room(event, password()).await;
        let [mut host, mut member, mut guest] = meet(&room).await;
        member.leave("unrecoverable_error").await;
        assert_eq!(member.come_back().await, NEEDS_PASSWORD, "one failed call is no outage");

        if event == "kick" {
            assert!(host.administer("nick='guest' role='none'").await);
        } else {
            guest.leave("").await;
        }
        match event {
            "return" => room.admit("speaker", "").await.leave("").await,
            "time" => host.control("skip", "61").await,
            _ => {}
        }

        host.announce_failure("stop").await;
        assert_eq!(guest.come_back().await, NEEDS_PASSWORD, "{event}");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn outage_does_not_double_the_seats_of_those_who_are_still_present() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let [mut host, _member, _guest] = meet(&room).await;
    host.announce_failure("stop").await;

    host.client.configure("roomsecret", "").await;
    assert_eq!(room.seats(&room.record().await, "host"), 1);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_of_a_token_needs_a_token() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut user = room.person("user").await;
    user.control("set_token", "inline").await;
    assert_eq!(user.enter("secret").await, PARTICIPANT);

    user.announce_failure("stop").await;
    user.leave("").await;
    assert_eq!(user.come_back().await, NEEDS_PASSWORD);
    user.control("set_token", "inline").await;
    assert_eq!(user.enter("").await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_does_not_admit_a_banned_account() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", json!({"lobby": true})).await;
    let mut member = room.person("member").await;
    assert!(room.admit("host", "").await.affiliate(&member, "outcast").await);

    assert_eq!(member.enter("").await, IN_LOBBY);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_stays_locked_if_clients_notice_a_lost_bridge_before_jicofo_does() {
    let shard = Shard::with_configuration(|it| it.replace("\"roompin_brewery\"", "")).await;
    let room = shard.room("board");
    let mut host = room.admit("host", "").await;
    room.until_record("a moderator", |record| record["state"].to_string().contains("\"moderator\":true")).await;
    host.client.configure("roomsecret", "secret").await;
    room.until_record("the password", |record| record["state"]["rules"]["password"] == "secret").await;
    host.tell_jicofo("await-bridges").await;

    let replica = shard.replica.lock().await;
    assert_eq!(replica.poll(json!({"health": true})).await["health"]["bridges"], json!({}));
    host.leave("unrecoverable_error").await;
    drop(replica);

    assert_eq!(room.attempt("stranger").await, NEEDS_PASSWORD);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn member_who_returned_first_from_a_move_is_not_promoted_by_a_later_failure() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut member = room.admit("member", "").await;
    member.control("settle", "").await;
    let mut host = room.admit("host", "").await;
    host.control("skip", "50").await;
    host.control("sweep", "").await;

    host.announce_failure("lose-bridges").await;
    host.leave("unrecoverable_error").await;
    member.control("settle", "").await;
    member.leave("unrecoverable_error").await;

    assert_eq!(member.come_back().await, PARTICIPANT);
}
