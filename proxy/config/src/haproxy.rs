//! The `haproxy` section.

use std::net::SocketAddr;

use router_core::shard::ShardName;

use crate::hosts::Peer;

/// The `haproxy` section: peering with HAProxy during a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Haproxy {
    /// Address on which to accept peer connections from HAProxy. Default `[::]:1024`.
    pub listen: SocketAddr,
    /// Name of this replica in HAProxy's `peers` section.
    pub name: String,
    /// Name of the stick table in the peers protocol, which is the backend's name.
    pub table: String,
    /// Format of the stick table's keys. Default: the room.
    pub key: HaproxyKey,
    /// Identifier of servers in the stick table (`srvkey`). Default: the server name.
    pub server_key: HaproxyServerKey,
    /// The HAProxy instances to peer with.
    pub peers: Vec<HaproxyPeer>,
    /// Explicit mapping for HAProxy servers that match no shard by name or address.
    pub servers: Vec<HaproxyServer>,
    /// Networks from which HAProxy may connect, because the peers protocol has no authentication. `None` admits
    /// loopback and the addresses of `peers`.
    pub allow: Option<Vec<ipnet::IpNet>>,
    /// Whether to send HAProxy a stick table entry for each room that Roompin places. Default `true`. If `false`,
    /// HAProxy and Roompin must not serve clients at the same time.
    pub teach: bool,
    /// Maximum number of stick table entries kept in memory. Default 250,000 (about 60 MB).
    pub max_rooms: usize,
}

/// Format of the keys in HAProxy's stick table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HaproxyKey {
    /// `urlp(room)`, exactly as it appears in the request.
    Room,
    /// `tenant/room` in lower case, with `%` for each `%25`, or only the room if there is no tenant.
    TenantRoom,
}

/// Identifier of servers in HAProxy's stick table (`srvkey`, §11.1 of the manual for HAProxy 2.4 and later).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HaproxyServerKey {
    /// The server's name.
    Name,
    /// The server's address and port.
    Address,
}

/// One HAProxy instance (`haproxy.peers[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyPeer {
    /// Name of the instance in its own `peers` section.
    pub name: String,
    /// Address to connect to; `None` waits for HAProxy to connect.
    pub address: Option<Peer>,
}

/// Mapping of an HAProxy server to a shard (`haproxy.servers[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyServer {
    /// The server's name, its address and port (if the table uses `srvkey addr`), or its `id`.
    pub server: String,
    /// The corresponding shard.
    pub shard: ShardName,
}
