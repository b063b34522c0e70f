//! What the parts of the running proxy share: the clock, sockets, the log, metrics, events, and the supervision of tasks.
//!
//! This crate decides nothing about a request or a room. It may use `common`, `router-core` and `proxy-config`.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod carry;
pub mod clock;
pub mod events;
#[cfg(any(test, feature = "testing"))]
pub mod fixtures;
pub mod framing;
pub mod joining;
pub mod liveness;
pub mod local_error;
pub mod log;
pub mod metrics;
pub mod prediction;
pub mod readiness;
pub mod socket_options;
pub mod stream;
