//! Socket options that limit and measure a connection's kernel buffers. Errors are ignored, because these calls fail
//! only on a closed connection, which the next read or write reports.

use std::{os::fd::AsFd, time::Duration};

use nix::sys::socket::getsockopt;
use socket2::SockRef;

/// Maximum number of unsent bytes in a socket. Without it, the kernel buffers several megabytes for a peer that does
/// not read. Data in flight does not count, so the limit does not slow down a distant peer.
const MAX_UNSENT_BYTES: u32 = 128 * 1024;
/// Maximum number of unsent bytes in a WebSocket's socket. Further data waits in the process, where it counts against
/// the proxy's memory limits.
const MAX_UNSENT_WEBSOCKET_BYTES: u32 = 16 * 1024;
/// Requested size of a receive buffer that must not grow. The kernel doubles it.
const FIXED_RECEIVE_BUFFER: usize = 64 * 1024;
/// Interval between TCP keepalives on a connection whose peer is monitored.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Time for which the machine of a monitored peer may leave data or keepalives unacknowledged.
pub const LOST_PEER_TIMEOUT: Duration = Duration::from_secs(6);

/// Limits the unsent data of a socket. Connections inherit the limit from their listener.
pub fn limit_unsent(socket: &impl AsFd) {
    let _ = SockRef::from(socket).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
}

/// Keeps the kernel from growing the receive buffer.
pub fn fix_receive_buffer(socket: &impl AsFd) {
    let _ = SockRef::from(socket).set_recv_buffer_size(FIXED_RECEIVE_BUFFER);
}

/// Keeps both buffers of a WebSocket's socket small.
pub fn limit_for_websocket(socket: &impl AsFd) {
    fix_receive_buffer(socket);
    let _ = SockRef::from(socket).set_tcp_notsent_lowat(MAX_UNSENT_WEBSOCKET_BYTES);
}

/// Makes the connection fail if the peer's machine disappears or reboots, even while the connection is idle.
pub fn detect_lost_peer(socket: &impl AsFd) {
    let socket = SockRef::from(socket);
    let keepalive = socket2::TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);

    let _ = socket.set_tcp_keepalive(&keepalive);
    let _ = socket.set_tcp_user_timeout(Some(LOST_PEER_TIMEOUT));
}

/// Sets the time for which sent data may stay unacknowledged, or be blocked by a zero window. A machine that loses power
/// sends no reset, and by default TCP would retransmit for about 15 minutes.
pub fn limit_delivery_time(socket: &impl AsFd, limit: Option<Duration>) {
    let _ = SockRef::from(socket).set_tcp_user_timeout(limit);
}

/// Returns the number of received bytes that wait in the kernel.
pub fn unread(socket: &impl AsFd) -> u64 {
    rustix::io::ioctl_fionread(socket).unwrap_or(0)
}

/// The progress of the data that has been written to a socket.
#[derive(Clone, Copy, Debug, Default)]
pub struct Delivery {
    pub acknowledged: u64,
    /// Estimate of the bytes that are unsent or unacknowledged. Each segment in flight counts with the maximum segment
    /// size.
    pub pending: u32,
    /// Whether data is in flight, which shows that the peer's window is open.
    pub is_sending: bool,
}

/// Returns how much of the written data the peer's machine has received.
pub fn delivery(socket: &impl AsFd) -> Delivery {
    let Ok(info) = getsockopt(socket, tcp_info::TcpInfo) else { return Delivery::default() };
    let word = |offset: usize| info[offset..].first_chunk().copied().map_or(0, u32::from_ne_bytes);

    let in_flight = word(tcp_info::UNACKED).saturating_mul(word(tcp_info::SND_MSS));
    Delivery {
        acknowledged: info[tcp_info::BYTES_ACKED..].first_chunk().copied().map_or(0, u64::from_ne_bytes),
        pending: word(tcp_info::NOTSENT_BYTES).saturating_add(in_flight),
        is_sending: in_flight > 0,
    }
}

/// Reads the fields of `struct tcp_info` that exist since Linux 4.6, by their byte offsets. Pingora's accessor is not
/// used, because it requests a larger struct and fails before Linux 6.2.
#[allow(unreachable_pub, reason = "the macro declares a public type")]
mod tcp_info {
    use nix::{getsockopt_impl, libc, sockopt_impl};

    pub(super) const SND_MSS: usize = 16;
    pub(super) const UNACKED: usize = 24;
    pub(super) const BYTES_ACKED: usize = 120;
    pub(super) const NOTSENT_BYTES: usize = 144;

    sockopt_impl!(TcpInfo, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, [u8; NOTSENT_BYTES + 4]);
}

/// Sets whether closing the socket resets the connection, which discards unsent data and frees the port at once.
pub fn reset_on_close(socket: &impl AsFd, reset: bool) {
    let _ = SockRef::from(socket).set_linger(reset.then_some(Duration::ZERO));
}
