//! Two shards and two replicas with the shard module, and clients that join as Jitsi Meet does.

use std::{convert::identity, fs, time::Duration};

use serde_json::Value;
use tokio::time::timeout;

use crate::{
    calls::{SNAPSHOT, complete_pins},
    prosody::{
        bosh::Bosh,
        rejoin::REJOIN,
        resumption::ResumableClient,
        session::{Session, Transport},
        xml::Element,
    },
    support::{
        CONFERENCE, Prosody,
        cluster::{ReplicaConfig, TestCluster},
        poll_until,
        shards::named,
        until,
    },
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

pub(super) const KEY: &str = "0123456789abcdef0123456789abcdef";
pub(super) const OTHER_KEY: &str = "fedcba9876543210fedcba9876543210";
/// The results of [`Person::enter`].
pub(super) const MODERATOR: &str = "moderator";
pub(super) const PARTICIPANT: &str = "participant";
pub(super) const IN_LOBBY: &str = "registration-required";
pub(super) const NEEDS_PASSWORD: &str = "not-authorized";
pub(super) const NEEDS_HOST: &str = "waiting for a host";
/// The result of [`Site::call`] if the proxy refuses the call.
pub(super) const NO_LOGIN: &str = "no login mechanism";

const MUC: &str = "http://jabber.org/protocol/muc";
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// The reason why the participants of a room on shard `a` lose their sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Move,
    Kill,
    /// Prosody is restarted with this signal.
    Restart(&'static str),
}

/// The proxy's binary, and the directories of the modules on shards `a` and `b`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Versions<'a> {
    pub(super) proxy: &'a str,
    pub(super) modules: [&'a str; 2],
}

pub(super) const CURRENT: Versions<'_> =
    Versions { proxy: env!("CARGO_BIN_EXE_roompin-proxy"), modules: [Prosody::MODULE; 2] };

pub(super) struct Site {
    pub(super) cluster: TestCluster,
    pub(super) shards: [Prosody; 2],
}

impl Site {
    pub(super) async fn start() -> Self {
        Self::with_keys([Some(KEY); 2]).await
    }

    /// A shard without a key has no module.
    pub(super) async fn with_keys(keys: [Option<&str>; 2]) -> Self {
        Self::with_settings(keys, CURRENT, "").await
    }

    pub(super) async fn with_versions(versions: Versions<'_>) -> Self {
        Self::with_settings([Some(KEY); 2], versions, "").await
    }

    /// Like [`Self::with_keys`], but the replicas have run for long enough to accept telephone calls.
    pub(super) async fn for_calls(keys: [Option<&str>; 2]) -> (Self, Upgrades) {
        let mut site = Self::with_settings(keys, CURRENT, SNAPSHOT).await;
        let successor = complete_pins(&mut site.cluster).await;
        site.until_modules(keys).await;

        (site, successor)
    }

    /// Lets `edit` change the configuration of both Prosodys. The replicas run their default health checks.
    pub(super) async fn with_edited_shards(versions: Versions<'_>, edit: impl Fn(String) -> String) -> Self {
        Self::launch([Some(KEY); 2], versions, "", edit, |config| config.probes = "probes: {}\n").await
    }

    async fn with_settings(keys: [Option<&str>; 2], versions: Versions<'_>, more: &str) -> Self {
        Self::launch(keys, versions, more, identity, |_| {}).await
    }

    async fn launch(
        keys: [Option<&str>; 2],
        versions: Versions<'_>,
        more: &str,
        edit_shard: impl Fn(String) -> String,
        edit_replica: impl Fn(&mut ReplicaConfig),
    ) -> Self {
        let start = |name, n: usize| Prosody::as_jitsi(name, versions.modules[n], keys[n], &edit_shard);
        let shards: [Prosody; 2] = tokio::join!(start("a", 0), start("b", 1)).into();
        let mut cluster = TestCluster::with(Vec::new());
        let key_file = cluster.key("shard");
        fs::write(&key_file, KEY).unwrap();

        let addresses = named(&shards.each_ref().map(|shard| (shard.name(), shard.address())));
        let sections =
            format!("{addresses}{REJOIN}{UPGRADE_SOCKET}{more}shard_module: {{key_file: {}}}\n", key_file.display());
        let configure = |_, config: &mut ReplicaConfig| {
            config.shards.clone_from(&sections);
            config.program = versions.proxy.into();
            edit_replica(config);
        };
        cluster.start_replicas(2, configure).await;

        let site = Self { cluster, shards };
        site.until_modules(keys).await;
        site
    }

    /// Waits until the replicas report the states that follow from the shards' keys.
    pub(super) async fn until_modules(&self, keys: [Option<&str>; 2]) {
        for (shard, key) in ["a", "b"].into_iter().zip(keys) {
            self.until_module(shard, key.map_or("missing", |key| if key == KEY { "connected" } else { "wrong_key" }))
                .await;
        }
    }

    pub(super) async fn until_module(&self, shard: &str, status: &str) {
        for replica in &self.cluster.replicas {
            replica.proxy.until_shard(shard, status, |shard| shard["module"] == status).await;
        }
    }

    pub(super) async fn pin(&self, room: &str, shard: &str) {
        // A crowd can make a shard slow, and it then accepts no room for a while.
        let put = async || self.cluster.proxy(0).put(room, shard).await;
        poll_until("the shard accepts the room", put, |response| response.status == 200).await;

        until("the other replica has the pin", async || {
            self.cluster
                .proxy(1)
                .admin_request("GET", &format!("/v1/rooms/{room}"))
                .await
                .body
                .contains(&format!(":\"{shard}\""))
        })
        .await;
    }

    /// Returns what `ctl` would say before it moves the room.
    pub(super) async fn preview(&self, replica: usize, room: &str) -> Value {
        self.cluster.proxy(replica).json(&format!("/v1/consequences?order=unpin&room={room}")).await
    }

    /// Waits until both replicas know everything that has happened on a shard, apart from recent arrivals and departures.
    /// The feed is ordered, so it is enough to see a later meeting.
    pub(super) async fn sync(&self, shard: &str) {
        let room = format!("sync{}", rand::random::<u32>());
        self.pin(&room, shard).await;

        let mut person = self.person(0, "sync", &room).await;
        person.enter("").await;
        for replica in 0..2 {
            let preview = async || self.preview(replica, &room).await;
            poll_until("the record arrives", preview, |preview| preview["keeps_protection"] == true).await;
        }
    }

    pub(super) async fn person(&self, replica: usize, name: &str, room: &str) -> Person {
        Person::log_in(self.cluster.proxy(replica).base(), name, room).await
    }

    /// Logs in by BOSH with the URL that Jigasi has. Returns `None` if the proxy refuses the call.
    pub(super) async fn caller(&self, room: &str) -> Option<Person> {
        let user = format!("caller{}", rand::random::<u32>());
        let mut caller = self.person(0, &user, room).await;
        let url = format!("{}/http-bind?room={room}&roompin=gateway", caller.base);

        let mut probe = Session::Bosh(Bosh::open(&url, async {}).await.unwrap());
        probe.expect("features").await.unwrap().child("mechanisms")?;

        caller.client.session = Session::connect(Transport::Bosh, &url, Some(&user), async {}).await.unwrap();
        caller.client.session.bind().await.unwrap();
        Some(caller)
    }

    /// Enters a room as Jigasi does, and returns the result.
    pub(super) async fn call(&self, room: &str) -> String {
        match self.caller(room).await {
            Some(mut caller) => caller.enter("").await,
            None => NO_LOGIN.into(),
        }
    }

    /// Starts a meeting on shard `a`, and returns its moderator.
    pub(super) async fn host(&self, room: &str) -> Person {
        self.pin(room, "a").await;

        let mut host = self.person(0, "host", room).await;
        host.request = "login='true'";
        host.enter("").await;
        host.until_moderator().await;
        host
    }

    pub(super) async fn interrupt(&mut self, event: Event, rooms: &[&str]) {
        match event {
            Event::Move => {
                for room in rooms {
                    self.pin(room, "b").await;
                }
            }
            Event::Kill => {
                self.shards[0].process.kill();
                for replica in &self.cluster.replicas {
                    replica.proxy.until_state("a", "down").await;
                }
            }
            Event::Restart(signal) => {
                // The rooms must stay, however long the restart takes.
                assert_eq!(self.cluster.proxy(0).admin_request("POST", "/v1/shards/b/down").await.status, 200);
                self.shards[0].process.signal(signal);
                self.shards[0].process.wait(STEP_TIMEOUT).await;
                self.shards[0].process.restart();
                self.shards[0].ready().await;
                for replica in &self.cluster.replicas {
                    replica.proxy.until_state("a", "ready").await;
                }
            }
        }
    }
}

impl Drop for Site {
    /// The module survives its own errors, so only the log shows them.
    fn drop(&mut self) {
        for shard in self.shards.iter().filter(|_| !std::thread::panicking()) {
            let log = shard.process.log();
            assert!(
                !["traceback", "Failed to restore", "has not responded"].iter().any(|text| log.contains(text)),
                "{log}"
            );
        }
    }
}

/// A browser, whose machine ID is derived from its name.
pub(super) struct Person {
    pub(super) client: ResumableClient,
    pub(super) base: String,
    name: String,
    /// The JID of the room to enter.
    pub(super) room: String,
    /// Additional attributes of the request to Jicofo.
    pub(super) request: &'static str,
    /// The stanzas that were read since the last attempt to enter.
    seen: Vec<Element>,
}

impl Person {
    pub(super) async fn log_in(base: String, name: &str, room: &str) -> Self {
        let client = ResumableClient::log_in_as(&base, name.into(), room.into()).await.unwrap();

        Self { client, base, name: name.into(), room: format!("{room}@{CONFERENCE}"), request: "", seen: Vec::new() }
    }

    /// Returns whether Jicofo has opened the room.
    pub(super) async fn ask_jicofo(&mut self) -> bool {
        let Self { room, name, request, .. } = self;
        let conference = format!(
            "<conference xmlns='http://jitsi.org/protocol/focus' room='{room}' machine-uid='{name:_<32}' {request}/>"
        );
        let response = self.client.session.send_iq("set", "focus.meet.test", &conference).await.unwrap();
        response.attribute("type") == Some("result")
    }

    /// Controls the stand-in for Jicofo.
    pub(super) async fn tell_jicofo(&mut self, command: &str) {
        let request = format!("<{command} xmlns='test' room='{}'/>", self.room);
        self.client.session.send_iq("set", "focus.meet.test", &request).await.unwrap();
    }

    /// Asks Jicofo for the room and joins it. Returns the role, or the reason for the refusal.
    pub(super) async fn enter(&mut self, password: &str) -> String {
        if !self.ask_jicofo().await {
            return NEEDS_HOST.into();
        }

        self.seen.clear();
        let result = self.join(&self.room.clone(), password).await;
        if result == IN_LOBBY {
            self.join(&self.room.replace("conference", "lobby"), "").await;
        }
        result
    }

    /// Joins a room without asking Jicofo.
    pub(super) async fn join(&mut self, room: &str, password: &str) -> String {
        self.send_join(room, password).await;
        self.join_result(room).await
    }

    /// The first half of [`Self::join`].
    pub(super) async fn send_join(&mut self, room: &str, password: &str) {
        let attributes = format!("to='{room}/{}'", self.name);
        self.send("presence", &attributes, &format!("<x xmlns='{MUC}'><password>{password}</password></x>")).await;
    }

    /// The second half of [`Self::join`].
    pub(super) async fn join_result(&mut self, room: &str) -> String {
        let nick = format!("{room}/{}", self.name);
        let is_response = |stanza: &Element| stanza.name == "presence" && stanza.attribute("from") == Some(&nick);
        let presence = self.until("the room's response", is_response).await;
        match presence.child("error") {
            Some(error) => error.children[0].name.clone(),
            None => role(&presence).unwrap().into(),
        }
    }

    /// Returns whether the proxy asks for a rejoin, as opposed to a reload.
    pub(super) async fn is_asked_to_rejoin(&mut self) -> bool {
        self.client.await_rejoin_request(&self.base).await.is_ok()
    }

    /// Starts a new session with a new JID, as after a rejoin or a reload, and enters without a password.
    pub(super) async fn come_back(&mut self) -> String {
        self.reconnect().await;
        self.enter("").await
    }

    /// The first half of [`Self::come_back`].
    pub(super) async fn reconnect(&mut self) {
        let user = format!("anonymous{}", rand::random::<u64>());
        self.client = ResumableClient::log_in_as(&self.base, user, self.client.room.clone()).await.unwrap();
        self.seen.clear();
    }

    pub(super) async fn leave(&mut self, status: &str) {
        let nick = self.nick();
        self.send("presence", &format!("to='{nick}' type='unavailable'"), &format!("<status>{status}</status>")).await;
        self.until_left(&nick).await;
    }

    pub(super) async fn until_left(&mut self, nick: &str) {
        let has_left = |stanza: &Element| {
            stanza.attribute("from") == Some(nick) && stanza.attribute("type") == Some("unavailable")
        };
        self.until("a departure", has_left).await;
    }

    /// Returns the occupant JID.
    pub(super) fn nick(&self) -> String {
        format!("{}/{}", self.room, self.name)
    }

    /// Reads everything that the shard has sent so far. Nagle's algorithm can delay it beyond the feed.
    pub(super) async fn catch_up(&mut self) {
        self.client.occupants().await.unwrap();
    }

    /// Changes a role or an affiliation, and returns whether that was allowed.
    pub(super) async fn administer(&mut self, item: &str) -> bool {
        let query = format!("<query xmlns='{MUC}#admin'><item {item}/></query>");
        self.client.session.send_iq("set", &self.room, &query).await.unwrap().attribute("type") == Some("result")
    }

    pub(super) async fn send(&mut self, name: &str, attributes: &str, content: &str) {
        self.client
            .session
            .send(&format!("<{name} xmlns='jabber:client' {attributes}>{content}</{name}>"))
            .await
            .unwrap();
    }

    pub(super) async fn until_moderator(&mut self) {
        let nick = self.nick();
        self.until("the role", |stanza| stanza.attribute("from") == Some(&nick) && role(stanza) == Some(MODERATOR))
            .await;
    }

    /// Waits until the module has published this client's seat in a protected room, or knows that it waits.
    pub(super) async fn until_announced(&mut self) {
        self.until("the rules", |stanza| stanza.child("rules").is_some()).await;
    }

    pub(super) fn has_seen(&self, text: &str) -> bool {
        format!("{:?}", self.seen).contains(text)
    }

    pub(super) async fn until(&mut self, what: &str, matches: impl Fn(&Element) -> bool) -> Element {
        loop {
            if let Some(stanza) = self.seen.iter().find(|stanza| matches(stanza)) {
                return stanza.clone();
            }

            let stanza = timeout(STEP_TIMEOUT, self.client.session.receive()).await;
            self.seen.push(stanza.unwrap_or_else(|_| panic!("{} waits for {what}", self.name)).unwrap());
        }
    }
}

fn role(presence: &Element) -> Option<&str> {
    presence.children.iter().find_map(|x| x.child("item")?.attribute("role"))
}
