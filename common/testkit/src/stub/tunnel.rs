//! The stub's WebSocket endpoint: the handshake and the I/O loop of the echo.

use std::{
    cell::RefCell,
    future::poll_fn,
    io,
    pin::Pin,
    task::{Poll, ready},
    time::Duration,
};

use http_body_util::Full;
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    body::Incoming,
    header::{
        CONNECTION, HeaderName, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
        SEC_WEBSOCKET_VERSION, UPGRADE,
    },
    upgrade::OnUpgrade,
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWriteExt, ReadBuf},
    net::TcpStream,
    sync::mpsc,
    time::timeout,
};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::{
    echo::{Echo, Next},
    response::{Body, plain},
    state::State,
};

/// Size of the read buffer.
const READ_BUFFER_BYTES: usize = 64 << 10;
/// Time for the client to read an echo before the tunnel is closed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Accepts a WebSocket handshake and sends the pending upgrade to `tunnels`.
///
/// # Errors
/// Returns the error response for an invalid handshake.
pub(super) fn accept(
    mut request: Request<Incoming>,
    tunnels: &mpsc::Sender<OnUpgrade>,
) -> Result<Response<Body>, Box<Response<Body>>> {
    let headers = request.headers();
    let refuse = |status, text: &'static str| Box::new(plain(status, text));
    if request.method() != Method::GET || !has_token(headers, &UPGRADE, "websocket") {
        return Err(refuse(StatusCode::UPGRADE_REQUIRED, "this endpoint requires a WebSocket upgrade\n"));
    }
    if !has_token(headers, &CONNECTION, "upgrade") || !has_token(headers, &SEC_WEBSOCKET_VERSION, "13") {
        return Err(refuse(StatusCode::BAD_REQUEST, "not a WebSocket handshake of version 13\n"));
    }
    let accept_key = headers
        .get(SEC_WEBSOCKET_KEY)
        .and_then(|key| HeaderValue::from_str(&derive_accept_key(key.as_bytes())).ok())
        .ok_or_else(|| refuse(StatusCode::BAD_REQUEST, "no Sec-WebSocket-Key\n"))?;
    let xmpp = has_token(headers, &SEC_WEBSOCKET_PROTOCOL, "xmpp");

    if tunnels.try_send(hyper::upgrade::on(&mut request)).is_err() {
        return Err(refuse(StatusCode::BAD_REQUEST, "this connection is already a tunnel\n"));
    }
    let mut response = Response::new(Body::Left(Full::default()));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, accept_key);
    if xmpp {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("xmpp"));
    }
    Ok(response)
}

/// Returns whether a comma-separated header contains a token, ignoring case.
fn has_token(headers: &HeaderMap, header: &HeaderName, token: &str) -> bool {
    let values = headers.get_all(header).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|value| value.trim().eq_ignore_ascii_case(token))
}

/// Runs a tunnel until it closes or the future is dropped.
pub(super) async fn run(upgrade: OnUpgrade, state: &State) {
    let Ok(upgraded) = upgrade.await else { return };
    let Ok(parts) = upgraded.downcast::<TokioIo<TcpStream>>() else {
        unreachable!("invariant: a stub's connections are plain TCP");
    };
    let _open = state.tunnel_opened();
    if let Err(error) = echo(parts.io.into_inner(), &parts.read_buf, &state.name).await {
        tracing::debug!(shard = state.name, %error, "tunnel failed");
    }
}

thread_local! {
    /// Read and write buffers, shared by all tunnels of a thread. A tunnel never holds them across an await.
    static BUFFERS: RefCell<(Box<[u8]>, Vec<u8>)> = RefCell::new((vec![0; READ_BUFFER_BYTES].into(), Vec::new()));
}

/// Runs the echo loop. `early` holds the bytes that arrived together with the handshake.
async fn echo(mut stream: TcpStream, early: &[u8], name: &str) -> io::Result<()> {
    let mut echo = Echo::new();
    let mut unwritten = Vec::new();
    let mut next = echo.feed(early, name, &mut unwritten);
    loop {
        if !unwritten.is_empty() {
            // Reading pauses during the write, so a client that never reads its echoes cannot make this buffer grow.
            timeout(WRITE_TIMEOUT, stream.write_all(&unwritten)).await??;
            unwritten = Vec::new();
        }
        if next == Next::Close {
            return stream.shutdown().await;
        }
        next = poll_fn(|context| {
            BUFFERS.with_borrow_mut(|(input, output)| {
                let mut read = ReadBuf::new(input);
                ready!(Pin::new(&mut stream).poll_read(context, &mut read))?;
                if read.filled().is_empty() {
                    return Poll::Ready(Ok::<_, io::Error>(Next::Close));
                }
                output.clear();
                let next = echo.feed(read.filled(), name, output);
                let written = match stream.try_write(output) {
                    Ok(written) => written,
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
                    Err(error) => return Poll::Ready(Err(error)),
                };
                unwritten.extend_from_slice(&output[written..]);
                Poll::Ready(Ok(next))
            })
        })
        .await?;
    }
}
