//! Reserves ports for tests. A reservation is effective even before a server listens on the port.

use std::{
    fs::{self, File},
    net::{SocketAddr, TcpListener},
    sync::atomic::{AtomicU16, Ordering},
};

/// Ports below Linux's ephemeral range (32768 and up), so that outgoing connections of parallel tests never use them.
const RANGE: std::ops::Range<u16> = 20_000..32_000;

/// A port on 127.0.0.1 that is reserved until this value is dropped. Use it for servers that cannot report which port
/// they bound when given port 0.
///
/// The reservation is a file lock, because tests run as parallel processes. The kernel releases the lock when a test
/// process exits.
#[derive(Debug)]
pub struct Port {
    number: u16,
    _lock: File,
}

impl Port {
    /// Reserves an unused port.
    pub fn reserve() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let directory = std::env::temp_dir().join("roompin-test-ports");
        fs::create_dir_all(&directory).expect("create the port lock directory");
        let span = RANGE.end - RANGE.start;
        // Each process starts searching at a different offset, so that processes rarely compete for the same lock.
        let start = u16::try_from(std::process::id() * 37 % u32::from(span)).expect("below span");
        for _ in 0..span {
            let step = NEXT.fetch_add(1, Ordering::Relaxed) % span;
            let number = RANGE.start + (start + step) % span;
            let lock = File::create(directory.join(number.to_string())).expect("open a port lock");
            if lock.try_lock().is_ok() && TcpListener::bind(("127.0.0.1", number)).is_ok() {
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
