//! Simulated conferences that keep running through failures: long-lived rooms and a stream of short ones.

mod participant;

use std::{net::SocketAddr, ops::Range, sync::Arc, time::Duration};

use futures_util::future::join_all;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{task::JoinSet, time::sleep};
use unicode_normalization::UnicodeNormalization;

use self::participant::Participant;
use crate::{observer::Observer, participant::Connection};

/// Interval between the starts of two short-lived rooms, in milliseconds.
const NEW_ROOM_INTERVAL_MS: Range<u64> = 400..1_000;
/// Number of participants in a short-lived room. They stay for [`NEW_ROOM_STAY_MS`].
const NEW_ROOM_SIZE: usize = 2;
const NEW_ROOM_STAY_MS: Range<u64> = 2_000..6_000;
/// Time that a participant stays in a long-lived room before being replaced. The room's first participant never leaves.
const STAY_MS: Range<u64> = 2_000..12_000;
/// Time within which the participants of a short-lived room join.
const JOIN_WINDOW_MS: Range<u64> = 0..20;
/// Number of concurrent requests during a flood.
pub const FLOOD_CONCURRENCY: usize = 8;
/// Characters to percent-encode, similar to `encodeURIComponent`.
const COMPONENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The simulated participants of a site.
#[derive(Debug)]
pub struct Crowd {
    /// Addresses of the replicas. Each connection goes to a random one, as behind a Kubernetes Service.
    pub replicas: Vec<SocketAddr>,
    /// Number of long-lived rooms.
    pub rooms: usize,
    /// Number of participants in each long-lived room.
    pub participants: usize,
    /// Random seed for the participants' behaviour.
    pub seed: u64,
    /// The observer to which the participants report.
    pub observer: Observer,
}

impl Crowd {
    /// Starts the conferences. They run until the returned tasks are dropped.
    pub fn start(self: &Arc<Self>) -> JoinSet<()> {
        let mut rng = StdRng::seed_from_u64(self.seed);
        let mut tasks = JoinSet::new();
        for number in 1..=self.rooms {
            for slot in 0..self.participants {
                let participant = self.participant(format!("Café {number}"), &mut rng);
                tasks.spawn(keep_slot_occupied(participant, slot == 0));
            }
        }
        tasks.spawn(Arc::clone(self).open_short_rooms(rng));
        tasks
    }

    fn participant(self: &Arc<Self>, room: String, rng: &mut StdRng) -> Participant {
        Participant { crowd: Arc::clone(self), room, rng: StdRng::from_rng(rng) }
    }

    async fn open_short_rooms(self: Arc<Self>, mut rng: StdRng) {
        let mut tasks = JoinSet::new();
        for number in 1..=u32::MAX {
            sleep(Duration::from_millis(rng.random_range(NEW_ROOM_INTERVAL_MS))).await;
            for _ in 0..NEW_ROOM_SIZE {
                let mut participant = self.participant(format!("new-{number}"), &mut rng);
                let stay = Duration::from_millis(rng.random_range(NEW_ROOM_STAY_MS));
                tasks.spawn(async move {
                    participant.pause(JOIN_WINDOW_MS).await;
                    participant.attend(Some(stay)).await;
                });
            }
        }
    }

    /// Sends one request each for `rooms` new rooms, to all replicas in turn.
    pub async fn flood(&self, rooms: usize) {
        join_all((0..FLOOD_CONCURRENCY).map(async |sender| {
            for number in (sender..rooms).step_by(FLOOD_CONCURRENCY) {
                let (replica, room, sent) =
                    (number % self.replicas.len(), format!("flood-{number}"), self.observer.now());
                let request = async {
                    let mut connection = Connection::open(self.replicas[replica]).await?;
                    // A `GET` would create no pin in the last tenth of the table, and so would never be refused.
                    connection.post("flood", &format!("/_unlock?room={room}"), "").await
                };
                match request.await {
                    Ok((shard, _)) => self.observer.record_response(&room, &shard, replica, sent),
                    Err(error) => self.observer.record_failure(&room, &error, replica, sent),
                }
            }
        }))
        .await;
    }
}

/// Keeps one participant slot of a room occupied by rejoining each time the participant leaves. If `resident` is set,
/// the participant never leaves, which keeps the conference alive.
async fn keep_slot_occupied(mut participant: Participant, resident: bool) {
    loop {
        let stay = (!resident).then(|| Duration::from_millis(participant.rng.random_range(STAY_MS)));
        participant.attend(stay).await;
    }
}

/// Returns four percent-encoded spellings that a proxy must treat as the same room:
///
/// - the name as typed
/// - the result of `getBackendSafeRoomName`
/// - that result encoded again, as `URLSearchParams` does
/// - the decomposed (NFD) name, as some keyboards produce it
pub fn spellings(name: &str) -> [String; 4] {
    let encode = |name: &str| utf8_percent_encode(name, COMPONENT).to_string();
    let safe = encode(&name.nfkc().collect::<String>().to_lowercase()).to_lowercase();
    let twice = encode(&safe).to_lowercase();
    let decomposed = encode(&name.nfd().collect::<String>());
    [encode(name), safe, twice, decomposed]
}

#[test]
fn room_name_has_four_spellings() {
    assert_eq!(spellings("Café"), ["Caf%C3%A9", "caf%c3%a9", "caf%25c3%25a9", "Cafe%CC%81"]);
    assert_eq!(spellings("retro_42"), ["retro_42"; 4]);
}
