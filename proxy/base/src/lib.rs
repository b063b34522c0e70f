//! What the parts of the running proxy share: the clock, sockets, the log, events, and the supervision of tasks.
//!
//! This crate decides nothing about a request or a room. It may use `router-core` and `proxy-config`.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod carry;
pub mod clock;
pub mod events;
pub mod framing;
pub mod installation;
pub mod liveness;
pub mod local_error;
pub mod log;
pub mod readiness;
pub mod socket_options;
pub mod stream;
