//! Creates listening sockets. The address `[::]` stands for all IPv4 and IPv6 addresses of this machine.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::fd::BorrowedFd,
};

use rustix::io::Errno;
use socket2::{Domain, Protocol, SockAddr, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

/// Length of the kernel's accept queue. It is large because all participants of a conference reconnect at once.
const BACKLOG: i32 = 4096;

/// Binds a listening TCP socket. On a machine without IPv6, `[::]` falls back to `0.0.0.0`.
///
/// # Errors
/// If the address is in use or does not belong to this machine.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    listen_with(address, false)
}

/// Like [`listen`], but with `freebind` the address does not have to belong to this machine yet.
///
/// # Errors
/// Same as [`listen`].
pub fn listen_with(address: SocketAddr, freebind: bool) -> io::Result<TcpListener> {
    bind_either(address, |address| bind(address, freebind, false))
}

/// Like [`listen_with`], but the address may overlap with those of `others`, as `0.0.0.0` does with `127.0.0.1`.
///
/// # Errors
/// Same as [`listen`].
pub fn listen_beside(address: SocketAddr, freebind: bool, others: &[BorrowedFd<'_>]) -> io::Result<TcpListener> {
    let share = |is_shared| others.iter().try_for_each(|other| SockRef::from(other).set_reuse_port(is_shared));

    share(true)?;
    let listener = bind_either(address, |address| bind(address, freebind, !others.is_empty()));
    share(false)?;
    listener
}

/// Allows the socket to bind an address that this machine does not hold (`IP_FREEBIND`).
///
/// # Errors
/// If the kernel refuses the option.
pub fn set_freebind(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    if address.is_ipv4() { socket.set_freebind_v4(true) } else { socket.set_freebind_v6(true) }
}

/// Binds any kind of socket with `bind`, falling back from `[::]` to `0.0.0.0` on a machine without IPv6.
///
/// # Errors
/// Returns the error of `bind`.
pub fn bind_either<T>(address: SocketAddr, bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    bind(address).or_else(|error| bind(ipv4_fallback(address, &error).ok_or(error)?))
}

fn bind(address: SocketAddr, freebind: bool, shares_port: bool) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    if freebind {
        set_freebind(&socket, address)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;

    socket.set_reuse_port(shares_port)?;
    socket.bind(&SockAddr::from(address))?;
    socket.listen(BACKLOG)?;
    socket.set_reuse_port(false)?;
    TcpListener::from_std(socket.into())
}

/// Returns the IPv4 fallback address if `address` is `[::]` and the error shows that the machine lacks IPv6.
fn ipv4_fallback(address: SocketAddr, error: &io::Error) -> Option<SocketAddr> {
    let lacks_ipv6 = matches!(Errno::from_io_error(error), Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL));
    let is_wildcard = address.is_ipv6() && address.ip().is_unspecified();
    (lacks_ipv6 && is_wildcard).then(|| (Ipv4Addr::UNSPECIFIED, address.port()).into())
}

/// Accepts a connection. An IPv4-mapped peer address such as `::ffff:10.0.0.7` is converted to plain IPv4, which is the
/// form that network lists, limits and logs expect.
///
/// # Errors
/// Returns the error of [`TcpListener::accept`].
pub async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, peer) = listener.accept().await?;
    Ok((stream, SocketAddr::new(peer.ip().to_canonical(), peer.port())))
}

/// Returns whether an address belongs to a private network or to this machine.
#[must_use]
pub fn is_private(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            // VPNs use the shared address space, 100.64.0.0/10 (RFC 6598).
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]);
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared
        }
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_loopback() || ip.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv6Addr};

    use super::*;

    #[tokio::test]
    async fn dual_stack_listener_reports_canonical_peer_addresses() {
        let listener = listen("[::]:0".parse().unwrap()).unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut addresses: Vec<IpAddr> = vec![Ipv4Addr::LOCALHOST.into()];
        if listener.local_addr().unwrap().is_ipv6() && TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.is_ok() {
            addresses.push(Ipv6Addr::LOCALHOST.into());
        }
        for ip in addresses {
            let client = TcpStream::connect((ip, port)).await.unwrap();
            let (_, peer) = accept(&listener).await.unwrap();
            assert_eq!(peer, client.local_addr().unwrap());
        }
    }

    #[test]
    fn wildcard_falls_back_to_ipv4_without_ipv6() {
        let fallback = |address: &str, error: Errno| {
            let found = ipv4_fallback(address.parse().unwrap(), &error.into());
            found.map(|address| address.to_string())
        };
        for code in [Errno::AFNOSUPPORT, Errno::ADDRNOTAVAIL] {
            assert_eq!(fallback("[::]:8080", code).as_deref(), Some("0.0.0.0:8080"));
            assert_eq!(fallback("[::1]:8080", code), None);
            assert_eq!(fallback("0.0.0.0:8080", code), None);
        }
        assert_eq!(fallback("[::]:8080", Errno::ADDRINUSE), None);
    }
}
