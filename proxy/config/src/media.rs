//! Types for the `media` section.

use std::{
    net::{Ipv6Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use router_core::media::{Bounds, BridgeName, Bridges};

use crate::{
    DnsSource, defaults,
    manual::InExample,
    read::{
        media::{bridge_name, dns_source, kubernetes_source, machines_address, machines_source, peers, srv_name},
        shards::{
            MAX_DNS, MAX_KUBERNETES,
            kubernetes::{label_key, selector},
        },
    },
    setting::{
        kinds::{
            bind_address, duration, flatten, list, number, required, scalar, section, section_list, sections, switch,
            text, value,
        },
        settings,
    },
    shards::{dns_servers, hold_down, kubeconfig, max_refresh, min_refresh, namespace},
    units::{DAY, HOUR, MILLISECOND, SECOND},
};

/// Default time for which a bridge is kept after DNS or the `roompin-controller machines` process stops listing it. It
/// covers several reports of the bridge's sidecar, because a restarted process lists only bridges that have reported.
const HOLD_DOWN: Duration = Duration::from_secs(300);

settings! {
    /// The `media` section: the media router.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Media {
        /// UDP address to which clients send media.
        pub listen: SocketAddr = bind_address((Ipv6Addr::UNSPECIFIED, defaults::MEDIA_PORT).into()),
        /// Sources of bridges. `static`, `kubernetes`, `dns` and `machines` take precedence in this order.
        pub bridges: BridgeSources = section(BridgeSources::manual).default_text("required"),
        /// The routers that share this router's load balancer in Kubernetes. They pass each other the
        /// [flows that it moves](../media.md#load-balancers-that-move-flows).
        pub peers: Option<MediaPeers> = switch(MediaPeers::manual).read_with(peers),
        /// Keeps the flows across a restart or an in-place upgrade. An unreadable file is renamed to `NAME.bad`.
        pub state: Option<PathBuf> = scalar()
            .values("file, `off`")
            .default_text("`flows` in systemd's `StateDirectory`, or else beside `upgrade.socket`")
            .example("flows"),
        /// The flow limits `max_flows` and `source_asking`.
        pub bounds: Bounds = flatten(FlowLimits::default().bounds(), FlowLimits::manual)
            .read_with(|s, _| FlowLimits::read_fields(s).bounds()),
        /// Maximum time after SIGTERM for which the process stays ready, and waits for its flows and relayed
        /// connections to end. The shutdown starts afterwards.
        // The default matches the time that the controller waits for a bridge's conferences to end.
        pub drain: Duration = duration(4 * HOUR, Duration::ZERO..=30 * DAY).default_text("{}; `0` under systemd"),
    }
}

settings! {
    /// The `media.peers` section.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct MediaPeers {
        /// Selects the routers' pods, ready or not, which needs `list` and `watch` on pods.
        pub selector: String = required(selector).unwrap_or_default().values("label selector").example("app=media"),
        /// Namespace of the pods.
        pub namespace: Option<String> = namespace().example("jitsi"),
        /// UDP port on which every router receives the packets of the others. It must not be public.
        pub port: u16 = number(defaults::MEDIA_PORT + 1, 1..=u16::MAX).values("port"),
    }
}

settings! {
    /// The settings that become the [`Bounds`].
    struct FlowLimits {
        /// Maximum number of flows, each of which needs a file descriptor.
        // The default exceeds the number of participants that the network interface of one machine can serve.
        max_flows: usize = number(20_000, 1..=Bounds::MOST_FLOWS).values("up to {max}"),
        /// Maximum number of flows from one source whose client has not yet responded to the bridge.
        // A new flow is unconfirmed for only one round trip, so the default is enough for a school behind one address.
        source_asking: usize = number(256, 1..=Bounds::MOST_FLOWS).rare(),
    }
}

impl FlowLimits {
    fn bounds(&self) -> Bounds {
        Bounds { flows: self.max_flows, asking_per_source: self.source_asking }
    }
}

settings! {
    /// The `media.bridges` section.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct BridgeSources {
        /// Bridges with fixed addresses.
        pub fixed: Bridges = sections(StaticBridge::manual).named("static"),
        /// Bridge pods to watch, ready or not, which needs `list` and `watch` on pods. Media goes to a pod's first UDP
        /// port, or else to 10000.
        pub kubernetes: Vec<BridgeSource> = section_list(MAX_KUBERNETES, BridgeSource::manual, kubernetes_source),
        /// SRV names whose targets are bridges.
        // The fields of `DnsSource` that apply only to shards are unused here.
        pub dns: Vec<DnsSource> = section_list(MAX_DNS, BridgeLookup::manual, dns_source),
        /// Processes of `roompin-controller machines`, each of which lists up to 4,096 bridges.
        pub machines: Vec<MachinesSource> = section_list(64, MachinesSource::manual, machines_source),
    }
}

settings! {
    /// An item of `media.bridges.static`.
    pub(crate) struct StaticBridge {
        /// Name of the bridge. Its `ufrag-prefix` must be the letters and digits of this name followed by `+`, such as
        /// `jvb2+` for `jvb-2`.
        pub(crate) name: Option<BridgeName> = required(bridge_name).values("label").example("k7m2q"),
        /// UDP address of the bridge.
        pub(crate) address: Option<SocketAddr> =
            required(|field| field.peer_address()).values("IP address and port").example("10.0.0.21:10000"),
    }
}

settings! {
    /// Bridge pods to watch in Kubernetes (`media.bridges.kubernetes[]`).
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct BridgeSource {
        /// Namespace of the pods.
        pub namespace: Option<String> = namespace().example("jitsi"),
        /// Selects the pods.
        pub selector: String = value(String::new(), selector)
            .values("label selector")
            .default_text("pods with `name_label`")
            .example("apps.jit.si/media"),
        /// Pod label with the bridge's name.
        pub name_label: String = text("apps.jit.si/media", label_key).values("label key").rare(),
        /// Kubeconfig for a router outside the cluster.
        pub kubeconfig: Option<PathBuf> =
            kubeconfig().example("kubeconfig: /etc/roompin/kubeconfig").in_example(InExample::Comment),
    }
}

settings! {
    /// An item of `media.bridges.dns`, which becomes a [`DnsSource`].
    pub(crate) struct BridgeLookup {
        /// SRV name with up to 1,024 targets. Priority and weight are ignored.
        pub(crate) srv: Option<String> = required(srv_name).values("DNS name").example("_jvb._udp.example.org"),
        /// DNS servers, which are queried in order.
        pub(crate) servers: Vec<SocketAddr> = dns_servers().example("[\"10.0.0.10\"]"),
        /// Minimum time for which a bridge stays usable after it disappears from DNS.
        pub(crate) hold_down: Duration = hold_down(HOLD_DOWN),
        /// Minimum interval between lookups, regardless of the TTL.
        pub(crate) min_refresh: Duration = min_refresh().rare(),
        /// Maximum interval between lookups, regardless of the TTL.
        pub(crate) max_refresh: Duration = max_refresh().rare(),
    }
}

settings! {
    /// A `roompin-controller machines` process to poll for bridges (`media.bridges.machines[]`).
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct MachinesSource {
        /// The process's `--listen` address, usually with port 9091.
        pub address: String =
            required(machines_address).unwrap_or_default().values("host and port").example("\"10.0.0.5:9091\""),
        /// Groups whose bridges the router uses.
        pub groups: Vec<String> =
            list(1024, |field| field.text().map(str::to_owned)).values("names").default_text("all").example("[jvb-eu]"),
        /// UDP port of the bridges.
        pub port: u16 = number(defaults::MEDIA_PORT, 1..=u16::MAX).values("port"),
        /// Polling interval.
        // The default is short, because a bridge gets conferences as soon as it has joined a shard.
        pub interval: Duration = duration(2 * SECOND, 100 * MILLISECOND..=HOUR),
        /// Minimum time for which an unlisted bridge stays usable. It should exceed the sidecars' reporting interval,
        /// because a restarted process lists only bridges that have reported.
        pub hold_down: Duration = hold_down(HOLD_DOWN),
    }
}
