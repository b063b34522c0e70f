//! An XMPP session over WebSocket or BOSH.

use std::time::Duration;

use anyhow::{Context as _, bail};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use testkit::xmpp::{self, Stream};
use tokio::{net::TcpStream, time::timeout};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;

use super::{bosh::Bosh, xml::Element};
use crate::support::{CONFERENCE, DOMAIN};

/// Timeout for each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);
/// The proxy holds a handshake while its room waits for a slow shard.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// Makes a WebSocket client with this parameter in its URL identify itself as a mobile app.
pub(super) const MOBILE_APP: &str = "&app";
const DISCO_INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";

/// Transport of an XMPP session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    /// RFC 7395 at `/xmpp-websocket`.
    WebSocket,
    /// XEP-0124 at `/http-bind`.
    Bosh,
}

impl Transport {
    /// Returns the path on which Jitsi Meet serves this transport.
    pub(crate) fn endpoint(self) -> &'static str {
        match self {
            Self::WebSocket => "/xmpp-websocket",
            Self::Bosh => "/http-bind",
        }
    }
}

pub(crate) enum Session {
    /// The stream, and the `X-Jitsi-Shard` value of the handshake response.
    WebSocket(Box<Stream<TcpStream>>, Option<String>),
    Bosh(Bosh),
    Closed,
}

impl Session {
    /// Connects and authenticates as `user`, or anonymously if it is `None`. `start` is awaited just before the first
    /// request. On a WebSocket, `user` can have the form `NAME@DOMAIN`, or `@DOMAIN` for an anonymous login.
    pub(crate) async fn connect(
        transport: Transport,
        url: &str,
        user: Option<&str>,
        start: impl Future<Output = ()>,
    ) -> anyhow::Result<Self> {
        let (user, domain) = match user.and_then(|user| user.split_once('@')) {
            Some(("", domain)) => (None, domain),
            Some((name, domain)) => (Some(name), domain),
            None => (user, DOMAIN),
        };

        let open = async {
            anyhow::Ok(match transport {
                Transport::WebSocket => Self::open_websocket(url, domain, start).await?,
                Transport::Bosh => Self::Bosh(Bosh::open(url, start).await?),
            })
        };
        let mut session = timeout(CONNECT_TIMEOUT, open).await.context("connecting")??;
        session.expect("features").await?;
        let mechanism = match user {
            Some(user) => format!("'PLAIN'>{}", STANDARD.encode(format!("\0{user}\0any"))),
            None => "'ANONYMOUS'>".to_owned(),
        };
        session.send(&format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism={mechanism}</auth>")).await?;
        session.expect("success").await?;
        match &mut session {
            Self::WebSocket(stream, _) => stream.send(&xmpp::open(domain)).await?,
            Self::Bosh(stream) => stream.restart().await?,
            Self::Closed => bail!("the session is closed"),
        }
        session.expect("features").await?;
        Ok(session)
    }

    /// Like [`Self::connect`], without a delay, and binds a resource.
    pub(crate) async fn log_in(transport: Transport, url: &str, user: Option<&str>) -> anyhow::Result<Self> {
        let mut session = Self::connect(transport, url, user, async {}).await?;
        session.bind().await?;
        Ok(session)
    }

    async fn open_websocket(url: &str, domain: &str, start: impl Future<Output = ()>) -> anyhow::Result<Self> {
        let mut request = url.replacen("http://", "ws://", 1).into_client_request()?;
        request.headers_mut().insert("Origin", "https://meet.test".parse()?);
        let user_agent = if url.contains(MOBILE_APP) { "okhttp/4.12" } else { "Mozilla/5.0" };
        request.headers_mut().insert("User-Agent", user_agent.parse()?);

        let connection = TcpStream::connect(request.uri().authority().context("a URL without host")?.as_str()).await?;
        connection.set_nodelay(true)?;
        start.await;
        let (mut stream, headers) = Stream::connect(connection, request).await?;
        stream.send(&xmpp::open(domain)).await?;
        let shard = headers.get("x-jitsi-shard").and_then(|value| value.to_str().ok()).map(str::to_owned);
        Ok(Self::WebSocket(Box::new(stream), shard))
    }

    /// Returns the stream of a WebSocket session.
    pub(crate) fn stream(&mut self) -> &mut Stream<TcpStream> {
        let Self::WebSocket(stream, _) = self else { panic!("the session uses BOSH") };
        stream
    }

    /// Binds a resource and returns the full JID.
    pub(crate) async fn bind(&mut self) -> anyhow::Result<String> {
        // A bind request must have no `to` attribute.
        let bound = self.send_iq("set", "", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>").await?;
        Ok(bound.child("bind").and_then(|bind| bind.child("jid")).context("no JID")?.text.clone())
    }

    /// Returns the shard's name from its service discovery identity.
    pub(crate) async fn shard(&mut self) -> anyhow::Result<String> {
        let info = self.send_iq("get", DOMAIN, DISCO_INFO).await?;
        let mut identities = info.child("query").into_iter().flat_map(|query| &query.children);
        let shard = identities.find(|child| child.attribute("type") == Some("shard"));
        Ok(shard.and_then(|shard| shard.attribute("name")).context("the shard's identity has no name")?.to_owned())
    }

    /// Returns every `X-Jitsi-Shard` value that this session has received.
    pub(crate) fn shard_headers(&self) -> Vec<String> {
        match self {
            Self::WebSocket(_, shard) => shard.iter().cloned().collect(),
            Self::Bosh(stream) => stream.shard_headers.clone(),
            Self::Closed => Vec::new(),
        }
    }

    /// Sends one element.
    pub(crate) async fn send(&mut self, xml: &str) -> anyhow::Result<()> {
        match self {
            Self::WebSocket(stream, _) => stream.send(xml).await,
            Self::Bosh(stream) => stream.send(xml).await,
            Self::Closed => bail!("the session is closed"),
        }
    }

    /// Returns the next element. Cancel safe.
    pub(crate) async fn receive(&mut self) -> anyhow::Result<Element> {
        match self {
            Self::WebSocket(stream, _) => stream.receive().await,
            Self::Bosh(stream) => stream.receive().await,
            Self::Closed => bail!("the session is closed"),
        }
    }

    /// Returns the next element, or an error if it does not have the given name.
    pub(crate) async fn expect(&mut self, name: &str) -> anyhow::Result<Element> {
        let element =
            timeout(STEP_TIMEOUT, self.receive()).await.with_context(|| format!("waiting for <{name}/>"))??;
        if element.name == name { Ok(element) } else { bail!("expected <{name}/>, got {element:?}") }
    }

    /// Sends an IQ and returns its response. Other stanzas that arrive meanwhile are dropped, so call this only before
    /// joining a room.
    pub(crate) async fn send_iq(&mut self, kind: &str, to: &str, payload: &str) -> anyhow::Result<Element> {
        let to = if to.is_empty() { String::new() } else { format!("to='{to}'") };
        self.send(&format!("<iq xmlns='jabber:client' type='{kind}' id='q' {to}>{payload}</iq>")).await?;
        loop {
            let element = timeout(STEP_TIMEOUT, self.receive()).await.context("waiting for the IQ response")??;
            if element.name == "iq" && element.attribute("id") == Some("q") {
                return Ok(element);
            }
        }
    }

    /// Returns the occupant count of a room on this shard, or 0 if the room does not exist. `room` is the local part of
    /// the room's JID.
    pub(crate) async fn occupants(&mut self, room: &str) -> anyhow::Result<usize> {
        let info = self.send_iq("get", &format!("{room}@{CONFERENCE}"), DISCO_INFO).await?;
        if info.child("error").is_some_and(|error| error.child("item-not-found").is_some()) {
            return Ok(0);
        }
        let form = info.child("query").and_then(|query| query.child("x")).context("no room information")?;
        let field = form.children.iter().find(|field| field.attribute("var") == Some("muc#roominfo_occupants"));
        let value = field.and_then(|field| field.child("value")).context("no occupant count")?;
        Ok(value.text.parse()?)
    }
}
