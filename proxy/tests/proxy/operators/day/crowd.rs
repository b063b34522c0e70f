//! Simulated participants that record what they have really done, as the truth for the metrics.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::seq::IndexedRandom;
use testkit::{
    participant::{Connection, Session, SessionError, Transport},
    stub::RESPONSE_SIZE_PARAM,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::support::until;

const MESSAGE_INTERVAL: Duration = Duration::from_millis(250);
const MESSAGE_BYTES: usize = 2_000;
/// Size of the download with which each join starts.
const FILE_BYTES: usize = 200_000;
/// The shortest time that a join takes. It is long, so that the delays of a busy machine hardly change it.
const JOIN_DELAY: Duration = Duration::from_secs(5);

/// The participants' own measurements, with which the metrics are compared.
#[derive(Debug, Default)]
pub(super) struct Record {
    /// The shards that each meeting has been on, in order.
    pub(super) meetings: BTreeMap<String, Vec<String>>,
    /// Total time in meetings.
    pub(super) time: Duration,
    /// Duration of each join over a WebSocket.
    pub(super) joins: Vec<Duration>,
    /// Bytes of bodies and messages, by shard.
    pub(super) bytes: BTreeMap<String, usize>,
    /// The shard of each current participant, by room and number. It is `None` while the participant connects.
    seats: BTreeMap<(String, usize), Option<String>>,
    /// The replicas to which the load balancer sends new connections.
    pub(super) replicas: Vec<SocketAddr>,
}

impl Record {
    /// Returns the number of participants on each shard that has any.
    pub(super) fn participants(&self) -> BTreeMap<String, f64> {
        let mut counts = BTreeMap::new();
        for shard in self.seats.values().flatten() {
            *counts.entry(shard.clone()).or_default() += 1.0;
        }
        counts
    }
}

#[derive(Default)]
pub(super) struct Crowd {
    pub(super) record: Arc<Mutex<Record>>,
    tasks: JoinSet<()>,
}

impl Crowd {
    /// Starts meetings of two to four participants. In each meeting of four, one uses BOSH.
    pub(super) async fn start(&mut self, rooms: &[String]) {
        for (index, room) in rooms.iter().enumerate() {
            for number in 0..2 + index % 3 {
                let seat = (room.clone(), number);
                self.record.lock().seats.insert(seat.clone(), None);
                self.tasks.spawn(Participant { record: Arc::clone(&self.record), seat }.attend());
            }
        }
        self.until_seated(|_, _| true).await;
    }

    /// Makes the participants of these meetings leave.
    pub(super) fn end(&self, rooms: &[String]) {
        self.record.lock().seats.retain(|(room, _), _| !rooms.contains(room));
    }

    /// Ends all meetings, and returns the record.
    pub(super) async fn finish(self) -> Record {
        self.record.lock().seats.clear();
        self.tasks.join_all().await;
        std::mem::take(&mut *self.record.lock())
    }

    /// Waits until every participant is in its meeting, and `accept` holds for its room and shard.
    pub(super) async fn until_seated(&self, accept: impl Fn(&str, &str) -> bool) {
        until("everybody is in their meeting", async || {
            let record = self.record.lock();
            record.seats.iter().all(|((room, _), shard)| shard.as_ref().is_some_and(|shard| accept(room, shard)))
        })
        .await;
    }

    /// Returns the shard on which a meeting was last seen.
    pub(super) fn shard_of(&self, room: &str) -> String {
        self.record.lock().meetings[room].last().unwrap().clone()
    }
}

struct Participant {
    record: Arc<Mutex<Record>>,
    seat: (String, usize),
}

impl Participant {
    /// Stays in the meeting until it ends, and reconnects as often as needed.
    async fn attend(self) {
        let mut joined = None;
        while self.is_staying() {
            let result = if self.seat.1 == 3 { self.use_bosh().await } else { self.use_websocket(&mut joined).await };
            if result.is_err() {
                self.take_seat(None);
                sleep(MESSAGE_INTERVAL).await;
            }
        }
    }

    /// Keeps one WebSocket. If it leads to the shard that the participant has `joined`, the session is resumed.
    async fn use_websocket(&self, joined: &mut Option<String>) -> Result<(), SessionError> {
        let connection = self.connect().await?;
        let started = Instant::now();
        let mut session = Session::join(connection, Transport::Websocket, &self.seat.0).await?;
        let (shard, mut since) = (session.shard.clone(), started);

        if joined.as_ref() != Some(&shard) {
            // A stub shard echoes what Prosody would send after the login, and on entering the conference.
            session.echo("<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>").await?;
            session.idle_until(started + JOIN_DELAY * (1 + u32::from(self.seat.1 == 1))).await?;
            session.echo("<presence><x xmlns='http://jabber.org/protocol/muc#user'/></presence>").await?;
            self.record.lock().joins.push(started.elapsed());
            *joined = Some(shard.clone());
            self.add_time(&mut since);
            self.download().await?;
        }

        self.take_seat(Some(&shard));
        let message = format!("<message>{}</message>", "x".repeat(MESSAGE_BYTES));
        while self.is_staying() {
            let result = session.idle_until(Instant::now() + MESSAGE_INTERVAL).await;
            self.add_time(&mut since);
            result?;
            session.echo(&message).await?;
            self.add_bytes(&shard, 2 * message.len());
        }
        session.leave().await;
        self.add_time(&mut since);
        Ok(())
    }

    /// Keeps one BOSH session, until another shard responds. Each request may go to another replica.
    async fn use_bosh(&self) -> Result<(), SessionError> {
        let (shard, response) = self.bosh_request("").await?;
        let sid = response.split_once("sid='").and_then(|(_, rest)| rest.split('\'').next()).unwrap();
        let (sid, mut since) = (format!("sid='{sid}'"), Instant::now());

        loop {
            let is_staying = self.is_staying();
            let attributes = if is_staying { sid.clone() } else { format!("{sid} type='terminate'") };
            if let Ok((responder, _)) = self.bosh_request(&attributes).await {
                if responder != shard {
                    self.take_seat(None);
                    return Ok(());
                }
                self.add_time(&mut since);
                self.take_seat(Some(&shard));
            }
            if !is_staying {
                return Ok(());
            }
            sleep(MESSAGE_INTERVAL).await;
        }
    }

    async fn bosh_request(&self, attributes: &str) -> Result<(String, String), SessionError> {
        let body = format!("<body xmlns='http://jabber.org/protocol/httpbind' rid='1' {attributes}/>");
        let path = format!("/http-bind?room={}", self.seat.0);
        let (shard, response) = self.connect().await?.post("BOSH", &path, &body).await?;
        self.add_bytes(&shard, body.len() + response.len());
        Ok((shard, response))
    }

    async fn download(&self) -> Result<(), SessionError> {
        let path = format!("/_unlock?room={}&{RESPONSE_SIZE_PARAM}={FILE_BYTES}", self.seat.0);
        let shard = self.connect().await?.get("download", &path).await?;
        self.add_bytes(&shard, FILE_BYTES);
        Ok(())
    }

    async fn connect(&self) -> Result<Connection, SessionError> {
        let replica = *self.record.lock().replicas.choose(&mut rand::rng()).unwrap();
        Connection::open(replica).await
    }

    fn is_staying(&self) -> bool {
        self.record.lock().seats.contains_key(&self.seat)
    }

    fn take_seat(&self, shard: Option<&str>) {
        let record = &mut *self.record.lock();
        let Some(seat) = record.seats.get_mut(&self.seat) else { return };
        let is_new = seat.as_deref() != shard;
        *seat = shard.map(str::to_owned);

        let shards = record.meetings.entry(self.seat.0.clone()).or_default();
        if is_new && shards.last().map(String::as_str) != shard {
            shards.extend(seat.clone());
        }
    }

    /// Adds the time from `since` until now, and advances `since`.
    fn add_time(&self, since: &mut Instant) {
        let previous = std::mem::replace(since, Instant::now());
        self.record.lock().time += *since - previous;
    }

    fn add_bytes(&self, shard: &str, bytes: usize) {
        *self.record.lock().bytes.entry(shard.to_owned()).or_default() += bytes;
    }
}
