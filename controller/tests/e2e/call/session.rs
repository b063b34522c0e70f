//! An XMPP session that is resumed when its connection breaks (XEP-0198), as in Jitsi's client.

use std::{collections::VecDeque, time::Duration};

use anyhow::{Context as _, bail};
use testkit::xmpp::{StreamEnded, xml::Element};
use tokio::time::{Instant, sleep, timeout};

use crate::ingress::{Ingress, Stream};

/// Minimum delay before lib-jitsi-meet reconnects.
const RECONNECT_DELAY: Duration = Duration::from_millis(1500);
/// Timeout of one connection attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of all attempts together, equal to the time for which Prosody keeps a session.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Session {
    ingress: Ingress,
    room: String,
    user: String,
    stream: Stream,
    id: String,
    received: u64,
    acknowledged: usize,
    unacknowledged: VecDeque<String>,
}

async fn connect(ingress: &Ingress, room: &str, user: &str) -> anyhow::Result<Stream> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    loop {
        match timeout(ATTEMPT_TIMEOUT, ingress.login(room, user)).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Err(_) if Instant::now() < deadline => sleep(RECONNECT_DELAY).await,
            result => return result.context("cannot connect"),
        }
    }
}

impl Session {
    pub(super) async fn open(ingress: Ingress, room: String, user: String) -> anyhow::Result<Self> {
        let mut stream = connect(&ingress, &room, &user).await?;
        stream.bind("e2e").await?;
        let id = stream.enable_resumption().await?;
        Ok(Self { ingress, room, user, stream, id, received: 0, acknowledged: 0, unacknowledged: VecDeque::new() })
    }

    /// Sends a stanza. If the connection is broken, `receive` returns the error, and `resume` sends the stanza again.
    pub(super) async fn send(&mut self, stanza: String) {
        let _ = self.stream.send(&stanza).await;
        self.unacknowledged.push_back(stanza);
    }

    /// Receives the next element. Cancel safe.
    pub(super) async fn receive(&mut self) -> anyhow::Result<Element> {
        let element = self.stream.receive().await?;
        self.received += u64::from(["message", "presence", "iq"].contains(&element.name.as_str()));
        Ok(element)
    }

    /// Responds to the server's request for an acknowledgement.
    pub(super) async fn acknowledge(&mut self) {
        let _ = self.stream.send(&format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.received)).await;
    }

    /// Resumes the session on a new connection. `cause` is the error that ended the previous connection.
    pub(super) async fn resume(&mut self, cause: anyhow::Error) -> anyhow::Result<()> {
        if cause.is::<StreamEnded>() {
            bail!("session lost: {cause}");
        }
        sleep(RECONNECT_DELAY).await;
        self.stream = connect(&self.ingress, &self.room, &self.user).await?;
        let handled = self.stream.resume(&self.id, self.received).await.context("session lost")?;
        self.unacknowledged.drain(..handled - self.acknowledged);
        self.acknowledged = handled;
        for stanza in std::mem::take(&mut self.unacknowledged) {
            self.send(stanza).await;
        }
        Ok(())
    }

    /// Ends the session, so that Prosody does not keep it for a resumption.
    pub(super) async fn close(mut self) {
        let _ = self.stream.send("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>").await;
        let _ = timeout(ATTEMPT_TIMEOUT, async { while self.stream.receive().await.is_ok() {} }).await;
    }
}
