//! The new process's side of an upgrade: connects to the old process, receives its sockets and pins, and starts
//! serving.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    os::fd::{AsFd, BorrowedFd, OwnedFd},
    path::Path,
    time::Duration,
};

use proxy_base::{carry::Sections, clock::Clock};
use router_core::{router::Router, shard::ShardName};
use tokio::net::{TcpListener, UnixStream};

use super::{
    pins,
    wire::{self, Frame, Intent, Message, Role},
};
use crate::upgrade::socket::{self, UpgradeSocket};

/// Timeout for each message from the old process.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Reason why the takeover failed. The old process keeps serving.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TakeoverError {
    /// The old process refused, for the given reason.
    #[error("the running process refused to hand over: {0}")]
    Refused(String),
    /// The old process belongs to another user.
    #[error("the running process belongs to another user")]
    OtherUser,
    /// The old process exited, timed out or sent an invalid message.
    #[error("the handover from the running process failed: {0}")]
    Io(#[from] io::Error),
}

/// Connection to the old process during a takeover.
pub(crate) struct Predecessor {
    stream: UnixStream,
    sockets: Vec<(Role, String, OwnedFd)>,
    /// Addresses of the shards on which the old process has rooms.
    pub(super) in_use: Vec<(ShardName, Vec<SocketAddr>)>,
    /// The sections that no owner has read yet.
    pub(super) sections: Sections,
    /// Number of processes that preceded this one.
    pub(super) generation: u32,
    /// See [`Router::is_complete`].
    pub(super) has_complete_pins: bool,
    /// PID of the old process, or 0 if unknown.
    pub(super) pid: i32,
}

impl Predecessor {
    /// Connects to the old process at `path` and receives its sockets. Returns `None` if no process is listening.
    ///
    /// # Errors
    /// Fails if a process is listening but does not hand over.
    pub(crate) async fn connect(path: &Path, room_key: u64) -> Result<Option<Self>, TakeoverError> {
        let mut stream = match UnixStream::connect(path).await {
            Ok(stream) => stream,
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {
                return Ok(None);
            }
            Err(error) => return Err(error.into()),
        };
        if !socket::is_same_user(&stream) {
            return Err(TakeoverError::OtherUser);
        }

        let pid = stream.peer_cred()?.pid().unwrap_or(0);
        wire::send(&mut stream, &socket::hello(Intent::Takeover, room_key)).await?;

        let mut this = Self {
            stream,
            sockets: Vec::new(),
            in_use: Vec::new(),
            sections: Sections::default(),
            generation: 0,
            has_complete_pins: false,
            pid,
        };

        match this.receive_message().await? {
            Message::Welcome { version, generation, shards, incomplete, pid } => {
                this.pid = pid.unwrap_or(this.pid);
                this.has_complete_pins = !incomplete;
                this.in_use = shards;
                tracing::info!(pid = this.pid, version, "taking over from the running process");
                this.generation = generation + 1;
            }
            Message::No(why) => return Err(TakeoverError::Refused(why)),
            other => return Err(wire::unexpected(&other).into()),
        }

        let Message::Sockets(named) = this.receive_message().await? else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "expected the list of sockets").into());
        };
        let passed = wire::within(MESSAGE_TIMEOUT, wire::receive_sockets(&this.stream, named.len())).await?;
        this.sockets = named.into_iter().zip(passed).map(|((role, name), socket)| (role, name, socket)).collect();
        Ok(Some(this))
    }

    /// Returns the old process's listener for this configured address, if it has one.
    pub(super) fn port(&mut self, role: Role, address: SocketAddr) -> Option<io::Result<TcpListener>> {
        // If the old process listens on `0.0.0.0`, `[::]` cannot be bound on the same port. Keep the IPv4 socket until
        // a restart.
        let is_dual_stack = address.is_ipv6() && address.ip().is_unspecified();
        let ipv4 = is_dual_stack.then(|| SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())));
        let names = [Some(address), ipv4].into_iter().flatten();

        // The old process may pass a dual-stack socket twice, as `[::]` and as `0.0.0.0`. Take both and use the first.
        let found: Vec<_> = names.filter_map(|address| self.take_socket(role, &address.to_string())).collect();
        let socket = found.into_iter().next()?;

        let listener = std::net::TcpListener::from(socket);
        Some(listener.set_nonblocking(true).and_then(|()| TcpListener::from_std(listener)))
    }

    /// Returns the old process's listeners on this port that have not been taken over.
    pub(super) fn other_listeners(&self, role: Role, port: u16) -> impl Iterator<Item = BorrowedFd<'_>> {
        let is_on_port = move |name: &str| name.parse::<SocketAddr>().is_ok_and(|address| address.port() == port);
        self.sockets
            .iter()
            .filter(move |(its, name, _)| *its == role && is_on_port(name))
            .map(|(.., socket)| socket.as_fd())
    }

    /// Returns the old process's upgrade socket.
    pub(super) fn socket(&mut self, path: &Path) -> Option<io::Result<UpgradeSocket>> {
        let socket = self.take_socket(Role::Upgrade, &path.display().to_string())?;
        Some(UpgradeSocket::inherit(path, socket))
    }

    fn take_socket(&mut self, role: Role, name: &str) -> Option<OwnedFd> {
        let index = self.sockets.iter().position(|(its, named, _)| *its == role && named == name)?;
        Some(self.sockets.remove(index).2)
    }

    /// Receives the current pin table and the operators' shard overrides.
    pub(crate) async fn take_table(&mut self, router: &Router, clock: Clock) -> Result<usize, TakeoverError> {
        self.pins_until(router, clock, |message| matches!(message, Message::Table)).await
    }

    /// Reports that this process is ready, and receives the remaining pins. When this returns, the old process has
    /// stopped placing rooms and has left the cluster.
    pub(crate) async fn take_over(&mut self, router: &Router, clock: Clock) -> Result<usize, TakeoverError> {
        for (role, name, _) in self.sockets.drain(..) {
            tracing::info!(?role, name, "inherited socket is not in this configuration; it closes after the handover");
        }

        wire::send(&mut self.stream, &Message::Ready).await?;
        self.pins_until(router, clock, |message| matches!(message, Message::Yours)).await
    }

    /// Reports that this process can accept connections, and waits for the old process to confirm. Returns the link to
    /// it.
    ///
    /// # Errors
    /// Fails if the old process has rolled back, which it does if this report comes too late.
    pub(crate) async fn serving(mut self) -> Result<UnixStream, TakeoverError> {
        wire::send(&mut self.stream, &Message::Serving).await?;
        match self.receive_message().await? {
            Message::Accept => Ok(self.stream),
            other => Err(wire::unexpected(&other).into()),
        }
    }

    async fn pins_until(
        &mut self,
        router: &Router,
        clock: Clock,
        is_last: impl Fn(&Message) -> bool,
    ) -> Result<usize, TakeoverError> {
        let mut taken = 0;
        let mut refused = 0;

        loop {
            match wire::within(MESSAGE_TIMEOUT, wire::receive(&mut self.stream)).await? {
                Frame::Pins(sealed) => {
                    let result = pins::apply_frame(&sealed, router, clock).map_err(io::Error::other)?;
                    taken += result.restored;
                    refused += result.refused;
                }
                Frame::Message(Message::Orders(overrides)) => _ = router.merge_overrides(overrides, clock.now()),
                Frame::Section { name, bytes } => self.sections.append(&name, &bytes),
                Frame::Message(message) if is_last(&message) => break,
                Frame::Message(Message::No(why)) => return Err(TakeoverError::Refused(why)),
                Frame::Message(other) => return Err(wire::unexpected(&other).into()),
            }
        }

        if refused > 0 {
            tracing::warn!(refused, "dropped pins received from the old process because rooms.max_pins was reached");
        }
        Ok(taken)
    }

    async fn receive_message(&mut self) -> Result<Message, TakeoverError> {
        Ok(wire::within(MESSAGE_TIMEOUT, wire::receive_message(&mut self.stream)).await?)
    }
}
