//! A participant's session in a conference, over WebSocket, BOSH or plain requests.

mod connection;

#[cfg(test)]
mod tests;

pub use connection::{Connection, SessionError};

use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::{
    frame::{EchoMessage, FIN, TEXT, frame},
    stub::attribute,
};

/// Timeout for closing a tunnel.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a tunnel message. Most XMPP stanzas are this small.
const MAX_MESSAGE_BYTES: usize = 400;

/// The transport with which participants join a conference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// A WebSocket
    Websocket,
    /// A BOSH session
    Bosh,
    /// One GET of /http-bind
    #[serde(rename = "plain")]
    Get,
    /// One POST to /http-bind
    #[serde(rename(serialize = "plain"))]
    Post,
}

/// A participant's open session.
#[derive(Debug)]
pub struct Session {
    connection: Connection,
    by: Transport,
    /// The room name as it appears in the query string, percent-encoded.
    room: String,
    /// The shard that the session was opened on.
    pub shard: String,
    sid: Option<String>,
    /// Number of requests or messages sent.
    sent: usize,
}

impl Session {
    /// Joins a room over an established connection, so that the first request is sent without delay.
    pub async fn join(connection: Connection, by: Transport, room: &str) -> Result<Self, SessionError> {
        let mut session = Self { connection, by, room: room.to_owned(), shard: String::new(), sid: None, sent: 0 };
        if by == Transport::Websocket {
            session.shard = session.connection.open_tunnel(room).await?;
        } else {
            session.shard = session.request("").await?;
        }
        Ok(session)
    }

    /// Sends a message or request within the session, and returns the shard that responded.
    pub async fn confirm(&mut self) -> Result<String, SessionError> {
        if self.by != Transport::Websocket {
            return self.request("").await;
        }
        self.sent += 1;
        let message = EchoMessage::new(1 + self.sent * 37 % MAX_MESSAGE_BYTES, self.sent as u64);
        self.connection.echo("echo", &message.masked_frame, &message.expected).await?;
        Ok(self.shard.clone())
    }

    /// Makes the stub send `text` through the session's tunnel.
    pub async fn echo(&mut self, text: &str) -> Result<(), SessionError> {
        let [sent, expected] = [Some([0; 4]), None].map(|mask| frame(FIN | TEXT, text.as_bytes(), mask));
        self.connection.echo("echo", &sent, &expected).await
    }

    /// Keeps the session idle up to the time `until`. Fails if the session's tunnel breaks meanwhile.
    pub async fn idle_until(&mut self, until: Instant) -> Result<(), SessionError> {
        if self.by == Transport::Websocket {
            return match timeout_at(until, self.connection.receive(None)).await {
                Ok(broken) => broken.map_err(|reason| SessionError::new("tunnel", &reason)),
                Err(_) => Ok(()),
            };
        }
        sleep_until(until).await;
        Ok(())
    }

    /// Ends the session, ignoring errors. Returns the connection if it can be reused.
    pub async fn leave(mut self) -> Option<Connection> {
        match self.by {
            Transport::Websocket => {
                let _ = timeout(CLOSE_TIMEOUT, self.connection.close_tunnel()).await;
                return None;
            }
            Transport::Bosh => drop(self.request(" type='terminate'").await),
            Transport::Get | Transport::Post => {}
        }
        self.connection.is_open().then_some(self.connection)
    }

    async fn request(&mut self, attributes: &str) -> Result<String, SessionError> {
        let path = format!("/http-bind?room={}", self.room);
        if self.by == Transport::Get {
            return self.connection.get("http-bind", &path).await;
        }
        self.sent += 1;
        let (rid, sid) = (self.sent, self.sid.as_ref().map(|sid| format!(" sid='{sid}'")).unwrap_or_default());
        let body = format!("<body xmlns='http://jabber.org/protocol/httpbind' rid='{rid}'{sid}{attributes}/>");
        let (shard, response) = self.connection.post("http-bind", &path, &body).await?;
        if self.by == Transport::Bosh && attribute(&response, "type") == Some("terminate") {
            // The shard does not know the session, because another shard opened it or the shard has restarted.
            let reason = attribute(&response, "condition").unwrap_or("no condition given");
            return Err(SessionError::new("BOSH", &format!("session ended ({reason})")));
        }
        self.sid = attribute(&response, "sid").map(str::to_owned);
        Ok(shard)
    }
}
