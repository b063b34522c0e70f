//! A crowd joins and leaves at the pace that Prosody can take.
//!
//! Each join and leave in the room `large` takes 0.2 s until the test ends that cost. The tests assert what happens
//! before the crowd is through, instead of times.

use std::time::Duration;

use futures_util::{StreamExt, future::join_all, stream};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{
    locked,
    scripted::Shard,
    site::{CURRENT, Event, MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person, Site},
    with_module,
};
use crate::{
    prosody::{session::Session, xml::Element},
    support::{CONFERENCE, until},
};

/// The size of a crowd, which needs 16 s to join.
const CROWD: usize = 80;
const ROOM: &str = "large@conference.meet.test";

async fn site_with(options: &str) -> Site {
    let edit = |configuration: String| format!("{options}\n{}", with_module(&configuration, "crowd_cost"));
    Site::with_edited_shards(CURRENT, edit).await
}

/// A small meeting, whose participant controls the cost on its shard and watches the large room.
struct Bystander(Person);

impl Bystander {
    async fn on(site: &Site, shard: &str) -> Self {
        let room = format!("small-{shard}");
        site.pin(&room, shard).await;

        let mut person = site.person(0, "bystander", &room).await;
        person.enter("").await;
        Self(person)
    }

    async fn command(&mut self, name: &str) {
        let command = format!("<{name} xmlns='test'/>");
        let response = self.0.client.session.send_iq("set", CONFERENCE, &command).await.unwrap();
        assert_eq!(response.attribute("type"), Some("result"));
    }

    /// Returns the number of occupants of the large room, including Jicofo.
    async fn count(&mut self) -> usize {
        self.0.client.session.occupants("large").await.unwrap()
    }

    async fn until_fewer_than(&mut self, occupants: usize) {
        let poll = async {
            while self.count().await >= occupants {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(Duration::from_secs(30), poll).await.expect("participants leave");
    }
}

async fn log_in_crowd(site: &Site) -> Vec<Person> {
    let logins = stream::iter(0..CROWD).map(async |n| site.person(n % 2, &format!("p{n}"), "large").await);
    logins.buffered(8).collect().await
}

/// Sends a join, and waits until Prosody has read it. The response shows that a waiting session is served.
async fn line_up(person: &mut Person, password: &str) {
    person.send_join(ROOM, password).await;
    person.send("iq", "type='get' id='ping' to='meet.test'", "<ping xmlns='urn:xmpp:ping'/>").await;
    person.until("the response to a ping", |stanza| stanza.attribute("id") == Some("ping")).await;
}

async fn line_up_all(crowd: &mut [Person], password: &str) {
    join_all(crowd.iter_mut().map(|person| line_up(person, password))).await;
}

async fn assert_all_enter(crowd: &mut [Person]) {
    for result in join_all(crowd.iter_mut().map(|person| person.join_result(ROOM))).await {
        assert_eq!(result, PARTICIPANT);
    }
}

/// Starts a locked meeting on shard `a` with a crowd in it.
async fn crowded_meeting(site: &Site) -> (Person, Vec<Person>) {
    let mut host = site.host("large").await;
    host.client.configure("roomsecret", "secret").await;

    let mut crowd = log_in_crowd(site).await;
    join_all(crowd.iter_mut().map(async |person| assert_eq!(person.enter("secret").await, PARTICIPANT))).await;
    join_all(crowd.iter_mut().map(Person::until_announced)).await;
    site.sync("a").await;
    (host, crowd)
}

async fn ask_again(person: &mut Person) {
    person.reconnect().await;
    assert!(person.ask_jicofo().await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn moderator_recorder_and_small_meeting_do_not_wait_for_a_returning_crowd() {
    let run = async |event| {
        let mut site = site_with("recorder_prefixes = { 'recorder@' }").await;
        let mut bystander = Bystander::on(&site, "b").await;
        let (mut host, mut crowd) = crowded_meeting(&site).await;
        site.interrupt(event, &["large"]).await;
        join_all(crowd.iter_mut().chain([&mut host]).map(ask_again)).await;
        let mut recorder = site.person(0, "recorder", "large").await;
        let mut newcomer = site.person(1, "newcomer", "small-b").await;

        bystander.command("slow").await;
        line_up_all(&mut crowd, "").await;
        assert_eq!(host.join(ROOM, "").await, MODERATOR);
        assert_eq!(recorder.join(ROOM, "secret").await, PARTICIPANT);
        assert_eq!(newcomer.enter("").await, PARTICIPANT);
        assert!(bystander.count().await < CROWD, "{event:?}: the crowd was served first");

        bystander.command("fast").await;
        assert_all_enter(&mut crowd).await;
        assert_eq!(bystander.count().await, CROWD + 3);
    };

    join_all([Event::Move, Event::Kill].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn source_serves_its_other_meetings_while_a_crowd_leaves() {
    let site = site_with("").await;
    let mut bystander = Bystander::on(&site, "a").await;
    let (_host, mut crowd) = crowded_meeting(&site).await;

    bystander.command("slow").await;
    site.pin("large", "b").await;
    join_all(crowd.iter_mut().map(Person::is_asked_to_rejoin)).await;
    drop(crowd);

    bystander.until_fewer_than(CROWD).await;
    assert!(bystander.count().await > CROWD / 4, "the crowd was served first");

    bystander.command("fast").await;
    bystander.until_fewer_than(1).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn waiting_join_meets_the_password_that_was_set_meanwhile() {
    let site = site_with("").await;
    let mut bystander = Bystander::on(&site, "a").await;
    let mut host = site.host("large").await;
    let mut crowd = log_in_crowd(&site).await;
    let mut last = site.person(0, "last", "large").await;

    bystander.command("slow").await;
    line_up_all(&mut crowd, "").await;
    line_up(&mut last, "").await;
    host.client.configure("roomsecret", "secret").await;
    bystander.command("fast").await;

    assert_eq!(last.join_result(ROOM).await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn waiting_client_can_update_its_presence_leave_and_disconnect() {
    let site = site_with("").await;
    let mut bystander = Bystander::on(&site, "a").await;
    let _host = site.host("large").await;
    let mut crowd = log_in_crowd(&site).await;
    let mut people = join_all(["closing", "leaving", "updating"].map(|name| site.person(0, name, "large"))).await;

    bystander.command("slow").await;
    line_up_all(&mut crowd, "").await;
    for person in &mut people {
        line_up(person, "").await;
    }

    let [closing, leaving, updating] = &mut people[..] else { unreachable!() };
    closing.client.session.send("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>").await.unwrap();
    leaving.send("presence", &format!("to='{}' type='unavailable'", leaving.nick()), "").await;
    for n in 1..=9 {
        updating.send("presence", &format!("to='{}'", updating.nick()), &format!("<status>update {n}</status>")).await;
    }
    updating.catch_up().await;
    assert!(bystander.count().await < CROWD);
    bystander.command("fast").await;

    let is_last_update = |stanza: &Element| stanza.child("status").is_some_and(|status| status.text == "update 9");
    updating.until("the last update", is_last_update).await;
    assert!(updating.has_seen("update 1") && !updating.has_seen("update 8"), "the queue keeps only a few presences");

    leaving.until_left(&leaving.nick()).await;
    assert_eq!(bystander.count().await, CROWD + 3, "Jicofo, the host and the client that has stayed");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn waiting_client_keeps_its_seat_whether_it_resumes_or_reloads() {
    let site = site_with("").await;
    let mut bystander = Bystander::on(&site, "b").await;
    let (_host, mut crowd) = crowded_meeting(&site).await;
    site.pin("large", "b").await;
    join_all(crowd.iter_mut().map(ask_again)).await;
    let [others @ .., resuming, reloading] = &mut crowd[..] else { unreachable!() };

    bystander.command("slow").await;
    line_up_all(others, "").await;
    tokio::join!(line_up(resuming, ""), line_up(reloading, ""));
    reloading.client.session = Session::Closed;
    resuming.client.disconnect().await;
    bystander.command("fast").await;
    assert_all_enter(others).await;

    assert_eq!(reloading.come_back().await, PARTICIPANT);
    resuming.client.resume(&resuming.base, 0).await.unwrap();
    assert_eq!(resuming.join_result(ROOM).await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_does_not_expire_while_its_owner_waits() {
    let site = site_with("roompin_seat_timeout = 12").await;
    let mut bystander = Bystander::on(&site, "b").await;
    let [mut host, mut member] = locked(&site, "large").await;
    site.pin("large", "b").await;
    let mut strangers = log_in_crowd(&site).await;
    member.reconnect().await;

    assert_eq!(host.come_back().await, MODERATOR);

    // The seat must last while the crowd lines up, which takes several seconds, but expire before all have joined.
    let expiry = sleep(Duration::from_secs(14));
    assert!(member.ask_jicofo().await);
    bystander.command("slow").await;
    line_up_all(&mut strangers, "secret").await;
    line_up(&mut member, "").await;
    expiry.await;
    bystander.command("fast").await;

    assert_eq!(member.join_result(ROOM).await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn unloading_the_module_admits_those_who_wait() {
    let site = site_with("").await;
    let mut bystander = Bystander::on(&site, "a").await;
    let _host = site.host("large").await;
    let mut crowd = log_in_crowd(&site).await;

    bystander.command("slow").await;
    line_up_all(&mut crowd, "").await;
    assert!(bystander.count().await < CROWD);
    bystander.command("unload").await;

    assert_all_enter(&mut crowd).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn strangers_who_wait_do_not_keep_seats_from_expiring() {
    let shard = Shard::with_configuration(|it| with_module(&it, "crowd_cost")).await;
    let room = shard.moved_room("large", json!({})).await;
    let mut host = Bystander(room.admit("host", "").await);
    let mut crowd = join_all((0..20).map(async |n| room.person(&format!("p{n}")).await)).await;

    host.command("slow").await;
    line_up_all(&mut crowd, "").await;
    host.0.control("skip", "121").await;
    host.0.control("announce", "").await;

    until("the seats expire", async || !shard.log_lines(" expired: ").is_empty()).await;
    assert!(host.count().await < crowd.len());
}
