//! Estimates of the resources that each kind of work holds, in the process and in the kernel.

use common::metrics::Label;
use router_core::shard::ShardId;

use crate::metrics::Budget;

const KIB: u32 = 1024;

/// Bytes that one transfer holds while its receiver does not read: the kernel's receive buffer on the sender's
/// connection, plus the data that the process has read but not yet written.
pub(crate) const TRANSFER_BYTES: u32 = 256 * KIB;

/// An amount of each resource, indexed by [`Budget`].
pub(super) type Amounts = [u64; Budget::ALL.len()];

/// The resources that a piece of work holds. The fields are small, because every tunnel stores them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    /// Whether the work holds a client connection.
    pub(super) has_client: bool,
    /// The destination of the work's upstream socket, if it has one.
    pub(super) upstream: Option<Destination>,
    pub(super) is_transfer: bool,
    pub(super) memory: u32,
    pub(super) buffers: u32,
}

/// The peer of an upstream socket. Local ports must be unique only among connections to the same address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Destination {
    Shard(ShardId),
    Route(u16),
    /// The servers of `tls.turn` and `tls.passthrough`.
    Relay,
}

impl Destination {
    /// Returns a small number that is unique to the destination.
    pub(super) fn index(self) -> usize {
        match self {
            Self::Relay => 0,
            Self::Shard(ShardId(id)) => 1 + 2 * usize::from(id),
            Self::Route(route) => 2 + 2 * usize::from(route),
        }
    }
}

impl Cost {
    /// A connection that is in its TLS handshake or uses HTTP/1.1, including its current request.
    pub(crate) const CONNECTION: Self =
        Self { has_client: true, upstream: None, is_transfer: false, memory: 32 * KIB, buffers: 0 };
    /// An HTTP/2 connection without its requests.
    pub(crate) const HTTP2_CONNECTION: Self = Self { memory: 48 * KIB, ..Self::CONNECTION };

    /// A response that is sent from a copy, and so needs no upstream socket.
    pub(crate) const COPY_TRANSFER: Self =
        Self { has_client: false, upstream: None, is_transfer: true, memory: 0, buffers: 64 * KIB };

    /// An HTTP/2 request with a head and a body of these sizes. Both count twice, because they are copied for the
    /// shard. Only the start of a large body counts, because flow control limits how much of it is in memory.
    pub(crate) fn http2_request(head: usize, body: u64) -> Self {
        let copied = u32::try_from(head as u64 + body.min(48 * 1024)).unwrap_or(u32::MAX / 4);
        Self { memory: 10 * KIB + 2 * copied, ..Self::default() }
    }

    /// An upstream socket, with buffers if a large body may pass through it.
    pub(crate) fn upstream(destination: Destination, is_tls: bool, is_transfer: bool) -> Self {
        Self {
            has_client: false,
            upstream: Some(destination),
            is_transfer,
            memory: if is_tls { 20 * KIB } else { 4 * KIB },
            buffers: if is_transfer { TRANSFER_BYTES } else { 0 },
        }
    }

    /// Adds the state that pingora keeps for a request.
    pub(crate) fn with_pingora(self) -> Self {
        Self { memory: self.memory + 32 * KIB, ..self }
    }

    /// An idle tunnel that consists of this upstream socket and a client connection.
    pub(super) fn tunnel(self, is_client_tls: bool) -> Self {
        Self { has_client: true, memory: self.memory + if is_client_tls { 12 * KIB } else { 6 * KIB }, ..self }
    }

    pub(super) fn amounts(self) -> Amounts {
        let client = u64::from(self.has_client);
        let upstream = u64::from(self.upstream.is_some());
        [client, client + upstream, upstream, self.memory.into(), self.buffers.into()]
    }
}
