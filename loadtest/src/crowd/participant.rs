//! A simulated participant that reconnects like lib-jitsi-meet, but five times as fast to keep runs short.

use std::{ops::Range, sync::Arc, time::Duration};

use rand::{RngExt, rngs::StdRng};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use super::{Crowd, Room};
use crate::{
    observer::{Observer, SessionGuard},
    participant::{Connection, Failure, Session},
    result::Transport,
};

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
    pub(super) room: Arc<Room>,
    pub(super) observer: Observer,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) rng: StdRng,
}

/// The reason why a session ended.
enum SessionEnd {
    /// The participant's time in the room has elapsed, or the run has ended.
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
    /// Joins the room and stays for `stay` or until the run ends, reconnecting as often as needed.
    pub(super) async fn attend(&mut self, stay: Option<Duration>) {
        let end = stay.map(|stay| Instant::now() + stay);
        let by = self.crowd.transports[self.rng.random_range(0..self.crowd.transports.len())];
        let spelling = self.room.spellings[self.rng.random_range(0..self.room.spellings.len())].clone();
        while !self.should_leave(end) {
            if let Some((page, (mut session, mut guard))) = self.join(&spelling, by).await {
                let mut page = Some(page);
                loop {
                    let ended = self.exchange_messages(&mut page, &spelling, by, &mut session, &guard, end).await;
                    if !matches!(ended, SessionEnd::Lost) {
                        session.leave().await;
                        guard.leave();
                        break;
                    }
                    let shard = session.shard.clone();
                    drop((session, guard));
                    match self.reconnect(&spelling, by, end).await {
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
        let (replica, address) = self.crowd.pick_replica(self.room.number, &mut self.rng);
        let sent = self.observer.now();
        let page = async {
            let mut connection = Connection::open(address).await?;
            connection.get("page", &format!("/{spelling}")).await?;
            Ok(Page { replica, connection })
        };
        page.await.map_err(|error: Failure| self.observer.record_failure(&self.room.name, &error, replica, sent)).ok()
    }

    /// Sends a request for the room, reports the outcome to the observer, and returns the shard that responded.
    async fn request(&self, page: &mut Page, endpoint: &'static str, spelling: &str) -> Result<String, Failure> {
        let sent = self.observer.now();
        let path = format!("/{endpoint}?room={spelling}");
        let response = match endpoint {
            CONFERENCE_ENDPOINT => page.connection.post(endpoint, &path, "{}").await.map(|(shard, _)| shard),
            _ => page.connection.get(endpoint, &path).await,
        };
        match &response {
            Ok(shard) => self.observer.record_response(&self.room.name, shard, page.replica, sent),
            Err(error) => self.observer.record_failure(&self.room.name, error, page.replica, sent),
        }
        response
    }

    async fn connect(&mut self, spelling: &str, by: Transport) -> Option<(Session, SessionGuard)> {
        let (replica, address) = self.crowd.pick_replica(self.room.number, &mut self.rng);
        let (room, sent) = (&self.room.name, self.observer.now());
        match async { Session::join(Connection::open(address).await?, by, spelling).await }.await {
            Ok(session) => {
                let guard = self.observer.open_session(room, &session.shard, replica, sent);
                Some((session, guard))
            }
            Err(error) => {
                self.observer.record_failure(room, &error, replica, sent);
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
            if self.should_leave(end) {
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
            if self.should_leave(end) {
                return SessionEnd::Left;
            }
            let sent = self.observer.now();
            match session.confirm().await {
                Ok(shard) if shard == session.shard => guard.confirmed(sent),
                Ok(shard) => {
                    self.observer.record_response(&self.room.name, &shard, guard.replica, sent);
                    return SessionEnd::Reload;
                }
                Err(error) => {
                    tracing::debug!(room = self.room.name, %error, "session lost");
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

    fn should_leave(&self, end: Option<Instant>) -> bool {
        *self.stop.borrow() || end.is_some_and(|end| Instant::now() >= end)
    }

    async fn pause(&mut self, milliseconds: Range<u64>) {
        let pause = Duration::from_millis(self.rng.random_range(milliseconds));
        // The pause ends on timeout or when the run stops. Neither is an error.
        let _ = timeout(pause, self.stop.wait_for(|stop| *stop)).await;
    }
}
