//! The public items of the internal crates, under their released paths. Items that are not listed here are internal.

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
