//! Test support for all crates of the workspace. This crate is internal, and its API may change in any release.
//!
//! The features keep the tests of small crates quick to build:
//! - `tls`: certificates and TLS clients.
//! - `servers`: child processes, ports, metrics and Prometheus.
//! - `kubernetes`: a real control plane with simulated nodes.
#![allow(clippy::unwrap_used, reason = "test support fails by panicking")]

pub mod fuzz;
#[cfg(feature = "tls")]
pub mod jwt;
#[cfg(feature = "kubernetes")]
mod kubernetes;
pub mod reference;
pub mod repository;
#[cfg(feature = "servers")]
mod servers;
pub mod simulation;
#[cfg(feature = "tls")]
pub mod tls;

#[cfg(feature = "kubernetes")]
pub use self::kubernetes::*;
#[cfg(feature = "servers")]
pub use self::servers::*;
