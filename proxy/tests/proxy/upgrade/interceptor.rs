//! Intercepts the upgrade socket: relays all messages and file descriptors between the old and the new process, and
//! kills the new process with SIGKILL at a message that the test chooses.

#![allow(clippy::disallowed_methods, reason = "blocking is harmless: no other task runs on this thread")]

use std::{
    fs,
    io::{self, ErrorKind, IoSlice, IoSliceMut, Write},
    mem::MaybeUninit,
    net::Shutdown,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::{UnixListener, UnixStream},
    },
    path::PathBuf,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
};
use serde_json::Value;

use crate::support::{TestProxy, proxy::TEST_TIMEOUT};

/// Time for which the relay waits for data from one process before it polls the other.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum number of file descriptors in one message.
const MAX_SOCKETS: usize = 16;

/// The point in the handover at which the new process is killed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KillPoint {
    /// Name of the message, sent by either process, that triggers the kill.
    pub(crate) at: &'static str,
    pub(crate) delivery: Delivery,
}

/// Timing of the triggering message's delivery, relative to the kill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// The message is delivered before the new process is killed.
    Before,
    /// The message is delivered after the kill, as if it had been in flight.
    After,
    /// The message is never delivered, and the new process is killed after this delay.
    Never(Duration),
}

/// A relay that listens at the path of the old process's upgrade socket.
pub(crate) struct Interceptor {
    socket: PathBuf,
    /// Temporary path of the old process's socket.
    real: PathBuf,
    listener: UnixListener,
}

impl Interceptor {
    /// Moves the old process's socket aside and listens at its path. Renaming a Unix socket does not affect its
    /// listener.
    pub(crate) fn install(proxy: &TestProxy) -> Self {
        let (socket, real) = (proxy.file("upgrade.sock"), proxy.file("real.sock"));
        fs::rename(&socket, &real).unwrap();
        let listener = UnixListener::bind(&socket).unwrap();
        listener.set_nonblocking(true).unwrap();
        Self { socket, real, listener }
    }

    /// Moves the old process's socket back to its original path.
    pub(crate) fn uninstall(self) {
        fs::remove_file(&self.socket).unwrap();
        fs::rename(&self.real, &self.socket).unwrap();
    }

    /// Starts a new process with `--upgrade` and kills it at the given point.
    pub(crate) fn kill_at(&self, kill_point: KillPoint, proxy: &TestProxy) {
        let log = fs::File::create(proxy.file("new.log")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
        command.args(["run", "--upgrade", "--config"]).arg(proxy.file("roompin.yaml")).stdin(Stdio::null());
        let mut child = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut messages: Vec<String> = Vec::new();
        let check_deadline = |messages: &[String]| {
            let new_log = || fs::read_to_string(proxy.file("new.log")).unwrap_or_default();
            assert!(Instant::now() < deadline, "{kill_point:?}: {messages:?}\n{}", new_log());
        };
        let new = loop {
            match self.listener.accept() {
                Ok((stream, _)) => break stream,
                Err(_) => thread::sleep(POLL_INTERVAL),
            }
            check_deadline(&messages);
        };
        new.set_nonblocking(false).unwrap();
        let old = UnixStream::connect(&self.real).unwrap();
        let mut directions = [(&new, &old, Vec::new()), (&old, &new, Vec::new())];
        let mut bytes = vec![0; 64 * 1024];
        let (mut to, last) = 'passing: loop {
            check_deadline(&messages);
            for (from, to, frames) in &mut directions {
                from.set_read_timeout(Some(POLL_INTERVAL)).unwrap();
                let (read, sockets) = match receive(from, &mut bytes) {
                    Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => continue,
                    received => received.unwrap(),
                };
                assert!(read > 0, "{kill_point:?}: a process closed the socket after {messages:?}");
                // Descriptors are attached to a marker byte, which is always the last byte of the read.
                let (plain, marked) = bytes[..read].split_at(if sockets.is_empty() { read } else { read - 1 });
                frames.extend_from_slice(plain);
                let received = take_messages(frames);
                let dies = received.iter().any(|message| message == kill_point.at);
                messages.extend(received);
                if !dies || kill_point.delivery == Delivery::Before {
                    to.write_all(plain).unwrap();
                    if !sockets.is_empty() {
                        send_descriptors(to, marked, &sockets).unwrap();
                    }
                }
                if dies {
                    break 'passing (*to, plain.to_vec());
                }
            }
        };
        if let Delivery::Never(after) = kill_point.delivery {
            thread::sleep(after);
        }
        child.kill().unwrap();
        assert_eq!(child.wait().unwrap().code(), None, "{kill_point:?}: the process is terminated by the signal");
        if kill_point.delivery == Delivery::After {
            // The dead process would not read the reply.
            to.shutdown(Shutdown::Read).unwrap();
            to.write_all(&last).unwrap();
        }
        // Returning closes both sockets, as the kernel would for a dead process.
    }
}

/// Removes all complete frames from the buffer and returns their message names. See `src/upgrade/wire.rs` for the
/// format.
fn take_messages(frames: &mut Vec<u8>) -> Vec<String> {
    let mut found = Vec::new();
    while let Some((length, rest)) = frames.split_first_chunk::<4>() {
        let length = u32::from_be_bytes(*length) as usize;
        if rest.len() < length {
            break;
        }
        let message = match serde_json::from_slice(&rest[1..length]) {
            _ if rest[0] == b'P' => "Pins".to_owned(),
            _ if rest[0] == b'S' => "Section".to_owned(),
            Ok(Value::String(message)) => message,
            Ok(Value::Object(message)) => message.keys().next().cloned().unwrap_or_default(),
            other => panic!("not a handover message: {other:?}"),
        };
        found.push(message);
        frames.drain(..4 + length);
    }
    found
}

fn receive(from: &UnixStream, bytes: &mut [u8]) -> io::Result<(usize, Vec<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_SOCKETS))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let read = rustix::net::recvmsg(from, &mut [IoSliceMut::new(bytes)], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let mut sockets = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(passed) = message {
            sockets.extend(passed);
        }
    }
    Ok((read.bytes, sockets))
}

fn send_descriptors(to: &UnixStream, byte: &[u8], sockets: &[OwnedFd]) -> io::Result<()> {
    let borrowed: Vec<_> = sockets.iter().map(AsFd::as_fd).collect();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_SOCKETS))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    assert!(control.push(SendAncillaryMessage::ScmRights(&borrowed)), "no room for {} sockets", sockets.len());
    rustix::net::sendmsg(to, &[IoSlice::new(byte)], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}
