//! Tests that restarts end in a silent rejoin, and that a room without media does not wait for its shard.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{
    locked,
    person::{REQUEST_TIMEOUT, STEP_TIMEOUT},
    scripted::{Shard, password},
    site::{CURRENT, Event, MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person, Site},
};
use crate::{
    prosody::session::Session,
    support::{poll_until, until},
};

impl Person {
    /// Adds the latest rules to the URL with which the client resumes, as the script for `config.js` does.
    async fn declare_rules(&mut self) {
        let (id, room) = (self.announced("id").await, self.announced("room").await);
        self.client.query = format!("&roompin-rules={id}&roompin-room={room}");
    }

    /// Returns the path with which the script reports lost media.
    async fn report(&mut self) -> String {
        let (id, seat) = (self.announced("id").await, self.announced("seat").await);
        format!(
            "/xmpp-websocket?room=board&roompin=media-lost&roompin-rules={id}&roompin-seat={seat}&roompin-silence=1000"
        )
    }

    /// Fails if the client receives a presence before it loses its connection.
    async fn assert_silent_disconnect(&mut self) {
        while let Ok(stanza) = timeout(STEP_TIMEOUT, self.client.session.receive()).await.unwrap() {
            assert_ne!(stanza.name, "presence", "{}: {stanza:?}", self.name);
        }
    }
}

async fn assert_restored(site: &Site, [host, member]: &mut [Person; 2]) {
    assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(member.come_back().await, PARTICIPANT);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn stop_of_prosody_jicofo_or_the_bridges_looks_like_a_lost_connection() {
    let run = async |failure| {
        let mut site = Site::start().await;
        let mut people = locked(&site, "board").await;

        if failure == "prosody" {
            site.interrupt(Event::Restart("TERM"), &[]).await;
        } else {
            site.person(0, "bystander", "board").await.tell_jicofo(failure).await;

            // The bridge would not learn of this kick.
            let kick = "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='member' role='none'/></query>";
            people[0].send("iq", "type='set' id='kick' to='board@conference.meet.test'", kick).await;
        }

        join_all(people.iter_mut().map(Person::assert_silent_disconnect)).await;
        assert_eq!(join_all(people.iter_mut().map(Person::is_asked_to_rejoin)).await, [true; 2], "{failure}");
        assert_restored(&site, &mut people).await;
        assert_eq!(people[0].client.shard(), "a", "{failure}");
    };

    join_all(["prosody", "stop", "lose-bridges"].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn restart_does_not_undo_a_kick_that_the_participant_of_an_open_room_has_missed() {
    let mut site = Site::start().await;
    let mut host = site.host("board").await;
    let mut members = [site.person(0, "stays", "board").await, site.person(0, "kicked", "board").await];
    for member in &mut members {
        assert_eq!(member.enter("").await, PARTICIPANT);

        // The module announces its rules after a short delay. The request would discard that announcement.
        member.until_announced().await;
        let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        member.client.session.send_iq("get", &member.room, query).await.unwrap();
    }

    // The shard cuts the connection, as a restart of nginx does.
    let [stays, kicked] = &mut members;
    host.tell_jicofo("cut-connection nick='kicked'").await;
    kicked.client.wait_for_disconnect().await;
    assert!(host.administer("nick='kicked' role='none'").await);
    site.sync("a").await;
    stays.catch_up().await;

    site.interrupt(Event::Restart("TERM"), &[]).await;
    assert_eq!(join_all(members.iter_mut().map(Person::is_asked_to_rejoin)).await, [true, false]);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participants_wait_for_the_only_shard_beyond_the_grace_period() {
    let mut site = Site::with_edited_shards(CURRENT, |configuration| configuration).await;
    let mut people = locked(&site, "board").await;
    site.cluster.proxy(0).admin_request("POST", "/v1/shards/b/down").await;

    site.shards[0].process.kill();
    let restart = async {
        sleep(Duration::from_secs(12)).await;
        site.shards[0].process.restart();
    };
    let (are_asked, ()) = tokio::join!(join_all(people.iter_mut().map(Person::is_asked_to_rejoin)), restart);

    assert_eq!(are_asked, [true; 2]);
    assert_restored(&site, &mut people).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn page_rejoins_with_its_own_facts_if_the_proxy_has_missed_a_part_of_its_session() {
    let run = async |(gap, is_outdated): (&str, bool)| {
        let mut site = Site::start().await;
        let [mut host, mut member] = locked(&site, "board").await;
        member.declare_rules().await;
        let _old_network: Session;

        if is_outdated {
            host.client.configure("roomsecret", "new").await;
            site.sync("a").await;
        }

        if gap == "network" {
            _old_network = std::mem::replace(&mut member.client.session, Session::Closed);
            member.client.resume(&member.base, 0).await.unwrap();
            site.pin("board", "b").await;
        } else {
            site.cluster.replicas[1].proxy.process.kill();
            site.shards[0].process.kill();
            member.base = site.cluster.proxy(0).base();
        }

        assert_eq!(member.is_asked_to_rejoin().await, !is_outdated, "{gap}");
    };

    join_all([("network", false), ("replica", false), ("replica", true)].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_leaves_a_frozen_shard_at_once_only_if_most_of_its_own_participants_have_lost_their_media() {
    let site = Site::with_edited_shards(CURRENT, |configuration| configuration).await;
    let mut people = locked(&site, "board").await;
    let reports = [people[0].report().await, people[1].report().await];
    let send = async |replica: usize, report: &str| site.cluster.proxy(replica).get(report).await.body == "moved\n";

    assert!(!send(0, &reports[0]).await && !send(1, &reports[1]).await && !send(0, &reports[0]).await);
    sleep(Duration::from_secs(7)).await;

    site.shards[0].process.signal("STOP");
    site.cluster.proxy(0).until_state("a", "draining").await;
    let forged = [reports[1].replace("seat=", "seat=x"), reports[1].replace("rules=", "rules=x")];
    for report in [&reports[0], &forged[0], &forged[1], &reports[0]] {
        assert!(!send(0, report).await, "{report}");
    }

    // Each replica receives the reports of only one participant.
    until("the room moves", async || send(0, &reports[0]).await | send(1, &reports[1]).await).await;
    assert_eq!(join_all(people.iter_mut().map(Person::is_asked_to_rejoin)).await, [true; 2]);
    assert_restored(&site, &mut people).await;
    assert_eq!(people[0].client.shard(), "b");

    // A page learns of the move only if it has had no media since.
    assert!(send(1, &(reports[1].clone() + "00")).await && !send(1, &reports[1].replace("=1000", "=0")).await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_counts_as_failed_without_a_bridge_only_while_its_call_cannot_have_started() {
    let shard = Shard::with_configuration(|it| it.replace("\"roompin_brewery\"", "")).await;
    let (waiting, running, new) = (
        shard.moved_room("waiting", password()).await,
        shard.moved_room("running", password()).await,
        shard.room("new"),
    );

    let mut outsider = waiting.person("outsider").await;
    assert_eq!(outsider.enter("").await, NEEDS_PASSWORD);
    let _people = [running.admit("host", "").await, running.admit("member", "").await, new.admit("host", "").await];
    outsider.tell_jicofo("await-bridges").await;

    let failed_rooms = async || shard.replica.lock().await.poll(json!({"health": true})).await["failed_rooms"].clone();
    let rooms = poll_until("a failed room", failed_rooms, |rooms| *rooms != json!({})).await;
    assert_eq!(rooms, json!({&waiting.jid: true}));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn jicofo_returns_to_its_brewery_whichever_of_its_threads_comes_first() {
    const BREWERY: &str = "jvbbrewery@internal.meet.test";
    let shard = Shard::with_breweries().await;
    let mut bridge = Person::log_in(shard.prosody.base(), "bridge", "board").await;
    let mut jicofo = Person::log_in(shard.prosody.base(), "focus", "board").await;
    bridge.join(BREWERY, "").await;

    let nick = format!("{BREWERY}/focus");
    let leave = async |jicofo: &mut Person| {
        jicofo.seen.clear();
        jicofo.send("presence", &format!("to='{nick}' type='unavailable' id='leave'"), "").await;
    };
    let join = async |jicofo: &mut Person| {
        jicofo.seen.clear();
        jicofo.join(BREWERY, "").await;
    };

    // If Jicofo leaves first, it waits for a response.
    leave(&mut jicofo).await;
    assert_eq!(jicofo.join_result(BREWERY).await, "item-not-found");

    // Otherwise, the departure must not undo the join.
    join(&mut jicofo).await;
    leave(&mut jicofo).await;
    assert!(!jicofo.has_received("unavailable").await);

    // The request for the configuration completes the join.
    let query = "<query xmlns='http://jabber.org/protocol/muc#owner'/>";
    jicofo.client.session.send_iq("get", BREWERY, query).await.unwrap();
    leave(&mut jicofo).await;
    jicofo.until_left(&nick).await;

    join(&mut jicofo).await;
    shard.prosody.process.signal("TERM");
    jicofo.until_left(&nick).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn bridge_that_responds_to_pings_does_not_count_while_jicofo_rejects_it() {
    let with_bridge = |text: String| {
        let text = text.replace("\"focus@focus.meet.test\"", "'focus@focus.meet.test', 'focus@auth.meet.test'");
        text.replace("\"roompin_brewery\"", "") + "\nComponent 'auth.meet.test' 'services'"
    };
    let shard = Shard::with_configuration(with_bridge).await;

    let room = shard.room("board");
    let (_host, mut outsider) = (room.admit("host", "").await, room.person("outsider").await);
    let request = json!({"health": true, "follower": "check", "active": false});
    let until_bridge_is = async |state: &str| {
        let bridges = async || shard.replica.lock().await.poll(request.clone()).await["health"]["bridges"].take();
        poll_until(state, bridges, |bridges| *bridges == json!({state: 1})).await;
    };

    until_bridge_is("working").await;
    outsider.tell_jicofo("lose-bridges").await;
    until_bridge_is("rejected by Jicofo").await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn client_with_a_seat_is_told_to_ask_again_while_jicofo_is_away() {
    let run = async |(fault, is_room_open): (&str, bool)| {
        let shard = Shard::start().await;
        let room = shard.moved_room("board", password()).await;
        let (mut member, mut stranger) = (room.person("member").await, room.person("stranger").await);
        if is_room_open {
            assert!(stranger.ask_jicofo().await);
        }

        stranger.control("set_jicofo", fault).await;
        assert_eq!(timeout(REQUEST_TIMEOUT, member.ask_jicofo_once()).await, Ok(None), "{fault}");
        if fault == "offline" {
            assert_eq!(stranger.ask_jicofo_once().await, Some(false));
        }

        stranger.control("set_jicofo", "").await;
        assert_eq!(member.enter("").await, PARTICIPANT);
    };

    join_all([("offline", false), ("offline", true), ("frozen", true)].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seats_outlast_an_absence_of_jicofo_but_not_for_ever() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut stranger = room.person("stranger").await;
    assert_eq!(stranger.enter("").await, NEEDS_PASSWORD);
    room.answer(json!({"pinned": true})).await;

    // The stand-in for Jicofo responds to no ping.
    shard.until_health("a silent Jicofo", |health| health["jicofo"] == false).await;

    for (seconds, expected) in [("135", NEEDS_PASSWORD), ("300", PARTICIPANT)] {
        stranger.control("skip", seconds).await;
        stranger.control("sweep", "").await;
        assert_eq!(stranger.enter("").await, expected, "after {seconds} s");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participant_who_enters_without_a_bridge_does_not_count_as_back() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    room.until_record("the host", |record| record["occupied"] == true).await;

    host.tell_jicofo("await-bridges").await;
    shard.until_health("no bridge", |health| health["bridges"].is_object()).await;
    let _guest = room.admit("guest", "secret").await;

    let record = room.until_seats("guest", 1).await;
    assert_eq!(record["attendance"]["sessions"].as_str().unwrap().split(' ').count(), 1);
}
