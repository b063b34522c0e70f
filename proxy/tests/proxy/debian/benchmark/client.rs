//! A participant with the requests, retries and timeouts of lib-jitsi-meet, which sets no timeout for a login, for
//! Jicofo's response or for a join. It searches stanzas as text, because parsing would take longer than Prosody does.

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use parking_lot::Mutex;
use testkit::xmpp::{self, Stream};
use tokio::{
    net::TcpStream,
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;

use super::site::PROXY_ADDRESS;
use crate::support::{CONFERENCE, DOMAIN};

/// The content of a Jitsi client's presence.
const PRESENCE: &str = "<stats-id>Marcelle-x4F</stats-id><ends-share xmlns='urn:roompin:1'/>\
    <c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='https://jitsi.org/jitsi-meet' ver='7+vUdqxcbC4='/>\
    <SourceInfo>{\"1a2b3c4d-a0\":{\"muted\":true},\"1a2b3c4d-v0\":{\"muted\":true}}</SourceInfo>\
    <jitsi_participant_codecList>av1,vp8,vp9,h264</jitsi_participant_codecList>\
    <nick xmlns='http://jabber.org/protocol/nick'>A participant</nick>";
const MUC: &str = "http://jabber.org/protocol/muc";
const DISCO_INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
/// Chromium's limit for a WebSocket handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(240);
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_FAILED_PINGS: usize = 2;
const MAX_RESUME_ATTEMPTS: u32 = 3;
/// Time between a login and the first keep-alive request.
const KEEP_ALIVE_DELAY: Duration = Duration::from_secs(5);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(60);
/// Time between a client's join and its presence updates.
const UPDATE_DELAY: Duration = Duration::from_secs(1);

/// The number of failures by operation and cause, including those that a retry follows. Each run has its own process.
pub(super) static FAILURES: Mutex<BTreeMap<String, usize>> = Mutex::new(BTreeMap::new());

/// Adds an error to [`FAILURES`].
pub(super) fn record<T>(operation: &str, result: Result<T>) -> Option<T> {
    result
        .map_err(|error| *FAILURES.lock().entry(format!("{operation}: {}", error.root_cause())).or_default() += 1)
        .ok()
}

pub(super) async fn get(path: &str) -> Result<()> {
    static HTTP: LazyLock<reqwest::Client> = LazyLock::new(|| reqwest::Client::builder().no_proxy().build().unwrap());

    let request = HTTP.get(format!("http://{PROXY_ADDRESS}{path}")).header("Host", DOMAIN);
    let response = request.timeout(CONNECT_TIMEOUT).send().await?;
    ensure!(response.status().is_success(), "status {}", response.status());
    response.bytes().await?;
    Ok(())
}

/// One XMPP session. A method fails where Jitsi Meet would reload.
pub(super) struct Client {
    /// `None` while the client is disconnected.
    stream: Option<Stream<TcpStream>>,
    path: String,
    /// The room's JID.
    room: String,
    /// Identifies the browser across sessions.
    number: usize,
    resume_id: String,
    /// The number of received stanzas (XEP-0198).
    handled: u64,
    /// The times of the presence updates that are still to be sent.
    updates: Vec<Instant>,
    keep_alive: JoinSet<()>,
}

impl Client {
    pub(super) async fn log_in(room: &str, number: usize) -> Result<Self> {
        let path = format!("/xmpp-websocket?room={room}");
        let mut stream = connect(&path).await?;
        stream.bind("browser").await?;

        Ok(Self {
            resume_id: stream.enable_resumption().await?,
            stream: Some(stream),
            keep_alive: keep_alive(path.clone(), KEEP_ALIVE_DELAY),
            path,
            room: format!("{room}@{CONFERENCE}"),
            number,
            handled: 0,
            updates: Vec::new(),
        })
    }

    /// Requests the room from Jicofo and joins it. Returns whether the client enters as a moderator.
    pub(super) async fn join(&mut self, password: &str) -> Result<bool> {
        let attributes = format!("room='{}' machine-uid='{:032}'", self.room, self.number);
        let conference = format!("<conference xmlns='http://jitsi.org/protocol/focus' {attributes}/>");
        self.set("focus.meet.test", &conference).await?;

        self.send_presence(&format!("<x xmlns='{MUC}'><password>{password}</password></x>")).await;
        let presence = self.until("code='110'").await?;

        self.send(&iq("get", &self.room, DISCO_INFO)).await;
        self.updates = vec![Instant::now() + UPDATE_DELAY; super::variable("ROOMPIN_UPDATES", 1)];
        Ok(presence.contains("role='moderator'"))
    }

    /// Sets the room's password, and makes the clients with lower numbers than `moderators` its owners.
    pub(super) async fn protect(&mut self, password: &str, moderators: usize) -> Result<()> {
        let room = self.room.clone();
        for number in 1..moderators {
            let item = format!("<item nick='{number:08x}' affiliation='owner'/>");
            self.set(&room, &format!("<query xmlns='{MUC}#admin'>{item}</query>")).await?;
        }

        let form = format!(
            "<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'>\
             <field var='FORM_TYPE'><value>{MUC}#roomconfig</value></field>\
             <field var='muc#roomconfig_roomsecret'><value>{password}</value></field></x></query>"
        );
        self.set(&room, &form).await
    }

    pub(super) async fn send_message(&mut self) {
        self.send(&xmpp::message(&self.room, "groupchat", "<body>hello</body>")).await;
    }

    pub(super) async fn until_asked_to_rejoin(mut self) -> Result<()> {
        self.until(&format!("<reason>{}</reason>", self.room)).await?;
        self.send("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>").await;
        Ok(())
    }

    /// Takes part in the meeting until a stanza contains `pattern`, and returns that stanza.
    pub(super) async fn until(&mut self, pattern: &str) -> Result<String> {
        loop {
            let Some(text) = self.receive().await else {
                self.resume().await?;
                continue;
            };

            match text.split([' ', '>']).next() {
                Some("<iq" | "<message" | "<presence") => self.handled += 1,
                Some("<r") => self.send(&format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.handled)).await,
                Some("<a") => {}
                _ => bail!("the stream has ended: {text}"),
            }

            if let Some((_, error)) = text.split_once("<error") {
                bail!("<error{error}");
            }
            if text.contains(pattern) {
                return Ok(text);
            }
            ensure!(!text.contains("<destroy"), "the room was destroyed");
        }
    }

    /// Returns the next element, or `None` if the connection is lost. Sends updates and pings when they are due.
    async fn receive(&mut self) -> Option<String> {
        while let Some(&due) = self.updates.last() {
            if Instant::now() < due
                && let Ok(text) = timeout_at(due, self.stream.as_mut()?.receive_text()).await
            {
                return text.ok();
            }
            self.updates.pop();
            self.send_presence("").await;
        }

        for _ in 0..MAX_FAILED_PINGS {
            if let Ok(text) = timeout(PING_INTERVAL, self.stream.as_mut()?.receive_text()).await {
                return text.ok();
            }
            self.send(&iq("get", DOMAIN, "<ping xmlns='urn:xmpp:ping'/>")).await;
        }
        record("ping", timeout(PING_TIMEOUT, self.stream.as_mut()?.receive_text()).await.context("timeout"))?.ok()
    }

    async fn resume(&mut self) -> Result<()> {
        self.stream = None;
        let path = format!("{}&previd={}", self.path, self.resume_id);

        for attempt in 1..=MAX_RESUME_ATTEMPTS {
            // The delays of lib-jitsi-meet's ResumeTask.
            sleep(Duration::from_millis(rand::random_range(1500 * attempt..1000 * 3_u32.pow(attempt)).into())).await;

            if let Some(mut stream) = record("attempt to resume", connect(&path).await) {
                let (id, handled) = (&self.resume_id, self.handled);
                stream
                    .request(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{handled}'/>"), "resumed")
                    .await?;
                self.stream = Some(stream);

                // The request is under way even if the client is asked to rejoin at once.
                tokio::spawn(async move { record("keep-alive request", get(&path).await) });
                self.keep_alive = keep_alive(self.path.clone(), KEEP_ALIVE_INTERVAL);
                return Ok(());
            }
        }
        bail!("all attempts to resume have failed")
    }

    async fn set(&mut self, to: &str, payload: &str) -> Result<()> {
        self.send(&iq("set", to, payload)).await;
        self.until("id='set'").await.map(drop)
    }

    async fn send_presence(&mut self, more: &str) {
        self.send(&xmpp::presence(&format!("{}/{:08x}", self.room, self.number), &format!("{more}{PRESENCE}"))).await;
    }

    /// Sends an element. [`Self::receive`] reports a lost connection.
    async fn send(&mut self, xml: &str) {
        if let Some(stream) = &mut self.stream {
            let _ = stream.send(xml).await;
        }
    }
}

fn iq(kind: &str, to: &str, payload: &str) -> String {
    format!("<iq xmlns='jabber:client' type='{kind}' id='{kind}' to='{to}'>{payload}</iq>")
}

/// Opens a WebSocket, and authenticates anonymously.
async fn connect(path: &str) -> Result<Stream<TcpStream>> {
    let mut request = format!("ws://{DOMAIN}{path}").into_client_request()?;
    request.headers_mut().insert("Origin", "https://meet.test".parse()?);
    request.headers_mut().insert("User-Agent", "Mozilla/5.0".parse()?);

    let connection = TcpStream::connect(PROXY_ADDRESS).await?;
    connection.set_nodelay(true)?;
    let (mut stream, _) = timeout(CONNECT_TIMEOUT, Stream::connect(connection, request)).await??;

    stream.request(&xmpp::open(DOMAIN), "features").await?;
    stream.request("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'/>", "success").await?;
    stream.request(&xmpp::open(DOMAIN), "features").await?;
    Ok(stream)
}

/// Requests the WebSocket's URL over HTTP until the result is dropped. Jitsi Meet only logs a failure.
fn keep_alive(path: String, delay: Duration) -> JoinSet<()> {
    JoinSet::from_iter([async move {
        sleep(delay).await;
        loop {
            record("keep-alive request", get(&path).await);
            sleep(rand::random_range(KEEP_ALIVE_INTERVAL..2 * KEEP_ALIVE_INTERVAL)).await;
        }
    }])
}
