//! The configuration as plain data. The submodules parse and validate the file; sockets are bound elsewhere.
//!
//! Each setting is declared once, as a field of its section's struct, with its default, its range and its text in the
//! [`manual`]. [`Config::load`] reads a file and reports all of its errors at once.
#![expect(
    clippy::redundant_closure_for_method_calls,
    reason = "a parser must accept a `Field` of any lifetime, which a path such as `Field::network` does not"
)]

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
pub mod manual;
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
mod setting;
mod shard_module;
pub mod shard_tls;
mod shards;
mod static_hosts;
mod summary;
#[cfg(test)]
mod tests;
mod text;
mod tls;
pub mod units;
mod unquoted;
mod value;
mod x509;

use std::net::SocketAddr;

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
    media::{BridgeSource, BridgeSources, MachinesSource, Media, MediaPeers},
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
use self::{
    haproxy_names::Metrics,
    manual::InExample,
    setting::{
        kinds::{number, scalars, section, sections, switch},
        settings,
    },
};

settings! {
    /// The complete configuration of `roompin-proxy run`.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Config {
        /// Addresses to which browsers or the load balancer connect.
        // Empty in a process that only routes media.
        pub listen: Vec<SocketAddr> = scalars()
            .with_default(vec![defaults::LISTEN])
            .written_as(&defaults::LISTEN.to_string())
            .values("addresses to listen on")
            .haproxy("`bind`")
            .example(&format!("\n- \"{}\"\n#- 0.0.0.0:8443", defaults::LISTEN))
            .in_example(InExample::Active),
        /// Number of worker threads. 0 means one for each CPU core.
        pub threads: usize = number(0, 0..=1024).haproxy("`nbthread`"),
        /// [Where the proxy finds its shards](configuration/shards.md). A process that only routes media or relays TLS
        /// connections can omit this section.
        pub shards: Shards =
            section(Shards::manual).default_text("required for routing rooms").haproxy("`server`, `server-template`"),
        /// Describes the site, and enables the [meeting check](meeting-check.md). Omit it if the shards are not Jitsi
        /// Meet.
        pub jitsi: Option<Jitsi> = switch(Jitsi::manual),
        /// Polls the [shard module](../moving-rooms.md#the-shard-module), so that a room keeps its password, lobby and
        /// moderators when it moves.
        pub shard_module: Option<ShardModule> = switch(ShardModule::manual),
        /// [Shares the pins between replicas](configuration/cluster.md). Required if you run more than one proxy.
        pub cluster: Option<Cluster> = switch(Cluster::manual).haproxy("`peers`"),
        /// The port for health endpoints, metrics, the status page and the [admin API](admin-api.md).
        pub admin: Admin = section(Admin::manual).haproxy("`stats socket`, `stats uri`"),
        /// [Terminates the clients' TLS connections](configuration/tls.md).
        pub tls: Option<Tls> = switch(Tls::manual).haproxy("`bind … ssl`"),
        /// [Saves the pins to disk](configuration.md#snapshot), so that rooms keep their shards across a restart.
        pub snapshot: Option<Snapshot> = switch(Snapshot::manual).default_text("[`on`](configuration.md#snapshot)"),
        /// [Health checks](configuration/probes.md) of the shards.
        pub probes: Probes = section(Probes::manual)
            .default_text("TCP and `/http-bind`")
            .haproxy("`check`")
            .in_example(InExample::CommentedOut),
        /// [How rooms are identified and placed](configuration/rooms.md).
        pub rooms: Rooms = section(Rooms::manual).haproxy("`stick-table`"),
        /// WebSocket connections.
        pub tunnels: Tunnels = section(Tunnels::manual),
        /// [Connections from clients](configuration/front.md).
        pub front: Front = section(Front::manual).haproxy("`frontend`"),
        /// [Rules that forward, redirect or restrict requests](configuration/routes.md). The first matching route
        /// applies.
        pub routes: Vec<Route> = sections(routes::manual)
            .values(&format!("up to {} routes", routes::MAX_ROUTES))
            .haproxy("`use_backend`")
            .example(routes::EXAMPLE),
        /// [Connections to shards](configuration/shards.md#connections-to-shards).
        pub upstream: Upstream = section(Upstream::manual).haproxy("`backend`"),
        /// The [media router](../media.md#the-media-router), which serves all bridges on one UDP port. Without
        /// `shards`, `listen` and `tls`, the process only routes media.
        pub media: Option<Media> = switch(Media::manual),
        /// Makes this replica a peer of a running HAProxy during a [migration](../migrate-haproxy.md). This section
        /// prevents in-place upgrades.
        pub haproxy: Option<Haproxy> = switch(Haproxy::manual).haproxy("`peers`"),
        /// Additional names for metrics.
        pub haproxy_names: Option<HaproxyNames> =
            section(Metrics::manual).named("metrics").in_example(InExample::CommentedOut),
        /// [What happens after SIGTERM](configuration.md#shutdown).
        pub shutdown: Shutdown = section(Shutdown::manual),
        /// Enables [in-place upgrades](../operations.md#upgrading-in-place).
        pub upgrade: Option<Upgrade> =
            switch(Upgrade::manual).default_text("`on` under systemd, otherwise `off`").haproxy("`-x`"),
        /// The [logs](../monitoring.md#logs) on stderr. If they are read too slowly, lines beyond a buffer of 16,384
        /// are dropped and counted in `roompin_log_dropped_total`.
        pub log: Log = section(Log::manual).haproxy("`log`"),
    }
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
