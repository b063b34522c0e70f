//! The core of the proxy: pins rooms to shards ([`routing`]), shares the sticky table with the other replicas by gossip
//! ([`replicas`]), and finds and checks the shards ([`shards`]).
//!
//! `router-core` makes the decisions, and this crate connects it to sockets, files and timers. It serves no client, and
//! knows neither XMPP nor HAProxy. It may use `proxy-base` and the crates below that.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

#[cfg(any(test, feature = "testing"))]
pub mod fixtures;
pub mod joining;
pub mod metrics;
pub mod moves;
pub mod participants;
pub mod prediction;
pub mod replicas;
pub mod routing;
pub mod shards;
pub mod snapshot;
pub mod tunnel_registry;
