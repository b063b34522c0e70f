//! One shard, whose replica is played by the test. A test can thus supply any record, read what the module publishes,
//! and advance the module's clock.

use std::{convert::identity, sync::Arc, time::Duration};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest, hmac,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use tokio::{
    sync::Mutex,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::site::{KEY, MODERATOR, PARTICIPANT, Person};
use crate::support::{CONFERENCE, Prosody, poll_until, proxy::client};

/// The module's own refusal of a join.
pub(super) const REFUSED: &str = "not-allowed";
/// The rules ID of [`Room::record_with`].
pub(super) const RULES_ID: &str = "restored";
/// The generation of [`Room::record_with`], from a shard whose clock is far ahead.
pub(super) const GENERATION: u64 = 9_000_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Shorter than the interval of the module's periodic check, which would hide a missing update.
const RECORD_TIMEOUT: Duration = Duration::from_secs(12);

/// Returns the rules of a room with the password `secret`.
pub(super) fn password() -> Value {
    json!({"password": "secret"})
}

fn derive_key(purpose: &[u8]) -> LessSafeKey {
    let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, KEY.as_bytes()), purpose);
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, derived.as_ref()).unwrap())
}

/// A client for version 1 of the feed's protocol, without the proxy's code.
pub(super) struct Replica {
    client: reqwest::Client,
    url: String,
    follower: String,
    /// The answers by the room's JID. Any other room is pinned to the shard, and has no record.
    answers: Value,
    wants_health: bool,
}

impl Replica {
    /// Sends a poll with these fields in place of the defaults. Without `boot`, it returns all records at once.
    pub(super) async fn poll(&self, fields: Value) -> Value {
        let mut request =
            json!({"follower": self.follower, "active": true, "health": self.wants_health, "answers": {}});
        request.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());

        let nonce: [u8; 12] = rand::random();
        let mut body = request.to_string().into_bytes();
        let key = derive_key(b"roompin request");
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut body).unwrap();

        let request = self.client.post(&self.url).header("Roompin-Feed", "1");
        let response = request.body([&nonce[..], &body].concat()).send().await.unwrap();
        let mut response = response.error_for_status().unwrap().bytes().await.unwrap().to_vec();

        let key = derive_key(&[&b"roompin response"[..], &nonce].concat());
        let (nonce, data) = response.split_first_chunk_mut().unwrap();
        let text = key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), data).unwrap();
        serde_json::from_slice(text).unwrap()
    }

    /// Continues as a new process.
    pub(super) async fn restart(&mut self) {
        self.follower.push('+');
        self.poll(json!({})).await;
    }

    /// Waits until the module asks about a room, and returns the lookup's ID.
    pub(super) async fn until_lookup(&self, room: &Room<'_>) -> String {
        let lookup = async || self.poll(json!({})).await["lookups"][&room.jid].take();
        poll_until("the lookup", lookup, Value::is_string).await.as_str().unwrap().into()
    }

    async fn answer_lookups(&self) {
        let page = self.poll(json!({})).await;

        for (room, lookup) in page["lookups"].as_object().unwrap() {
            let answer = self.answers.get(room).cloned().unwrap_or_else(|| json!({"pinned": true}));
            self.poll(json!({"answers": {lookup.as_str().unwrap(): answer}})).await;
        }
    }
}

pub(super) struct Shard {
    pub(super) prosody: Prosody,
    /// The replica answers lookups by itself, except while a test holds this lock.
    pub(super) replica: Arc<Mutex<Replica>>,
    task: JoinHandle<()>,
}

impl Shard {
    pub(super) async fn start() -> Self {
        Self::with_configuration(identity).await
    }

    pub(super) async fn with_configuration(edit: impl FnOnce(String) -> String) -> Self {
        let edit = |it| edit(it).replace("\"roompin\"", "'test_control'").replace("min = \"info\"", "min = 'debug'");
        let prosody = Prosody::as_jitsi("a", Prosody::MODULE, Some(KEY), edit).await;

        let replica = Replica {
            client: client(),
            url: prosody.base() + "/http-bind",
            follower: "first".into(),
            answers: json!({}),
            wants_health: false,
        };
        let replica = Arc::new(Mutex::new(replica));
        let polling = Arc::clone(&replica);
        let task = tokio::spawn(async move {
            loop {
                sleep(POLL_INTERVAL).await;
                polling.lock().await.answer_lookups().await;
            }
        });

        Self { prosody, replica, task }
    }

    /// Starts a shard with breweries, on which a [`Person`] named `focus` can play Jicofo.
    pub(super) async fn with_breweries() -> Self {
        let as_admin =
            |it: String| it.replace("\"focus@focus.meet.test\"", "'focus@focus.meet.test', 'focus@meet.test'");
        Self::with_configuration(|it| as_admin(it).replace("\"roompin_brewery\"", "")).await
    }

    pub(super) fn room<'a>(&'a self, name: &'a str) -> Room<'a> {
        Room { shard: self, name, jid: format!("{name}@{CONFERENCE}") }
    }

    /// Returns a room that has moved here with the record of [`Room::record_with`].
    pub(super) async fn moved_room<'a>(&'a self, name: &'a str, rules: Value) -> Room<'a> {
        let room = self.room(name);
        room.answer(json!({"pinned": true, "record": room.record_with(&rules)})).await;
        room
    }

    /// Makes the replica request the shard's health from now on, and waits until that matches.
    pub(super) async fn until_health(&self, what: &str, matches: impl Fn(&Value) -> bool) {
        self.replica.lock().await.wants_health = true;
        let health = async || self.replica.lock().await.poll(json!({})).await["health"].take();
        poll_until(what, health, matches).await;
    }

    /// Returns the lines of Prosody's log that contain `text`.
    pub(super) fn log_lines(&self, text: &str) -> Vec<String> {
        self.prosody.process.log().lines().filter(|line| line.contains(text)).map(Into::into).collect()
    }
}

impl Drop for Shard {
    /// The module survives its own errors, so only the log shows them.
    fn drop(&mut self) {
        self.task.abort();

        let errors = [self.log_lines("traceback"), self.log_lines("Failed to restore")].concat();
        assert!(errors.is_empty() || std::thread::panicking(), "{}", self.prosody.process.log());
    }
}

pub(super) struct Room<'a> {
    shard: &'a Shard,
    name: &'a str,
    pub(super) jid: String,
}

impl Room<'_> {
    /// Returns the ID of the seat of a [`Person`] without a token.
    pub(super) fn seat_id(&self, name: &str) -> String {
        let hash = digest::digest(&digest::SHA256, format!("{}\0{name:_<32}\0", self.jid).as_bytes());
        STANDARD.encode(&hash.as_ref()[..15])
    }

    /// Returns a record with these rules, and with the seats that all tests use.
    pub(super) fn record_with(&self, rules: &Value) -> Value {
        let seats = json!({
            self.seat_id("host"): [{"moderator": true}],
            self.seat_id("cohost"): [{"moderator": true, "features": {"recording": true}}],
            self.seat_id("member"): [{}],
            self.seat_id("speaker"): [{"audio": true}],
            self.seat_id("two-tabs"): [{}, {}],
        });
        let state = json!({"rules": rules, "seats": seats}).to_string();

        // The module only reads whether there is any protection.
        let protections = json!({"password": true});
        json!({"generation": GENERATION, "revision": 1, "rules": RULES_ID, "protections": protections, "state": state})
    }

    /// Sets the answer to all further lookups.
    pub(super) async fn answer(&self, answer: Value) {
        self.shard.replica.lock().await.answers[&self.jid] = answer;
    }

    /// Logs in with a new JID.
    pub(super) async fn person(&self, name: &str) -> Person {
        let account = format!("anonymous{}", rand::random::<u64>());
        let mut person = Person::log_in(self.shard.prosody.base(), &account, self.name).await;
        person.name = name.into();
        person
    }

    /// Returns the result of an attempt to enter without a password.
    pub(super) async fn attempt(&self, name: &str) -> String {
        self.person(name).await.enter("").await
    }

    /// Returns a participant who has entered.
    pub(super) async fn admit(&self, name: &str, password: &str) -> Person {
        let mut person = self.person(name).await;
        let result = person.enter(password).await;
        assert!([MODERATOR, PARTICIPANT].contains(&result.as_str()), "{name} in {}: {result}", self.name);
        person
    }

    /// Returns the published record, with its `state` decoded.
    pub(super) async fn record(&self) -> Value {
        let replica = self.shard.replica.lock().await;

        // The module publishes from a timer, which may not have run when a client gets the response to its stanza.
        let timers = replica.client.get(self.shard.prosody.base() + "/due-timers").send().await.unwrap();
        timers.error_for_status().unwrap();

        let mut record = replica.poll(json!({})).await["records"][&self.jid].take();
        if let Some(state) = record["state"].as_str() {
            record["state"] = serde_json::from_str(state).unwrap();
        }
        record
    }

    pub(super) async fn until_record(&self, what: &str, matches: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + RECORD_TIMEOUT;
        loop {
            let record = self.record().await;
            if matches(&record) {
                return record;
            }

            assert!(Instant::now() < deadline, "waiting for {what} in {}: {record}", self.name);
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the number of a browser's seats in a published record.
    pub(super) fn seats(&self, record: &Value, name: &str) -> usize {
        record["state"]["seats"][self.seat_id(name)].as_array().map_or(0, Vec::len)
    }

    pub(super) async fn until_seats(&self, name: &str, count: usize) -> Value {
        self.until_record(&format!("{count} seats of {name}"), |record| self.seats(record, name) == count).await
    }
}

impl Person {
    /// Sends a command to `mod_test_control.lua`.
    pub(super) async fn control(&mut self, command: &str, value: &str) {
        self.query(command, value).await;
    }

    /// Like [`Self::control`], and returns the command's result.
    pub(super) async fn query(&mut self, command: &str, value: &str) -> String {
        let id = rand::random::<u64>().to_string();
        let request = format!("<control xmlns='test' command='{command}' value='{value}' room='{}'/>", self.room);
        self.send("iq", &format!("type='set' id='{id}' to='{CONFERENCE}'"), &request).await;
        let response = self.until(command, |stanza| stanza.attribute("id") == Some(&id)).await;
        response.child("result").unwrap_or_else(|| panic!("{command}: {response:?}")).text.clone()
    }

    /// Ends the session without leaving the room, as a proxy does when it moves the room.
    pub(super) async fn close(&mut self) {
        self.client.session.send("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>").await.unwrap();
        while self.client.session.receive().await.is_ok() {}
    }
}
