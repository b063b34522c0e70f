//! Tests the state of a restored room, including after a long outage and with participants who do not return.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    locked,
    person::STEP_TIMEOUT,
    site::{MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person, Site},
};
use crate::{prosody::xml::Element, upgrade::upgrades::Upgrades};

async fn start_of_timer(person: &mut Person) -> String {
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    let info = person.client.session.send_iq("get", &person.room, query).await.unwrap();

    let fields = &info.child("query").unwrap().child("x").unwrap().children;
    let field = fields.iter().find(|field| field.attribute("var") == Some("muc#roominfo_created_timestamp"));
    field.unwrap().child("value").unwrap().text.clone()
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn timer_and_subject_that_was_changed_last_are_kept() {
    let site = Site::start().await;
    let [mut host, _member] = locked(&site, "board").await;
    let started = start_of_timer(&mut host).await;

    // The timer counts whole seconds, and no earlier change may still be waiting to be published.
    sleep(Duration::from_millis(1100)).await;
    host.send("message", &format!("to='{}' type='groupchat'", host.room), "<subject>Budget</subject>").await;
    host.catch_up().await;
    site.sync("a").await;
    site.pin("board", "b").await;

    assert_eq!(host.come_back().await, MODERATOR);
    let message = host.until("the subject", |stanza| stanza.child("subject").is_some()).await;
    assert_eq!(message.child("subject").unwrap().text, "Budget");
    assert_eq!(start_of_timer(&mut host).await, started);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn metadata_are_kept_whatever_their_keys_except_for_recordings_and_huge_values() {
    let site = Site::start().await;
    let [mut host, mut member] = locked(&site, "board").await;

    let kept = json!({
        "audioTranslation": {"enabled": false},
        "permissions": {"groupChatRestricted": true, "futureRestriction": true},
        "whiteboard": {"key": "<ä> av_moderation", "pages": [1, 2]},
    });
    let lost = json!({"huge": "x".repeat(100_000), "recording": {"isTranscribingEnabled": true}});

    for (key, data) in [&lost, &kept].into_iter().flat_map(|values| values.as_object().unwrap()) {
        let change = json!({"key": key, "data": data}).to_string().replace('<', "&lt;");
        let command =
            format!("<room_metadata xmlns='http://jitsi.org/jitmeet' room='{}'>{change}</room_metadata>", host.room);
        host.send("message", "to='metadata.meet.test'", &command).await;
    }
    host.catch_up().await;
    site.sync("a").await;
    member.catch_up().await;

    site.pin("board", "b").await;
    assert!(member.is_asked_to_rejoin().await);
    assert_eq!(member.come_back().await, PARTICIPANT);

    let message = member.until("the metadata", |stanza| stanza.attribute("from") == Some("metadata.meet.test")).await;
    let mut notice: Value = serde_json::from_str(&message.child("json-message").unwrap().text).unwrap();
    notice["metadata"].as_object_mut().unwrap().remove("services");
    assert_eq!(notice["metadata"], kept);
}

/// The old shard keeps reporting the room, because the offline participant is still in it.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_that_is_moved_back_stays_locked_while_its_host_is_on_the_way() {
    let site = Site::start().await;
    let [mut host, mut offline] = locked(&site, "board").await;

    offline.client.disconnect().await;
    site.pin("board", "b").await;
    assert!(host.is_asked_to_rejoin().await);

    // The first shard sees the meeting end when the room is already back there.
    site.pin("board", "a").await;
    offline.client.resume(&offline.base, 0).await.unwrap();
    offline.leave("").await;

    // The module publishes departures after two seconds.
    sleep(Duration::from_secs(3)).await;
    site.sync("a").await;
    assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seats_are_kept_although_a_process_does_not_know_of_the_move() {
    let run = async |is_upgraded| {
        let mut site = Site::start().await;
        let mut upgrades = Upgrades::default();
        let _other_call = site.host("other").await;
        if is_upgraded {
            upgrades.upgrade(site.cluster.proxy(0)).await;
            site.cluster.wait_for_full_mesh().await;
        }

        let [mut host, mut offline] = locked(&site, "board").await;
        offline.client.disconnect().await;
        site.pin("board", "b").await;
        assert!(host.is_asked_to_rejoin().await);

        // The module publishes departures after two seconds.
        sleep(Duration::from_secs(3)).await;
        let restarted = if is_upgraded { 0 } else { 2 };
        for replica in 0..restarted {
            site.cluster.replicas[replica].proxy.restart().await;
            site.cluster.wait_for_full_mesh().await;
        }
        site.sync("a").await;

        assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
        assert_eq!(host.come_back().await, MODERATOR, "upgraded: {is_upgraded}");
    };

    join_all([true, false].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn exit_of_the_old_process_after_an_upgrade_is_no_failure() {
    let mut site = Site::start().await;
    let mut host = site.host("board").await;
    host.client.configure("roomsecret", "secret").await;

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(site.cluster.proxy(0)).await;
    host.client.disconnect().await;
    assert!(site.cluster.replicas[0].proxy.process.wait(STEP_TIMEOUT).await.success());

    // The lookup for this join would reveal a lost replica.
    assert_eq!(host.come_back().await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn rules_are_kept_if_the_sessions_expire_while_all_replicas_are_away() {
    let mut site = Site::with_guests(|it| it.replace("hibernation_time = 60", "hibernation_time = 17")).await;
    let [mut host, _member] = locked(&site, "board").await;

    site.cluster.replicas.iter_mut().for_each(|replica| replica.proxy.process.kill());
    sleep(Duration::from_secs(20)).await;
    join_all(site.cluster.replicas.iter_mut().map(|replica| replica.proxy.restart())).await;
    site.cluster.wait_for_full_mesh().await;
    site.sync("a").await;

    assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn pages_that_reload_after_a_restart_of_all_replicas_take_over_from_their_old_sessions() {
    let run = async |signal| {
        let mut site = Site::start().await;
        let [mut host, mut member] = locked(&site, "board").await;

        for replica in &mut site.cluster.replicas {
            replica.proxy.process.signal(signal);
        }
        for replica in &mut site.cluster.replicas {
            replica.proxy.process.wait(2 * STEP_TIMEOUT).await;
        }
        join_all(site.cluster.replicas.iter_mut().map(|replica| replica.proxy.restart())).await;
        site.cluster.wait_for_full_mesh().await;
        site.pin("board", "a").await;
        site.sync("a").await;

        assert_eq!(site.person(1, "stranger", "board").await.enter("").await, NEEDS_PASSWORD);
        for (person, role) in [(&mut member, PARTICIPANT), (&mut host, MODERATOR)] {
            person.name += ".2";
            assert_eq!(person.come_back().await, role, "{signal}");
        }
    };

    join_all(["KILL", "TERM"].map(run)).await;
}

/// The seats expire after two minutes, which is longer than a step may take.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participant_takes_the_role_of_a_moderator_who_stays_away_but_a_stranger_does_not() {
    let site = Site::start().await;
    let [_host, mut member] = locked(&site, "board").await;
    let [mut other_host, _member] = locked(&site, "other").await;
    for room in ["board", "other"] {
        site.pin(room, "b").await;
    }

    let mut stranger = site.person(1, "stranger", "other").await;
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);

    assert_eq!(member.come_back().await, PARTICIPANT);
    member.until_moderator().await;

    assert_eq!(other_host.come_back().await, MODERATOR);
    assert_eq!(other_host.moderators().await, ["host".into()].into());
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn newcomer_is_told_why_an_empty_room_is_locked_until_somebody_returns() {
    let site = Site::start().await;
    let [mut host, _member] = locked(&site, "board").await;
    site.pin("board", "b").await;

    let seconds = |stanza: &Element| stanza.child("interrupted")?.attribute("seconds")?.parse::<u32>().ok();
    let mut newcomer = site.person(1, "newcomer", "board").await;
    assert_eq!(newcomer.enter("").await, NEEDS_PASSWORD);
    newcomer.until("the explanation", |stanza| matches!(seconds(stanza), Some(60..=120))).await;

    assert_eq!(host.come_back().await, MODERATOR);
    newcomer.until("its withdrawal", |stanza| seconds(stanza) == Some(0)).await;
}
