//! Roompin's Kubernetes controller. It runs a sharded Jitsi Meet installation from one resource, and scales it without
//! dropping calls.

pub mod adopt;
pub mod api;
pub mod apply;
pub mod audit;
pub mod build;
mod checks;
pub mod cli;
pub mod clients;
mod compat;
mod components;
pub mod crds;
pub mod events;
pub mod jwt;
mod kube_client;
pub mod lease;
mod machines;
pub mod metrics;
pub mod model;
pub mod observe;
pub mod page;
pub mod plan;
mod quantity;
pub mod reconcile;
mod resources;
pub mod rest;
pub mod server;
pub mod start;
pub mod status;
pub mod validate;
pub mod webhook;

// An alias that keeps the module's name from earlier releases available.
#[doc(hidden)]
pub use self::clients as media;
