//! Joins meetings as a browser does on its first visit, in a closed loop.
//!
//! A join is a full TLS handshake, the page and its files over HTTP/2, and a WebSocket on a second TLS connection that
//! carries a login. Stub shards echo the login's messages.

use std::{cell::RefCell, iter, net::SocketAddr, path::Path, sync::Arc};

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt, future::try_join_all};
use h2::client::SendRequest;
use hyper::{
    Request,
    header::{CONTENT_ENCODING, HeaderValue},
};
use rustls::{ClientConfig, client::Resumption};
use testkit::{
    http::Shards,
    stub::{
        SHARD_HEADER,
        application::{FILES, File},
    },
    xmpp,
};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{Message, client::IntoClientRequest},
};

use super::{Placements, RequestPlan, Watch, http2, on_thread, room_name, tasks, tls};
use crate::{result::RequestRun, runtime::one_thread};

/// Sizes and numbers of the queries, presences and session descriptions with which a client enters a room.
const STANZAS: [(&str, usize, usize); 3] = [("iq", 300, 12), ("presence", 800, 6), ("iq", 8_000, 2)];
/// Number of consecutive joins that enter the same room.
pub(super) const ROOM_SIZE: usize = 5;
/// The smallest cache in which rustls keeps a server's session tickets.
const SESSION_CACHE_SIZE: usize = 16;
const USER_AGENT: &str = "Mozilla/5.0";

/// Measures complete joins, with `plan.connections` in progress at a time. It counts each join as one request.
pub(crate) async fn joins(plan: RequestPlan, watch: &Arc<Watch>) -> anyhow::Result<RequestRun> {
    on_thread("joins", watch, move |watch| {
        let browser = Browser::new(&plan)?;
        let next_number = RefCell::new(0..);
        let join = async |(): &mut ()| {
            let number = next_number.borrow_mut().next().unwrap_or_default();
            let mut participant = browser.join(number / ROOM_SIZE % plan.rooms).await?;
            Ok(participant.socket.close(None).await?)
        };

        let wrong_shard = || browser.placements.borrow().wrong;
        let load = tasks::closed_loop(vec![(); plan.connections], &plan.pace, watch, join, wrong_shard);
        let (measured, errors) = one_thread()?.block_on(load);
        Ok(measured.into_request_run(&plan, errors, wrong_shard()))
    })
    .await
}

pub(super) struct Browser<'p> {
    plan: &'p RequestPlan,
    tls: ClientConfig,
    login: Vec<Message>,
    shards: RefCell<Shards>,
    placements: RefCell<Placements>,
}

type Socket = WebSocketStream<TlsStream<TcpStream>>;

/// A browser that has joined a meeting.
pub(super) struct Participant {
    pub(super) room: String,
    /// The connection of the page.
    pub(super) http2: SendRequest<Bytes>,
    /// The settings of that connection, with its session tickets.
    pub(super) http2_tls: Arc<ClientConfig>,
    pub(super) socket: Socket,
}

impl<'p> Browser<'p> {
    pub(super) fn new(plan: &'p RequestPlan) -> anyhow::Result<Self> {
        let tls = tls::client_config(plan.certificate.as_deref().context("a join needs a certificate")?)?;
        let placements = Placements::new(plan.rooms).into();

        Ok(Self { plan, tls, login: login(), shards: RefCell::default(), placements })
    }

    pub(super) async fn join(&self, room: usize) -> anyhow::Result<Participant> {
        // The WebSocket may resume the TLS session of its own page, but not that of another join.
        let mut tls = self.tls.clone();
        tls.resumption = Resumption::in_memory_sessions(SESSION_CACHE_SIZE);

        let mut http2_tls = tls.clone();
        http2_tls.alpn_protocols = vec![http2::ALPN.to_vec()];
        let http2_tls = Arc::new(http2_tls);

        let name = room_name(self.plan.seed, room);
        let http2 = load_page(self.plan.target, &name, &http2_tls).await?;

        let (socket, shard) = self.log_in(&name, tls).await?;
        let shard = self.shards.borrow_mut().id(shard.as_bytes()).context("too many shards")?;
        self.placements.borrow_mut().record(room, shard);
        Ok(Participant { room: name, http2, http2_tls, socket })
    }

    /// Returns the WebSocket, and the name of its shard.
    async fn log_in(&self, room: &str, tls: ClientConfig) -> anyhow::Result<(Socket, HeaderValue)> {
        let target = self.plan.target;
        let mut request = format!("ws://{target}/xmpp-websocket?room={room}").into_client_request()?;
        request.headers_mut().insert("sec-websocket-protocol", HeaderValue::from_static("xmpp"));
        request.headers_mut().insert("user-agent", HeaderValue::from_static(USER_AGENT));
        let (mut socket, response) = client_async(request, tasks::connect(target, &Arc::new(tls)).await?).await?;

        for message in &self.login {
            echo(&mut socket, message).await?;
        }

        let shard = response.headers().get(SHARD_HEADER).context("the response is not from a stub shard")?;
        Ok((socket, shard.clone()))
    }
}

/// Loads a room's page and its files after a full TLS handshake, and closes the connection.
pub(crate) async fn first_visit(target: SocketAddr, certificate: &Path) -> anyhow::Result<()> {
    let mut tls = tls::client_config(certificate)?;
    tls.alpn_protocols = vec![http2::ALPN.to_vec()];

    tasks::with_timeout(tasks::IDLE_STEP_TIMEOUT, load_page(target, "class", &Arc::new(tls))).await.map(drop)
}

/// Opens a connection, loads a room's page and then all of its files at once, and checks their contents.
async fn load_page(target: SocketAddr, room: &str, tls: &Arc<ClientConfig>) -> anyhow::Result<SendRequest<Bytes>> {
    let (connection, page) = (http2::connect(target, tls).await?, format!("https://{target}/{room}"));
    let load = async |file: &File, request: hyper::http::request::Builder| {
        let request = request.header("user-agent", USER_AGENT).header("accept-encoding", "gzip, deflate, br, zstd");
        let mut body = Vec::with_capacity(file.content.len());
        let headers = http2::send(&mut connection.clone(), request.body(())?, |data| body.extend(data)).await?;

        ensure!(file.matches(headers.get(CONTENT_ENCODING), &body), "{} has a wrong content or encoding", file.path);
        Ok(())
    };

    load(&FILES[0], Request::get(&page)).await?;
    let request = |file: &File| Request::get(format!("https://{target}/{}{}", file.path, file.query));
    try_join_all(FILES[1..].iter().map(|file| load(file, request(file).header("referer", &page)))).await?;
    Ok(connection)
}

/// Sends a message, and checks that the stub shard returns it.
pub(super) async fn echo(socket: &mut Socket, message: &Message) -> anyhow::Result<()> {
    socket.send(message.clone()).await?;
    let echo = socket.next().await.context("the WebSocket was closed")??;

    ensure!(echo == *message, "the echo differs from the message");
    Ok(())
}

/// Returns the messages with which a client logs in and enters a room.
fn login() -> Vec<Message> {
    let open = xmpp::open("localhost");
    let negotiation = [
        &open,
        "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'/>",
        &open,
        "<iq xmlns='jabber:client' type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>",
        "<enable xmlns='urn:xmpp:sm:3' resume='true'/>",
    ];

    let stanzas = STANZAS.into_iter().flat_map(|(name, size, count)| {
        let child = "<parameter xmlns='urn:xmpp:jingle:1' name='a' value='b'/>";
        iter::repeat_n(format!("<{name} xmlns='jabber:client'>{}</{name}>", child.repeat(size / child.len())), count)
    });
    negotiation.into_iter().map(String::from).chain(stanzas).map(Message::text).collect()
}
