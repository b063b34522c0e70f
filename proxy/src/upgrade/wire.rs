//! Wire protocol between the old and the new process, over a Unix socket.
//!
//! ```text
//! frame = length(u32, of kind and body) kind(u8) body
//! kind  = 'W': one [`Message`] as JSON;  'P': pins as a complete snapshot, including its checksum;
//!         'S': the name of a section, a line feed, and the next bytes of that section (see `proxy_base::carry`)
//! ```
//! File descriptors are attached to a dedicated byte right after the message that lists them, so that no ordinary
//! read can discard them.

use std::{
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::fd::{AsFd, OwnedFd},
    time::Duration,
};

use proxy_routing::{
    replicas::sessions::CarriedSession,
    routing::decider::{Query, QueryResult},
    tunnel_registry::older::{HeldRoom, RemoteClose},
};
use router_core::{preference::Preference, registry::ShardOverride, room::RoomKey, shard::ShardName};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest},
    net::UnixStream,
};

/// Protocol version. A handover requires the same version on both sides. Increment it for every change that the other
/// side would misread.
pub(super) const PROTOCOL: u16 = 2;

/// Maximum frame size. A frame with a few thousand pins or rooms needs about a tenth of this limit.
const MAX_FRAME: usize = 4 * 1024 * 1024;

/// Maximum number of file descriptors passed: more than any configuration needs, and below the kernel's limit of 253.
pub(super) const MAX_SOCKETS: usize = 200;

const KIND_MESSAGE: u8 = b'W';
const KIND_PINS: u8 = b'P';
const KIND_SECTION: u8 = b'S';

/// Purpose of a connection to the upgrade socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Intent {
    /// A new process wants to take over.
    Takeover,
    /// An old process that still has tunnels wants a link to the serving process.
    Bond,
    /// An operator requests an upgrade.
    Upgrade,
}

/// A message of the upgrade protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    /// First message from a client.
    Hello {
        protocol: u16,
        /// The client's release, for logging.
        version: String,
        wants: Intent,
        /// Fingerprint of the key with which room names are hashed. Pins hashed with a different key are unusable.
        room_key: u64,
        /// Whether a reload may take the place of the requested upgrade.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        if_needed: bool,
        /// Whether the client understands sections. A process that does not is refused.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        takes_sections: bool,
    },
    /// Accepts a hello.
    Welcome {
        version: String,
        /// Number of processes that preceded the sender.
        generation: u32,
        /// Addresses of the shards that have rooms.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        shards: Vec<(ShardName, Vec<std::net::SocketAddr>)>,
        /// Whether the pin table may lack recent rooms.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        incomplete: bool,
        /// The sender's process ID. The socket's credentials name the process that first listened on it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pid: Option<i32>,
    },
    /// Rejects a hello, or tells an operator why the upgrade failed.
    No(String),
    /// Roles and addresses of the passed sockets, in the order of the descriptors that follow.
    Sockets(Vec<(Role, String)>),
    /// Operators' overrides of shard states.
    Orders(Vec<ShardOverride>),
    /// Ends the initial transfer of the pin table. Later changes follow.
    Table,
    /// The new process has everything that it needs to serve.
    Ready,
    /// The old process has stopped placing rooms, has left the cluster and has sent all pins.
    Yours,
    /// The new process is able to accept connections.
    Serving,
    /// The new process must start accepting. The old process stops accepting and can no longer roll back.
    Accept,
    /// Tells the operator that the upgrade succeeded, with the PID of the new process.
    Done { pid: u32 },
    /// Tells an operator who has set `if_needed` that the running process has applied the configuration.
    Reloaded,
    /// Changed tunnel counts of the old process. Rooms that are not listed are unchanged.
    Held(Vec<HeldRoom>),
    /// Query from the old process for a room's shard.
    Ask {
        ticket: u64,
        question: Query,
        /// The request's shard preference.
        #[serde(rename = "wish", default, skip_serializing_if = "Option::is_none")]
        preference: Option<Preference>,
    },
    /// Response to an `Ask`.
    Answer { ticket: u64, answer: QueryResult },
    /// Tells the old process to close a room's tunnels to these shards.
    CloseRoom { key: RoomKey, shards: Vec<ShardName> },
    /// Tells the old process to close all tunnels to a shard.
    CloseShard(ShardName),
    /// Release 0.4.0 sends `Session` and `Responding` only after it has received this.
    TakesUpdates,
    /// An XMPP session of the old process that was interrupted, and that its client will try to resume.
    Session(CarriedSession),
    /// The slow shards whose Prosody has sent something to the old process within the last second.
    Responding(Vec<ShardName>),
}

impl From<RemoteClose> for Message {
    fn from(request: RemoteClose) -> Self {
        match request {
            RemoteClose::Room { key, shards } => Self::CloseRoom { key, shards },
            RemoteClose::Shard(shard) => Self::CloseShard(shard),
        }
    }
}

/// Purpose of a passed socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    /// The client listener (`listen`).
    Front,
    /// The admin listener (`admin.address`).
    Admin,
    /// The mesh listener (`cluster.listen`).
    Mesh,
    /// The upgrade socket (`upgrade.socket`).
    Upgrade,
}

/// A received frame.
pub(super) enum Frame {
    Message(Message),
    Pins(Vec<u8>),
    Section { name: String, bytes: Vec<u8> },
}

/// Sends a message.
pub(crate) async fn send(to: &mut (impl AsyncWrite + Unpin), message: &Message) -> io::Result<()> {
    let body = serde_json::to_vec(message)?;
    send_frame(to, KIND_MESSAGE, &body).await
}

/// Sends pins; see [`super::pins`].
pub(super) async fn send_pins(to: &mut (impl AsyncWrite + Unpin), sealed: &[u8]) -> io::Result<()> {
    send_frame(to, KIND_PINS, sealed).await
}

/// Sends a section in as many frames as it needs.
pub(super) async fn send_section(to: &mut (impl AsyncWrite + Unpin), name: &str, bytes: &[u8]) -> io::Result<()> {
    for part in bytes.chunks(MAX_FRAME / 4) {
        send_frame(to, KIND_SECTION, &[name.as_bytes(), b"\n", part].concat()).await?;
    }
    Ok(())
}

async fn send_frame(to: &mut (impl AsyncWrite + Unpin), kind: u8, body: &[u8]) -> io::Result<()> {
    let length = u32::try_from(body.len() + 1).ok().filter(|length| *length as usize <= MAX_FRAME);
    let length = length.ok_or_else(|| io::Error::other("frame exceeds the maximum size"))?;

    let mut frame = Vec::with_capacity(body.len() + 5);
    frame.extend_from_slice(&length.to_be_bytes());
    frame.push(kind);
    frame.extend_from_slice(body);
    to.write_all(&frame).await
}

/// Reads the next frame, without reading past its end.
pub(super) async fn receive(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Frame> {
    let length = from.read_u32().await? as usize;
    if length == 0 || length > MAX_FRAME {
        return Err(malformed(format!("invalid frame length: {length} bytes")));
    }

    let kind = from.read_u8().await?;
    let mut body = Vec::new();
    // Grow the buffer as data arrives, instead of trusting the declared length.
    from.take(length as u64 - 1).read_to_end(&mut body).await?;
    if body.len() != length - 1 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    match kind {
        KIND_MESSAGE => Ok(Frame::Message(serde_json::from_slice(&body)?)),
        KIND_PINS => Ok(Frame::Pins(body)),
        KIND_SECTION => {
            let end = memchr::memchr(b'\n', &body).ok_or_else(|| malformed("section without a name".into()))?;
            Ok(Frame::Section { name: String::from_utf8_lossy(&body[..end]).into(), bytes: body.split_off(end + 1) })
        }
        other => Err(malformed(format!("unknown frame kind {other}"))),
    }
}

/// Reads the next frame, which must be a message.
pub(super) async fn receive_message(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Message> {
    match receive(from).await? {
        Frame::Message(message) => Ok(message),
        Frame::Pins(_) | Frame::Section { .. } => Err(malformed("unexpected frame of state".into())),
    }
}

/// Returns the error for a message that arrived out of sequence.
pub(super) fn unexpected(message: &Message) -> io::Error {
    let text = format!("{message:?}");
    malformed(format!("unexpected message: {}", text.chars().take(80).collect::<String>()))
}

/// Waits at most `limit` for the other process.
pub(super) async fn within<T>(limit: Duration, response: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no response within {} s", limit.as_secs()));
    tokio::time::timeout(limit, response).await.map_err(timed_out)?
}

fn malformed(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Sends file descriptors, attached to a single byte (`SCM_RIGHTS`, unix(7)).
pub(super) async fn send_sockets(to: &UnixStream, sockets: &[impl AsFd]) -> io::Result<()> {
    let borrowed: Vec<_> = sockets.iter().map(AsFd::as_fd).collect();
    if borrowed.len() > MAX_SOCKETS {
        return Err(io::Error::other(format!("more than {MAX_SOCKETS} sockets")));
    }

    to.async_io(Interest::WRITABLE, || {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_SOCKETS))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if !borrowed.is_empty() && !control.push(SendAncillaryMessage::ScmRights(&borrowed)) {
            return Err(io::Error::other("the descriptors do not fit in the control message"));
        }

        rustix::net::sendmsg(to, &[IoSlice::new(b"S")], &mut control, SendFlags::NOSIGNAL)?;
        Ok(())
    })
    .await
}

/// Receives the descriptors sent by [`send_sockets`]. Fails unless there are exactly `count`.
pub(super) async fn receive_sockets(from: &UnixStream, count: usize) -> io::Result<Vec<OwnedFd>> {
    let sockets = from
        .async_io(Interest::READABLE, || {
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_SOCKETS))];
            let mut control = RecvAncillaryBuffer::new(&mut space);
            let mut byte = [0];
            let read =
                rustix::net::recvmsg(from, &mut [IoSliceMut::new(&mut byte)], &mut control, RecvFlags::CMSG_CLOEXEC)?;
            if read.bytes == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }

            let mut sockets = Vec::new();
            for message in control.drain() {
                if let RecvAncillaryMessage::ScmRights(passed) = message {
                    sockets.extend(passed);
                }
            }
            Ok(sockets)
        })
        .await?;

    if sockets.len() == count {
        Ok(sockets)
    } else {
        Err(malformed(format!("received {} sockets, expected {count}", sockets.len())))
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn messages_pins_and_sockets_arrive_in_order() {
        let (mut one, mut two) = UnixStream::pair().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        send(&mut one, &Message::Sockets(vec![(Role::Front, "a".into())])).await.unwrap();
        send_sockets(&one, std::slice::from_ref(&listener)).await.unwrap();
        send_pins(&mut one, b"sealed").await.unwrap();
        send(&mut one, &Message::Yours).await.unwrap();
        assert!(matches!(receive_message(&mut two).await.unwrap(), Message::Sockets(list) if list.len() == 1));
        let passed = receive_sockets(&two, 1).await.unwrap().pop().unwrap();
        let passed = TcpListener::from(passed);
        assert_eq!(passed.local_addr().unwrap(), listener.local_addr().unwrap());
        assert!(matches!(receive(&mut two).await.unwrap(), Frame::Pins(bytes) if bytes == b"sealed"));
        assert!(matches!(receive(&mut two).await.unwrap(), Frame::Message(Message::Yours)));
        drop(one);
        assert_eq!(receive_message(&mut two).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    /// An upgrade or a downgrade hands over between different releases, so the encoding must never change.
    #[test]
    fn version_2_encoding_is_stable() {
        for text in include_str!("wire.txt").lines() {
            let message: Message = serde_json::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(serde_json::to_string(&message).unwrap(), text);
        }
    }

    #[tokio::test]
    async fn oversized_or_malformed_frames_are_rejected() {
        for bytes in [&[0, 0, 0, 0][..], &[0xff, 0, 0, 0, b'W'], &[0, 0, 0, 2, b'W', b'{'], &[0, 0, 0, 1, b'?']] {
            let (mut one, mut two) = UnixStream::pair().unwrap();
            one.write_all(bytes).await.unwrap();
            assert!(receive(&mut two).await.is_err(), "{bytes:?}");
        }
        let (mut one, two) = UnixStream::pair().unwrap();
        one.write_all(b"S").await.unwrap();
        assert!(receive_sockets(&two, 1).await.is_err(), "a byte without its descriptor");
    }
}
