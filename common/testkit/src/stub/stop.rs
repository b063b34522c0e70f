//! Stops a stub's tasks and listeners.

use std::os::fd::AsRawFd;

use nix::sys::socket::{Shutdown, shutdown};
use tokio::{net::TcpListener, sync::watch};

/// Waits until the stub is stopped or dropped.
pub(super) async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped, which also stops the stub.
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Stops listening at once. Dropping the listener is not enough, because a child process that another thread is spawning
/// holds a copy of the socket until it calls `exec`.
pub(super) fn close(listener: TcpListener) {
    // This fails on systems other than Linux, where the drop closes the port.
    let _ = shutdown(listener.as_raw_fd(), Shutdown::Read);
    drop(listener);
}
