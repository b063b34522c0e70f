//! UDP sockets and batched I/O, which sends or receives many packets per system call.

use std::{
    io::{self, IoSlice, IoSliceMut},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    os::fd::AsRawFd,
    sync::Arc,
};

use nix::{
    cmsg_space,
    libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo},
    sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, RecvMsg, SockaddrStorage, getsockopt, recvmmsg,
        sendmmsg, sendmsg, setsockopt, sockopt,
    },
};
use router_core::media::Client;
use socket2::{Domain, Socket, Type};

/// Maximum number of packets per system call.
pub(super) const BATCH_SIZE: usize = 64;
/// Buffer size for one packet. A bridge reads at most 1,500 bytes; a packet that fills the buffer was truncated and is
/// dropped.
pub(super) const SLOT_SIZE: usize = 2048;
/// Requested buffer size of the public sockets, which all clients share. The kernel caps it at `net.core.rmem_max` and
/// `wmem_max`.
const SOCKET_BUFFER_SIZE: usize = 4 << 20;

/// Maximum number of packets in one send with generic segmentation offload (GSO). Their total size must stay below
/// 64 KiB.
const MAX_SEGMENTS: usize = 16;

pub(super) type Slot = [u8; SLOT_SIZE];

fn bind(address: SocketAddr, shared: bool, freebind: bool) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM.nonblocking(), None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }

    if shared {
        socket.set_reuse_port(true)?;
        socket.set_recv_buffer_size(SOCKET_BUFFER_SIZE)?;
        socket.set_send_buffer_size(SOCKET_BUFFER_SIZE)?;
        // Request each packet's destination address, because a host with several addresses must reply from the one
        // that the client sent to.
        match address {
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
    }
    if freebind {
        common::net::set_freebind(&socket, address)?;
    }

    socket.bind(&address.into())?;
    if shared && address.is_ipv6() {
        // Unlike IPv4, IPv6 by default rejects a source address that is covered by a local route but not assigned to an
        // interface, as with Google's load balancers. The freebind option allows such an address. It is set after
        // binding, so that a wrong `media.listen` is still an error.
        socket.set_freebind_v6(true)?;
    }
    Ok(socket)
}

/// Binds `count` sockets to one port with `SO_REUSEPORT`, so that the kernel distributes clients among them.
pub(super) fn public(address: SocketAddr, count: usize, freebind: bool) -> io::Result<Vec<UdpSocket>> {
    // First bind once without `SO_REUSEPORT`, which fails if the port is in use. Otherwise a second media router would
    // start without an error and receive half of the first one's packets.
    let address =
        UdpSocket::from(common::net::bind_either(address, |address| bind(address, false, freebind))?).local_addr()?;

    let sockets = (0..count).map(|_| bind(address, true, freebind)).collect::<io::Result<Vec<_>>>()?;
    if let Some(Ok(granted @ ..SOCKET_BUFFER_SIZE)) = sockets.first().map(Socket::recv_buffer_size) {
        tracing::warn!(
            granted,
            "bursts of media may be lost: raise net.core.rmem_max and wmem_max to {SOCKET_BUFFER_SIZE}"
        );
    }

    Ok(sockets.into_iter().map(UdpSocket::from).collect())
}

/// Creates a flow's socket. It is connected, so the kernel only delivers packets from the bridge.
pub(super) fn connect_to_bridge(bridge: SocketAddr, port: u16) -> io::Result<UdpSocket> {
    let any = if bridge.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = bind((any, port).into(), false, false)?;
    socket.connect(&bridge.into())?;
    Ok(socket.into())
}

/// Preallocated headers and settings for the batched system calls of one thread.
pub(super) struct Batches {
    ipv6: bool,
    /// [`MAX_SEGMENTS`], or 1 if the kernel does not support UDP segmentation offload.
    segments: usize,
    from_clients: MultiHeaders<SockaddrStorage>,
    to_clients: MultiHeaders<SockaddrStorage>,
    from_bridge: MultiHeaders<()>,
}

impl Batches {
    pub(super) fn new(public: &UdpSocket) -> Self {
        let ipv6 = public.local_addr().is_ok_and(|address| address.is_ipv6());
        let info = || if ipv6 { cmsg_space!(in6_pktinfo) } else { cmsg_space!(in_pktinfo) };
        let [from_clients, to_clients] = [(); 2].map(|()| MultiHeaders::preallocate(BATCH_SIZE, Some(info())));
        let segments = if getsockopt(public, sockopt::UdpGsoSegment).is_ok() { MAX_SEGMENTS } else { 1 };
        Self { ipv6, segments, from_clients, to_clients, from_bridge: MultiHeaders::preallocate(BATCH_SIZE, None) }
    }

    /// Receives pending packets from the public socket into `slots`. Returns the sender and length of each.
    pub(super) fn receive(&mut self, public: &UdpSocket, slots: &mut [Slot]) -> Vec<(Option<Client>, usize)> {
        let mut slices: Vec<_> = slots.iter_mut().map(|slot| [IoSliceMut::new(slot)]).collect();
        let received = recvmmsg(public.as_raw_fd(), &mut self.from_clients, &mut slices, MsgFlags::empty(), None);
        received.into_iter().flatten().map(|message| (sender(&message), message.bytes)).collect()
    }

    /// Receives pending packets from a flow's socket and returns their lengths. If the socket reports an error, the
    /// result is empty even if packets are pending. Such an error only means that the bridge's host rejected an earlier
    /// packet.
    pub(super) fn receive_from_bridge(&mut self, socket: &UdpSocket, slots: &mut [Slot]) -> Vec<usize> {
        let mut slices: Vec<_> = slots.iter_mut().map(|slot| [IoSliceMut::new(slot)]).collect();
        let received = recvmmsg(socket.as_raw_fd(), &mut self.from_bridge, &mut slices, MsgFlags::empty(), None);
        received.into_iter().flatten().map(|message| message.bytes).collect()
    }

    /// Sends packets to bridges and returns how many the kernel did not accept. Those are not retried, because late
    /// media is useless.
    pub(super) fn send_to_bridges(&self, packets: &mut [(Arc<UdpSocket>, &[u8])]) -> u64 {
        packets.sort_by_key(|(socket, _)| socket.as_raw_fd());
        let single =
            runs(packets, self.segments, Arc::ptr_eq).filter(|run| !send_segmented(&run[0].0, run, None)).flatten();
        single.map(|(socket, bytes)| u64::from(socket.send(bytes).is_err())).sum()
    }

    /// Sends packets to clients and returns how many the kernel did not accept.
    pub(super) fn send_to_clients(&mut self, public: &UdpSocket, packets: &[(Client, &[u8])]) -> u64 {
        let mut lost = 0;
        let mut single = Vec::new();

        for run in runs(packets, self.segments, Client::eq) {
            let client = run[0].0;
            // Send this client's earlier packets first, to preserve their order.
            if run.len() > 1 && single.iter().any(|(other, _)| *other == client) {
                lost += self.send_unsegmented(public, &std::mem::take(&mut single));
            }
            let source = source_info(client.via);
            if !send_segmented(public, run, Some((client.address, self.source(&source)))) {
                single.extend_from_slice(run);
            }
        }

        lost + self.send_unsegmented(public, &single)
    }

    fn source<'a>(&self, (v4, v6): &'a (in_pktinfo, in6_pktinfo)) -> ControlMessage<'a> {
        if self.ipv6 { ControlMessage::Ipv6PacketInfo(v6) } else { ControlMessage::Ipv4PacketInfo(v4) }
    }

    fn send_unsegmented(&mut self, public: &UdpSocket, packets: &[(Client, &[u8])]) -> u64 {
        let mut lost = 0;
        for run in packets.chunk_by(|a, b| a.0.via == b.0.via) {
            let slices: Vec<_> = run.iter().map(|(_, bytes)| [IoSlice::new(bytes)]).collect();
            // Linux accepts plain IPv4 addresses even on a dual-stack socket.
            let addresses: Vec<_> = run.iter().map(|(client, _)| Some(client.address.into())).collect();
            let source = source_info(run[0].0.via);
            let info = [self.source(&source)];

            let mut done = 0;
            while done < run.len() {
                let slices = &slices[done..];
                let addresses = &addresses[done..];
                let sent =
                    sendmmsg(public.as_raw_fd(), &mut self.to_clients, slices, addresses, info, MsgFlags::empty());
                let sent = sent.map_or(0, Iterator::count);
                lost += u64::from(sent == 0);
                done += sent.max(1);
            }
        }
        lost
    }
}

/// Splits packets into runs that can be sent with GSO: consecutive packets of one flow with equal length, except for a
/// shorter last one. The packets of a video frame usually form such a run.
fn runs<'a, T>(
    mut rest: &'a [(T, &'a [u8])],
    max_len: usize,
    same: fn(&T, &T) -> bool,
) -> impl Iterator<Item = &'a [(T, &'a [u8])]> {
    std::iter::from_fn(move || {
        let (flow, first) = rest.first()?;
        let follows = |pair: &&[(T, &[u8])]| {
            same(flow, &pair[1].0) && pair[0].1.len() == first.len() && (1..=first.len()).contains(&pair[1].1.len())
        };
        let more = rest.windows(2).take(max_len - 1).take_while(follows).count();
        rest.split_off(..=more)
    })
}

/// Sends a run of packets with one GSO call (`UDP_SEGMENT`), so that the run traverses the kernel's network stack only
/// once. That traversal accounts for three quarters of a packet's cost. Returns whether the send succeeded: not every
/// device supports GSO, and no device supports it for packets above its MTU.
fn send_segmented<T>(socket: &UdpSocket, run: &[(T, &[u8])], to: Option<(SocketAddr, ControlMessage<'_>)>) -> bool {
    let (2.., Ok(size)) = (run.len(), u16::try_from(run[0].1.len())) else { return false };

    let slices: Vec<_> = run.iter().map(|(_, bytes)| IoSlice::new(bytes)).collect();
    let (address, source) = to.unzip();
    let controls: Vec<_> = source.into_iter().chain([ControlMessage::UdpGsoSegments(&size)]).collect();
    sendmsg(socket.as_raw_fd(), &slices, &controls, MsgFlags::empty(), address.map(SockaddrStorage::from).as_ref())
        .is_ok()
}

fn sender(message: &RecvMsg<'_, '_, SockaddrStorage>) -> Option<Client> {
    let from = message.address?;
    let (mut address, via): (SocketAddr, IpAddr) = match message.cmsgs().ok()?.next()? {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            ((*from.as_sockaddr_in()?).into(), info.ipi_spec_dst.s_addr.to_ne_bytes().into())
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => ((*from.as_sockaddr_in6()?).into(), info.ipi6_addr.s6_addr.into()),
        _ => return None,
    };
    address.set_ip(address.ip().to_canonical());
    Some(Client { address, via: via.to_canonical() })
}

/// Returns the packet info that sets `via` as the source address, for both address families.
fn source_info(via: IpAddr) -> (in_pktinfo, in6_pktinfo) {
    let (v4, v6) = match via {
        IpAddr::V4(ip) => (ip, ip.to_ipv6_mapped()),
        IpAddr::V6(ip) => (Ipv4Addr::UNSPECIFIED, ip),
    };
    let v4 = in_addr { s_addr: u32::from_ne_bytes(v4.octets()) };
    (
        in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: v4, ipi_addr: v4 },
        in6_pktinfo { ipi6_ifindex: 0, ipi6_addr: in6_addr { s6_addr: v6.octets() } },
    )
}
