//! A simulated participant that reconnects like lib-jitsi-meet, but five times as fast to keep runs short.

use std::{net::SocketAddr, ops::Range, sync::Arc, time::Duration};

use rand::{RngExt, rngs::StdRng};
use tokio::time::{Instant, sleep};

use super::{Crowd, spellings};
use crate::{
    observer::SessionGuard,
    participant::{Connection, Session, SessionError, Transport},
};

/// Fraction of the participants that use BOSH instead of a WebSocket.
const BOSH_SHARE: f64 = 0.25;
/// Interval between two messages of a participant.
const MESSAGE_INTERVAL_MS: Range<u64> = 250..600;
/// Number of tunnel messages between two HTTP keep-alive requests. Clients use these requests to detect that their room
/// has moved.
const MESSAGES_PER_KEEP_ALIVE: usize = 6;
/// Delays before the three reconnection attempts: a fifth of lib-jitsi-meet's 1.5–3 s, 3–9 s and 4.5–27 s.
const RECONNECT_DELAYS_MS: [Range<u64>; 3] = [300..600, 600..1_800, 900..5_400];
/// Endpoint for conference requests.
const CONFERENCE_ENDPOINT: &str = "conference-request/v1";
/// Time that a page reload takes.
const RELOAD_DELAY_MS: Range<u64> = 300..1_000;

pub(super) struct Participant {
    pub(super) crowd: Arc<Crowd>,
    /// The name under which the observer records the room.
    pub(super) room: String,
    pub(super) rng: StdRng,
}

/// The reason why a session ended.
enum SessionEnd {
    /// The participant's time in the room has elapsed.
    Left,
    /// The session is lost.
    Lost,
    /// The room has moved to another shard, so the page must be reloaded.
    Reload,
}

/// A loaded page with its HTTP connection to one replica.
struct Page {
    replica: usize,
    connection: Connection,
}

impl Participant {
    /// Joins the room and stays for `stay`, or forever, reconnecting as often as needed.
    pub(super) async fn attend(&mut self, stay: Option<Duration>) {
        let end = stay.map(|stay| Instant::now() + stay);
        let by = if self.rng.random_bool(BOSH_SHARE) { Transport::Bosh } else { Transport::Websocket };
        let spellings = spellings(&self.room);
        let spelling = &spellings[self.rng.random_range(0..spellings.len())];
        while !has_passed(end) {
            if let Some((page, (mut session, mut guard))) = self.join(spelling, by).await {
                let mut page = Some(page);
                loop {
                    let ended = self.exchange_messages(&mut page, spelling, by, &mut session, &guard, end).await;
                    if !matches!(ended, SessionEnd::Lost) {
                        session.leave().await;
                        guard.leave();
                        break;
                    }
                    let shard = session.shard.clone();
                    drop((session, guard));
                    match self.reconnect(spelling, by, end).await {
                        // The participant reconnected to the same shard, which resumes the session.
                        Some(reconnected) if reconnected.0.shard == shard => (session, guard) = reconnected,
                        // The participant reached a different shard, which does not know the session, so reload the
                        // page.
                        Some((session, guard)) => {
                            session.leave().await;
                            guard.leave();
                            break;
                        }
                        None => break,
                    }
                }
            }
            self.pause(RELOAD_DELAY_MS).await;
        }
    }

    /// Loads the page and its configuration, sends the conference request, and opens a session.
    async fn join(&mut self, spelling: &str, by: Transport) -> Option<(Page, (Session, SessionGuard))> {
        let mut page = self.load(spelling).await?;
        for endpoint in ["config.js", CONFERENCE_ENDPOINT] {
            self.request(&mut page, endpoint, spelling).await.ok()?;
        }
        Some((page, self.connect(spelling, by).await?))
    }

    /// Loads the page. This request does not pin the room, so its shard is not reported to the observer.
    async fn load(&mut self, spelling: &str) -> Option<Page> {
        let (replica, address) = self.pick_replica();
        let sent = self.crowd.observer.now();
        let page = async {
            let mut connection = Connection::open(address).await?;
            connection.get("page", &format!("/{spelling}")).await?;
            Ok(Page { replica, connection })
        };
        page.await
            .map_err(|error: SessionError| self.crowd.observer.record_failure(&self.room, &error, replica, sent))
            .ok()
    }

    /// Sends a request for the room, reports the outcome to the observer, and returns the shard that responded.
    async fn request(&self, page: &mut Page, endpoint: &'static str, spelling: &str) -> Result<String, SessionError> {
        let sent = self.crowd.observer.now();
        let path = format!("/{endpoint}?room={spelling}");
        let response = match endpoint {
            CONFERENCE_ENDPOINT => page.connection.post(endpoint, &path, "{}").await.map(|(shard, _)| shard),
            _ => page.connection.get(endpoint, &path).await,
        };
        match &response {
            Ok(shard) => self.crowd.observer.record_response(&self.room, shard, page.replica, sent),
            Err(error) => self.crowd.observer.record_failure(&self.room, error, page.replica, sent),
        }
        response
    }

    async fn connect(&mut self, spelling: &str, by: Transport) -> Option<(Session, SessionGuard)> {
        let (replica, address) = self.pick_replica();
        let (room, sent) = (&self.room, self.crowd.observer.now());
        match async { Session::join(Connection::open(address).await?, by, spelling).await }.await {
            Ok(session) => {
                let guard = self.crowd.observer.open_session(room, &session.shard, replica, sent);
                Some((session, guard))
            }
            Err(error) => {
                self.crowd.observer.record_failure(room, &error, replica, sent);
                None
            }
        }
    }

    /// Makes up to three attempts to reconnect, picking a replica for each.
    async fn reconnect(
        &mut self,
        spelling: &str,
        by: Transport,
        end: Option<Instant>,
    ) -> Option<(Session, SessionGuard)> {
        for wait in RECONNECT_DELAYS_MS {
            self.pause(wait).await;
            if has_passed(end) {
                return None;
            }
            if let Some(reconnected) = self.connect(spelling, by).await {
                return Some(reconnected);
            }
        }
        None
    }

    async fn exchange_messages(
        &mut self,
        page: &mut Option<Page>,
        spelling: &str,
        by: Transport,
        session: &mut Session,
        guard: &SessionGuard,
        end: Option<Instant>,
    ) -> SessionEnd {
        for messages in 1_usize.. {
            self.pause(MESSAGE_INTERVAL_MS).await;
            if has_passed(end) {
                return SessionEnd::Left;
            }
            let sent = self.crowd.observer.now();
            match session.confirm().await {
                Ok(shard) if shard == session.shard => guard.confirmed(sent),
                Ok(shard) => {
                    self.crowd.observer.record_response(&self.room, &shard, guard.replica, sent);
                    return SessionEnd::Reload;
                }
                Err(error) => {
                    tracing::debug!(room = self.room, %error, "session lost");
                    return SessionEnd::Lost;
                }
            }
            if by == Transport::Websocket && messages % MESSAGES_PER_KEEP_ALIVE == 0 {
                // Clients ignore a failed keep-alive request and open a new connection for the next one.
                if !page.as_ref().is_some_and(|page| page.connection.is_open()) {
                    *page = self.load(spelling).await;
                }
                let Some(open) = page.as_mut() else { continue };
                match self.request(open, "_unlock", spelling).await {
                    Ok(shard) if shard != session.shard => return SessionEnd::Reload,
                    Ok(_) => {}
                    Err(_) => *page = None,
                }
            }
        }
        SessionEnd::Left
    }

    pub(super) async fn pause(&mut self, milliseconds: Range<u64>) {
        sleep(Duration::from_millis(self.rng.random_range(milliseconds))).await;
    }

    /// Returns the index and address of a random replica.
    fn pick_replica(&mut self) -> (usize, SocketAddr) {
        let index = self.rng.random_range(0..self.crowd.replicas.len());
        (index, self.crowd.replicas[index])
    }
}

fn has_passed(end: Option<Instant>) -> bool {
    end.is_some_and(|end| Instant::now() >= end)
}
