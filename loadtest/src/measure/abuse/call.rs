//! A well-behaved participant of a proxy that is under attack.

use std::net::Ipv4Addr;

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt, future::try_join_all};
use h2::client::SendRequest;
use hyper::{Request, header::HeaderValue};
use tokio::net::TcpStream;
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{Message, client::IntoClientRequest},
};

use super::greedy::{Target, connect};
use crate::stub::{RESPONSE_SIZE_PARAM, SHARD_HEADER};

/// Number of files of 50 KB that a page loads at once.
const FILES: usize = 30;

/// A participant's WebSocket.
pub(super) struct Call {
    socket: WebSocketStream<TcpStream>,
    pub(super) shard: HeaderValue,
}

impl Call {
    /// Opens a room's WebSocket.
    pub(super) async fn open(target: &Target, from: Ipv4Addr, room: &str) -> anyhow::Result<Self> {
        let mut request = format!("ws://localhost/xmpp-websocket?room={room}").into_client_request()?;
        request.headers_mut().insert("sec-websocket-protocol", HeaderValue::from_static("xmpp"));
        let (socket, response) = client_async(request, connect(from, target.host.serve).await?).await?;
        Ok(Self { socket, shard: response.headers().get(SHARD_HEADER).context("no shard header")?.clone() })
    }

    /// Loads a room's page and its files over HTTP/2, and then exchanges a message with the room's shard.
    pub(super) async fn join(target: &Target, from: Ipv4Addr, room: &str) -> anyhow::Result<()> {
        let (send, connection) = h2::client::handshake(target.connect_http2(from).await?).await?;
        tokio::spawn(connection);
        fetch(send.clone(), &format!("/{room}")).await?;
        let file = format!("/_unlock?room={room}&{RESPONSE_SIZE_PARAM}=50000");
        try_join_all((0..FILES).map(|_| fetch(send.clone(), &file))).await?;
        Self::open(target, from, room).await?.exchange().await
    }

    /// Sends a message and waits for the shard's response.
    pub(super) async fn exchange(&mut self) -> anyhow::Result<()> {
        self.socket.send(Message::text("hello")).await?;
        let response = self.socket.next().await.context("the WebSocket was closed")??;
        ensure!(response.to_text()?.contains("hello"), "unexpected message: {response}");
        Ok(())
    }
}

async fn fetch(send: SendRequest<Bytes>, path: &str) -> anyhow::Result<()> {
    let request = Request::get(format!("https://localhost{path}")).body(())?;
    let (head, mut body) = send.ready().await?.send_request(request, true)?.0.await?.into_parts();
    ensure!(head.status.is_success(), "status {}", head.status);
    while let Some(data) = body.data().await {
        body.flow_control().release_capacity(data?.len())?;
    }
    Ok(())
}
