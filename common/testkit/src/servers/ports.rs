//! Reserves ports for tests. A reservation is effective even before a server listens on the port.

use std::{
    net::SocketAddr,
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
            let number = RANGE.start + (start + step) % span;
            let name =
                unix::SocketAddr::from_abstract_name(format!("roompin-test-port-{number}")).expect("a short name");
            if let Ok(lock) = UnixDatagram::bind_addr(&name)
                && is_free(number)
            {
                return Self { number, _lock: lock };
            }
        }
        panic!("no free port in {RANGE:?}");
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
