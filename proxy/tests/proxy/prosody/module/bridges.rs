//! Tests which requests reach a bridge, and when.

use serde_json::json;

use super::{
    scripted::{Room, Shard},
    site::Person,
};
use crate::support::until;

const BREWERY: &str = "jvbbrewery@internal.meet.test";
const MEETING_ID: &str = "board-id";

/// A meeting of three, and a brewery with a bridge. The test plays Jicofo.
struct Call<'a> {
    room: Room<'a>,
    jicofo: Person,
    bridge: Person,
    people: [Person; 3],
}

impl<'a> Call<'a> {
    async fn start(shard: &'a Shard) -> Self {
        let room = shard.room("board");
        let mut people = [room.admit("host", "").await, room.admit("ann", "").await, room.admit("bob", "").await];
        people[0].control("set_meeting_id", MEETING_ID).await;
        room.until_seats("bob", 1).await;

        let mut jicofo = Person::log_in(shard.prosody.base(), "focus", "board").await;
        let mut bridge = Person::log_in(shard.prosody.base(), "bridge", "board").await;
        jicofo.join(BREWERY, "").await;
        bridge.join(BREWERY, "").await;

        Self { room, jicofo, bridge, people }
    }

    /// Closes ann's session, as the proxy does in a move, and has Jicofo expire her endpoint.
    async fn close_session(&mut self, is_pinned_here: bool) {
        self.room.answer(json!({"pinned": is_pinned_here})).await;
        self.people[1].close().await;
        self.expire_endpoint("ann").await;
    }

    async fn expire_endpoint(&mut self, name: &str) {
        self.send("", &format!("<endpoint id='{name}' expire='true' stats-id='expires-{name}'/>")).await;
    }

    async fn send(&mut self, attributes: &str, content: &str) {
        let request = format!(
            "<conference-modify xmlns='jitsi:colibri2' meeting-id='{MEETING_ID}' {attributes}>{content}</conference-modify>"
        );
        self.jicofo.send("iq", &format!("type='set' id='request' to='{BREWERY}/bridge'"), &request).await;
        self.jicofo.catch_up().await;
    }

    async fn until_bridge_gets(&mut self, text: &str) {
        let bridge = tokio::sync::Mutex::new(&mut self.bridge);
        until(text, async || bridge.lock().await.has_received(text).await).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn call_of_a_moved_room_ends_after_ten_seconds() {
    let shard = Shard::with_breweries().await;
    let mut call = Call::start(&shard).await;

    call.close_session(false).await;
    call.send("expire='true' name='whole'", "").await;
    call.room.record().await;
    assert!(!call.bridge.has_received("expires-ann").await && !call.bridge.has_seen("whole"));

    // Jicofo has its own reason to end the call of a participant who is still here.
    call.expire_endpoint("bob").await;
    assert!(call.bridge.has_received("expires-bob").await);

    call.until_bridge_gets("whole").await;
    assert!(call.bridge.has_seen("expires-ann"));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn unknown_child_of_a_request_does_not_change_its_delay() {
    let shard = Shard::with_breweries().await;
    let mut call = Call::start(&shard).await;
    call.close_session(false).await;

    for (marker, content, is_delayed) in [
        ("of-closed", "<endpoint id='ann' expire='true' stats-id='of-closed'/>", true),
        ("of-present", "<endpoint id='bob' expire='true' stats-id='of-present'/>", false),
        ("of-relay", "<relay id='of-relay' expire='true'/>", false),
    ] {
        call.send("", &format!("{content}<traceparent xmlns='unknown'/>")).await;
        assert_eq!(call.bridge.has_received(marker).await, !is_delayed, "{marker}");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn client_that_closes_its_own_session_does_not_go_on_listening() {
    let shard = Shard::with_breweries().await;
    let mut call = Call::start(&shard).await;

    // The lookup cannot complete while the test holds the replica.
    let replica = shard.replica.lock().await;
    call.people[1].close().await;
    call.expire_endpoint("ann").await;
    let lookup = replica.until_lookup(&call.room).await;

    replica.poll(json!({"answers": {lookup: {"pinned": true}}})).await;
    call.jicofo.catch_up().await;
    assert!(call.bridge.has_received("expires-ann").await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn kick_or_new_conference_ends_the_old_call_at_once() {
    for is_kick in [true, false] {
        let shard = Shard::with_breweries().await;
        let mut call = Call::start(&shard).await;
        call.close_session(false).await;

        if is_kick {
            assert!(call.people[0].administer("nick='bob' role='none'").await);
        } else {
            call.send("create='true'", "").await;
        }
        assert!(call.bridge.has_received("expires-ann").await, "kick: {is_kick}");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn jicofo_that_stops_does_not_end_a_call() {
    for has_stopped in [true, false] {
        let shard = Shard::with_breweries().await;
        let mut call = Call::start(&shard).await;

        call.send("expire='true' name='whole'", "").await;
        if !has_stopped {
            call.until_bridge_gets("whole").await;
            continue;
        }

        // The brewery responds with an error once the delay is over.
        call.jicofo.send("presence", &format!("type='unavailable' to='{BREWERY}/focus'"), "").await;
        call.jicofo.until("the refusal", |stanza| stanza.attribute("id") == Some("request")).await;
        assert!(!call.bridge.has_received("whole").await);
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_a_bridge_that_has_had_no_participant_is_warmed_up_and_only_once() {
    for (participants, requests) in [(0, 3), (1, 0)] {
        let shard = Shard::with_breweries().await;
        let mut call = Call::start(&shard).await;

        let stats = format!(
            "<stats xmlns='http://jitsi.org/protocol/colibri'><stat name='total_participants' value='{participants}'/></stats>"
        );
        call.bridge.send("presence", &format!("to='{BREWERY}/bridge'"), &stats).await;

        // This bridge ignores pings, so it counts as lost after three checks.
        shard.until_health("the lost bridge", |health| health["bridges"]["lost"] == 1).await;
        call.bridge.has_received("").await;

        let sent: Vec<_> = call.bridge.seen.iter().filter_map(|stanza| stanza.child("conference-modify")).collect();
        assert_eq!(sent.len(), requests);
        assert!(sent.last().is_none_or(|request| request.attribute("expire") == Some("true")));
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_a_call_from_before_the_start_of_prosody_outlasts_its_room() {
    for is_new in [true, false] {
        let shard = Shard::with_breweries().await;
        let mut call = Call::start(&shard).await;
        call.people[0].control("set_meeting_id", "another").await;

        if is_new {
            call.send("create='true'", "").await;
        }
        call.send("expire='true' name='whole'", "").await;
        assert_eq!(call.bridge.has_received("whole").await, is_new);
    }
}
