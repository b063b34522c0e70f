//! Two shards and two replicas with the shard module.

use std::{convert::identity, fs};

use serde_json::Value;

use super::person::STEP_TIMEOUT;
pub(super) use super::person::{IN_LOBBY, Login, MODERATOR, NEEDS_HOST, NEEDS_PASSWORD, PARTICIPANT, Person};
use crate::{
    calls::{SNAPSHOT, complete_pins},
    prosody::{
        bosh::Bosh,
        rejoin::REJOIN,
        session::{Session, Transport},
    },
    support::{
        Prosody,
        cluster::{ReplicaConfig, TestCluster},
        poll_until,
        shards::named,
        until,
    },
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

pub(super) const KEY: &str = "0123456789abcdef0123456789abcdef";
pub(super) const OTHER_KEY: &str = "fedcba9876543210fedcba9876543210";
/// The result of [`Site::call`] if the proxy refuses the call.
pub(super) const NO_LOGIN: &str = "no login mechanism";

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
    /// On a site with tokens, the `context` of a host's.
    pub(super) host_context: Option<Value>,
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

    /// Like [`Self::start`], with a domain for guests, and with the configuration that `edit` returns for both shards.
    pub(super) async fn with_guests(edit: impl Fn(String) -> String) -> Self {
        let edit = |configuration| edit(configuration) + "VirtualHost 'guest.meet.test'\nauthentication = 'anybody'\n";
        Self::launch([Some(KEY); 2], CURRENT, "", edit, |_| {}).await
    }

    async fn with_settings(keys: [Option<&str>; 2], versions: Versions<'_>, more: &str) -> Self {
        Self::launch(keys, versions, more, identity, |_| {}).await
    }

    pub(super) async fn launch(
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

        let site = Self { cluster, shards, host_context: None };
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

    /// Logs in on the main domain.
    pub(super) async fn person(&self, replica: usize, name: &str, room: &str) -> Person {
        let login = self.host_context.as_ref().map_or(Login::ACCOUNT, |context| Login::with_token(room, context));
        Person::log_in_as(self.cluster.proxy(replica).base(), name, room, login).await
    }

    pub(super) async fn person_as(&self, name: &str, room: &str, login: Login) -> Person {
        Person::log_in_as(self.cluster.proxy(1).base(), name, room, login).await
    }

    /// Logs in by BOSH with the URL that Jigasi has. Returns `None` if the proxy refuses the call.
    pub(super) async fn caller(&self, room: &str) -> Option<Person> {
        let user = format!("caller{}", rand::random::<u32>());
        let mut caller = self.person(0, &user, room).await;
        let url = format!("{}/http-bind?room={room}&roompin=gateway", caller.base);

        let mut probe = Session::Bosh(Bosh::open(&url, async {}).await.unwrap());
        probe.expect("features").await.unwrap().child("mechanisms")?;

        caller.client.session = Session::log_in(Transport::Bosh, &url, Some(&user)).await.unwrap();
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
