//! Measures how a large room returns on another shard, and what small meetings notice of it. It asserts no figure.
//!
//! `ROOMPIN_PARTICIPANTS` lists the sizes of the room, and `ROOMPIN_UPDATES` is the number of presence updates that
//! each client sends after it has joined. `ROOMPIN_PROXY` names the binary to measure.

use std::{collections::BTreeSet, env, time::Duration};

use futures_util::future::join_all;
use loadtest::xmpp;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, interval_at, sleep, sleep_until, timeout},
};

use super::site::{CURRENT, Event, Person, Site, Versions};
use crate::support::raise_file_limit;

/// The garbage collector of Jitsi's image, and the visible JIDs of Jitsi's rooms.
const JITSI_OPTIONS: &str = "gc = { mode = 'incremental', threshold = 400, speed = 250, step_size = 13 }\n\
                             muc_room_default_public_jids = true\n";
/// The content of a Jitsi client's presence.
const PRESENCE: &str = "<stats-id>Marcelle-x4F</stats-id>\
    <c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='https://jitsi.org/jitsi-meet' ver='7+vUdqxcbC4='/>\
    <SourceInfo>{\"1a2b3c4d-a0\":{\"muted\":true},\"1a2b3c4d-v0\":{\"muted\":true}}</SourceInfo>\
    <jitsi_participant_codecList>av1,vp8,vp9,h264</jitsi_participant_codecList>\
    <nick xmlns='http://jabber.org/protocol/nick'>A participant</nick>";
const MODERATORS: usize = 3;
const SMALL_MEETINGS: usize = 5;
const MESSAGE_INTERVAL: Duration = Duration::from_millis(200);
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Time between a client's join and its presence updates.
const UPDATE_DELAY: Duration = Duration::from_secs(1);
const MODERATOR_DELAY: Duration = Duration::from_millis(500);
/// Time after the last join for which the small meetings are still measured.
const SETTLE_DELAY: Duration = Duration::from_secs(5);
const RUN_TIMEOUT: Duration = Duration::from_secs(900);
const MAX_RESUME_ATTEMPTS: usize = 10;

/// A client's report that it is in the room.
struct Arrival {
    client: usize,
    is_moderator: bool,
    /// The number of sessions that the client has lost.
    moves: usize,
}

/// A participant of the large room, which behaves like Jitsi Meet.
struct Client {
    number: usize,
    person: Person,
    updates: usize,
    moves: usize,
    arrivals: mpsc::UnboundedSender<Arrival>,
}

impl Client {
    async fn run(mut self) {
        loop {
            assert!(self.person.ask_jicofo().await);

            if self.meet().await.is_err() {
                self.resume().await;
            }
            self.moves += 1;

            // The moderators are the last to return, which is the worst case for them.
            if self.number < MODERATORS {
                sleep(MODERATOR_DELAY).await;
            }
            self.person.reconnect().await;
        }
    }

    /// Joins the room, and stays until it is asked to rejoin. Parsing the stanzas would take longer than Prosody does.
    async fn meet(&mut self) -> anyhow::Result<()> {
        let nick = self.person.nick();
        let stream = self.person.client.session.stream();
        let password = if self.moves == 0 { "secret" } else { "" };
        let join = format!("<x xmlns='http://jabber.org/protocol/muc'><password>{password}</password></x>{PRESENCE}");
        stream.send(&xmpp::presence(&nick, &join)).await?;

        let ping = "<iq xmlns='jabber:client' type='get' id='p' to='meet.test'><ping xmlns='urn:xmpp:ping'/></iq>";
        let mut pings = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
        let mut update_at = None;
        let mut has_joined = false;
        // Jicofo's response is the first stanza.
        let mut handled = 1;

        loop {
            let text = tokio::select! {
                text = stream.receive_text() => text?,
                _ = pings.tick() => {
                    stream.send(ping).await?;
                    continue;
                }
                () = async { sleep_until(update_at.unwrap()).await }, if update_at.is_some() => {
                    update_at = None;
                    for _ in 0..self.updates {
                        stream.send(&xmpp::presence(&nick, PRESENCE)).await?;
                    }
                    continue;
                }
            };

            if text.starts_with("<r ") {
                stream.send(&format!("<a xmlns='urn:xmpp:sm:3' h='{handled}'/>")).await?;
                continue;
            }
            if text.contains("<destroy") {
                return Ok(());
            }
            handled += 1;

            if !has_joined {
                assert!(!text.contains("<error"), "{nick} was refused: {text}");
                has_joined = text.contains("code='110'");
                if has_joined {
                    update_at = Some(Instant::now() + UPDATE_DELAY);
                    let is_moderator = text.contains("role='moderator'");
                    self.arrivals.send(Arrival { client: self.number, is_moderator, moves: self.moves })?;
                }
            }
        }
    }

    async fn resume(&mut self) {
        for _ in 0..MAX_RESUME_ATTEMPTS {
            if self.person.is_asked_to_rejoin().await {
                return;
            }
        }
        panic!("{} has to reload", self.person.nick());
    }
}

/// Sends messages in a small meeting until `stop` changes. Returns the longest delay, or `None` if it is cut off.
async fn chat([mut sender, mut receiver]: [Person; 2], stop: watch::Receiver<bool>) -> Option<Duration> {
    let message = xmpp::message(&sender.room, "groupchat", "<body>hello</body>");
    let mut longest = Duration::ZERO;

    while !*stop.borrow() {
        let sent = Instant::now();
        sender.client.session.send(&message).await.ok()?;
        for person in [&mut receiver, &mut sender] {
            while person.client.session.receive().await.ok()?.child("body").is_none() {}
        }

        longest = longest.max(sent.elapsed());
        sleep(MESSAGE_INTERVAL).await;
    }
    Some(longest)
}

async fn small_meetings(site: &Site, shard: &str, stop: &watch::Receiver<bool>) -> JoinSet<Option<Duration>> {
    let mut chats = JoinSet::new();
    for n in 0..SMALL_MEETINGS {
        let room = format!("small-{shard}{n}");
        site.pin(&room, shard).await;

        let mut people = [site.person(0, "sender", &room).await, site.person(1, "receiver", &room).await];
        join_all(people.iter_mut().map(|person| person.enter(""))).await;
        chats.spawn(chat(people, stop.clone()));
    }
    chats
}

async fn summarize(chats: JoinSet<Option<Duration>>) -> String {
    let delays: Vec<_> = chats.join_all().await.into_iter().flatten().collect();
    let longest = delays.iter().max().copied().unwrap_or_default();
    format!("{} of {SMALL_MEETINGS} stayed, longest message delay {longest:.1?}", delays.len())
}

/// Starts the clients of a locked room on shard `a`. The first of them are its moderators.
async fn start_clients(site: &Site, size: usize, arrivals: mpsc::UnboundedSender<Arrival>) -> JoinSet<()> {
    let updates = env::var("ROOMPIN_UPDATES").map_or(1, |count| count.parse().unwrap());
    let mut host = site.host("large").await;
    host.client.configure("roomsecret", "secret").await;
    for number in 0..MODERATORS {
        assert!(host.administer(&format!("jid='p{number}@meet.test' affiliation='owner'")).await);
    }

    let people = (0..size).map(async |number| site.person(number % 2, &format!("p{number}"), "large").await);
    let mut clients = JoinSet::new();
    for (number, person) in join_all(people).await.into_iter().enumerate() {
        clients.spawn(Client { number, person, updates, moves: 0, arrivals: arrivals.clone() }.run());
    }

    // Jicofo would leave an empty room, and would choose another moderator.
    let moderator = format!("{}/p0", host.room);
    host.until("a moderator", |stanza| stanza.attribute("from") == Some(&moderator)).await;
    host.leave("").await;
    clients
}

async fn next_arrival(arrivals: &mut mpsc::UnboundedReceiver<Arrival>, clients: &mut JoinSet<()>) -> Arrival {
    tokio::select! {
        Some(arrival) = arrivals.recv() => arrival,
        failure = clients.join_next() => panic!("a client failed: {failure:?}"),
    }
}

async fn measure(event: Event, size: usize) {
    let proxy = env::var("ROOMPIN_PROXY").unwrap_or_else(|_| CURRENT.proxy.into());
    let versions = Versions { proxy: &proxy, ..CURRENT };
    let mut site = Site::with_edited_shards(versions, |configuration| format!("{JITSI_OPTIONS}{configuration}")).await;

    let (sender, mut arrivals) = mpsc::unbounded_channel();
    let mut clients = start_clients(&site, size, sender).await;
    for _ in 0..size {
        next_arrival(&mut arrivals, &mut clients).await;
    }
    sleep(SETTLE_DELAY).await;
    site.sync("a").await;

    let (stop, stopped) = watch::channel(false);
    let source = small_meetings(&site, "a", &stopped).await;
    let destination = small_meetings(&site, "b", &stopped).await;

    let start = Instant::now();
    match event {
        Event::Move => site.pin("large", "b").await,
        _ => site.shards[0].process.kill(),
    }

    let mut back = BTreeSet::new();
    let (mut first, mut moderators, mut moves) = (None, Duration::ZERO, 0);
    while back.len() < size {
        let arrival = next_arrival(&mut arrivals, &mut clients).await;
        back.insert(arrival.client);
        first.get_or_insert(start.elapsed());
        moves = moves.max(arrival.moves);
        if arrival.is_moderator {
            moderators = start.elapsed();
        }
    }
    let whole = start.elapsed();

    sleep(SETTLE_DELAY).await;
    stop.send_replace(true);

    println!("{event:?}, {size} participants");
    println!("  moves: {moves}");
    println!(
        "  back: the first after {:.1?}, the moderators after {moderators:.1?}, all after {whole:.1?}",
        first.unwrap()
    );
    println!("  small meetings on the destination: {}", summarize(destination).await);
    if event == Event::Move {
        println!("  small meetings on the source: {}", summarize(source).await);
    }
}

async fn measure_all_sizes(event: Event) {
    raise_file_limit(8_000);

    for size in env::var("ROOMPIN_PARTICIPANTS").unwrap_or_else(|_| "60,500".into()).split(',') {
        timeout(RUN_TIMEOUT, measure(event, size.parse().unwrap())).await.expect("the room returns");
    }
}

#[tokio::test]
#[ignore = "a benchmark that takes 5 minutes"]
async fn lost_shard() {
    measure_all_sizes(Event::Kill).await;
}

#[tokio::test]
#[ignore = "a benchmark that takes 5 minutes"]
async fn moved_room() {
    measure_all_sizes(Event::Move).await;
}
