//! A simulated participant that keeps a WebSocket to its room's shard, and reconnects whenever that breaks.

use std::{
    net::SocketAddr,
    ops::{Range, RangeInclusive},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::{
    crowd::spellings,
    participant::{Connection, Session, SessionError, Transport},
};
use tokio::{task::JoinSet, time::sleep};

use super::meetings::Meetings;

const ROOMS: [&str; 8] = ["Café", "Stand-up", "Großküche", "会議室", "All-Hands", "Señorío", "Команда", "retro_42"];
const ROOM_SIZE: RangeInclusive<usize> = 3..=6;
/// Interval between two messages, which is also the resolution of the measured interruptions.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before each attempt to reconnect. It equals that of lib-jitsi-meet's first attempt.
const RECONNECT_DELAY_MS: Range<u64> = 1_500..3_000;

/// Prosody's responses to a login and a join. The proxy's status counts a participant only after it has seen them.
const JOIN_RESPONSES: [&str; 2] = [
    "<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>",
    "<presence xmlns='jabber:client'><x xmlns='http://jabber.org/protocol/muc#user'/></presence>",
];

/// Starts the participants of all rooms. Those of one room use both proxies, and different spellings of its name.
pub(super) fn start_all(meetings: &Arc<Mutex<Meetings>>, proxies: [SocketAddr; 2], seed: u64) -> JoinSet<()> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut tasks = JoinSet::new();

    for room in ROOMS {
        for spelling in spellings(room).into_iter().cycle().take(rng.random_range(ROOM_SIZE)) {
            let id = meetings.lock().add(room);
            let participant = Participant { id, spelling, proxies, meetings: Arc::clone(meetings) };
            tasks.spawn(participant.run(StdRng::from_rng(&mut rng)));
        }
    }
    tasks
}

struct Participant {
    id: usize,
    spelling: String,
    proxies: [SocketAddr; 2],
    meetings: Arc<Mutex<Meetings>>,
}

impl Participant {
    async fn run(self, mut rng: StdRng) {
        if let Err(error) = self.attend().await {
            self.meetings.lock().errors.push(format!("a participant could not join: {error}"));
        }

        loop {
            sleep(Duration::from_millis(rng.random_range(RECONNECT_DELAY_MS))).await;
            // A failed attempt only prolongs the interruption.
            let _ = self.attend().await;
        }
    }

    /// Joins the room, and exchanges messages until the connection breaks. Fails only if it cannot join.
    async fn attend(&self) -> Result<(), SessionError> {
        let (proxy, connection) = self.connect().await?;
        let mut session = Session::join(connection, Transport::Websocket, &self.spelling).await?;
        for response in JOIN_RESPONSES {
            session.echo(response).await?;
        }
        self.meetings.lock().connect(self.id, &session.shard, proxy, Instant::now());

        let mut sent = Instant::now();
        while session.confirm().await.is_ok() {
            self.meetings.lock().confirm(self.id, sent);
            sleep(MESSAGE_INTERVAL).await;
            sent = Instant::now();
        }

        self.meetings.lock().disconnect(self.id, Instant::now());
        Ok(())
    }

    /// Connects to either proxy, as a browser does if DNS has both addresses.
    async fn connect(&self) -> Result<(usize, Connection), SessionError> {
        let first = self.id % 2;
        let second = 1 - first;

        match Connection::open(self.proxies[first]).await {
            Ok(connection) => Ok((first, connection)),
            Err(_) => Ok((second, Connection::open(self.proxies[second]).await?)),
        }
    }
}
