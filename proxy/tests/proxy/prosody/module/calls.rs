//! Jigasi rejoins by itself, and must not take a caller into a room that has lost its rules.

use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use super::{
    Meeting, ROOMS,
    scripted::{REFUSED, RULES_ID, Room, Shard},
    site::{Event, IN_LOBBY, KEY, NO_LOGIN, OTHER_KEY, PARTICIPANT, Person, Site},
};
use crate::{
    prosody::session::{Session, Transport},
    support::until,
};

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn caller_follows_a_moved_room_only_if_it_keeps_its_rules() {
    let run = async |keys: [Option<&str>; 2], in_moved_room: &str, in_new_room: &str| {
        let (mut site, _successor) = Site::for_calls(keys).await;

        let mut meeting = Meeting::start(&site, ROOMS[0]).await;
        assert_eq!(site.call(meeting.room).await, IN_LOBBY);
        if keys == [Some(KEY); 2] {
            site.sync("a").await;
        }

        site.interrupt(Event::Move, &[meeting.room]).await;
        assert_eq!(site.call(meeting.room).await, in_moved_room, "before the host, {keys:?}");
        meeting.host.come_back().await;
        assert_eq!(site.call(meeting.room).await, in_moved_room, "after the host, {keys:?}");

        site.pin("new", "b").await;
        assert_eq!(site.call("new").await, in_new_room, "{keys:?}");
    };

    tokio::join!(
        run([Some(KEY), Some(KEY)], IN_LOBBY, PARTICIPANT),
        run([None, Some(KEY)], REFUSED, PARTICIPANT),
        run([Some(KEY), None], NO_LOGIN, PARTICIPANT),
        run([Some(KEY), Some(OTHER_KEY)], NO_LOGIN, REFUSED),
    );
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn calls_are_refused_after_all_replicas_have_started_without_pins() {
    let site = Site::start().await;

    assert_eq!(site.call("new").await, REFUSED);
    site.cluster.replicas[0].proxy.metric_reaches("roompin_calls_refused_total", 1.0).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn requests_of_a_call_end_before_a_stopping_replica_cuts_them_off() {
    let (site, _successor) = Site::for_calls([Some(KEY); 2]).await;
    let _host = site.host("call").await;
    let mut caller = site.caller("call").await.unwrap();
    assert_eq!(caller.enter("").await, PARTICIPANT);

    // Jigasi does not repeat a request, so each must end within the default `shutdown.drain_delay`.
    let Session::Bosh(bosh) = &mut caller.client.session else { unreachable!("a caller uses BOSH") };
    while timeout(Duration::from_secs(5), bosh.poll()).await.expect("a response").unwrap() > 0 {}
}

/// Logs in as Jigasi does, without a proxy.
async fn caller(room: &Room<'_>) -> Person {
    let mut caller = room.person("caller").await;
    let url = format!("{}/http-bind?roompin=gateway", caller.base);
    caller.client.session = Session::log_in(Transport::Bosh, &url, Some("caller")).await.unwrap();
    caller
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn caller_who_arrives_before_jicofo_is_refused_if_any_replica_knows_of_a_recent_move() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    let mut caller = caller(&room).await;

    let replica = shard.replica.lock().await;
    replica.poll(json!({"follower": "second"})).await;
    caller.send_join(&room.jid, "").await;
    let lookup = replica.until_lookup(&room).await;
    for (follower, moved) in [("first", 300), ("second", 400)] {
        replica.poll(json!({"follower": follower, "answers": {&lookup: {"pinned": true, "moved": moved}}})).await;
    }

    assert_eq!(caller.join_result(&room.jid).await, REFUSED);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn protection_that_the_shard_lacks_outdates_the_record_and_refuses_calls_for_a_while() {
    // The lobby and the moderation serve another component.
    let edit = |it: String| {
        it.replace("= \"conference.meet.test\"", "= 'subtitles.meet.test'").replace(", \"muc_wait_for_host\"", "")
    };
    let shard = Shard::with_configuration(edit).await;

    for (name, rules) in [("lobby", json!({"lobby": true})), ("moderated", json!({"moderated": {"audio": true}}))] {
        let room = shard.moved_room(name, rules).await;
        let mut caller = caller(&room).await;
        assert_eq!(caller.enter("").await, REFUSED);

        let record = room.record().await;
        assert!(record["rules"] != RULES_ID && record["protections"] == json!({}), "{record}");

        let mut host = room.admit("host", "").await;
        host.control("skip", "310").await;
        assert_eq!(caller.enter("").await, PARTICIPANT);
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn caller_who_has_stopped_polling_does_not_keep_a_record_from_being_restored() {
    let shard = Shard::start().await;
    let room = shard.room("board");
    let mut caller = caller(&room).await;
    assert_eq!(caller.enter("").await, PARTICIPANT);

    shard.moved_room("board", json!({"lobby": true})).await;
    until("the lobby is restored", async || {
        let mut guest = room.person("guest").await;
        // The announcement ends the caller's last request.
        guest.control("announce", "").await;
        guest.ask_jicofo().await && room.record().await["protections"]["lobby"] == true
    })
    .await;
}
