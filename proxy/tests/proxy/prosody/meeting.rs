//! Invariants 1 and 4 with real XMPP clients: participants reach the same shard regardless of transport and timing, and
//! are reunited after their shard fails.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::sync::Barrier;

use super::{
    address::Spelling,
    conference::{Conference, Distribution, fresh_room, wait_until},
    session::Transport,
};
use crate::support::{Port, Prosody, TestProxy, haproxy};

/// Maximum number of rooms that a test creates in order to have rooms on each shard. Placement is broken if 24 rooms
/// all land on one of two shards.
const MAX_ROOMS: usize = 24;

/// Starts two shards and a proxy with fast health checks.
async fn start() -> ([Prosody; 2], TestProxy) {
    let shards: [Prosody; 2] = tokio::join!(Prosody::start("shard-1"), Prosody::start("shard-2")).into();
    let addresses = shards.each_ref().map(|shard| (shard.name(), shard.address()));
    let probes = "probes: { grace: 0s, http: off, tcp: {interval: 200ms, timeout: 200ms, rise: 1, fall: 2} }\n";
    let proxy = TestProxy::for_shards(&addresses, probes).await;
    (shards, proxy)
}

/// Creates conferences of two WebSocket clients and one BOSH client until each shard has at least two. Returns them by
/// shard.
async fn rooms_on_both(base: &str) -> BTreeMap<String, Vec<Conference>> {
    let mut rooms = BTreeMap::<String, Vec<Conference>>::new();
    for _ in 0..MAX_ROOMS {
        let conference = Conference::with_participants(base, "side", 2, 1).await;
        rooms.entry(conference.together().await).or_default().push(conference);
        if rooms.len() == 2 && rooms.values().all(|rooms| rooms.len() >= 2) {
            return rooms;
        }
    }
    panic!("{MAX_ROOMS} rooms were not spread over both shards");
}

/// Six clients use WebSocket and three use BOSH. The shards' occupant counts agree with the proxy's `X-Jitsi-Shard`
/// header.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn websocket_and_bosh_clients_share_a_shard_for_every_encoding() {
    let (shards, proxy) = start().await;
    let conference = Conference::with_participants(&proxy.base(), "nine", 6, 3).await;
    let shard = conference.together().await;
    conference.assert_undisturbed();
    assert_eq!(conference.occupants_by_shard(&shards).await, BTreeMap::from([(shard.clone(), 9)]));
    conference.exchange_messages("hello").await;
    for member in &conference.members {
        assert_eq!(member.state().shard_headers, [shard.as_str()], "X-Jitsi-Shard for {}", member.nick);
    }
    assert_eq!(proxy.shard(&shard).await["participants"], 9);
    assert_eq!(proxy.metric("roompin_join_seconds_count").await, 6.0, "joins over WebSockets are timed");

    // Test Latin with diacritics, CJK (15 bytes per character when encoded twice), and a decomposed accent that matches
    // the other spellings only after NFKC normalisation.
    for name in ["caffè-ò", "会議室で会いましょう", "re\u{301}union"] {
        let mut conference = Conference::new(&proxy.base(), &fresh_room(name));
        for spelling in [Spelling::Twice, Spelling::Once, Spelling::Raw] {
            conference.join_and_wait(Transport::WebSocket, Some(spelling)).await;
            conference.join_and_wait(Transport::Bosh, Some(spelling)).await;
        }
        let shard = conference.together().await;
        conference.assert_undisturbed();
        assert_eq!(conference.occupants_by_shard(&shards).await, BTreeMap::from([(shard, 6)]));
    }
}

/// Creates all rooms concurrently. In each room, two clients send their first request simultaneously.
async fn simultaneous_pairs(base: &str, rooms: usize) -> Vec<Conference> {
    let mut pairs = Vec::with_capacity(rooms);
    for index in 0..rooms {
        let mut pair = Conference::new(base, &fresh_room("instant"));
        let start = Arc::new(Barrier::new(2));
        // A third of the rooms mixes the transports.
        for transport in [Transport::WebSocket, if index % 3 == 0 { Transport::Bosh } else { Transport::WebSocket }] {
            pair.join(transport, Some(Spelling::Twice), Some(&start));
        }
        pairs.push(pair);
    }
    for pair in &pairs {
        pair.settle().await;
    }
    pairs
}

/// The first two requests for a room never reach different shards, however close together they are. HAProxy serves as a
/// control: its stick table splits some of the same pairs of requests (haproxy#3243), which proves that the requests do
/// race.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn simultaneous_first_requests_never_split() {
    let (shards, proxy) = start().await;
    let mut used = BTreeSet::new();
    for pair in simultaneous_pairs(&proxy.base(), 40).await {
        used.insert(pair.together().await);
        pair.assert_undisturbed();
    }
    assert_eq!(used.len(), 2, "40 rooms on one shard prove nothing");

    let front = Port::reserve();
    let servers = shards.each_ref().map(|shard| format!("  server {} {}\n", shard.name(), shard.address())).concat();
    let sticky = format!(
        "defaults\n  mode http\n  timeout connect 1s\n  timeout client 50s\n  timeout server 50s\n  timeout tunnel 1h\n\
         listen shards\n  bind {}\n  balance roundrobin\n  http-response set-header X-Jitsi-Shard %s\n\
         \x20 stick-table type string len 256 size 10k expire 10m\n  stick on url_param(room)\n{servers}",
        front.address()
    );
    let _haproxy = haproxy("haproxy", front.address(), |_| sticky).await;
    let pairs = simultaneous_pairs(&format!("http://{}", front.address()), 20).await;
    let split = pairs.iter().filter(|pair| matches!(pair.verdict(), Distribution::Split(_))).count();
    println!("HAProxy split {split} of {} rooms", pairs.len());
    assert!(split > 0, "the two requests of a pair were never close enough");
}

/// Rooms on both shards are intact and isolated from each other. After one shard is killed with SIGKILL, its rooms are
/// reunited on the other shard, whose own rooms are unaffected. The restarted shard receives new rooms again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn rooms_of_a_killed_shard_reunite_on_the_other_shard() {
    let (mut shards, proxy) = start().await;
    let rooms = rooms_on_both(&proxy.base()).await;
    for (shard, room) in rooms.iter().flat_map(|(shard, rooms)| rooms.iter().map(move |room| (shard, room))) {
        room.exchange_messages(&format!("only in {}", room.room)).await;
        assert_eq!(room.together().await, *shard);
        assert_eq!(room.occupants_by_shard(&shards).await, BTreeMap::from([(shard.clone(), 3)]));
        for member in &room.members {
            let messages = member.state().messages;
            assert!(messages.iter().all(|text| text.ends_with(&room.room)), "messages from another room: {messages:?}");
        }
    }
    shards[0].process.kill();
    let (moved, bystanders) = (&rooms["shard-1"], &rooms["shard-2"]);
    // Check the unaffected rooms while the proxy is still detecting the failure, and again after the other rooms have
    // moved.
    for room in bystanders {
        room.exchange_messages("meanwhile").await;
    }
    for room in moved {
        // Wait until every participant has noticed the disconnection, so that the verdict does not use stale state.
        let noticed = || room.members.iter().all(|member| member.state().failure.is_some());
        wait_until(Duration::from_secs(10), noticed).await;
        assert_eq!(room.together().await, "shard-2", "{:?} after its shard died", room.room);
        assert!(room.members.iter().all(|member| member.state().sessions >= 2), "every participant reconnected");
        room.exchange_messages("after").await;
        assert_eq!(room.occupants_by_shard(&shards[1..]).await["shard-2"], 3);
    }
    let before: Vec<_> = moved.iter().flat_map(|room| &room.members).map(|member| member.state().sessions).collect();
    shards[0].process.restart();
    shards[0].ready().await;
    rooms_on_both(&proxy.base()).await;
    for room in bystanders {
        room.exchange_messages("afterwards").await;
        assert_eq!(room.together().await, "shard-2");
        room.assert_undisturbed();
    }
    // The moved rooms do not return to the restarted shard.
    let after: Vec<_> = moved.iter().flat_map(|room| &room.members).map(|member| member.state().sessions).collect();
    assert_eq!(after, before, "no participant reconnected");
}

/// Proves that these tests can fail: the harness reports a split when a client omits `room=`. Such a request misses the
/// room's shard about half of the time, so the chance that 24 rooms in a row stay intact is 2⁻²⁴.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn harness_detects_a_split_room() {
    let (_shards, proxy) = start().await;
    for _ in 0..MAX_ROOMS {
        let mut conference = Conference::with_participants(&proxy.base(), "blind", 2, 0).await;
        let shard = conference.together().await;
        conference.join_and_wait(Transport::WebSocket, None).await;
        match conference.settle().await {
            Distribution::Together(all) if all == shard => {}
            verdict => return assert!(matches!(verdict, Distribution::Split(_)), "{verdict:?}"),
        }
    }
    panic!("{MAX_ROOMS} clients without a room parameter all reached the right shard");
}
