//! Simulated conferences that keep running through failures: long-lived rooms and a stream of short ones.

mod participant;
mod rooms;

use std::{net::SocketAddr, ops::RangeInclusive, sync::Arc, time::Duration};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{observer::Observer, participant::Connection, result::Transport};
use participant::Participant;
pub(crate) use rooms::{ROOMS, spellings};

/// Interval between the starts of two short-lived rooms, in milliseconds.
const NEW_ROOM_INTERVAL_MS: std::ops::Range<u64> = 400..1_000;
/// Number of participants in a short-lived room. They stay for [`NEW_ROOM_STAY_MS`].
const NEW_ROOM_SIZE: usize = 2;
const NEW_ROOM_STAY_MS: std::ops::Range<u64> = 2_000..6_000;
/// Time that a participant stays in a long-lived room before being replaced. The room's first participant never leaves.
const STAY_MS: std::ops::Range<u64> = 2_000..12_000;
/// Time within which the participants of a short-lived room join.
const JOIN_WINDOW_MS: std::ops::Range<u64> = 0..20;
/// Number of concurrent requests during a flood.
const FLOOD_CONCURRENCY: usize = 8;

/// Configuration of the simulated participants.
#[derive(Clone, Debug)]
pub(crate) struct Crowd {
    /// Replica addresses, ordered by replica number.
    pub(crate) replicas: Vec<SocketAddr>,
    /// Whether a room's connections go to all replicas, as behind a Kubernetes Service, or always to the same one.
    pub(crate) spread: bool,
    /// Names of the long-lived rooms. Each room's size is chosen from the range `participants`.
    pub(crate) rooms: Vec<String>,
    pub(crate) participants: RangeInclusive<usize>,
    /// Transports from which each participant picks one at random.
    pub(crate) transports: &'static [Transport],
    /// Random seed for the participants' behaviour.
    pub(crate) seed: u64,
}

impl Crowd {
    /// Picks the replica for a room's next connection, and returns its number (from 1) and address.
    fn pick_replica(&self, room: usize, rng: &mut impl RngExt) -> (usize, SocketAddr) {
        let count = self.replicas.len();
        let index = if self.spread { rng.random_range(0..count) } else { room % count };
        (index + 1, self.replicas[index])
    }

    /// Runs the conferences until `stop` becomes true or the future is dropped.
    pub(crate) async fn run(self: Arc<Self>, observer: Observer, mut stop: watch::Receiver<bool>) {
        let mut rng = StdRng::seed_from_u64(self.seed);
        let mut tasks = JoinSet::new();
        let room = |number: usize, name: String| Arc::new(Room { number, spellings: spellings(&name).into(), name });
        let participant = |room: &Arc<Room>, stop: &watch::Receiver<bool>, rng: &mut StdRng| Participant {
            crowd: Arc::clone(&self),
            room: Arc::clone(room),
            observer: observer.clone(),
            stop: stop.clone(),
            rng: StdRng::seed_from_u64(rng.random()),
        };
        for (number, name) in self.rooms.iter().enumerate() {
            let room = room(number, name.clone());
            for slot in 0..rng.random_range(self.participants.clone()) {
                tasks.spawn(keep_slot_occupied(participant(&room, &stop, &mut rng), slot == 0));
            }
        }
        for number in self.rooms.len().. {
            let pause = Duration::from_millis(rng.random_range(NEW_ROOM_INTERVAL_MS));
            let stopped = timeout(pause, stop.wait_for(|stop| *stop)).await.is_ok();
            while tasks.try_join_next().is_some() {}
            if stopped {
                break;
            }
            let room = room(number, format!("new-{number}"));
            for _ in 0..NEW_ROOM_SIZE {
                let mut participant = participant(&room, &stop, &mut rng);
                let after = Duration::from_millis(rng.random_range(JOIN_WINDOW_MS));
                let stay = Duration::from_millis(rng.random_range(NEW_ROOM_STAY_MS));
                tasks.spawn(async move {
                    sleep(after).await;
                    participant.attend(Some(stay)).await;
                });
            }
        }
        while tasks.join_next().await.is_some() {}
    }

    /// Sends one request each for `rooms` new rooms, to all replicas in turn.
    pub(crate) async fn flood(&self, observer: &Observer, flood: u32, rooms: u32) {
        let mut senders = JoinSet::new();
        for sender in 0..FLOOD_CONCURRENCY {
            let (observer, replicas) = (observer.clone(), self.replicas.clone());
            senders.spawn(async move {
                let mut connections: Vec<Option<Connection>> = replicas.iter().map(|_| None).collect();
                for number in (0..rooms as usize).skip(sender).step_by(FLOOD_CONCURRENCY) {
                    let replica = number % replicas.len();
                    let room = format!("flood-{flood}-{number}");
                    let sent = observer.now();
                    let request = async {
                        let mut connection = match connections[replica].take().filter(Connection::is_open) {
                            Some(connection) => connection,
                            None => Connection::open(replicas[replica]).await?,
                        };
                        let shard = connection.get("flood", &format!("/_unlock?room={room}")).await;
                        connections[replica] = Some(connection);
                        shard
                    };
                    match request.await {
                        Ok(shard) => observer.record_response(&room, &shard, replica + 1, sent),
                        Err(error) => observer.record_failure(&room, &error, replica + 1, sent),
                    }
                }
            });
        }
        while senders.join_next().await.is_some() {}
    }
}

/// Keeps one participant slot of a room occupied by rejoining each time the participant leaves. If `resident` is set,
/// the participant never leaves, which keeps the conference alive.
async fn keep_slot_occupied(mut participant: Participant, resident: bool) {
    while !*participant.stop.borrow() {
        let stay = (!resident).then(|| Duration::from_millis(participant.rng.random_range(STAY_MS)));
        participant.attend(stay).await;
    }
}

/// A conference.
#[derive(Debug)]
struct Room {
    number: usize,
    /// The name under which the observer records the room.
    name: String,
    /// Percent-encoded variants of the name, as different clients send it.
    spellings: Vec<String>,
}
