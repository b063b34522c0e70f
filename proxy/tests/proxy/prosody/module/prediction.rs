//! What the status says before a move or a failure, and afterwards, compared with what the participants experience.

mod benchmark;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{
    locked,
    site::{CURRENT, Event, KEY, Login, MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person, Site},
};
use crate::{
    health::run,
    prosody::session::{Session, Transport},
    support::{TestProxy, poll_until, prosody::token},
    upgrade::upgrades::Upgrades,
};

const STATUS: &str = "/v1/status?refresh=true";
const MOVE: &str = "/v1/consequences?order=move&room=board&shard=b";

/// Waits until the prediction at `path` has these numbers of participants and of rooms that lose their rules.
async fn until_predicted(proxy: &TestProxy, path: &str, expected: Value) {
    let counts = async || {
        let response = proxy.json(path).await;
        let prediction = &response.get("survival").unwrap_or(&response)["prediction"];

        let mut counts = json!({"continuing": prediction["continuing"], "rooms": prediction["rooms_losing_rules"]});
        for group in prediction["others"].as_array().into_iter().flatten() {
            counts[group["reason"].as_str().unwrap()] = group["participants"].clone();
        }
        counts
    };
    poll_until(&expected.to_string(), counts, |counts| *counts == expected).await;
}

async fn until_printed(proxy: &TestProxy, text: &str) {
    poll_until(text, async || run(proxy, "ctl status").await.1, |status| status.contains(text)).await;
}

/// Enters the locked room with a session that cannot be resumed.
async fn enter_without_resumption(site: &Site, transport: Transport, path: &str) -> Person {
    let mut person = site.person(1, path, "board").await;
    let url = format!("{}/{path}?room=board", person.base);
    person.client.session = Session::log_in(transport, &url, Some(path)).await.unwrap();

    assert_eq!(person.enter("secret").await, PARTICIPANT);
    person.until_announced().await;
    person
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn prediction_of_either_replica_equals_the_outcome() {
    let check = async |(event, path, expected)| {
        let mut site = Site::start().await;
        let [mut host, mut member] = locked(&site, "board").await;
        let mut plain = enter_without_resumption(&site, Transport::WebSocket, "xmpp-websocket").await;
        let _bosh = enter_without_resumption(&site, Transport::Bosh, "http-bind").await;

        let mut outsider = site.person(0, "outsider", "board").await;
        assert_eq!(outsider.enter("").await, NEEDS_PASSWORD);

        // A page changes networks, and names no rules when it resumes.
        let _old_network = std::mem::replace(&mut member.client.session, Session::Closed);
        member.client.resume(&member.base, 0).await.unwrap();

        for replica in 0..2 {
            until_predicted(site.cluster.proxy(replica), path, Value::clone(&expected)).await;
        }

        site.interrupt(event, &["board"]).await;
        let are_asked = join_all([&mut host, &mut member, &mut plain].map(Person::is_asked_to_rejoin)).await;
        assert_eq!(are_asked, [true, false, event == Event::Move]);
    };

    let cases = [
        (Event::Move, MOVE, json!({"continuing": 2, "unobserved": 1, "bosh": 1, "rooms": 0})),
        (Event::Kill, STATUS, json!({"continuing": 1, "unobserved": 1, "not_resumable": 1, "bosh": 1, "rooms": 0})),
    ];
    join_all(cases.map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_without_a_record_is_predicted_to_lose_its_rules() {
    let site = Site::start().await;
    site.pin("alias", "a").await;

    // The proxy and Prosody know the room by different names, as on a site that rewrites its URLs.
    let mut people = [site.person(0, "host", "alias").await, site.person(1, "member", "alias").await];
    for person in &mut people {
        person.room = person.room.replace("alias", "board");
        person.enter("").await;
    }

    until_predicted(site.cluster.proxy(0), STATUS, json!({"continuing": 0, "rules": 2, "rooms": 1})).await;
    until_printed(site.cluster.proxy(0), "would not survive the loss of its shard. Missing: a usable record").await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn page_with_the_script_is_predicted_to_reload_on_a_shard_without_the_module() {
    let site = Site::with_keys([Some(KEY), None]).await;
    let mut host = site.host("board").await;
    let mut member = site.person(0, "member", "board").await;
    assert_eq!(member.enter("").await, PARTICIPANT);

    for person in [&mut host, &mut member] {
        person.until_announced().await;
        let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        person.client.session.send_iq("get", &person.room, query).await.unwrap();
    }
    until_predicted(site.cluster.proxy(0), MOVE, json!({"continuing": 0, "rules": 2, "rooms": 1})).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn prediction_names_what_it_cannot_promise() {
    let site = Site::with_guests(|configuration| configuration).await;
    let _people = locked(&site, "board").await;
    let proxy = site.cluster.proxy(0);

    let login = Login { token: Some(token(KEY, "board", &json!({"exp": 1.5}))), ..Login::GUEST };
    let mut late = site.person_as("late", "board", login).await;
    assert_eq!(late.enter("secret").await, PARTICIPANT);

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(proxy).await;
    until_predicted(proxy, STATUS, json!({"continuing": 1, "expired_token": 1, "old_process": 1, "rooms": 0})).await;

    site.cluster.replicas[1].proxy.process.signal("STOP");
    until_printed(proxy, "Not every replica has reported").await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_those_who_have_entered_again_count_after_the_loss_of_a_machine() {
    let mut site = Site::with_edited_shards(CURRENT, |configuration| configuration).await;
    let mut host = site.host("board").await;
    let mut member = site.person(1, "member", "board").await;
    assert_eq!(member.enter("").await, PARTICIPANT);

    // The record that has the password also lists both participants. `Site::sync` would add a third.
    host.client.configure("roomsecret", "secret").await;
    member.until_announced().await;
    host.has_received("").await;
    let preview = async || site.preview(0, "board").await;
    poll_until("the record arrives", preview, |preview| preview["text"].to_string().contains("keeps its password"))
        .await;
    until_printed(site.cluster.proxy(0), "2 of 2 participants would continue").await;

    site.cluster.replicas[1].proxy.process.kill();
    site.shards[0].process.kill();
    let proxy = site.cluster.proxy(0);

    assert!(host.is_asked_to_rejoin().await);
    until_printed(proxy, "its meetings had 2 participants (entered again: 0, not back: 2)").await;

    let mut stranger = site.person(0, "stranger", "board").await;
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);
    assert_eq!(host.come_back().await, MODERATOR);
    until_printed(proxy, "(entered again: 1, not back: 1)").await;

    member.base = proxy.base();
    assert_eq!(member.come_back().await, PARTICIPANT);
    until_printed(proxy, "(entered again: 2)").await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn returns_are_unknown_while_a_shard_without_new_rooms_lists_no_sessions() {
    let mut site = Site::with_keys([Some(KEY), None]).await;
    let _host = site.host("board").await;
    let proxy = site.cluster.proxy(0);
    proxy.metric_reaches("roompin_module_records", 1.0).await;
    until_printed(proxy, "of 1 participant would continue").await;

    assert_eq!(proxy.admin_request("POST", "/v1/shards/b/drain").await.status, 200);
    site.shards[0].process.kill();
    until_printed(proxy, "(entered again: 0, unknown: 1)").await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn status_warns_while_the_latest_page_lacks_internals_of_the_application() {
    let site = Site::start().await;
    let proxy = site.cluster.proxy(0);
    let _people = locked(&site, "board").await;
    let join = async |name: &str, password: &str, page: &str| {
        let mut person = site.person(0, name, "board").await;
        let content = format!("<x xmlns='http://jabber.org/protocol/muc'><password>{password}</password></x>{page}");
        person.send("presence", &format!("to='{}'", person.nick()), &content).await;
        person.join_result(&person.room.clone()).await
    };
    let page = |missing| format!("<page xmlns='urn:roompin:1' missing='{missing}'/>");
    let warnings = async || {
        let findings = proxy.json(STATUS).await["findings"].take();
        let is_relevant = |finding: &&Value| finding["cause"].to_string().contains("page script needs");
        Value::from_iter(findings.as_array().unwrap().iter().filter(is_relevant).cloned())
    };

    assert_eq!(join("new", "secret", &page("moderation chat tracks rejoined forged")).await, PARTICIPANT);
    assert_eq!(join("old", "secret", "").await, PARTICIPANT);
    assert_eq!(join("outsider", "", &page("sharing")).await, NEEDS_PASSWORD);
    site.sync("a").await;

    let found = poll_until("the warning", warnings, |found| *found != json!([])).await;
    let cause = "pages report that this release of Jitsi lacks something that the page script needs, so pages reload \
                 instead of rejoining; microphones and cameras stay off after a move; the chat is not reopened";
    assert_eq!(found.as_array().unwrap().len(), 1);
    assert_eq!(found[0]["cause"], cause);
    assert!(found[0]["severity"] == "warning" && found[0]["subjects"] == json!(["a"]), "{found}");
    until_printed(proxy, "Upgrade Roompin").await;

    assert_eq!(join("upgraded", "secret", &page("")).await, PARTICIPANT);
    poll_until("the end of the warning", warnings, |found| *found == json!([])).await;
}
