//! Reserves ports that child processes bind later.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
};

use parking_lot::Mutex;
use tokio::net::TcpSocket;

/// One bound, non-listening socket per reserved port. With `SO_REUSEADDR` on both sockets, Linux still lets a server
/// bind the port and listen, but does not assign it as an ephemeral port.
static RESERVED: Mutex<Vec<TcpSocket>> = Mutex::new(Vec::new());

/// Reserves a loopback port for the lifetime of this process: `preferred` if it is nonzero and free, and any free port
/// otherwise.
pub(crate) fn pick(preferred: u16) -> io::Result<SocketAddr> {
    // `curl localhost:8080` tries `::1` first, where an unrelated server would receive the request.
    let taken = |error: io::Error| error.kind() == io::ErrorKind::AddrInUse;
    let free = preferred != 0 && !TcpListener::bind((Ipv6Addr::LOCALHOST, preferred)).is_err_and(taken);
    let socket = if free { bind(preferred).or_else(|_| bind(0)) } else { bind(0) }?;
    let address = socket.local_addr()?;
    RESERVED.lock().push(socket);
    Ok(address)
}

fn bind(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    // Uses real sockets.
    #[test]
    fn picked_port_is_reserved_for_explicit_bind() {
        let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let taken = other.local_addr().unwrap();
        let picked = pick(taken.port()).unwrap();
        assert!(picked != taken && picked.ip().is_loopback());
        // Binding the reserved port without `SO_REUSEADDR` fails.
        assert!(TcpSocket::new_v4().unwrap().bind(picked).is_err());
        assert!(TcpStream::connect(picked).is_err(), "nothing is listening yet");
        let _server = TcpListener::bind(picked).unwrap();
        TcpStream::connect(picked).unwrap();
    }
}
