//! Handshake that authenticates and identifies two replicas on a new connection.
//!
//! ```text
//! dialler                                acceptor
//!   "RPIN" 1, first message        →                      fixed size; no response without the key
//!                                  ←     second message: hello
//!   sealed: hello                  →                      proves that the first message was not replayed
//!                                  ←     sealed: verdict
//! ```
//! Every message except the first has a two-byte length prefix.

use std::time::Duration;

use proxy_config::mesh_key::MeshKey;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{
    counters::LinkOutcome,
    hello::{Hello, LinkVerdict, MAX_HELLO, MAX_VERDICT},
    noise::{
        self, FIRST_MESSAGE_LEN, Keys, MAGIC_LEN, PREFACE, ReplayCache, SECOND_MESSAGE_OVERHEAD, Session, TAG_LEN,
    },
};

/// The encrypted session with an authenticated peer, and the peer's hello message.
pub(super) struct Authenticated {
    pub(super) session: Session,
    pub(super) hello: Hello,
}

/// Pause between the two parts of the first message when `dial` checks for a wrong key. A peer that closes the
/// connection during the pause has received nothing that depends on the key, so a wrong key cannot be the cause.
const EARLY_CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

/// Asserts that the bytes read from an unauthenticated peer stay well below the limit of 4 KiB.
const _: () = assert!(
    PREFACE.len() + FIRST_MESSAGE_LEN + 2 + MAX_HELLO + SECOND_MESSAGE_OVERHEAD < 4096,
    "pre-authentication read too large"
);

/// Runs the acceptor's side of the handshake until the peer's hello is received.
pub(super) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    keys: &Keys,
    recent: &ReplayCache,
    me: &Hello,
) -> Result<Authenticated, LinkOutcome> {
    let mut preface = [0; PREFACE.len()];
    // Check the magic bytes first, because a client of another protocol may send less than a full preface.
    stream.read_exact(&mut preface[..MAGIC_LEN]).await.map_err(|_| LinkOutcome::Closed)?;
    if preface[..MAGIC_LEN] != PREFACE[..MAGIC_LEN] {
        return Err(LinkOutcome::NotMesh);
    }
    stream.read_exact(&mut preface[MAGIC_LEN..]).await.map_err(|_| LinkOutcome::Closed)?;
    if preface != PREFACE {
        return Err(LinkOutcome::Version);
    }

    let mut first = [0; FIRST_MESSAGE_LEN];
    stream.read_exact(&mut first).await.map_err(|_| LinkOutcome::Closed)?;
    let checked = noise::check(keys, &first).ok_or(LinkOutcome::WrongKey)?;
    if !recent.record(&first) {
        return Err(LinkOutcome::Replayed);
    }

    let (second, mut session) = checked.respond(&me.encode()).map_err(|_| LinkOutcome::WrongKey)?;
    write(stream, &second).await?;

    let third = read(stream, MAX_HELLO + TAG_LEN).await?;
    let hello = session.opener.open(&third).map_err(|_| LinkOutcome::WrongKey)?;
    let hello = Hello::decode(&hello).ok_or(LinkOutcome::Malformed)?;
    Ok(Authenticated { session, hello })
}

/// Runs the dialler's side of the handshake until the peer's hello is received.
///
/// A replica with a different key closes the connection without responding. So does an intermediary, such as a sidecar
/// proxy whose replica is not running. After such a close, set `check_key` on the next attempt to tell them apart. The
/// first message is then sent in two parts with a pause. Only a replica waits for the second part, so a close after
/// that part means a wrong key.
pub(super) async fn dial<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    key: &MeshKey,
    check_key: bool,
) -> Result<Authenticated, LinkOutcome> {
    let (initiated, first) = noise::initiate(key).map_err(|_| LinkOutcome::WrongKey)?;
    let opening = [PREFACE.as_slice(), &first].concat();
    let (begin, rest) = opening.split_at(if check_key { MAGIC_LEN } else { 0 });

    if check_key {
        stream.write_all(begin).await.map_err(|_| LinkOutcome::Closed)?;
        if tokio::time::timeout(EARLY_CLOSE_TIMEOUT, stream.read_u8()).await.is_ok() {
            return Err(LinkOutcome::Closed);
        }
    }
    stream.write_all(rest).await.map_err(|_| LinkOutcome::Closed)?;

    let second = read(stream, MAX_HELLO + SECOND_MESSAGE_OVERHEAD).await;
    let second =
        second.map_err(|why| if check_key && why == LinkOutcome::Closed { LinkOutcome::WrongKey } else { why })?;
    let (hello, session) = initiated.finish(&second).map_err(|_| LinkOutcome::WrongKey)?;
    let hello = Hello::decode(&hello).ok_or(LinkOutcome::Malformed)?;
    Ok(Authenticated { session, hello })
}

/// Sends the dialler's hello and returns the acceptor's verdict.
pub(super) async fn send_hello<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    session: &mut Session,
    me: &Hello,
) -> Result<LinkVerdict, LinkOutcome> {
    let mut third = Vec::new();
    session.sealer.seal(&me.encode(), &mut third).map_err(|_| LinkOutcome::Malformed)?;
    stream.write_all(&third).await.map_err(|_| LinkOutcome::Closed)?;

    let verdict = read(stream, MAX_VERDICT + TAG_LEN).await?;
    let verdict = session.opener.open(&verdict).map_err(|_| LinkOutcome::WrongKey)?;
    LinkVerdict::decode(&verdict).ok_or(LinkOutcome::Malformed)
}

/// Encodes and encrypts a verdict.
pub(super) fn sealed_verdict(session: &mut Session, verdict: LinkVerdict) -> Vec<u8> {
    let mut out = Vec::new();
    // Sealing cannot fail for a message this short. If it did, the peer would see a closed connection.
    let _ = session.sealer.seal(&verdict.encode(), &mut out);
    out
}

async fn read<S: AsyncRead + Unpin>(stream: &mut S, max_len: usize) -> Result<Vec<u8>, LinkOutcome> {
    let length = usize::from(stream.read_u16().await.map_err(|_| LinkOutcome::Closed)?);
    if length > max_len {
        return Err(LinkOutcome::Malformed);
    }

    let mut message = vec![0; length];
    stream.read_exact(&mut message).await.map_err(|_| LinkOutcome::Closed)?;
    Ok(message)
}

async fn write<S: AsyncWrite + Unpin>(stream: &mut S, message: &[u8]) -> Result<(), LinkOutcome> {
    let length = u16::try_from(message.len()).map_err(|_| LinkOutcome::Malformed)?;
    let framed = [&length.to_be_bytes(), message].concat();
    stream.write_all(&framed).await.map_err(|_| LinkOutcome::Closed)
}
