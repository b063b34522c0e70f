//! roompin-proxy: the I/O layer around the routing decisions of `router-core`.
//!
//! The modules are layered, and each imports only from the layers below it. `docs/architecture.md` shows the order.

mod acme;
#[doc(hidden)]
pub mod admin;
mod app;
pub mod cli;
mod compat;
pub mod config;
mod findings;
#[cfg(test)]
mod fixtures;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod haproxy;
mod media;
mod media_loss;
mod meeting_check;
mod meeting_hooks;
mod meetings;
mod moves;
mod public;
mod replicas;
mod request;
mod routing;
mod shard_module;
mod shards;
pub mod snapshot;
mod tunnel_registry;
mod upgrade;
mod xmpp;

// Re-exports that keep the module paths of earlier releases working.
#[doc(hidden)]
pub use haproxy_import::compat as import;

#[doc(hidden)]
pub use self::{compat::server, shards::probe::compat as probe};
pub use self::{public::*, replicas::mesh, shards::discovery};
