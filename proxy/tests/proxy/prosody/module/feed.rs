//! The module's feed: only the proxies can use it, it is paced, and it survives a stall of Prosody.

use std::{fs, sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::{
    locked,
    person::REQUEST_TIMEOUT,
    scripted::{REFUSED, Shard, password},
    site::{KEY, MODERATOR, NEEDS_PASSWORD, OTHER_KEY, PARTICIPANT, Site},
};
use crate::support::proxy::client;

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn feed_is_unreachable_through_the_proxy_and_useless_without_the_key() {
    let site = Site::start().await;

    // The proxy leaves large bodies to pingora.
    for (header, length) in [("Roompin-Feed", 0), ("roompin_FEED", 100), ("Roompin-Feed", 200_000)] {
        let post = async |base: String| {
            let request = client().post(base + "/http-bind?room=board").header(header, "1");
            request.body(vec![b'x'; length]).send().await.unwrap()
        };

        let direct = post(site.shards[0].base()).await;
        assert_eq!(direct.status(), 403);
        assert!(direct.headers().contains_key("roompin-feed"));
        assert!(!post(site.cluster.proxy(0).base()).await.headers().contains_key("roompin-feed"));
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn key_is_rotated_during_a_meeting_without_a_restart() {
    let site = Site::start().await;
    let [mut host, _member] = locked(&site, "board").await;

    // The file is saved as Windows PowerShell would.
    let both = format!("\u{feff}# new and old\r\n{OTHER_KEY} \r\n\r\n{KEY}\r\n");
    let both: Vec<_> = both.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(site.shards[0].key_file(), &both).unwrap();

    for (key, status) in [("short", "no_key"), (OTHER_KEY, "wrong_key")] {
        fs::write(site.shards[1].key_file(), key).unwrap();
        site.until_module("b", status).await;
    }
    fs::write(site.cluster.key("shard"), &both).unwrap();
    site.until_module("b", "connected").await;
    site.sync("a").await;

    site.pin("board", "b").await;
    assert!(host.is_asked_to_rejoin().await);
    assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(host.come_back().await, MODERATOR);
}

/// The stall is longer than the time after which the module forgets a replica that does not poll.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn stranger_who_arrives_during_a_long_stall_meets_the_restored_password() {
    let site = Site::start().await;
    let _people = locked(&site, "board").await;
    site.pin("board", "b").await;
    let mut stranger = site.person(1, "stranger", "board").await;

    site.shards[1].process.signal("STOP");
    sleep(Duration::from_secs(16)).await;
    let thaw = async {
        sleep(Duration::from_millis(200)).await;
        site.shards[1].process.signal("CONT");
    };
    let room = stranger.room.clone();
    let (result, ()) = tokio::join!(stranger.join(&room, ""), thaw);

    // The module refuses the join until Jicofo has opened the restored room.
    assert_eq!(result, "not-allowed");
    assert_eq!(stranger.enter("").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn stream_of_arrivals_causes_about_one_poll_per_second() {
    let site = Site::start().await;
    let mut people = vec![site.host("lecture").await];
    let polls = || fs::metadata(site.shards[0].key_file().with_file_name("polls")).unwrap().len();

    let (before, started) = (polls(), Instant::now());
    for n in 0..40 {
        people.push(site.person(n % 2, &format!("student{n}"), "lecture").await);
        people[n + 1].enter("").await;
        sleep(Duration::from_millis(100)).await;
    }

    // Each of the two replicas may also get a burst of ten responses.
    let (polls, elapsed) = (polls() - before, started.elapsed());
    assert!(polls <= 2 * (elapsed.as_secs() + 14), "{polls} polls in {elapsed:?}");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn replica_gets_all_records_of_a_restarted_module_before_any_lookup() {
    let shard = Shard::start().await;
    let large = shard.room("large");
    let small = shard.room("small");
    let replica = shard.replica.lock().await;
    let mut people =
        [large.person("guest").await, small.person("guest").await, shard.room("open").person("guest").await];

    let mut lookups = Vec::new();
    for (person, room) in people.iter_mut().zip([&large, &small, &shard.room("open")]) {
        person.send_join(&room.jid, "").await;
        lookups.push(replica.until_lookup(room).await);
    }

    // The first record fills a page.
    for (n, (room, bytes)) in [(&large, 530_000), (&small, 1)].into_iter().enumerate() {
        let record = room.record_with(&json!({"subject": "x".repeat(bytes)}));
        replica.poll(json!({"answers": {&lookups[n]: {"pinned": true, "record": record}}})).await;
        people[n].join_result(&room.jid).await;
    }

    let first = replica.poll(json!({"boot": "earlier", "cursor": 1000})).await;
    assert!(first["records"][&large.jid].is_object() && first["lookups"] == json!({}));
    let second = replica.poll(json!({"boot": first["boot"], "cursor": first["cursor"]})).await;
    assert!(second["records"][&small.jid].is_object() && second["lookups"] != json!({}));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn changes_of_the_rules_are_not_paced() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    let replica = shard.replica.lock().await;
    let mut page = replica.poll(json!({})).await;

    let started = Instant::now();
    for n in 0..20 {
        host.client.configure("roomsecret", &n.to_string()).await;
        page = replica.poll(json!({"boot": page["boot"], "cursor": page["cursor"]})).await;
        assert!(started.elapsed() < Duration::from_secs(8), "only {n} changes have arrived");
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn empty_room_stays_closed_while_no_replica_answers() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let running = shard.room("running");
    let mut host = running.admit("host", "").await;
    let (mut asks, mut joins) = (room.person("stranger").await, room.person("other").await);

    let paused = shard.replica.lock().await;
    host.control("run", "20").await;
    let (response, result) = tokio::join!(timeout(REQUEST_TIMEOUT, asks.ask_jicofo_once()), joins.join(&room.jid, ""));
    assert_eq!((response, result.as_str()), (Ok(None), REFUSED));
    assert_eq!(shard.log_lines("no proxy has answered").len(), 1);
    assert_eq!(running.attempt("guest").await, PARTICIPANT);

    drop(paused);
    assert_eq!(asks.enter("").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn restarted_module_waits_for_its_replicas_until_they_have_stayed_away_once() {
    let mut shard = Shard::start().await;
    shard.room("first").admit("host", "").await;
    let _removed = Arc::clone(&shard.replica).lock_owned().await;

    for expected in [None, Some(true)] {
        shard.prosody.process.restart();
        shard.prosody.ready().await;

        let mut host = shard.room("board").person("host").await;
        host.control("run", "20").await;
        assert_eq!(host.ask_jicofo_once().await, expected);

        host.control("run", "81").await;
        assert_eq!(host.enter("").await, PARTICIPANT);
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn module_whose_key_was_deleted_does_not_wait_for_its_replicas() {
    let shard = Shard::start().await;
    shard.room("first").admit("host", "").await;
    let _removed = shard.replica.lock().await;
    fs::remove_file(shard.prosody.key_file()).unwrap();

    let mut host = shard.room("board").person("host").await;
    host.control("run", "20").await;
    assert_eq!(host.ask_jicofo_once().await, Some(true));
}
