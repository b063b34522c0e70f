//! A conference of several participants behind one proxy.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::Barrier,
    time::{Instant, sleep},
};

use super::{
    address::{Spelling, backend_safe},
    participant::{Participant, ParticipantConfig},
    session::{Session, Transport},
};
use crate::support::Prosody;

/// Maximum time to wait for all participants of a conference to see each other.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(15);

/// The distribution of a conference's participants over the shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Distribution {
    /// All participants are on this shard and see each other.
    Together(String),
    /// All participants have joined, but on different shards. Roompin exists to prevent this.
    Split(BTreeSet<String>),
    /// A participant has not joined yet or does not see all others yet. Holds each participant's state for the failure
    /// message.
    Incomplete(String),
}

/// Returns an unused room name that starts with `prefix`.
pub(crate) fn fresh_room(prefix: &str) -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("{prefix}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Participants of one room.
pub(crate) struct Conference {
    /// The room name as a user types it.
    pub(crate) room: String,
    /// Participants in the order in which they joined.
    pub(crate) members: Vec<Participant>,
    base: String,
}

impl Conference {
    /// Creates a conference without participants that connects through the proxy at `base`.
    pub(crate) fn new(base: &str, room: &str) -> Self {
        Self { room: room.to_owned(), members: Vec::new(), base: base.to_owned() }
    }

    /// Creates a new room and joins `websockets` WebSocket clients and `boshes` BOSH clients one after another.
    pub(crate) async fn with_participants(base: &str, prefix: &str, websockets: usize, boshes: usize) -> Self {
        let mut conference = Self::new(base, &fresh_room(prefix));
        for index in 0..websockets + boshes {
            // BOSH clients join after the first WebSocket client, so that each transport joins a room that already has
            // the other.
            let bosh = (1..=boshes).contains(&index);
            let transport = if bosh { Transport::Bosh } else { Transport::WebSocket };
            conference.join_and_wait(transport, Some(Spelling::Twice)).await;
        }
        conference
    }

    /// Starts another participant. If `spelling` is `None`, its URL has no `room=` parameter.
    pub(crate) fn join(&mut self, transport: Transport, spelling: Option<Spelling>, start: Option<&Arc<Barrier>>) {
        let index = self.members.len();
        self.members.push(Participant::join(ParticipantConfig {
            base: self.base.clone(),
            room: self.room.clone(),
            nick: format!("p{index}"),
            transport,
            spelling,
            start: start.cloned(),
        }));
    }

    /// Starts another participant and waits up to 15 s for it to join the MUC. A timeout is not an error here, but is
    /// reported in the conference's verdict.
    pub(crate) async fn join_and_wait(&mut self, transport: Transport, spelling: Option<Spelling>) {
        self.join(transport, spelling, None);
        let member = self.members.last().expect("just joined");
        wait_until(SETTLE_TIMEOUT, || member.state().joined).await;
    }

    /// Derives the verdict from the state of each participant.
    pub(crate) fn verdict(&self) -> Distribution {
        let everyone: BTreeSet<_> = self.members.iter().map(|member| member.nick.clone()).collect();
        let state: Vec<_> = self.members.iter().map(Participant::state).collect();
        let mut shards: BTreeSet<_> = state.iter().filter_map(|state| state.shard.clone()).collect();
        if shards.len() > 1 && state.iter().all(|state| state.joined) {
            return Distribution::Split(shards);
        }
        match shards.pop_first() {
            Some(shard) if state.iter().all(|state| state.joined && state.occupants == everyone) => {
                Distribution::Together(shard)
            }
            _ => Distribution::Incomplete(format!("{state:#?}")),
        }
    }

    /// Waits up to 15 s until the participants are either all on one shard or known to be split, and returns the
    /// verdict.
    pub(crate) async fn settle(&self) -> Distribution {
        wait_until(SETTLE_TIMEOUT, || !matches!(self.verdict(), Distribution::Incomplete(_))).await;
        self.verdict()
    }

    /// Returns the shard that all participants are on. Panics with the verdict if they are not together.
    pub(crate) async fn together(&self) -> String {
        match self.settle().await {
            Distribution::Together(shard) => shard,
            other => panic!("room {:?}: {other:?}", self.room),
        }
    }

    /// Panics if any participant has reconnected or lost its connection.
    pub(crate) fn assert_undisturbed(&self) {
        for member in &self.members {
            let state = member.state();
            assert!(state.sessions == 1 && state.failure.is_none(), "{} in {:?}: {state:?}", member.nick, self.room);
        }
    }

    /// Sends a message from every participant, and asserts that all participants receive every message within 15 s.
    pub(crate) async fn exchange_messages(&self, topic: &str) {
        let lines: Vec<_> = self.members.iter().map(|member| format!("{} says {topic}", member.nick)).collect();
        for (member, line) in self.members.iter().zip(&lines) {
            member.say(line);
        }
        for member in &self.members {
            let received_all = || lines.iter().all(|line| member.state().messages.contains(line));
            wait_until(SETTLE_TIMEOUT, received_all).await;
            assert!(received_all(), "{} in {:?} missed one of {lines:?}: {:?}", member.nick, self.room, member.state());
        }
    }

    /// Queries each shard directly for the room's occupant count. Shards without occupants are omitted.
    pub(crate) async fn occupants_by_shard(&self, shards: &[Prosody]) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for shard in shards {
            let url = format!("{}/xmpp-websocket", shard.base());
            let mut session = Session::log_in(Transport::WebSocket, &url, None).await.expect("log in on the shard");
            assert_eq!(session.shard().await.expect("the shard's name"), shard.name());
            let count = session.occupants(&backend_safe(&self.room)).await.expect("count occupants");
            if count > 0 {
                counts.insert(shard.name().to_owned(), count);
            }
        }
        counts
    }
}

/// Polls until `done` returns true or `limit` has passed. The caller must assert the condition.
pub(crate) async fn wait_until(limit: Duration, done: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !done() && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
}
