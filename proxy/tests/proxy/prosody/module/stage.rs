//! A room whose clients use every transport, and leave in every way.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rand::{SeedableRng, rngs::StdRng};
use serde_json::json;
use testkit::simulation::{Counts, run_seeds_with_default};

use super::{scripted::Shard, site::Person};
use crate::{
    prosody::session::{Session, Transport},
    support::Prosody,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    /// A WebSocket with stream management.
    Resumable,
    WebSocket,
    Bosh,
}

impl Link {
    pub(super) const ALL: [Self; 3] = [Self::Resumable, Self::WebSocket, Self::Bosh];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    HangUp,
    /// The page is closed or reloaded. It sends a presence without a recipient, and ends its stream.
    Unload,
    /// The client has no media connection.
    FailedCall,
    /// The client leaves for a breakout room, and never arrives.
    Switch,
    /// The client responds to the room with an error.
    Bounce,
    EndOfStream,
    ClosedSocket,
    /// The socket stays open.
    Silence,
    Kick,
    Ban,
}

impl Exit {
    pub(super) const ALL: [Self; 10] = [
        Self::HangUp,
        Self::Unload,
        Self::FailedCall,
        Self::Switch,
        Self::Bounce,
        Self::EndOfStream,
        Self::ClosedSocket,
        Self::Silence,
        Self::Kick,
        Self::Ban,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lock {
    /// The password is `secret`.
    Password,
    Lobby,
}

/// Adds the account of [`Stage::admin`] to Prosody's configuration.
pub(super) fn with_admin(configuration: &str) -> String {
    let configuration = configuration.replace("admins = {", "admins = { 'admin@meet.test',");
    format!("network_settings = {{ nagle = false }}\n{configuration}")
}

pub(super) async fn start_shard() -> Shard {
    Shard::with_configuration(|it| with_admin(&it)).await
}

/// Runs a test for each seed. The test lists its steps, which a failure prints.
pub(super) fn run_seeds(default_seeds: u64, test: impl AsyncFn(&mut StdRng, &mut Vec<String>) + Sync) {
    let run = |seed, _| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let mut steps = Vec::new();
        let work = AssertUnwindSafe(|| runtime.block_on(test(&mut StdRng::seed_from_u64(seed), &mut steps)));
        catch_unwind(work)
            .map(|()| Counts::default())
            .map_err(|_| steps.join("\n"))
            .inspect_err(|steps| eprintln!("seed {seed}: {steps}"))
    };
    run_seeds_with_default(default_seeds, run, &[]);
}

pub(super) struct Stage {
    /// Has a moderator's powers without being in the room.
    pub(super) admin: Person,
    pages: usize,
}

impl Stage {
    pub(super) async fn new(prosody: &Prosody, room: &str) -> Self {
        Self { admin: Person::log_in(prosody.base(), "admin", room).await, pages: 0 }
    }

    /// Opens a page with a new JID and nickname, and returns it with the result of its attempt to enter.
    pub(super) async fn open(&mut self, browser: &str, link: Link, password: &str) -> (Person, String) {
        let (base, room) = (&self.admin.base, &self.admin.client.room);
        let account = format!("anonymous{}", rand::random::<u64>());
        let mut page = Person::log_in(base.clone(), &account, room).await;
        self.pages += 1;
        page.name = format!("{browser}.{}", self.pages);

        if link != Link::Resumable {
            let transport = if link == Link::Bosh { Transport::Bosh } else { Transport::WebSocket };
            let url = format!("{base}{}?room={room}", transport.endpoint());
            page.close().await;
            page.client.session = Session::connect(transport, &url, Some(&account), async {}).await.unwrap();
            page.client.jid = page.client.session.bind().await.unwrap();
        }

        let result = page.enter(password).await;
        self.settle().await;
        (page, result)
    }

    /// Returns the result of an attempt to enter without a password, and closes the page.
    pub(super) async fn attempt(&mut self, browser: &str) -> String {
        let (mut page, result) = self.open(browser, Link::Resumable, "").await;
        self.leave(&mut page, Exit::Unload).await;
        result
    }

    pub(super) async fn leave(&mut self, page: &mut Person, exit: Exit) {
        match exit {
            Exit::HangUp => page.leave("").await,
            Exit::FailedCall => page.leave("unrecoverable_error").await,
            Exit::Switch => page.leave("switch_room").await,
            Exit::Unload => end_stream(page, "<presence xmlns='jabber:client' type='unavailable'/>").await,
            Exit::EndOfStream => end_stream(page, "").await,
            Exit::Bounce => {
                let error = "<error type='cancel'><gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
                page.send("presence", &format!("to='{}' type='error'", page.nick()), error).await;
                page.until_left(&page.nick()).await;
            }
            Exit::ClosedSocket => page.client.session = Session::Closed,
            Exit::Silence => {}
            Exit::Kick => self.admin.control("kick", &page.nick()).await,
            Exit::Ban => assert!(self.admin.affiliate(page, "outcast").await),
        }
        self.settle().await;
    }

    /// Ends the session of a page that is gone, if Prosody still has it.
    pub(super) async fn expire(&mut self, page: &Person) {
        self.admin.control("expire", &page.client.jid).await;
        self.settle().await;
    }

    pub(super) async fn lock(&mut self, lock: Lock) {
        match lock {
            Lock::Password => self.admin.client.configure("roomsecret", "secret").await,
            Lock::Lobby => self.admin.control("create_lobby", "").await,
        }
        self.admin.control("announce", "").await;
        self.settle().await;
    }

    /// Ends the meeting for all.
    pub(super) async fn end(&mut self) {
        let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
        self.admin.client.session.send_iq("set", &self.admin.room, destroy).await.unwrap();
        self.settle().await;
    }

    /// Lets a second replica poll once, and then be silent.
    pub(super) async fn lose_replica(&mut self, shard: &Shard) {
        let replica = shard.replica.lock().await;
        replica.poll(json!({"follower": "second"})).await;

        // After 15 s, lookups no longer wait for it.
        for _ in 0..4 {
            replica.poll(json!({})).await;
            self.admin.control("run", "4").await;
        }
        replica.poll(json!({})).await;
    }

    /// Returns the room's protection and occupants, or an empty string if it does not exist.
    pub(super) async fn describe(&mut self) -> String {
        self.admin.query("describe", "").await
    }

    pub(super) async fn settle(&mut self) {
        self.admin.control("settle", "").await;
    }
}

async fn end_stream(page: &mut Person, last_stanza: &str) {
    if let Session::Bosh(bosh) = &mut page.client.session {
        bosh.terminate(last_stanza).await.unwrap();
        while bosh.receive().await.is_ok() {}
        return;
    }

    if !last_stanza.is_empty() {
        page.client.session.send(last_stanza).await.unwrap();
    }
    page.close().await;
}
