//! A well-behaved participant of a proxy that is under attack.

use std::net::Ipv4Addr;

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt, future::try_join_all};
use h2::client::SendRequest;
use hyper::{Request, header::HeaderValue};
use testkit::stub::{RESPONSE_SIZE_PARAM, SHARD_HEADER};
use tokio::net::TcpStream;
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{Message, client::IntoClientRequest},
};

use super::greedy::{Target, connect};
use crate::load::http2;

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
    /// `files` has the size and the number of each kind of file.
    pub(super) async fn join(
        target: &Target,
        from: Ipv4Addr,
        room: &str,
        files: &[(usize, usize)],
    ) -> anyhow::Result<Self> {
        // These are Chromium's windows.
        let mut client = h2::client::Builder::new();
        client.initial_window_size(6 << 20).initial_connection_window_size(15 << 20);
        let (send, connection) = client.handshake(target.connect_http2(from).await?).await?;
        tokio::spawn(connection);

        fetch(send.clone(), format!("/{room}")).await?;
        let sizes = files.iter().flat_map(|&(size, count)| std::iter::repeat_n(size, count));
        let paths: Vec<_> = sizes.map(|size| format!("/_unlock?room={room}&{RESPONSE_SIZE_PARAM}={size}")).collect();
        try_join_all(paths.into_iter().map(|path| fetch(send.clone(), path))).await?;

        let mut call = Self::open(target, from, room).await?;
        call.exchange().await?;
        Ok(call)
    }

    /// Sends a message and waits for the shard's response.
    pub(super) async fn exchange(&mut self) -> anyhow::Result<()> {
        self.socket.send(Message::text("hello")).await?;
        let response = self.socket.next().await.context("the WebSocket was closed")??;
        ensure!(response.to_text()?.contains("hello"), "unexpected message: {response}");
        Ok(())
    }
}

async fn fetch(mut send: SendRequest<Bytes>, path: String) -> anyhow::Result<()> {
    let request = Request::get(format!("https://localhost{path}")).body(())?;
    http2::send(&mut send, request, |_| {}).await.map(drop)
}
