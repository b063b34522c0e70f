//! The serving process's Unix socket. Its clients are a new process that takes over, old processes that have handed
//! over, and operators who request an upgrade.

use std::{
    fs, io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::{
            fs::{FileTypeExt, PermissionsExt},
            net::UnixListener as StdListener,
        },
    },
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use proxy_base::liveness::TASKS;
use proxy_http::ProxyState;
use tokio::{
    net::{UnixListener, UnixStream},
    sync::mpsc,
    task::JoinHandle,
};

use super::wire::{self, Intent, Message, PROTOCOL};
use crate::upgrade::link;

/// Timeout for a client's hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay after a failed accept.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of clients queued for the main loop.
const MAX_QUEUED_CALLERS: usize = 4;

/// A client that the main loop must handle. Connections from old processes are served without involving the main loop.
#[derive(Debug)]
pub(crate) enum Caller {
    /// A new process that wants to take over.
    NewProcess(UnixStream),
    /// An operator who requests an upgrade. With `if_needed`, a reload is preferred.
    Operator { stream: UnixStream, if_needed: bool },
}

/// The listening socket.
#[derive(Debug)]
pub(crate) struct UpgradeSocket {
    path: PathBuf,
    /// Copy of the listener, kept to pass to the next process or to resume accepting.
    socket: StdListener,
    accepting: Option<JoinHandle<()>>,
}

impl UpgradeSocket {
    /// Binds the socket, and removes a stale socket file left by a dead process.
    ///
    /// # Errors
    /// Fails if another process is listening on `path`, or if the socket cannot be created in its directory.
    pub(super) fn bind(path: &Path) -> io::Result<Self> {
        if fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket()) {
            match std::os::unix::net::UnixStream::connect(path) {
                Ok(_) => {
                    let text =
                        "another process is listening on this socket; to take over from it, start with --upgrade";
                    return Err(io::Error::new(io::ErrorKind::AddrInUse, text));
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path)?,
                Err(error) => return Err(error),
            }
        }

        let socket = StdListener::bind(path)?;
        // In addition to these file permissions, the peer's user ID is checked on every connection.
        fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
        Self::from(path, socket)
    }

    /// Wraps the socket inherited from the previous process.
    pub(super) fn inherit(path: &Path, socket: OwnedFd) -> io::Result<Self> {
        Self::from(path, socket.into())
    }

    fn from(path: &Path, socket: StdListener) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        Ok(Self { path: path.into(), socket, accepting: None })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Duplicates the socket for the next process.
    pub(super) fn socket(&self) -> io::Result<OwnedFd> {
        self.socket.as_fd().try_clone_to_owned()
    }

    /// Starts accepting clients.
    pub(crate) fn open(&mut self, shared: &Arc<ProxyState>, room_key: u64) -> io::Result<mpsc::Receiver<Caller>> {
        let listener = Arc::new(UnixListener::from_std(self.socket.try_clone()?)?);
        let (callers, caller_rx) = mpsc::channel(MAX_QUEUED_CALLERS);
        let shared = Arc::clone(shared);

        let start = move || accept(Arc::clone(&listener), Arc::clone(&shared), room_key, callers.clone());
        self.accepting = Some(tokio::spawn(TASKS.restarting("upgrade socket", start)));
        Ok(caller_rx)
    }

    /// Stops accepting. New clients wait in the backlog until a process accepts again.
    pub(crate) fn close(&mut self) {
        if let Some(accepting) = self.accepting.take() {
            accepting.abort();
        }
    }

    /// Stops accepting and removes the socket file. Used when no process takes over.
    pub(crate) fn remove(mut self) {
        self.close();
        let _ = fs::remove_file(&self.path);
    }
}

async fn accept(listener: Arc<UnixListener>, shared: Arc<ProxyState>, room_key: u64, callers: mpsc::Sender<Caller>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(receive(stream, Arc::clone(&shared), room_key, callers.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "upgrade.socket: failed to accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Whether the process at the other end belongs to the same user (`SO_PEERCRED`).
pub(crate) fn is_same_user(stream: &UnixStream) -> bool {
    let own_uid = rustix::process::geteuid().as_raw();
    stream.peer_cred().is_ok_and(|peer| peer.uid() == own_uid)
}

async fn receive(mut stream: UnixStream, shared: Arc<ProxyState>, room_key: u64, callers: mpsc::Sender<Caller>) {
    if !is_same_user(&stream) {
        tracing::warn!("upgrade.socket: refused a process owned by another user");
        return;
    }

    let hello = tokio::time::timeout(HELLO_TIMEOUT, wire::receive_message(&mut stream)).await;
    let Ok(Ok(Message::Hello { protocol, version, wants, room_key: theirs, if_needed, takes_sections })) = hello else {
        return tracing::warn!("upgrade.socket: refused a connection without a valid hello message");
    };

    let refusal = if protocol != PROTOCOL || wants != Intent::Upgrade && !takes_sections {
        Some(format!(
            "release {version} uses a different upgrade protocol than {}; restart instead",
            env!("CARGO_PKG_VERSION")
        ))
    } else if wants != Intent::Upgrade && theirs != room_key {
        Some("rooms.key_file or rooms.tenant_in_key differs; changing either needs a restart".to_owned())
    } else {
        None
    };
    if let Some(why) = refusal {
        tracing::warn!("upgrade.socket: {why}");
        let _ = wire::send(&mut stream, &Message::No(why)).await;
        return;
    }

    let caller = match wants {
        Intent::Bond => {
            let pid = stream.peer_cred().ok().and_then(|peer| peer.pid()).unwrap_or(0);
            return link::serve_old(stream, pid, shared).await;
        }
        Intent::Takeover => Caller::NewProcess(stream),
        Intent::Upgrade => Caller::Operator { stream, if_needed },
    };
    // Ignore a send error: the main loop ends only when the process exits.
    let _ = callers.send(caller).await;
}

/// Builds the first message that a client sends.
pub(crate) fn hello(wants: Intent, room_key: u64) -> Message {
    let version = env!("CARGO_PKG_VERSION").into();
    Message::Hello { protocol: PROTOCOL, version, wants, room_key, if_needed: false, takes_sections: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bind_replaces_stale_socket_but_not_live_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("upgrade.sock");
        let first = UpgradeSocket::bind(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(UpgradeSocket::bind(&path).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        drop(first);
        assert!(path.exists(), "the file remains, as after kill -9");
        UpgradeSocket::bind(&path).unwrap().remove();
        assert!(!path.exists());
        fs::write(&path, "not a socket").unwrap();
        assert!(UpgradeSocket::bind(&path).is_err(), "a regular file is not removed");
        assert_eq!(fs::read(&path).unwrap(), b"not a socket");
    }
}
