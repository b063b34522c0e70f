//! Test support for all crates of the workspace, and for `roompin-loadtest`. This crate is internal, and its API may
//! change in any release.
//!
//! The features keep the tests of small crates quick to build:
//! - `tls`: certificates and TLS clients.
//! - `servers`: child processes, ports, metrics and Prometheus.
//! - `traffic`: the stub shard, the XMPP client, participants, their observer and network namespaces.
//! - `kubernetes`: a real control plane with simulated nodes.
#![allow(clippy::unwrap_used, reason = "test support fails by panicking")]

#[cfg(feature = "traffic")]
pub mod crowd;
#[cfg(feature = "traffic")]
pub mod frame;
pub mod fuzz;
#[cfg(feature = "traffic")]
pub mod http;
#[cfg(feature = "tls")]
pub mod jwt;
#[cfg(feature = "kubernetes")]
mod kubernetes;
#[cfg(feature = "traffic")]
pub mod netns;
#[cfg(feature = "traffic")]
pub mod observer;
#[cfg(feature = "traffic")]
pub mod participant;
pub mod reference;
pub mod repository;
#[cfg(feature = "servers")]
mod servers;
pub mod simulation;
#[cfg(feature = "traffic")]
pub mod stub;
#[cfg(feature = "tls")]
pub mod tls;
#[cfg(feature = "traffic")]
pub mod xmpp;

#[cfg(feature = "kubernetes")]
pub use self::kubernetes::*;
#[cfg(feature = "servers")]
pub use self::servers::*;
