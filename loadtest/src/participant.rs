//! A participant's session in a conference, over WebSocket, BOSH or plain requests.

mod connection;

#[cfg(test)]
mod tests;

pub(crate) use connection::{Connection, Failure};

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::{
    frame::{EchoMessage, FIN, TEXT, frame},
    result::Transport,
    stub::attribute,
};

/// Timeout for closing a tunnel.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a tunnel message. Most XMPP stanzas are this small.
const MAX_MESSAGE_BYTES: usize = 400;

/// A participant's open session.
#[derive(Debug)]
pub(crate) struct Session {
    connection: Connection,
    by: Transport,
    /// The room name as it appears in the query string, percent-encoded.
    room: String,
    /// The shard that the session was opened on.
    pub(crate) shard: String,
    sid: Option<String>,
    /// Number of requests or messages sent.
    sent: usize,
}

impl Session {
    /// Joins a room over an established connection, so that the first request is sent without delay.
    pub(crate) async fn join(connection: Connection, by: Transport, room: &str) -> Result<Self, Failure> {
        let mut session = Self { connection, by, room: room.to_owned(), shard: String::new(), sid: None, sent: 0 };
        if by == Transport::Websocket {
            session.shard = session.connection.open_tunnel(room).await?;
        } else {
            session.shard = session.request("").await?;
        }
        Ok(session)
    }

    /// Sends a message or request within the session, and returns the shard that responded.
    pub(crate) async fn confirm(&mut self) -> Result<String, Failure> {
        if self.by != Transport::Websocket {
            return self.request("").await;
        }
        self.sent += 1;
        let message = EchoMessage::new(1 + self.sent * 37 % MAX_MESSAGE_BYTES, self.sent as u64);
        self.connection.echo("echo", &message.masked_frame, &message.expected).await?;
        Ok(self.shard.clone())
    }

    /// Makes the stub send `text` through the session's tunnel.
    pub(crate) async fn echo(&mut self, text: &str) -> Result<(), Failure> {
        let [sent, expected] = [Some([0; 4]), None].map(|mask| frame(FIN | TEXT, text.as_bytes(), mask));
        self.connection.echo("echo", &sent, &expected).await
    }

    /// Keeps the session idle up to the time `until`. Fails if the session's tunnel breaks meanwhile.
    pub(crate) async fn idle_until(&mut self, until: Instant) -> Result<(), Failure> {
        if self.by == Transport::Websocket {
            return match timeout_at(until, self.connection.receive(None)).await {
                Ok(broken) => broken.map_err(|reason| Failure::new("tunnel", &reason)),
                Err(_) => Ok(()),
            };
        }
        sleep_until(until).await;
        Ok(())
    }

    /// Ends the session, ignoring errors. Returns the connection if it can be reused.
    pub(crate) async fn leave(mut self) -> Option<Connection> {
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

    async fn request(&mut self, attributes: &str) -> Result<String, Failure> {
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
            return Err(Failure::new("BOSH", &format!("session ended ({reason})")));
        }
        self.sid = attribute(&response, "sid").map(str::to_owned);
        Ok(shard)
    }
}
