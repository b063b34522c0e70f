//! With the shard module, a meeting keeps its rules and roles. The tests use real Prosody and two replicas.

mod accounts;
mod admission;
mod bridges;
mod calls;
mod content;
mod drain;
mod feed;
mod loader;
mod outages;
mod pace;
mod parity;
mod person;
mod plugins;
mod prediction;
mod recorders;
mod records;
mod recovery;
mod released;
mod restarts;
mod returns;
mod rights;
mod rules_id;
mod scripted;
mod seats;
mod site;
mod stage;
mod wait_for_host;

use std::{fs, time::Duration};

use futures_util::{StreamExt, future::join_all, stream};

use self::site::{Event, IN_LOBBY, KEY, MODERATOR, NEEDS_HOST, NEEDS_PASSWORD, OTHER_KEY, PARTICIPANT, Person, Site};
use crate::{
    prosody::xml::Element,
    support::{raise_file_limit, until},
    upgrade::upgrades::Upgrades,
};

/// Two rooms, and the result for those who may not enter them.
const ROOMS: [(&str, &str); 2] = [("lobby", IN_LOBBY), ("locked", NEEDS_PASSWORD)];
const BREAKOUT: &str = "breakout@breakout.meet.test";
const SUBJECT: &str = "Caffè \"会議\"";

/// A protected meeting on shard `a`.
struct Meeting {
    room: &'static str,
    refusal: &'static str,
    host: Person,
    member: Person,
    guest: Person,
    kicked: Person,
}

impl Meeting {
    async fn start(site: &Site, (room, refusal): (&'static str, &'static str)) -> Self {
        let mut host = site.host(room).await;
        let mut member = site.person(1, "member", room).await;
        let mut kicked = site.person(0, "kicked", room).await;
        for (person, name) in [(&mut member, "member"), (&mut kicked, "kicked")] {
            assert_eq!(person.enter("").await, PARTICIPANT);
            assert!(host.administer(&format!("jid='{name}@meet.test' affiliation='member'")).await);
        }

        host.send("message", &format!("to='{}' type='groupchat'", host.room), &format!("<subject>{SUBJECT}</subject>"))
            .await;
        host.client.configure(if refusal == IN_LOBBY { "membersonly" } else { "roomsecret" }, "1").await;

        let mut guest = site.person(1, "guest", room).await;
        assert_eq!(guest.enter("").await, refusal);
        assert!(host.administer("nick='kicked' role='none'").await);

        Self { room, refusal, host, member, guest, kicked }
    }

    fn people(&mut self) -> [&mut Person; 4] {
        [&mut self.host, &mut self.member, &mut self.guest, &mut self.kicked]
    }

    /// Returns whether the host, the member, the guest and the kicked participant are asked to rejoin.
    async fn rejoin_requests(&mut self) -> Vec<bool> {
        join_all(self.people().map(Person::is_asked_to_rejoin)).await
    }

    /// Those who must stay out come first, and the host comes last.
    async fn assert_restored(&mut self, site: &Site) {
        let mut stranger = site.person(1, "stranger", self.room).await;
        assert_eq!(stranger.join(&self.host.room, "").await, "not-allowed", "only Jicofo creates the room");
        assert_eq!(stranger.enter("").await, self.refusal);
        assert_eq!(self.guest.come_back().await, self.refusal);
        assert_eq!(self.kicked.come_back().await, self.refusal);

        self.member.has_display_name = false;
        assert_eq!(self.member.come_back().await, PARTICIPANT);
        self.member.until("the subject", |stanza| stanza.child("subject").is_some_and(|it| it.text == SUBJECT)).await;
        assert_eq!(self.host.come_back().await, MODERATOR);
        assert!(!self.member.administer("jid='guest@meet.test' affiliation='member'").await);

        let mut copy = site.person(0, "host", self.room).await;
        assert_eq!(copy.enter("").await, self.refusal, "a seat is valid once");
        if self.refusal == NEEDS_PASSWORD {
            assert_eq!(stranger.enter("1").await, PARTICIPANT);
        }
    }
}

/// Starts a meeting in which only the moderator knows the password, and waits for its record.
async fn locked(site: &Site, room: &str) -> [Person; 2] {
    let mut host = site.host(room).await;
    let mut member = site.person(1, "member", room).await;
    assert_eq!(member.enter("").await, PARTICIPANT);

    host.client.configure("roomsecret", "secret").await;
    member.until_announced().await;
    site.sync("a").await;
    for person in [&mut host, &mut member] {
        person.has_received("").await;
    }
    [host, member]
}

/// Seats on shard `b` expire after 10 s.
async fn site_with_short_seat_timeout() -> Site {
    site_with_edited_shard(|configuration| format!("roompin_seat_timeout = 10\n{configuration}")).await
}

/// Enables a module on the main MUC component in Prosody's configuration.
fn with_module(configuration: &str, name: &str) -> String {
    configuration.replace("\"muc_wait_for_host\"", &format!("\"muc_wait_for_host\", \"{name}\""))
}

/// Changes the configuration of Prosody on shard `b`.
async fn site_with_edited_shard(edit: impl FnOnce(String) -> String) -> Site {
    let mut site = Site::start().await;
    let path = site.shards[1].key_file().with_file_name("prosody.cfg.lua");
    fs::write(&path, edit(fs::read_to_string(&path).unwrap())).unwrap();

    site.shards[1].process.kill();
    site.until_module("b", "unreachable").await;
    site.shards[1].process.restart();
    site.until_module("b", "connected").await;
    site.cluster.proxy(0).until_state("b", "ready").await;
    site
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn outsiders_stay_out_and_the_moderator_keeps_the_role() {
    let run = async |event| {
        let mut site = Site::start().await;
        let mut meetings = join_all(ROOMS.map(|room| Meeting::start(&site, room))).await;
        site.sync("a").await;
        join_all(meetings.iter_mut().flat_map(Meeting::people).map(Person::catch_up)).await;
        assert!(site.preview(1, "lobby").await["text"].to_string().contains("The room keeps its lobby"));

        site.interrupt(event, &ROOMS.map(|(room, _)| room)).await;
        let checks = meetings.iter_mut().map(async |meeting| {
            let expected = [true, true, meeting.refusal == IN_LOBBY, false];
            assert_eq!(meeting.rejoin_requests().await, expected, "{event:?}, {}", meeting.room);
            meeting.assert_restored(&site).await;
        });
        join_all(checks).await;
    };

    join_all([Event::Move, Event::Kill, Event::Restart("KILL"), Event::Restart("TERM")].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn nobody_enters_without_a_click_if_a_module_is_missing_or_has_the_wrong_key() {
    let run = async |keys: [Option<&str>; 2], event| {
        let mut site = Site::with_keys(keys).await;
        let mut meeting = Meeting::start(&site, ROOMS[0]).await;

        let preview = site.preview(0, meeting.room).await;
        let reason = if keys.contains(&None) { "is not installed" } else { "has no key in common" };
        assert!(preview["keeps_protection"] == false && preview["text"].to_string().contains(reason), "{preview}");

        site.interrupt(event, &[meeting.room]).await;
        assert_eq!(meeting.rejoin_requests().await, [false; 4], "{keys:?}, {event:?}");

        meeting.host.come_back().await;
        meeting.host.until_moderator().await;
    };

    for broken in [None, Some(OTHER_KEY)] {
        let moves = [Event::Move, Event::Kill];
        let runs = moves.map(|event| [run([broken, Some(KEY)], event), run([Some(KEY), broken], event)]);
        join_all(runs.into_iter().flatten().chain([run([broken, Some(KEY)], Event::Restart("KILL"))])).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn hosted_meeting_keeps_its_moderation_through_an_upgrade_and_repeated_moves() {
    let site = Site::start().await;
    let mut host = site.host("hosted").await;
    let mut speaker = site.person(1, "speaker", "hosted").await;
    let mut listener = site.person(0, "listener", "hosted").await;
    tokio::join!(speaker.enter(""), listener.enter(""));

    host.moderate("mediaType='audio' enable='true'").await;
    for medium in ["audio", "video"] {
        host.moderate(&format!("mediaType='{medium}' jidToWhitelist='{}'", speaker.nick())).await;
    }
    tokio::join!(speaker.until_announced(), listener.until_announced());
    host.request = "session-id='old'";

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(site.cluster.proxy(0)).await;
    site.cluster.wait_for_full_mesh().await;

    for (from, to) in [("a", "b"), ("b", "a"), ("a", "b")] {
        site.sync(from).await;
        tokio::join!(host.catch_up(), speaker.catch_up(), listener.catch_up());
        site.pin("hosted", to).await;
        assert_eq!(site.person(1, "stranger", "hosted").await.enter("").await, NEEDS_HOST);

        for (person, role) in [(&mut listener, PARTICIPANT), (&mut speaker, PARTICIPANT), (&mut host, MODERATOR)] {
            assert!(person.is_asked_to_rejoin().await);
            assert_eq!(person.come_back().await, role);
            person.until_announced().await;
        }
        assert!(speaker.has_seen("approved") && !listener.has_seen("approved") && !speaker.has_seen("video"));
    }

    host.leave("").await;
    listener.until_moderator().await;

    // Jicofo gets the same list, and otherwise keeps the new moderator muted.
    let is_speaker = |json: &Element| json.text.contains("whitelists") && json.text.contains("listener");
    listener.until("the list of speakers", |stanza| stanza.child("json-message").is_some_and(is_speaker)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn ended_meeting_leaves_no_lock() {
    let site = site_with_short_seat_timeout().await;

    let finished = async |room, shard| {
        for mut person in locked(&site, room).await {
            person.leave("").await;
        }
        site.sync("a").await;
        site.pin(room, shard).await;
        assert_eq!(site.person(1, "next", room).await.enter("").await, PARTICIPANT);
    };

    let terminated = async {
        let [mut host, _absent] = locked(&site, "terminated").await;
        site.pin("terminated", "b").await;
        assert_eq!(host.come_back().await, MODERATOR);

        let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
        host.client.session.send_iq("set", &host.room, destroy).await.unwrap();
        assert_eq!(site.person(1, "next", "terminated").await.enter("").await, PARTICIPANT);
    };

    let abandoned = async {
        let _absent = locked(&site, "abandoned").await;
        site.pin("abandoned", "b").await;

        let enter = async || site.person(1, "next", "abandoned").await.enter("").await;
        assert_eq!(enter().await, NEEDS_PASSWORD);
        tokio::time::sleep(Duration::from_secs(10)).await;
        until("the seats expire", async || [PARTICIPANT, MODERATOR].contains(&enter().await.as_str())).await;
    };

    tokio::join!(finished("same", "a"), finished("other", "b"), terminated, abandoned);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn lobby_waits_for_a_host_who_is_late() {
    let site = site_with_short_seat_timeout().await;
    let Meeting { mut host, mut member, mut guest, .. } = Meeting::start(&site, ("hosted", IN_LOBBY)).await;
    site.sync("a").await;
    site.pin("hosted", "b").await;
    assert_eq!(guest.come_back().await, IN_LOBBY);

    guest.tell_jicofo("stop").await;
    let mut second = site.person(0, "second", "hosted").await;
    assert_eq!(second.join(&host.room, "").await, IN_LOBBY, "the room still exists");

    guest.tell_jicofo("promote-nobody").await;
    assert_eq!(member.come_back().await, PARTICIPANT);
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn old_rules_do_not_return_from_a_shard_that_did_not_report_the_new_ones() {
    let run = async |key| {
        let site = Site::with_keys([Some(KEY), key]).await;
        let mut host = site.host("hosted").await;
        let mut member = site.person(1, "member", "hosted").await;
        member.enter("").await;
        host.client.configure("roomsecret", "old").await;
        member.until_announced().await;

        for replica in &site.cluster.replicas {
            replica.proxy.metric_reaches("roompin_module_records", 1.0).await;
        }

        site.pin("hosted", "b").await;
        host.come_back().await;
        for replica in &site.cluster.replicas {
            replica.proxy.until_metrics("the record expires", |it| it.get("roompin_module_records") == Some(0.0)).await;
        }

        site.pin("hosted", "a").await;
        assert_eq!(member.come_back().await, NEEDS_HOST);
    };

    join_all([None, Some(OTHER_KEY)].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn evacuation_moves_a_meeting_with_breakout_rooms_last() {
    let site = Site::start().await;
    let [mut host, mut member] = locked(&site, "board").await;
    member.leave("switch_room").await;
    member.join(BREAKOUT, "").await;

    // A change of the rules is published at once.
    host.client.configure("roomsecret", "new").await;
    site.sync("a").await;
    let others: Vec<_> = (0..20).map(|n| format!("other{n}")).collect();
    for room in &others {
        site.pin(room, "a").await;
    }

    let proxy = site.cluster.proxy(0);
    let has_left =
        async |room: &str| !proxy.admin_request("GET", &format!("/v1/rooms/{room}")).await.body.contains(":\"a\"");
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/evacuate?rate=2").await.status, 200);
    until("the meeting has moved", async || has_left("board").await).await;

    assert!(!join_all(others.iter().map(|room| has_left(room))).await.contains(&false));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_survives_a_breakout_room_and_a_stop_of_jicofo() {
    let site = Site::start().await;
    let [mut host, mut member] = locked(&site, "board").await;
    member.leave("switch_room").await;
    member.join(BREAKOUT, "").await;

    let mut kicked = site.person(0, "kicked", "board").await;
    assert_eq!(kicked.enter("secret").await, PARTICIPANT);
    kicked.leave("switch_room").await;
    kicked.join(BREAKOUT, "").await;
    let kick = "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='kicked' role='none'/></query>";
    member.client.session.send_iq("set", BREAKOUT, kick).await.unwrap();

    host.announce_failure("stop").await;
    host.leave("").await;

    assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(kicked.come_back().await, NEEDS_PASSWORD);
    assert_eq!(member.come_back().await, PARTICIPANT);
    assert_eq!(host.come_back().await, MODERATOR);

    member.leave("switch_room").await;
    assert_eq!(member.enter("").await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn client_that_waits_on_the_other_shard_under_another_room_parameter_is_removed() {
    let site = Site::start().await;
    site.pin("decoy", "b").await;
    let mut squatter = site.person(0, "squatter", "decoy").await;
    squatter.room = squatter.room.replace("decoy", "board");
    squatter.enter("").await;
    squatter.until_moderator().await;

    let [mut host, _member] = locked(&site, "board").await;
    site.pin("board", "b").await;
    assert!(host.is_asked_to_rejoin().await);
    assert_eq!(host.come_back().await, MODERATOR);

    assert_eq!(host.client.occupants().await.unwrap(), 2, "the host and Jicofo");
    assert_eq!(squatter.enter("").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn replica_that_starts_after_the_shard_has_died_restores_the_lock_too() {
    let mut site = Site::start().await;
    let [mut host, _member] = locked(&site, "board").await;
    site.interrupt(Event::Kill, &[]).await;

    site.cluster.replicas[0].proxy.restart().await;
    site.cluster.proxy(0).until_state("a", "down").await;

    assert_eq!(site.person(0, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn lock_survives_an_upgrade_of_all_replicas_after_the_shard_has_died() {
    let mut site = Site::start().await;
    let [mut host, _member] = locked(&site, "board").await;
    site.interrupt(Event::Kill, &[]).await;

    let mut upgrades = Upgrades::default();
    for replica in &mut site.cluster.replicas {
        upgrades.upgrade(&replica.proxy).await;
        // The old process would answer the module's lookups for as long as it runs.
        replica.proxy.process.kill();
    }
    site.cluster.wait_for_full_mesh().await;

    assert_eq!(site.person(0, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn rules_survive_the_loss_of_the_bridges_and_apply_before_anybody_joins() {
    let site = Site::start().await;
    let [mut host, mut member] = locked(&site, "board").await;
    host.announce_failure("lose-bridges").await;
    host.leave("unrecoverable_error").await;
    member.leave("unrecoverable_error").await;
    site.sync("a").await;
    site.pin("board", "b").await;

    // A visitor only asks Jicofo, and then joins another server, which copies the room's password.
    let mut visitor = site.person(1, "visitor", "board").await;
    assert!(visitor.ask_jicofo().await);
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    let info = visitor.client.session.send_iq("get", &host.room, query).await.unwrap();
    assert!(format!("{info:?}").contains("muc_passwordprotected"), "{info:?}");

    assert_eq!(member.come_back().await, PARTICIPANT);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seats_return_to_a_room_that_a_gateway_never_left_until_the_password_changes() {
    let site = Site::start().await;
    let [mut host, mut absent] = locked(&site, "board").await;
    let mut gateway = site.person(0, "gateway", "board").await;
    gateway.base = site.shards[0].base();
    gateway.come_back().await;
    assert_eq!(gateway.enter("secret").await, PARTICIPANT);

    for shard in ["b", "a"] {
        site.pin("board", shard).await;
        assert!(host.is_asked_to_rejoin().await);
        assert_eq!(host.come_back().await, MODERATOR);
        host.until_announced().await;
        site.sync(shard).await;
    }

    host.client.configure("roomsecret", "new").await;
    assert_eq!(absent.come_back().await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn clients_without_a_machine_id_return_with_the_password() {
    let site = Site::start().await;
    site.pin("board", "a").await;
    assert!(site.person(0, "opener", "board").await.ask_jicofo().await);

    let mut host = site.person(0, "host", "board").await;
    host.join(&host.room.clone(), "").await;
    host.until_moderator().await;
    host.client.configure("roomsecret", "secret").await;
    site.sync("a").await;

    site.pin("board", "b").await;
    assert!(!host.is_asked_to_rejoin().await);
    assert_eq!(host.come_back().await, NEEDS_PASSWORD);
    assert_eq!(host.enter("secret").await, PARTICIPANT);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn room_of_five_hundred_keeps_every_seat_and_bypasses_the_rate_limit() {
    raise_file_limit(4_000);
    let edit = |configuration: String| {
        format!("roompin_seat_timeout = 600\n{}", with_module(&configuration, "muc_rate_limit"))
    };
    let site = site_with_edited_shard(edit).await;
    let mut host = site.host("crowd").await;
    host.client.configure("roomsecret", "secret").await;

    let joins = stream::iter(1..500).map(async |n| {
        let mut person = site.person(n % 2, &format!("p{n}"), "crowd").await;
        assert_eq!(person.enter("secret").await, PARTICIPANT);
        person
    });
    let mut people: Vec<_> = joins.buffered(8).collect().await;
    join_all(people.iter_mut().map(Person::until_announced)).await;
    site.sync("a").await;

    site.pin("crowd", "b").await;
    let returns = stream::iter(&mut people).map(async |person| {
        assert!(person.is_asked_to_rejoin().await);
        assert_eq!(person.come_back().await, PARTICIPANT);
        assert!(!person.has_seen("rate-limited"));
    });
    returns.buffered(8).collect::<()>().await;

    assert_eq!(host.come_back().await, MODERATOR);
    assert_eq!(host.client.occupants().await.unwrap(), 501);

    let mut stranger = site.person(0, "stranger", "crowd").await;
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);
    assert!(stranger.has_seen("rate-limited"));
}
