//! The public items of the internal crates, under their released paths. Items that are not listed here are internal.

#[doc(hidden)]
pub mod admin {
    pub use proxy_base::readiness::Readiness;
}

/// The proxy's clock.
pub mod clock {
    pub use proxy_base::clock::Clock;
}

#[doc(hidden)]
pub mod events {
    pub use proxy_base::events::Events;
}

/// The metrics served at `/metrics`.
pub mod metrics {
    pub use proxy_base::metrics::{
        CONTENT_TYPE, CloseReason, Counters, Direction, FrontRefusal, Handshake, HaproxyRefusal, HaproxyUpdateOutcome,
        HaproxyWord, Label, Metrics, PreferenceKind, ProbeResult, RequestOutcome, ShardMetrics, SnapshotMetrics,
        Success, TunnelOutcome, Wished, probe_name,
    };
}

/// Service discovery: the tasks that find the shards.
pub mod discovery {
    pub use proxy_routing::shards::discovery::{
        Discovery, DiscoveryError, DiscoveryEvent, DiscoveryEvents, DiscoveryHandle, FIXED_SOURCE, source_names,
    };
}

/// The encrypted connections between replicas.
pub mod mesh {
    pub use proxy_routing::replicas::mesh::{
        AdvertiseError, Counters, Direction, KeyError, Keys, LaneBounds, Limits, LinkInfo, MAX_BULK_BYTES, MAX_LINKS,
        MAX_URGENT_BYTES, Mesh, MeshConfig, MeshEvent, MeshHandle, MeshKey, Outcome, Sent, Side,
    };
}

#[doc(hidden)]
pub mod probe {
    pub use proxy_routing::shards::probe::compat::{ProbeError, ProbeEvent, ProbeEvents, Prober, ProberHandle};
}

/// The file in which pins survive a restart.
pub mod snapshot {
    pub use proxy_routing::snapshot::{
        Decoder, Encoder, FormatError, Header, LoadError, Restore, Sealing, SnapshotWriter, VERSION, Written, restore,
    };
}

#[doc(hidden)]
pub mod server {
    pub use crate::cli::run_server as run;
}

#[doc(hidden)]
pub use haproxy_import::compat as import;
