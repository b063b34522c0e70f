//! Roompin's Kubernetes controller. It runs a sharded Jitsi Meet installation from one resource, and scales it without
//! dropping calls.

pub mod api;
pub mod cli;
pub mod page;
pub mod plan;
mod public;
pub mod server;
pub mod start;

pub use self::public::*;
