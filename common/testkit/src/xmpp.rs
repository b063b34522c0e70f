//! A minimal XMPP client over WebSocket (RFC 7395), for the Jitsi stubs and the participants of end-to-end tests.

pub mod xml;

use anyhow::{Context as _, bail, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{Message, client::IntoClientRequest, http::HeaderMap},
};

use self::xml::{Element, escape};

/// Error that indicates that the server closed the XMPP stream. Unlike a broken connection, this ends the session.
#[derive(Debug, thiserror::Error)]
#[error("the server ended the stream: {0}")]
pub struct StreamEnded(String);

/// An XMPP stream.
#[derive(Debug)]
pub struct Stream<S>(WebSocketStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Stream<S> {
    /// Opens a WebSocket on `connection`, and returns it with the headers of the handshake response.
    pub async fn connect(connection: S, request: impl IntoClientRequest) -> anyhow::Result<(Self, HeaderMap)> {
        let mut request = request.into_client_request()?;
        request.headers_mut().insert("Sec-WebSocket-Protocol", "xmpp".parse()?);
        let (socket, response) = client_async(request, connection).await.context("WebSocket handshake failed")?;
        Ok((Self(socket), response.into_parts().0.headers))
    }

    /// Opens a WebSocket on `connection` and authenticates as `user@domain` with SASL PLAIN.
    pub async fn login(connection: S, url: &str, user: &str, domain: &str, password: &str) -> anyhow::Result<Self> {
        let (mut stream, _) = Self::connect(connection, url).await?;
        let open = open(domain);
        let credentials = STANDARD.encode(format!("\0{user}\0{password}"));
        let auth = format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{credentials}</auth>");
        stream.request(&open, "features").await?;
        stream.request(&auth, "success").await?;
        stream.request(&open, "features").await?;
        Ok(stream)
    }

    /// Binds a resource, which starts a new session.
    pub async fn bind(&mut self, resource: &str) -> anyhow::Result<()> {
        let bind = format!("<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{resource}</resource></bind>");
        let response = self.request(&format!("<iq xmlns='jabber:client' type='set' id='b'>{bind}</iq>"), "iq").await?;
        ensure!(response.attribute("type") == Some("result"), "binding failed: {response:?}");
        Ok(())
    }

    /// Makes the session resumable (XEP-0198), and returns its ID.
    pub async fn enable_resumption(&mut self) -> anyhow::Result<String> {
        let enabled = self.request("<enable xmlns='urn:xmpp:sm:3' resume='true'/>", "enabled").await?;
        Ok(enabled.attribute("id").context("the session cannot be resumed")?.to_owned())
    }

    /// Resumes a session of which the client has `handled` stanzas. Returns how many stanzas the server has handled.
    pub async fn resume(&mut self, id: &str, handled: u64) -> anyhow::Result<usize> {
        let resumed =
            self.request(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{handled}'/>"), "resumed").await?;
        ensure!(resumed.attribute("previd") == Some(id), "a different session was resumed: {resumed:?}");
        Ok(resumed.attribute("h").context("no stanza count")?.parse()?)
    }

    /// Sends an element and returns the next received one, which must have the name `expected`.
    pub async fn request(&mut self, xml: &str, expected: &str) -> anyhow::Result<Element> {
        self.send(xml).await?;
        let response = self.receive().await?;
        ensure!(response.name == expected, "expected <{expected}/>, received {response:?}");
        Ok(response)
    }

    /// Sends one element.
    pub async fn send(&mut self, xml: &str) -> anyhow::Result<()> {
        Ok(self.0.send(Message::text(xml)).await?)
    }

    /// Receives the next element that is not stream framing. Cancel safe.
    pub async fn receive(&mut self) -> anyhow::Result<Element> {
        loop {
            let text = self.receive_text().await?;
            let element = Element::parse(&text)?;
            match element.name.as_str() {
                "open" => {}
                "close" | "error" => return Err(StreamEnded(text).into()),
                _ => return Ok(element),
            }
        }
    }

    /// Receives the next element without parsing it, including stream framing. Cancel safe.
    pub async fn receive_text(&mut self) -> anyhow::Result<String> {
        loop {
            match self.0.next().await.context("connection closed")?? {
                Message::Text(text) => return Ok(text.as_str().to_owned()),
                Message::Close(frame) => bail!("closed by the peer: {frame:?}"),
                _ => {}
            }
        }
    }
}

/// Builds the element that opens the stream, or restarts it after authentication.
#[must_use]
pub fn open(domain: &str) -> String {
    format!("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='{domain}' version='1.0'/>")
}

/// Builds an empty element in the namespace of the stubs' signalling, which replaces Colibri and Jingle.
#[must_use]
pub fn signal(name: &str, attributes: &[(&str, &str)]) -> String {
    let attributes: String = attributes.iter().map(|(key, value)| format!(" {key}='{}'", escape(value))).collect();
    format!("<{name} xmlns='urn:roompin:stub'{attributes}/>")
}

/// Builds a message stanza of type `kind`.
#[must_use]
pub fn message(to: &str, kind: &str, payload: &str) -> String {
    format!("<message xmlns='jabber:client' type='{kind}' to='{}'>{payload}</message>", escape(to))
}

/// Builds the presence stanza that joins a MUC room as `occupant` (`room@service/nickname`), without requesting the
/// room's history.
#[must_use]
pub fn join(occupant: &str) -> String {
    presence(occupant, "<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>")
}

/// Builds the presence stanza that updates an occupant's status.
#[must_use]
pub fn presence(occupant: &str, payload: &str) -> String {
    format!("<presence xmlns='jabber:client' to='{}'>{payload}</presence>", escape(occupant))
}

/// Builds the presence stanza that leaves a MUC room.
#[must_use]
pub fn leave(occupant: &str) -> String {
    format!("<presence xmlns='jabber:client' type='unavailable' to='{}'/>", escape(occupant))
}
