//! The network for replicas and shards. Each gets its own network namespace if that is permitted. Otherwise they all
//! use loopback.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    panic::resume_unwind,
    sync::Arc,
    thread,
};

use testkit::{Port, netns::Netns};

/// The addresses and network namespace of one replica or shard.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    /// HTTP address.
    pub(crate) serve: SocketAddr,
    /// HTTPS address, used if the replicas have a certificate.
    pub(crate) secure: SocketAddr,
    /// A replica's admin port.
    pub(crate) admin: SocketAddr,
    /// Address for connections from other replicas.
    pub(crate) peer: SocketAddr,
    net: Option<Netns>,
    _ports: Arc<[Port]>,
}

impl Host {
    /// Creates a host with free ports on loopback.
    pub(crate) fn loopback() -> Self {
        Self::with_ports(Port::reserve(), Port::reserve())
    }

    /// Like [`Self::loopback`], with the given HTTP and admin ports.
    pub(crate) fn with_ports(serve: Port, admin: Port) -> Self {
        let ports = [serve, Port::reserve(), admin, Port::reserve()];
        let [serve, secure, admin, peer] = ports.each_ref().map(Port::address);
        Self { serve, secure, admin, peer, net: None, _ports: ports.into() }
    }

    /// Calls `f` on a thread in the host's network namespace. Sockets and processes that `f` creates stay in that
    /// namespace, whichever thread uses them later.
    pub(crate) fn enter<T: Send>(&self, f: impl FnOnce() -> T + Send) -> io::Result<T> {
        match &self.net {
            Some(net) => net.enter(f),
            // Use a separate thread here too, so that `f` behaves the same with and without namespaces.
            None => thread::scope(|scope| Ok(scope.spawn(f).join().unwrap_or_else(|panic| resume_unwind(panic)))),
        }
    }
}

/// Creates `count` hosts on loopback.
pub(crate) fn loopback_hosts(count: usize) -> Vec<Host> {
    (0..count).map(|_| Host::loopback()).collect()
}

#[derive(Debug)]
pub(crate) struct Network {
    /// The namespace that connects all others, or `None` on loopback.
    hub: Option<Netns>,
}

impl Network {
    /// Moves the calling thread, and threads that it starts later, into a new hub namespace. Falls back to loopback if
    /// that is not permitted.
    ///
    /// The namespaces are anonymous, so nothing is left behind however the process exits.
    pub(crate) fn open() -> Self {
        Self { hub: Netns::move_here().ok() }
    }

    pub(crate) fn has_namespaces(&self) -> bool {
        self.hub.is_some()
    }

    /// Creates a host. `name` and `ip` are ignored on loopback.
    pub(crate) fn host(&self, name: &str, ip: Ipv4Addr) -> io::Result<Host> {
        let Some(hub) = &self.hub else { return Ok(Host::loopback()) };
        let [serve, secure, admin, peer] = [80, 443, 9090, 1024].map(|port| SocketAddr::from((ip, port)));
        Ok(Host { serve, secure, admin, peer, net: Some(hub.attach(name, ip)?), _ports: Arc::default() })
    }
}
