//! Reserves ports for tests. A reservation is effective even before a server listens on the port.

use std::{
    io::ErrorKind,
    net::{Ipv6Addr, SocketAddr, TcpListener},
    os::{
        linux::net::SocketAddrExt,
        unix::net::{self as unix, UnixDatagram},
    },
    sync::atomic::{AtomicU16, Ordering},
};

use tokio::net::TcpSocket;

/// Ports below Linux's ephemeral range (32768 and up), so that outgoing connections of parallel tests never use them.
const RANGE: std::ops::Range<u16> = 20_000..32_000;

/// A port on 127.0.0.1 that is reserved until this value is dropped. Use it for servers that cannot report which port
/// they bound when given port 0.
///
/// The reservation is an abstract Unix socket, because tests run as parallel processes, possibly of different users. It
/// leaves no file behind, and the kernel releases it when a test process exits.
#[derive(Debug)]
pub struct Port {
    number: u16,
    _lock: UnixDatagram,
}

impl Port {
    /// Reserves an unused port.
    pub fn reserve() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let span = RANGE.end - RANGE.start;
        // Each process starts searching at a different offset, so that processes rarely compete for the same lock.
        let start = u16::try_from(std::process::id() * 37 % u32::from(span)).expect("below span");
        for _ in 0..span {
            let step = NEXT.fetch_add(1, Ordering::Relaxed) % span;
            if let Some(port) = Self::try_reserve(RANGE.start + (start + step) % span) {
                return port;
            }
        }
        panic!("no free port in {RANGE:?}");
    }

    /// Reserves the given port if it is unused, and another one otherwise.
    pub fn prefer(number: u16) -> Self {
        // `curl localhost:8080` tries `::1` first, where an unrelated server would receive the request.
        if TcpListener::bind((Ipv6Addr::LOCALHOST, number)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
            return Self::reserve();
        }
        Self::try_reserve(number).unwrap_or_else(Self::reserve)
    }

    fn try_reserve(number: u16) -> Option<Self> {
        let name = unix::SocketAddr::from_abstract_name(format!("roompin-test-port-{number}")).expect("a short name");
        let lock = UnixDatagram::bind_addr(&name).ok()?;
        is_free(number).then_some(Self { number, _lock: lock })
    }

    /// The address to listen on and to connect to.
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.number))
    }
}

/// Returns whether a server could bind the port. The probe does not listen, because a child process that another test is
/// spawning would keep it listening until the child calls `exec`.
fn is_free(port: u16) -> bool {
    let probe = TcpSocket::new_v4().expect("a socket");
    probe.set_reuseaddr(true).expect("a valid socket option");
    probe.bind(SocketAddr::from(([127, 0, 0, 1], port))).is_ok()
}

// Uses real sockets.
#[test]
fn preferred_port_is_avoided_if_it_is_reserved_or_in_use() {
    let (reserved, server) = (Port::reserve(), TcpListener::bind("127.0.0.1:0").unwrap());
    for taken in [reserved.address(), server.local_addr().unwrap()] {
        assert_ne!(Port::prefer(taken.port()).address(), taken);
    }

    // A socket that does not listen keeps other programs from being assigned its port, but lets a server bind it.
    let unused = TcpSocket::new_v4().unwrap();
    unused.set_reuseaddr(true).unwrap();
    unused.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let number = unused.local_addr().unwrap().port();
    assert_eq!(Port::prefer(number).number, number);
}
