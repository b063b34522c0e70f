//! Listening sockets of this process, whether bound or inherited, with a duplicate of each for the next process.

use std::{
    io,
    net::SocketAddr,
    os::fd::{AsFd, OwnedFd},
};

use tokio::net::TcpListener;

use super::{predecessor::Predecessor, wire::Role};

/// Duplicates of all listening sockets, each with its role and configured address.
#[derive(Debug, Default)]
pub(crate) struct Sockets(Vec<(Role, String, OwnedFd)>);

impl Sockets {
    /// Returns the old process's listener for this address, or binds a new one.
    ///
    /// # Errors
    /// Fails if the address is in use or cannot be bound.
    pub(crate) fn port(
        &mut self,
        role: Role,
        address: SocketAddr,
        freebind: bool,
        predecessor: &mut Option<Predecessor>,
    ) -> io::Result<TcpListener> {
        let inherited = predecessor.as_mut().and_then(|predecessor| predecessor.port(role, address));
        let outgoing: Vec<_> = predecessor.iter().flat_map(|it| it.other_listeners(role, address.port())).collect();
        let listener = inherited.unwrap_or_else(|| common::net::listen_beside(address, freebind, &outgoing))?;

        self.0.push((role, address.to_string(), listener.as_fd().try_clone_to_owned()?));
        Ok(listener)
    }

    /// Returns duplicates for the next process. A dual-stack socket on `[::]` is also listed as `0.0.0.0`, because
    /// neither address can be bound while the other is.
    pub(super) fn copies(&self) -> io::Result<Vec<(Role, String, OwnedFd)>> {
        let mut copies = Vec::new();
        for (role, name, socket) in &self.0 {
            copies.push((*role, name.clone(), socket.try_clone()?));
            if let Some(port) = name.strip_prefix("[::]:") {
                copies.push((*role, format!("0.0.0.0:{port}"), socket.try_clone()?));
            }
        }
        Ok(copies)
    }

    /// Returns a new listener on the socket with this role, to resume accepting.
    pub(crate) fn reopen(&self, role: Role) -> io::Result<TcpListener> {
        let held = self.0.iter().find(|(its, ..)| *its == role);
        let (.., socket) = held.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
        TcpListener::from_std(socket.try_clone()?.into())
    }
}
