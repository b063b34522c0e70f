//! Roompin's Kubernetes controller. It runs a sharded Jitsi Meet installation from one resource, and scales it without
//! dropping calls.

pub mod adopt;
pub mod api;
pub mod apply;
pub mod audit;
pub mod cli;
pub mod clients;
mod compat;
pub mod crds;
pub mod events;
mod kube_client;
pub mod lease;
mod machines;
pub mod metrics;
pub mod observe;
pub mod page;
pub mod plan;
mod public;
pub mod reconcile;
pub mod rest;
pub mod server;
pub mod start;
pub mod status;

// An alias that keeps the module's name from earlier releases available.
#[doc(hidden)]
pub use self::clients as media;

pub use self::public::*;
