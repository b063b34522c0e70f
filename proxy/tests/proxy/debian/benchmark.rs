//! Measures how a crowd returns on another Debian shard, and what other meetings notice of it. It asserts no figure.
//! loadtest/README.md lists its requirements and variables.

mod client;
mod site;

use std::{env, fs, pin::pin, time::Duration};

use anyhow::Result;
use futures_util::{StreamExt as _, stream};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use self::{
    client::{Client, FAILURES, get, record},
    site::Site,
};
use crate::{media::namespace::isolated_as_root, support::raise_file_limit};

const SMALL_ROOM_SIZE: usize = 5;
const LARGE_ROOM: &str = "large";
const PASSWORD: &str = "secret";
const MODERATORS: usize = 3;
/// The number of meetings on each shard that take no part in the move.
const OTHER_MEETINGS: usize = 5;
/// Applies only before the event, while the shard fills.
const MAX_CONCURRENT_JOINS: usize = 20;
const MESSAGE_INTERVAL: Duration = Duration::from_millis(200);
const NEW_MEETING_INTERVAL: Duration = Duration::from_secs(2);
/// The large room's moderators are the last to return, which is the worst case for them.
const MODERATOR_DELAY: Duration = Duration::from_millis(500);
/// Time after the last join in which its updates and its first keep-alive request are handled.
const SETTLE_DELAY: Duration = Duration::from_secs(7);
const RUN_TIMEOUT: Duration = Duration::from_secs(900);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scenario {
    SmallRoomsKilled,
    SmallRoomsKilledWithSlowNginx,
    LargeRoomKilled,
    LargeRoomMoved,
}

/// A participant's return to the room.
struct Arrival {
    time: Instant,
    is_moderator: bool,
}

/// One task for each participant, which ends when that participant is back or has to reload.
type Crowd = JoinSet<Result<Arrival>>;

fn variable(name: &str, default: usize) -> usize {
    env::var(name).map_or(default, |value| value.parse().expect(name))
}

async fn enter(room: &str, number: usize, password: &str) -> Result<Client> {
    let mut client = Client::log_in(room, number).await?;
    client.join(password).await?;
    Ok(client)
}

async fn follow_move(client: Client, room: String, number: usize) -> Result<Arrival> {
    client.until_asked_to_rejoin().await?;
    if room == LARGE_ROOM && number < MODERATORS {
        sleep(MODERATOR_DELAY).await;
    }

    let mut client = Client::log_in(&room, number).await?;
    let is_moderator = client.join("").await?;

    tokio::spawn(async move {
        let result = client.until_asked_to_rejoin().await;
        record::<()>("after the return", result.and(Err(anyhow::anyhow!("the room has moved again"))))
    });
    Ok(Arrival { time: Instant::now(), is_moderator })
}

/// Adds participants to `crowd`, each with a room and a number.
async fn fill(crowd: &mut Crowd, participants: impl Iterator<Item = (String, usize)>, password: &str) {
    let joins = participants.map(async |(room, number)| (enter(&room, number, password).await, room, number));
    let mut joins = stream::iter(joins).buffer_unordered(MAX_CONCURRENT_JOINS);

    while let Some((client, room, number)) = joins.next().await {
        let client = client.unwrap_or_else(|error| panic!("the shard takes {} participants: {error:#}", crowd.len()));
        crowd.spawn(follow_move(client, room, number));
    }
}

async fn small_rooms() -> Crowd {
    let numbers = 0..variable("ROOMPIN_PARTICIPANTS", 1000);
    let mut crowd = Crowd::new();

    fill(&mut crowd, numbers.map(|number| (format!("small{}", number / SMALL_ROOM_SIZE), number)), "").await;
    crowd
}

async fn large_room() -> Crowd {
    let participant = |number| (LARGE_ROOM.to_owned(), number);
    let mut crowd = Crowd::new();

    let mut host = enter(LARGE_ROOM, 0, "").await.unwrap();
    fill(&mut crowd, (1..MODERATORS).map(participant), "").await;
    host.protect(PASSWORD, MODERATORS).await.unwrap();
    crowd.spawn(follow_move(host, LARGE_ROOM.into(), 0));

    fill(&mut crowd, (MODERATORS..variable("ROOMPIN_PARTICIPANTS", 500)).map(participant), PASSWORD).await;
    crowd
}

/// Sends messages in a meeting until `stop` changes, and returns the longest delay.
async fn chat(mut clients: [Client; 2], stop: watch::Receiver<bool>) -> Result<Duration> {
    let mut longest = Duration::ZERO;

    while !*stop.borrow() {
        let sent = Instant::now();
        clients[0].send_message().await;
        for client in &mut clients {
            client.until("<body>").await?;
        }

        longest = longest.max(sent.elapsed());
        sleep(MESSAGE_INTERVAL).await;
    }
    Ok(longest)
}

async fn other_meetings(site: &Site, shard: &str, stop: &watch::Receiver<bool>) -> JoinSet<Result<Duration>> {
    let mut chats = JoinSet::new();
    for n in 0..OTHER_MEETINGS {
        let room = format!("{shard}-{n}");
        site.ctl(&format!("move {room} {shard}")).await;

        let clients = tokio::try_join!(enter(&room, 0, ""), enter(&room, 1, "")).unwrap();
        chats.spawn(chat(clients.into(), stop.clone()));
    }
    chats
}

/// Returns the time from the request for the page to the join.
async fn new_meeting(room: String) -> Result<Duration> {
    let start = Instant::now();

    get(&format!("/{room}")).await?;
    get(&format!("/config.js?room={room}")).await?;
    enter(&room, 0, "").await?;
    Ok(start.elapsed())
}

async fn summarize_meetings(name: &str, meetings: JoinSet<Result<Duration>>) -> String {
    let count = meetings.len();
    let delays: Vec<_> = meetings.join_all().await.into_iter().filter_map(|result| record(name, result)).collect();

    let longest = delays.iter().max().copied().unwrap_or_default();
    format!("{name}: {} of {count} worked, longest delay {longest:.1?}", delays.len())
}

fn summarize_arrivals<'a>(name: &str, arrivals: impl Iterator<Item = &'a Arrival>, start: Instant) -> String {
    let times: Vec<_> = arrivals.map(|arrival| arrival.time - start).collect();

    let [first, last] = [times.iter().min(), times.iter().max()].map(|time| time.copied().unwrap_or_default());
    format!("{name}: {}, the first after {first:.1?}, the last after {last:.1?}", times.len())
}

/// Runs a scenario, and returns the lines of its report.
async fn measure(scenario: Scenario) -> Vec<String> {
    let site = Site::start().await;
    site.ctl("drain shard-2").await;
    let crowd = match scenario {
        Scenario::SmallRoomsKilled | Scenario::SmallRoomsKilledWithSlowNginx => small_rooms().await,
        Scenario::LargeRoomKilled | Scenario::LargeRoomMoved => large_room().await,
    };
    site.ctl("ready shard-2").await;
    sleep(SETTLE_DELAY).await;

    let (stop, stopped) = watch::channel(false);
    let mut meetings = vec![("meetings on the destination", other_meetings(&site, "shard-2", &stopped).await)];
    match scenario {
        Scenario::LargeRoomMoved => {
            meetings.push(("meetings on the source", other_meetings(&site, "shard-1", &stopped).await));
        }
        Scenario::SmallRoomsKilledWithSlowNginx => site.throttle_nginx(5),
        _ => {}
    }

    let mut report = vec![format!("{scenario:?}, {} participants", crowd.len())];
    let usage_before = site.usage().await;
    let start = Instant::now();
    if scenario == Scenario::LargeRoomMoved {
        site.ctl(&format!("move {LARGE_ROOM} shard-2")).await;
    } else {
        site.source.run("systemctl kill --signal KILL nginx prosody").await;
    }

    let mut new_meetings = JoinSet::new();
    let mut results = pin!(crowd.join_all());
    let results = loop {
        match timeout(NEW_MEETING_INTERVAL, &mut results).await {
            Ok(results) => break results,
            Err(_) => new_meetings.spawn(new_meeting(format!("new{}", new_meetings.len()))),
        };
    };
    meetings.push(("new meetings", new_meetings));

    sleep(SETTLE_DELAY).await;
    stop.send_replace(true);
    let usage_after = site.usage().await;

    let arrivals: Vec<_> = results.into_iter().filter_map(|result| record("has to reload", result)).collect();
    report.push(summarize_arrivals("back", arrivals.iter(), start));
    report.push(summarize_arrivals("back as moderators", arrivals.iter().filter(|one| one.is_moderator), start));
    for (name, tasks) in meetings {
        report.push(summarize_meetings(name, tasks).await);
    }

    let failures = FAILURES.lock().clone();
    report.push(format!("refusals and other failures: {}", failures.values().sum::<usize>()));
    report.extend(failures.iter().map(|(cause, count)| format!("{count:6} {cause}")));
    report.extend(site.finish(&usage_before, &usage_after).await);
    report
}

async fn run(scenario: Scenario) {
    // The output of the isolated process is shown only if it fails.
    let path = format!("{}/{scenario:?}.txt", env!("CARGO_TARGET_TMPDIR"));

    isolated_as_root(async {
        raise_file_limit(8_000);
        let report = timeout(RUN_TIMEOUT, measure(scenario)).await;
        let report = report.unwrap_or_else(|_| panic!("clients still wait, after these failures: {FAILURES:?}"));
        fs::write(&path, report.join("\n  ")).unwrap();
    })
    .await;

    println!("{}", fs::read_to_string(path).unwrap());
}

#[tokio::test]
#[ignore = "a benchmark that needs root, the packages and Jitsi"]
async fn small_rooms_killed() {
    run(Scenario::SmallRoomsKilled).await;
}

#[tokio::test]
#[ignore = "a benchmark that needs root, the packages and Jitsi"]
async fn slow_nginx() {
    run(Scenario::SmallRoomsKilledWithSlowNginx).await;
}

#[tokio::test]
#[ignore = "a benchmark that needs root, the packages and Jitsi"]
async fn large_room_killed() {
    run(Scenario::LargeRoomKilled).await;
}

#[tokio::test]
#[ignore = "a benchmark that needs root, the packages and Jitsi"]
async fn large_room_moved() {
    run(Scenario::LargeRoomMoved).await;
}
