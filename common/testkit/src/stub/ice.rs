//! Test endpoints of a media flow. They implement only the parts of ICE that the media router inspects.

use std::{
    io,
    net::{SocketAddr, ToSocketAddrs, UdpSocket},
    time::Duration,
};

/// A packet that starts like RTP and has the size of a typical video packet.
pub const MEDIA: &[u8] = &[0x80; 1100];

/// Builds a STUN binding request.
#[must_use]
pub fn request(username: &str) -> Vec<u8> {
    let length = u16::try_from(username.len()).unwrap_or_default();
    let (all, id) = (4 + length.next_multiple_of(4), rand::random::<[u8; 12]>());
    let head = [&[0, 1][..], &all.to_be_bytes(), &[0x21, 0x12, 0xa4, 0x42], &id].concat();
    let mut packet = [&head[..], &[0, 6], &length.to_be_bytes(), username.as_bytes()].concat();
    packet.resize(20 + usize::from(all), 0);
    packet
}

/// Builds the success response to a binding request.
#[must_use]
pub fn success(request: &[u8]) -> Vec<u8> {
    [&[1, 1, 0, 0], request.get(4..20).unwrap_or_default()].concat()
}

/// Returns the USERNAME attribute of a packet built by [`request`], or `None` for any other packet.
#[must_use]
pub fn username(packet: &[u8]) -> Option<&str> {
    let [0, 6, high, low, value @ ..] = packet.strip_prefix(&[0, 1])?.get(18..)? else { return None };
    str::from_utf8(value.get(..usize::from(u16::from_be_bytes([*high, *low])))?).ok()
}

/// Whether a packet is a binding success response.
#[must_use]
pub fn is_success(packet: &[u8]) -> bool {
    packet.starts_with(&[1, 1])
}

/// A client or a bridge.
#[derive(Debug)]
pub struct Peer {
    /// The blocking socket.
    pub socket: UdpSocket,
    /// The socket's local address.
    pub address: SocketAddr,
}

impl Peer {
    /// Binds a peer to `address`.
    pub fn bind(address: impl ToSocketAddrs) -> io::Result<Self> {
        let socket = UdpSocket::bind(address)?;
        socket.set_read_timeout(Some(Duration::from_secs(20)))?;
        Ok(Self { address: socket.local_addr()?, socket })
    }

    /// Receives the next packet, and returns it with its source address.
    pub fn receive(&self) -> io::Result<(Vec<u8>, SocketAddr)> {
        let mut packet = [0; 4096];
        loop {
            match self.socket.recv_from(&mut packet) {
                // The kernel does not restart a call that has a timeout, even after the process was merely stopped.
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                received => return received.map(|(length, from)| (packet[..length].to_vec(), from)),
            }
        }
    }

    /// Sends a packet to the address `by`, and checks that it is the next packet that `other` receives. Returns the
    /// source address that `other` sees.
    pub fn reach(&self, other: &Self, by: SocketAddr, packet: &[u8]) -> io::Result<SocketAddr> {
        self.socket.send_to(packet, by)?;
        match other.receive()? {
            (got, from) if got == packet => Ok(from),
            (got, from) => Err(io::Error::other(format!("unexpected packet from {from}: {got:02x?}"))),
        }
    }

    /// Runs connectivity checks in both directions through a router. Returns the client's address as the bridge sees
    /// it.
    pub fn connect(&self, router: SocketAddr, bridge: &Self, ufrag: &str) -> io::Result<SocketAddr> {
        let (ours, theirs) = (request(&format!("{ufrag}:tOQd")), request(&format!("tOQd:{ufrag}")));
        let inner = self.reach(bridge, router, &ours)?;
        bridge.reach(self, inner, &success(&ours))?;
        bridge.reach(self, inner, &theirs)?;
        self.reach(bridge, router, &success(&theirs))
    }
}
