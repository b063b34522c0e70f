//! The configuration as plain data. The submodules parse and validate the file; sockets are bound elsewhere.
//!
//! Every default is a named constant in [`defaults`], with its rationale. `proxy/config/fields.yaml` describes
//! each field for operators. [`Config::load`] reads a file and reports all of its errors at once.

pub mod account_key;
mod acme;
pub mod address;
mod ban;
pub mod certificate;
mod cluster;
pub mod defaults;
mod files;
mod front;
mod haproxy;
mod haproxy_names;
mod hosts;
mod jitsi;
pub mod list_file;
mod load;
mod lookalikes;
mod media;
pub mod mesh_key;
pub mod new_site;
mod node;
mod probes;
mod process;
mod read;
mod relays;
mod reload;
mod report;
mod rooms;
mod routes;
pub mod secret;
mod section;
mod shard_module;
pub mod shard_tls;
mod shards;
mod static_hosts;
mod summary;
#[cfg(test)]
mod tests;
mod text;
mod tls;
pub mod trust_store;
pub mod units;
mod unquoted;
mod value;
mod x509;

use std::net::SocketAddr;

pub(crate) use self::relays::Passthrough;
pub use self::{
    acme::{Acme, AcmeChallenge, ExternalAccount},
    address::loops_back_to,
    cluster::Cluster,
    front::{Front, Rejoin, Tunnels},
    haproxy::{Haproxy, HaproxyKey, HaproxyPeer, HaproxyServer, HaproxyServerKey},
    haproxy_names::HaproxyNames,
    hosts::{Advertise, Peer},
    jitsi::{Jitsi, Login},
    list_file::ListFile,
    load::{Loaded, MAX_FILE_BYTES, check_without_files},
    media::{BridgeSource, MachinesSource, Media},
    probes::{HttpProbe, ProbeTiming, Probes, TcpProbe},
    process::{AccessLog, Admin, Log, LogFormat, Shutdown, Upgrade},
    relays::{MAX_PASSTHROUGH, Relays, TURN_SERVER},
    report::{At, ConfigErrors, Finding, report_warnings},
    rooms::{Rooms, Snapshot},
    routes::{Backend, FixedResponse, Forwarding, Redirect, Route, RouteAction},
    shard_module::ShardModule,
    shards::{
        DnsRecord, DnsSource, KubernetesSource, MAX_SHARD_ADDRESSES, ProxyVersion, ServicePort, ShardTls, Shards,
        SourceKind, Upstream,
    },
    tls::{CertificateFiles, Tls, TlsVersion},
};

/// The complete configuration of `roompin-proxy run`.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Addresses on which to accept client connections. Empty in a process that only routes media.
    pub listen: Vec<SocketAddr>,
    /// TLS termination on some of the `listen` addresses; `None` disables it.
    pub tls: Option<Tls>,
    /// Worker threads; 0 means one per core.
    pub threads: usize,
    /// Limits and timeouts for client connections.
    pub front: Front,
    /// Routes in order of precedence. A request that matches none goes to a shard.
    pub routes: Vec<Route>,
    /// Room identification and pin lifetime.
    pub rooms: Rooms,
    /// Limits and timeouts for upgraded (WebSocket) connections.
    pub tunnels: Tunnels,
    /// Connections to shards for ordinary requests.
    pub upstream: Upstream,
    /// Static shards and shard discovery.
    pub shards: Shards,
    /// Health checks of shards.
    pub probes: Probes,
    /// The Jitsi site; `None` disables the meeting check.
    pub jitsi: Option<Jitsi>,
    /// The exchange of meetings' records with the shard module; `None` disables it.
    pub shard_module: Option<ShardModule>,
    /// The admin port.
    pub admin: Admin,
    /// Names for the additional HAProxy-compatible metrics; `None` disables those metrics.
    pub haproxy_names: Option<HaproxyNames>,
    /// Persistence of pins on disk; `None` keeps them in memory only.
    pub snapshot: Option<Snapshot>,
    /// Sharing of pins with other replicas; `None` runs this replica standalone.
    pub cluster: Option<Cluster>,
    /// Peering with a running HAProxy during a migration, while clients still connect through it.
    pub haproxy: Option<Haproxy>,
    /// The media router, which serves all bridges on one UDP port; `None` disables it.
    pub media: Option<Media>,
    /// Graceful shutdown.
    pub shutdown: Shutdown,
    /// In-place upgrade, in which a new process takes over from this one; `None` disables it.
    pub upgrade: Option<Upgrade>,
    /// Logging.
    pub log: Log,
}

impl Config {
    /// Returns whether the process has HTTP clients to wait for during a shutdown, which is not the case if it only
    /// handles media.
    pub fn serves_http(&self) -> bool {
        self.media.is_none() || !self.shards.is_empty() || !self.routes.is_empty()
    }

    /// Returns whether all clients arrive through a web server on this machine, which terminates TLS.
    pub fn has_local_front(&self) -> bool {
        let fronts = &self.front.trusted_proxies;
        self.tls.is_none() && !fronts.is_empty() && fronts.iter().all(|front| front.addr().is_loopback())
    }
}
