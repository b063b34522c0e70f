//! The `haproxy` section.

use std::net::SocketAddr;

use ipnet::IpNet;
use router_core::shard::ShardName;

use crate::{
    defaults,
    hosts::Peer,
    read::{
        front::MAX_NETWORKS,
        haproxy::{allowed_network, name, peer, server},
    },
    setting::{
        kinds::{bind_address, boolean, choice, number, optional, optional_list, required, section_list},
        settings,
    },
};

const KEYS: [(&str, HaproxyKey); 2] = [("room", HaproxyKey::Room), ("tenant/room", HaproxyKey::TenantRoom)];
const SERVER_KEYS: [(&str, HaproxyServerKey); 2] =
    [("name", HaproxyServerKey::Name), ("addr", HaproxyServerKey::Address)];

settings! {
    /// The `haproxy` section: peering with HAProxy during a migration.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Haproxy {
        /// Address for connections from HAProxy.
        pub listen: SocketAddr = bind_address(defaults::HAPROXY_LISTEN).haproxy("`peer`"),
        /// Name of this replica in HAProxy's `peers` section. Each replica needs a different name.
        pub name: String = required(name).unwrap_or_default().values("text").haproxy("`peer`").example("roompin-1"),
        /// The backend that declares the stick table, or `section/name` for a table in a `peers` section.
        pub table: String =
            required(name).unwrap_or_default().values("text").haproxy("`stick-table`").example("jitsi-meet"),
        /// Format of the table's keys. `room` is the unmodified `urlp(room)`. `tenant/room` is in lower case, with each
        /// `%25` replaced by `%`.
        pub key: HaproxyKey = choice(HaproxyKey::Room, KEYS).haproxy("`stick on`"),
        /// How the table identifies servers. The proxy needs this setting only until HAProxy has sent an entry.
        pub server_key: HaproxyServerKey = choice(HaproxyServerKey::Name, SERVER_KEYS).haproxy("`srvkey`"),
        /// The HAProxy processes.
        pub peers: Vec<HaproxyPeer> =
            section_list(64, HaproxyPeer::manual, peer).default_text("required").haproxy("`peer`"),
        /// Explicit [mapping of servers to shards](import.md#mapping-servers-to-shards).
        // A server with the same name or address as its shard needs no mapping.
        pub servers: Vec<HaproxyServer> = section_list(4096, ServerItem::manual, server),
        /// Networks from which HAProxy may connect. The peers protocol has no authentication, so any host in them can
        /// change where rooms are placed.
        pub allow: Option<Vec<IpNet>> = optional_list(MAX_NETWORKS, allowed_network)
            .values("networks")
            .default_text("loopback, and the addresses in `peers`")
            .example("[10.0.0.5]"),
        /// Sends HAProxy the rooms that Roompin places. If `false`, the two proxies must not serve clients at once.
        pub teach: bool = boolean(true).rare(),
        /// Maximum number of tracked rooms from the stick table, at about 250 bytes each.
        // The default exceeds the size of the largest known stick table, which has 200,000 entries.
        pub max_rooms: usize = number(250_000, 1..=10_000_000).haproxy("`size`").rare(),
    }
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

settings! {
    /// One HAProxy instance (`haproxy.peers[]`).
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct HaproxyPeer {
        /// Local peer name of the process, which by default is its host name.
        pub name: String = required(name).unwrap_or_default().values("text").haproxy("`-L`").example("haproxy-0"),
        /// Peer address of the process. If unset, the proxy waits for HAProxy to connect, which takes about 5 s.
        pub address: Option<Peer> =
            optional(|field| field.parsed()).values("host and port").haproxy("`peer`").example("10.0.0.5:1024"),
    }
}

/// Mapping of an HAProxy server to a shard (`haproxy.servers[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyServer {
    /// The server's name, its address and port (if the table uses `srvkey addr`), or its `id`.
    pub server: String,
    /// The corresponding shard.
    pub shard: ShardName,
}

settings! {
    /// An item of `haproxy.servers`, which becomes an [`HaproxyServer`].
    pub(crate) struct ServerItem {
        /// The server's name, its numeric ID or, with `srvkey addr`, its address and port.
        pub(crate) server: Option<String> = required(name).values("text").haproxy("`server`").example("shard0"),
        /// The corresponding shard.
        pub(crate) shard: Option<ShardName> =
            required(|field| field.shard_name()).values("shard name").example("alpha"),
    }
}
