//! Status notifications to systemd (`sd_notify(3)`), for units with `Type=notify`.

use std::{
    env, io,
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram},
    },
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

/// Whether a liveness failure of this process should restart the service. An upgrade puts several processes into the
/// service, and only the one that accepts connections may request a restart.
static MAY_REQUEST_RESTART: AtomicBool = AtomicBool::new(false);

/// Marks the status text of a process that has failed.
pub(crate) const FAILURE_PREFIX: &str = "failed: ";

/// Leaves the first line of an error in the service's status, which any user can read, unlike its log.
pub(crate) fn failed(error: &str) {
    notify(&format!("STATUS={FAILURE_PREFIX}{}", error.lines().next().unwrap_or_default()));
}

/// Reports that the service is ready and that this is its main process, regardless of which process started it.
pub(super) fn ready(status: &str) {
    notify(&format!("READY=1\nSTATUS={status}\nMAINPID={}", std::process::id()));
    MAY_REQUEST_RESTART.store(true, Relaxed);
}

/// Reports that `pid` is the service's new main process.
pub(super) fn main_process(pid: u32) {
    MAY_REQUEST_RESTART.store(false, Relaxed);
    notify(&format!("MAINPID={pid}"));
}

/// Reports that the service is stopping.
pub(super) fn stopping() {
    MAY_REQUEST_RESTART.store(false, Relaxed);
    notify("STOPPING=1");
}

/// Requests a restart of the service, once. The unit has no `WatchdogSec=`, because that timer also expires when the
/// process is paused or waits for a disk.
pub(super) fn liveness_failed() {
    if MAY_REQUEST_RESTART.swap(false, Relaxed) {
        notify("WATCHDOG=trigger");
    }
}

fn notify(message: &str) {
    if let Some(socket) = env::var_os("NOTIFY_SOCKET")
        && let Some(socket) = socket.to_str()
        && let Err(error) = send(socket, message)
    {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

fn send(socket: &str, message: &str) -> io::Result<()> {
    let address = match socket.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_and_abstract_sockets_receive_notification() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let name = format!("roompin-test-{}", std::process::id());
        let sockets = [
            (path.display().to_string(), UnixDatagram::bind(&path).unwrap()),
            (format!("@{name}"), UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap()),
        ];
        for (address, socket) in sockets {
            send(&address, "READY=1").unwrap();
            let mut received = [0; 100];
            let length = socket.recv(&mut received).unwrap();
            assert_eq!(&received[..length], b"READY=1", "{address}");
        }
    }
}
