//! The meeting check's requests over HTTP and XMPP.

use std::{fmt, net::SocketAddr, time::Duration};

use bytes::Bytes;
use futures_util::{FutureExt, SinkExt, StreamExt};
use http::{HeaderValue, Method, header};
use proxy_base::local_error;
use proxy_config::Jitsi;
use proxy_routing::shards::{
    connect::{Connector, ShardStream},
    http::{Connection, Request, ResponseHead, USER_AGENT},
    probe::MAX_TIMER_DELAY,
};
use tokio::time::{Instant, timeout_at};
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{self, Message, client::IntoClientRequest, protocol::WebSocketConfig},
};

use super::fault::Fault;

/// Timeout for one network operation, such as a connection attempt, an HTTP request or an XMPP exchange.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of a fetched file. For comparison, Jitsi's `config.js` has about 90 KiB.
pub(super) const MAX_FILE_BYTES: usize = 2 << 20;
const MAX_STANZA_BYTES: usize = 64 * 1024;
/// The ID of every ping of Jicofo.
const JICOFO_PING_ID: &str = "jicofo";
/// Number of times that Prosody is pinged while the check waits for Jicofo.
const JICOFO_ROUNDS: u32 = 3;
/// Time within which Prosody must respond, so that a missing response of Jicofo counts against Jicofo.
const PROMPT_RESPONSE: Duration = Duration::from_millis(500);
const PING: &str = "<ping xmlns='urn:xmpp:ping'/>";
const DELETE_BOOKMARKS: &str =
    "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><delete node='storage:bookmarks'/></pubsub>";
const STREAM_MANAGEMENT: &str = "urn:xmpp:sm:3";
const FRAMING: &str = "urn:ietf:params:xml:ns:xmpp-framing";

/// The shard to connect to.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) connector: &'a Connector,
    pub(super) addresses: &'a [SocketAddr],
    pub(super) jitsi: &'a Jitsi,
    pub(super) has_module: bool,
    /// Timeout for each network operation.
    pub(super) timeout: Duration,
}

pub(super) enum InspectionFailure {
    Fault(Fault),
    /// The operation failed for a reason that says nothing about the shard, such as a lack of local file descriptors.
    Inconclusive,
}

impl From<Fault> for InspectionFailure {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

fn web_failure(error: impl fmt::Display) -> InspectionFailure {
    Fault::WebServer(error.to_string()).into()
}

fn stream_failure(error: impl fmt::Display) -> InspectionFailure {
    Fault::Stream(error.to_string()).into()
}

/// Runs `step` for up to `limit`, and returns `None` if it times out. If the timer fires much too late, this process
/// was stalled, so the result is `InspectionFailure::Inconclusive` instead.
async fn timed<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, InspectionFailure>>,
) -> Result<Option<T>, InspectionFailure> {
    let deadline = Instant::now() + limit;

    match timeout_at(deadline, step).await {
        Ok(result) => result.map(Some),
        Err(_) if deadline.elapsed() > MAX_TIMER_DELAY => Err(InspectionFailure::Inconclusive),
        Err(_) => Ok(None),
    }
}

impl Target<'_> {
    /// Creates a request for a resource of the site.
    pub(super) fn request(self, method: Method, resource: &str) -> Request {
        Request::new(method, &self.jitsi.path_of(resource), Some(self.jitsi), &self.jitsi.domain)
    }

    async fn connect(self) -> Result<ShardStream, InspectionFailure> {
        let classify =
            |error| if local_error::is_local(&error) { InspectionFailure::Inconclusive } else { web_failure(error) };
        let connect = async { self.connector.connect_any(self.addresses, Duration::MAX).await.map_err(classify) };

        timed(self.timeout, connect).await?.ok_or_else(|| Fault::Timeout("a connection".into()).into())
    }
}

/// The check's connection to the web server, which is kept between requests.
#[derive(Default)]
pub(super) struct Web(Option<Connection>);

impl Web {
    /// Requests a resource of the site. See [`Self::send`].
    pub(super) async fn fetch(
        &mut self,
        target: Target<'_>,
        method: Method,
        resource: &str,
    ) -> Result<(u16, Vec<u8>), InspectionFailure> {
        self.send(target, &target.request(method, resource), MAX_FILE_BYTES).await
    }

    /// Sends a request and returns the response's status and body. A body that is too large or incomplete is returned
    /// as empty.
    pub(super) async fn send(
        &mut self,
        target: Target<'_>,
        request: &Request,
        max_bytes: usize,
    ) -> Result<(u16, Vec<u8>), InspectionFailure> {
        self.exchange(target, request, max_bytes).await.map(|(head, body)| (head.status, body))
    }

    /// Like [`Self::send`], but returns the whole head.
    pub(super) async fn exchange(
        &mut self,
        target: Target<'_>,
        request: &Request,
        max_bytes: usize,
    ) -> Result<(ResponseHead, Vec<u8>), InspectionFailure> {
        let exchange = async {
            self.0.take_if(|connection| !connection.is_reusable());
            let mut connection = match self.0.take() {
                Some(connection) => connection,
                None => Connection::new(target.connect().await?),
            };

            let head = connection.send(request).await.map_err(web_failure)?;
            let body = connection.body(max_bytes).await;
            self.0 = body.is_ok().then_some(connection);
            Ok((head, body.unwrap_or_default()))
        };
        timed(target.timeout, Box::pin(exchange)).await?.ok_or_else(|| Fault::Timeout("an HTTP request".into()).into())
    }
}

/// The parts of a stanza that the check evaluates.
pub(super) struct Stanza {
    id: Option<String>,
    /// The names of all XML elements in the stanza, at any depth.
    elements: Vec<String>,
    offers_anonymous: bool,
}

impl Stanza {
    fn parse(text: &str) -> Option<Self> {
        // Limit the number of tags, because the XML parser is recursive and deep nesting could overflow the stack.
        if text.matches('<').count() > 200 {
            return None;
        }

        // Prosody 13 sends stream errors without declaring their `stream:` namespace prefix, so wrap the stanza in an
        // element that declares it.
        let wrapped = format!("<stream xmlns:stream='http://etherx.jabber.org/streams'>{text}</stream>");
        let document = roxmltree::Document::parse(&wrapped).ok()?;
        let elements = || document.descendants().filter(roxmltree::Node::is_element);

        Some(Self {
            id: document.root_element().first_element_child()?.attribute("id").map(String::from),
            elements: elements().map(|element| element.tag_name().name().into()).collect(),
            offers_anonymous: elements().any(|element| element.text() == Some("ANONYMOUS")),
        })
    }

    pub(super) fn has(&self, element: &str) -> bool {
        self.elements.iter().any(|name| name == element)
    }
}

/// An XMPP stream over a WebSocket (RFC 7395). Domains are inserted into the XML unescaped, so callers must not pass
/// any that contain special characters.
pub(super) struct Xmpp {
    socket: WebSocketStream<ShardStream>,
    domain: String,
    pub(super) offers_anonymous: bool,
    offers_stream_management: bool,
    pub(super) is_logged_in: bool,
    requests: u64,
    pub(super) timeout: Duration,
}

impl Xmpp {
    pub(super) async fn open(target: Target<'_>, path: &str, domain: &str) -> Result<Self, InspectionFailure> {
        let host = &target.jitsi.domain;
        let origin = format!("https://{host}");
        let mut request = format!("ws://{host}{path}").into_client_request().map_err(stream_failure)?;
        for (name, value) in [
            ("sec-websocket-protocol", "xmpp"),
            ("origin", &origin),
            ("user-agent", USER_AGENT),
            ("x-forwarded-proto", "https"),
        ] {
            request.headers_mut().insert(name, HeaderValue::from_str(value).map_err(stream_failure)?);
        }
        request.headers_mut().extend(target.jitsi.authorization.clone().map(|value| (header::AUTHORIZATION, value)));

        let limit = Some(MAX_STANZA_BYTES);
        let config = WebSocketConfig::default().read_buffer_size(1024).max_frame_size(limit).max_message_size(limit);
        let upgrade =
            client_async_with_config(request, target.connect().await?, Some(config)).map(|result| match result {
                Ok((socket, _)) => Ok(socket),
                Err(tungstenite::Error::Http(response)) => Err(Fault::Handshake(response.status().as_u16()).into()),
                Err(error) => Err(stream_failure(error)),
            });
        let socket = timed(target.timeout, upgrade).await?.ok_or_else(silence)?;

        let mut xmpp = Self {
            socket,
            domain: domain.into(),
            offers_anonymous: false,
            offers_stream_management: false,
            is_logged_in: false,
            requests: 0,
            timeout: target.timeout,
        };
        let features = xmpp.start_stream().await?;
        if !features.has("mechanism") {
            return Err(Fault::NoMechanism(domain.into()).into());
        }

        xmpp.offers_anonymous = features.offers_anonymous;
        Ok(xmpp)
    }

    async fn start_stream(&mut self) -> Result<Stanza, InspectionFailure> {
        let open = format!("<open xmlns='{FRAMING}' to='{}' version='1.0'/>", self.domain);
        let response = self.exchange(open, |it| it.has("features") || it.has("error")).await?.ok_or_else(silence)?;

        if response.has("host-unknown") { Err(Fault::UnknownDomain(self.domain.clone()).into()) } else { Ok(response) }
    }

    /// Tries to log in with SASL `ANONYMOUS`, which needs no password. Returns whether the shard accepted the login.
    pub(super) async fn log_in(&mut self) -> Result<bool, InspectionFailure> {
        let Some(features) = self.authenticate().await? else { return Ok(false) };
        self.offers_stream_management = features.has("sm");

        let bound = self.request("type='set'", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>").await?;
        self.is_logged_in = !bound.ok_or_else(silence)?.has("error");

        // Debian's Prosody creates a file for each new user's bookmarks, and Jitsi's anonymous users never return.
        if self.is_logged_in {
            self.request("type='set'", DELETE_BOOKMARKS).await?.ok_or_else(silence)?;
        }
        Ok(self.is_logged_in)
    }

    /// Returns the features of the authenticated stream, or `None` if the shard refuses a client without credentials.
    pub(super) async fn authenticate(&mut self) -> Result<Option<Stanza>, InspectionFailure> {
        if !self.offers_anonymous {
            return Ok(None);
        }

        let auth = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'/>".into();
        let response = self.exchange(auth, |it| it.has("success") || it.has("failure")).await?.ok_or_else(silence)?;
        if response.has("success") { self.start_stream().await.map(Some) } else { Ok(None) }
    }

    /// Returns the ID with which another connection can resume this session (XEP-0198), if the shard offers that.
    pub(super) async fn enable_resumption(&mut self) -> Result<Option<String>, InspectionFailure> {
        if !self.offers_stream_management {
            return Ok(None);
        }

        let enable = format!("<enable xmlns='{STREAM_MANAGEMENT}' resume='true'/>");
        let response = self.exchange(enable, |it| it.has("enabled") || it.has("failed")).await?.ok_or_else(silence)?;

        // The ID goes into a URL and into XML.
        match response.id {
            Some(id) if !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) => {
                Err(InspectionFailure::Inconclusive)
            }
            id => Ok(id),
        }
    }

    pub(super) async fn resume(&mut self, id: &str) -> Result<bool, InspectionFailure> {
        let resume = format!("<resume xmlns='{STREAM_MANAGEMENT}' h='0' previd='{id}'/>");
        let response = self.exchange(resume, |it| it.has("resumed") || it.has("failed")).await?.ok_or_else(silence)?;
        Ok(response.has("resumed"))
    }

    /// Sends an XMPP ping to `to`. Returns the response, which may be an error stanza, or `None` after the timeout.
    pub(super) async fn ping(&mut self, to: &str) -> Result<Option<Stanza>, InspectionFailure> {
        self.request(&format!("type='get' to='{to}'"), PING).await
    }

    /// Pings Jicofo, and also accepts the response to an earlier ping, because a slow Jicofo is not dead. Returns `None`
    /// only if Prosody responded promptly throughout the wait, which it would not if it were the cause of the delay.
    pub(super) async fn ping_jicofo(&mut self, focus: &str) -> Result<Option<Stanza>, InspectionFailure> {
        let is_from_jicofo = |stanza: &Stanza| stanza.id.as_deref() == Some(JICOFO_PING_ID);
        let ping = |id: &str, to: &str| format!("<iq xmlns='jabber:client' id='{id}' type='get' to='{to}'>{PING}</iq>");

        let mut request = Some(ping(JICOFO_PING_ID, focus));
        let mut is_prosody_prompt = true;
        for _ in 0..JICOFO_ROUNDS {
            if let Some(response) = timed(TIMEOUT / JICOFO_ROUNDS, self.receive(request.take(), is_from_jicofo)).await?
            {
                return Ok(Some(response));
            }

            let id = self.next_id();
            let sent = Instant::now();
            let is_response = |stanza: &Stanza| is_from_jicofo(stanza) || stanza.id.as_ref() == Some(&id);
            let response = self.exchange(ping(&id, &self.domain), is_response).await?.ok_or_else(silence)?;
            if is_from_jicofo(&response) {
                return Ok(Some(response));
            }
            is_prosody_prompt &= sent.elapsed() <= PROMPT_RESPONSE;
        }

        if is_prosody_prompt { Ok(None) } else { Err(silence()) }
    }

    fn next_id(&mut self) -> String {
        self.requests += 1;
        self.requests.to_string()
    }

    /// Sends an IQ stanza. Returns the response, which may be an error stanza, or `None` after the timeout.
    pub(super) async fn request(
        &mut self,
        attributes: &str,
        payload: &str,
    ) -> Result<Option<Stanza>, InspectionFailure> {
        let id = self.next_id();
        let iq = format!("<iq xmlns='jabber:client' id='{id}' {attributes}>{payload}</iq>");
        self.exchange(iq, |stanza| stanza.id.as_ref() == Some(&id)).await
    }

    async fn exchange(
        &mut self,
        text: String,
        is_response: impl Fn(&Stanza) -> bool,
    ) -> Result<Option<Stanza>, InspectionFailure> {
        timed(self.timeout, self.receive(Some(text), is_response)).await
    }

    /// Sends `request`, if there is one, and waits without a timeout for the response.
    async fn receive(
        &mut self,
        request: Option<String>,
        is_response: impl Fn(&Stanza) -> bool,
    ) -> Result<Stanza, InspectionFailure> {
        if let Some(text) = request {
            self.socket.send(Message::text(text)).await.map_err(stream_failure)?;
        }

        while let Some(Ok(message)) = self.socket.next().await {
            if let Some(stanza) = message.to_text().ok().and_then(Stanza::parse).filter(|it| is_response(it)) {
                return Ok(stanza);
            }
        }

        Err(stream_failure("the shard closes it"))
    }

    /// Waits until the shard ends the stream.
    pub(super) async fn closed(&mut self) {
        while let Some(Ok(message)) = self.socket.next().await {
            if message.is_close() || message.to_text().is_ok_and(|text| text.starts_with("<close ")) {
                break;
            }
        }
    }

    /// Sends a WebSocket pong to detect a dead connection. If the shard's machine has rebooted, it responds with a TCP
    /// reset.
    pub(super) fn keep_alive(&mut self) {
        let _ = self.socket.send(Message::Pong(Bytes::new())).now_or_never();
    }
}

impl Drop for Xmpp {
    fn drop(&mut self) {
        let _ = self.socket.send(Message::text(format!("<close xmlns='{FRAMING}'/>"))).now_or_never();
    }
}

fn silence() -> InspectionFailure {
    Fault::Timeout("a request to Prosody".into()).into()
}
