//! The configuration as plain data, and its reader.
//!
//! The items are defined in the internal crate `proxy-config`. Only those listed here are public.

pub use proxy_config::{
    AccessLog, Acme, AcmeChallenge, Admin, Advertise, At, Backend, BridgeSource, CertificateFiles, Cluster, Config,
    ConfigErrors, DnsRecord, DnsSource, ExternalAccount, Finding, FixedResponse, Forwarding, Front, Haproxy,
    HaproxyKey, HaproxyNames, HaproxyPeer, HaproxyServer, HaproxyServerKey, HostError, HttpProbe, KubernetesSource,
    ListFile, Loaded, Log, LogFormat, MAX_FILE_BYTES, MachinesSource, Media, Passthrough, Peer, ProbeTiming, Probes,
    ProxyVersion, Redirect, Rejoin, Relays, Rooms, Route, RouteAction, ServicePort, ShardTls, Shards, Shutdown,
    Snapshot, Tls, TlsVersion, Tunnels, Upgrade, Upstream, defaults, secret,
};
