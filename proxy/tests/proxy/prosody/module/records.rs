//! Which record the module trusts.

use std::time::Duration;

use serde_json::{Value, json};
use testkit::repository::{read, released};
use tokio::time::sleep;

use super::{
    BREAKOUT, ROOMS, SUBJECT,
    scripted::{GENERATION, REFUSED, RULES_ID, Room, Shard, password},
    site::{MODERATOR, NEEDS_PASSWORD, PARTICIPANT},
};
use crate::{prosody::session::Session, support::until};

/// Returns an answer with a record whose password and rules ID are `label`.
fn answer(room: &Room<'_>, label: &str, (generation, revision): (u64, u64)) -> Value {
    let mut record = room.record_with(&json!({"password": label, "started": "1000"}));
    record["rules"] = label.into();
    record["generation"] = (GENERATION + generation).into();
    record["revision"] = revision.into();
    json!({"pinned": true, "record": record})
}

/// The proxies can hold such records during an upgrade.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn records_of_earlier_releases_restore_rules_and_seats() {
    for path in released("module-page.json") {
        let page: Value = serde_json::from_str(&read(path)).unwrap();
        let shard = Shard::start().await;

        for (name, refusal) in ROOMS {
            let room = shard.room(name);
            room.answer(json!({"pinned": true, "record": page["records"][&room.jid]})).await;
            assert_eq!(room.attempt("stranger").await, refusal);
            assert_eq!(room.attempt("kicked").await, refusal);

            let mut member = room.person("member").await;
            assert_eq!(member.enter("").await, PARTICIPANT);
            member.until("the subject", |stanza| stanza.child("subject").is_some_and(|it| it.text == SUBJECT)).await;
            member.until("the approval to speak", |stanza| format!("{stanza:?}").contains("approved")).await;

            assert_eq!(room.attempt("host").await, MODERATOR);
        }
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn best_record_of_all_replicas_is_restored_in_either_order() {
    let shard = Shard::start().await;
    let replica = shard.replica.lock().await;

    // Each record has a generation and a revision, and comes from a process that is active or has handed over.
    for (criterion, better, worse) in [
        ("generation", ((2, 1), false), ((1, 2), true)),
        ("revision", ((1, 2), true), ((1, 1), true)),
        ("active", ((1, 1), true), ((1, 2), false)),
    ] {
        for order in [[("better", better), ("worse", worse)], [("worse", worse), ("better", better)]] {
            let name = format!("{criterion}-{}", order[0].0);
            let room = shard.room(&name);
            let mut guest = room.person("guest").await;
            replica.poll(json!({"follower": "second"})).await;
            guest.send_join(&room.jid, "").await;
            let lookup = replica.until_lookup(&room).await;

            for (follower, (label, (version, is_active))) in ["first", "second"].into_iter().zip(order) {
                let mut answer = answer(&room, label, version);
                answer["pinned"] = (follower == "first").into();
                replica.poll(json!({"follower": follower, "active": is_active, "answers": {&lookup: answer}})).await;
            }

            assert_eq!(guest.join_result(&room.jid).await, REFUSED);
            assert_eq!(replica.poll(json!({})).await["records"][&room.jid]["rules"], "better", "{name}");
        }
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn join_after_a_start_waits_for_the_answer_to_its_own_lookup() {
    let shard = Shard::start().await;
    let replica = shard.replica.lock().await;
    let room = shard.room("board");
    let mut guest = room.person("guest").await;
    guest.send_join(&room.jid, "").await;
    room.person("bystander").await.catch_up().await;

    let lookup = replica.until_lookup(&room).await;
    replica.poll(json!({"answers": {"earlier": answer(&room, "replayed", (2, 1))}})).await;
    replica.poll(json!({"answers": {lookup: answer(&room, "current", (1, 1))}})).await;

    assert_eq!(guest.join_result(&room.jid).await, REFUSED);
    assert_eq!(replica.poll(json!({})).await["records"][&room.jid]["rules"], "current");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn protected_room_of_another_shard_is_neither_restored_nor_entered() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    room.answer(json!({"pinned": false, "record": room.record_with(&password())})).await;

    assert_eq!(room.attempt("host").await, REFUSED);
    assert!(room.record().await.is_null());
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn used_seat_does_not_return_with_a_record_that_was_already_applied() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    room.answer(answer(&room, RULES_ID, (0, 1))).await;
    let _host = room.admit("host", "").await;
    room.admit("member", "").await.leave("").await;
    assert_eq!(room.attempt("member").await, NEEDS_PASSWORD, "in the running meeting");

    room.answer(answer(&room, RULES_ID, (5, 1))).await;
    room.admit("member", "").await.leave("").await;
    assert_eq!(room.attempt("member").await, NEEDS_PASSWORD, "after the meeting has returned");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn record_with_other_rules_replaces_a_meeting_only_if_nobody_is_connected() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut member = room.admit("member", "").await;
    let mut host = room.admit("host", "").await;
    room.answer(answer(&room, "newer", (5, 1))).await;

    host.leave("switch_room").await;
    host.join(BREAKOUT, "").await;
    member.client.session = Session::Closed;
    assert_eq!(room.attempt("host").await, NEEDS_PASSWORD);

    host.close().await;
    let _guest = room.admit("guest", "newer").await;

    // The replaced meeting would publish its departure after two seconds.
    sleep(Duration::from_secs(2)).await;
    assert_eq!(room.record().await["rules"], "newer");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn record_of_a_meeting_that_has_ended_during_the_lookup_is_ignored() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    let mut guest = room.person("guest").await;

    let replica = shard.replica.lock().await;
    guest.send_join(&room.jid, "").await;
    let lookup = replica.until_lookup(&room).await;
    let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
    host.client.session.send_iq("set", &room.jid, destroy).await.unwrap();
    replica.poll(json!({"answers": {lookup: answer(&room, "ended", (0, 1))}})).await;

    guest.join_result(&room.jid).await;
    assert_eq!(shard.log_lines("Restoring the rules").len(), 1);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn record_replaces_all_rules_of_a_room_that_nobody_has_entered() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    let mut guest = room.person("guest").await;
    assert!(guest.ask_jicofo().await && guest.ask_jicofo().await);

    // The record is older than the empty meeting that has just been created.
    let mut record = room.record_with(&json!({"lobby": true}));
    record["generation"] = 1.into();
    room.answer(json!({"pinned": true, "record": record})).await;
    assert!(guest.ask_jicofo().await);
    room.until_seats("host", 1).await;

    room.answer(answer(&room, "newer", (0, 1))).await;
    assert_eq!(guest.enter("").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn running_meeting_gets_a_record_if_its_room_is_pinned_later() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    room.answer(json!({"pinned": false})).await;
    let mut host = room.admit("host", "").await;

    room.answer(json!({"pinned": true})).await;
    host.control("skip", "31").await;
    room.until_seats("host", 1).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn rules_outlast_the_seat_timeout_while_all_replicas_are_away_but_not_for_ever() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut guest = room.person("guest").await;
    assert_eq!(guest.enter("").await, NEEDS_PASSWORD);

    let _paused = shard.replica.lock().await;
    guest.control("run", "20").await;
    guest.control("skip", "101").await;
    guest.control("announce", "").await;
    assert_eq!(guest.enter("").await, NEEDS_PASSWORD);

    guest.control("skip", "300").await;
    guest.control("run", "1").await;
    guest.control("announce", "").await;

    // The announcement only schedules the check of the room.
    until("the seats to expire", async || !shard.log_lines("has not returned in time").is_empty()).await;
    assert_eq!(room.attempt("next").await, PARTICIPANT);
}
