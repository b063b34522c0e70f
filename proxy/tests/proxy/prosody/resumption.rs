//! When a replica shuts down, its clients resume their XMPP sessions through another replica (XEP-0198).

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context as _;
use futures_util::StreamExt;
use testkit::xmpp::StreamEnded;
use tokio::time::timeout;
use tokio_tungstenite::{connect_async, tungstenite::client::IntoClientRequest};

use super::{
    address::{Spelling, backend_safe, service_url},
    session::{Session, Transport},
};
use crate::support::{CONFERENCE, DOMAIN, Prosody, TestProxy, cluster::TestCluster, shards::named};

const CLIENTS: usize = 20;
/// What the page script adds to a presence.
pub(crate) const PAGE_SCRIPT: &str = "<ends-share xmlns='urn:roompin:1'/>";
/// Timeout for each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);
/// Time that a client waits for its room to move. An evacuation takes as long as the destination needs.
const MOVE_TIMEOUT: Duration = Duration::from_secs(600);

/// An XMPP client with a resumable session.
pub(crate) struct ResumableClient {
    pub(super) session: Session,
    user: String,
    pub(super) room: String,
    pub(super) jid: String,
    /// Further parameters of the URL, each with its `&`.
    pub(super) query: String,
    /// Stream management ID used to resume the session.
    pub(super) id: String,
    /// A stanza that the client sends as soon as it has resumed.
    pub(super) unsent: Option<String>,
    /// Whether a room was destroyed while the client waited for a request to rejoin.
    pub(super) was_asked_to_leave: bool,
}

impl ResumableClient {
    async fn connect(base: &str, room: &str, user: &str, query: &str) -> anyhow::Result<Session> {
        let url = service_url(base, "/xmpp-websocket", Some((room, Spelling::Twice))) + query;
        Session::connect(Transport::WebSocket, &url, Some(user), async {}).await
    }

    pub(super) async fn log_in(base: &str, n: usize) -> anyhow::Result<Self> {
        Self::log_in_as(base, format!("person{n}"), format!("resumed{n}")).await
    }

    pub(crate) async fn log_in_as(base: &str, user: String, room: String) -> anyhow::Result<Self> {
        Self::log_in_with(base, user, room, String::new()).await
    }

    pub(super) async fn log_in_with(base: &str, user: String, room: String, query: String) -> anyhow::Result<Self> {
        let mut session = Self::connect(base, &room, &user, &query).await?;
        let jid = session.bind().await?;
        let id = timeout(STEP_TIMEOUT, session.stream().enable_resumption()).await??;
        Ok(Self { session, user, room, jid, query, id, unsent: None, was_asked_to_leave: false })
    }

    pub(crate) fn shard(&self) -> String {
        self.session.shard_headers().pop().expect("the proxy names the shard")
    }

    /// Returns the text of the next message. Acknowledgement requests are ignored.
    pub(super) async fn next_message(&mut self) -> anyhow::Result<String> {
        loop {
            let element = timeout(STEP_TIMEOUT, self.session.receive()).await.context("waiting for a message")??;
            if element.name == "message" {
                return Ok(element.child("body").context("a message without a body")?.text.clone());
            }
        }
    }

    /// Waits for the connection to be closed and returns the resulting error text.
    pub(super) async fn wait_for_disconnect(&mut self) -> String {
        loop {
            match timeout(STEP_TIMEOUT, self.session.receive()).await.expect("disconnected before the timeout") {
                Ok(_) => {}
                Err(error) => return format!("{error:#}"),
            }
        }
    }

    /// Joins the room, and returns the number of its occupants.
    pub(crate) async fn join(&mut self) -> anyhow::Result<usize> {
        self.join_with(PAGE_SCRIPT).await
    }

    /// Like [`Self::join`], with `more` in the presence instead of the page script's announcement.
    pub(crate) async fn join_with(&mut self, more: &str) -> anyhow::Result<usize> {
        let to = format!("{}@{CONFERENCE}/{}", backend_safe(&self.room), rand::random::<u32>());
        self.session
            .send(&format!(
                "<presence xmlns='jabber:client' to='{to}'><x xmlns='http://jabber.org/protocol/muc'/>{more}</presence>"
            ))
            .await?;
        self.occupants().await
    }

    pub(super) async fn occupants(&mut self) -> anyhow::Result<usize> {
        self.session.occupants(&backend_safe(&self.room)).await
    }

    /// Behaves like Jitsi Meet until it has rejoined: resumes after a disconnect, and starts a new session when its room is
    /// destroyed with its own JID as the reason. Fails where the application would reload. Returns the number of attempts
    /// to resume.
    pub(crate) async fn rejoin(&mut self, base: &str) -> anyhow::Result<usize> {
        let attempts = self.await_rejoin_request(base).await?;

        *self = Self::log_in_as(base, self.user.clone(), self.room.clone()).await?;
        self.join().await?;
        Ok(attempts)
    }

    /// The first half of [`Self::rejoin`].
    pub(super) async fn await_rejoin_request(&mut self, base: &str) -> anyhow::Result<usize> {
        let (jid, mut attempts) = (format!("{}@{CONFERENCE}", backend_safe(&self.room)), 0);
        loop {
            match timeout(MOVE_TIMEOUT, self.session.receive()).await? {
                Ok(element) if element.name == "r" && attempts > 0 => {
                    self.session.send("<a xmlns='urn:xmpp:sm:3' h='0'/>").await?;
                }
                Ok(element) => {
                    let reason = element.child("x").and_then(|x| x.child("destroy")?.child("reason"));
                    let room = element.attribute("from").and_then(|from| from.split('/').next());
                    if room == Some(&jid) && reason.is_some_and(|reason| reason.text == jid) {
                        break;
                    }
                    self.was_asked_to_leave |= reason.is_some();
                }
                Err(error) if error.is::<StreamEnded>() => return Err(error),
                Err(_) => {
                    attempts += 1;
                    self.disconnect().await;
                    let query = format!("{}&previd={}", self.query, self.id);
                    self.session = Self::connect(base, &self.room, &self.user, &query).await?;
                    self.session.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{}' h='0'/>", self.id)).await?;
                    self.session.expect("resumed").await?;
                    if let Some(stanza) = self.unsent.take() {
                        self.session.send(&stanza).await?;
                    }
                }
            }
        }
        Ok(attempts)
    }

    /// Drops the connection, and waits for the application's shortest delay before an attempt to resume.
    pub(super) async fn disconnect(&mut self) {
        self.session = Session::Closed;
        tokio::time::sleep(Duration::from_millis(1500)).await;
    }

    /// Sets a field of the room's configuration.
    pub(super) async fn configure(&mut self, field: &str, value: &str) {
        let form = format!(
            "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
             <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
             <field var='muc#roomconfig_{field}'><value>{value}</value></field></x></query>"
        );
        let room = format!("{}@{CONFERENCE}", backend_safe(&self.room));

        let response = self.session.send_iq("set", &room, &form).await.unwrap();
        assert_eq!(response.attribute("type"), Some("result"), "{response:?}");
    }

    /// Reconnects and resumes the session, reporting `handled` stanzas as processed.
    pub(super) async fn resume(&mut self, base: &str, handled: u32) -> anyhow::Result<()> {
        let query = format!("{}&previd={}", self.query, self.id);
        self.session = Self::connect(base, &self.room, &self.user, &query).await?;
        timeout(STEP_TIMEOUT, self.session.stream().resume(&self.id, handled.into())).await?.map(drop)
    }
}

/// Sends a message to every client through a direct connection to its shard.
pub(super) async fn write_to_all(shards: &[Prosody; 2], clients: &[ResumableClient], text: &str) -> anyhow::Result<()> {
    for shard in shards {
        let url = format!("{}/xmpp-websocket", shard.base());
        let mut writer = Session::log_in(Transport::WebSocket, &url, Some("writer")).await?;
        for client in clients.iter().filter(|client| client.shard() == shard.name()) {
            let to = &client.jid;
            let body = format!("<body>{text}</body>");
            writer.send(&format!("<message xmlns='jabber:client' type='chat' to='{to}'>{body}</message>")).await?;
        }
        // The ping's response proves that all earlier stanzas have been processed.
        writer.send_iq("get", DOMAIN, "<ping xmlns='urn:xmpp:ping'/>").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn sessions_resume_through_another_replica_after_shutdown() {
    let shards: [Prosody; 2] =
        tokio::join!(Prosody::with_accounts("shard-1"), Prosody::with_accounts("shard-2")).into();
    let addresses = named(&shards.each_ref().map(|shard| (shard.name(), shard.address())));
    let mut cluster = TestCluster::with(Vec::new());
    cluster.start_replicas(2, |_, config| config.shards.clone_from(&addresses)).await;
    let (leaving, staying) = (cluster.proxy(0).base(), cluster.proxy(1).base());
    let mut clients = Vec::new();
    for n in 0..CLIENTS {
        clients.push(ResumableClient::log_in(&leaving, n).await.unwrap());
    }
    let before: Vec<_> = clients.iter().map(ResumableClient::shard).collect();
    write_to_all(&shards, &clients, "before").await.unwrap();
    for client in &mut clients {
        assert_eq!(client.next_message().await.unwrap(), "before");
    }

    cluster.proxy(0).process.signal("TERM");
    for client in &mut clients {
        let close_reason = client.wait_for_disconnect().await;
        assert!(close_reason.contains("Restart"), "{close_reason}");
    }
    write_to_all(&shards, &clients, "while you were away").await.unwrap();

    for (n, client) in clients.iter_mut().enumerate() {
        // Every second client reports that it has not handled the earlier message, so the server must resend it.
        let handled = u32::try_from(n % 2).unwrap();
        client.resume(&staying, handled).await.unwrap_or_else(|error| panic!("{}: {error:#}", client.user));
        assert_eq!(client.shard(), before[n], "the session resumes on the same shard");
        if handled == 0 {
            assert_eq!(client.next_message().await.unwrap(), "before");
        }
        assert_eq!(client.next_message().await.unwrap(), "while you were away");
    }
    println!("{CLIENTS} sessions on {} shards resumed", before.iter().collect::<BTreeSet<_>>().len());
    assert!(cluster.replicas[0].proxy.process.wait(STEP_TIMEOUT).await.success());
    write_to_all(&shards, &clients, "after").await.unwrap();
    for client in &mut clients {
        assert_eq!(client.next_message().await.unwrap(), "after");
    }
}

/// Jitsi's client ignores a Close frame until its stream is open, and would then stay disconnected without a notice.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn stopping_proxy_sends_no_close_frame_before_the_stream_is_open() {
    let shard = Prosody::start("a").await;
    let shutdown = "shutdown: {drain_delay: 0s, drain_window: 100ms}\n";
    let proxy = TestProxy::for_shards(&[("a", shard.address())], shutdown).await;

    let mut request = format!("ws://{}/xmpp-websocket?room=late", proxy.front()).into_client_request().unwrap();
    request.headers_mut().insert("sec-websocket-protocol", "xmpp".parse().unwrap());
    let (mut socket, _) = connect_async(request).await.unwrap();

    proxy.process.signal("TERM");
    let end = timeout(STEP_TIMEOUT, socket.next()).await.unwrap();
    assert!(!matches!(end, Some(Ok(_))), "{end:?}");
}
