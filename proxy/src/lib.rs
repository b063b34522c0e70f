//! roompin-proxy: the I/O layer around the routing decisions of `router-core`.
//!
//! The modules are layered, and each imports only from the layers below it. `docs/architecture.md` shows the order.

mod acme;
#[doc(hidden)]
pub mod admin;
mod app;
mod carry;
pub mod cli;
pub mod clock;
mod compat;
pub mod config;
#[doc(hidden)]
pub mod events;
mod findings;
#[cfg(test)]
mod fixtures;
mod framing;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod haproxy;
mod joining;
mod liveness;
mod local_error;
mod log;
mod media;
mod media_loss;
mod meeting_check;
mod meeting_hooks;
mod meetings;
pub mod metrics;
mod moves;
mod prediction;
mod readiness;
mod replicas;
mod request;
mod routing;
mod shard_module;
mod shards;
pub mod snapshot;
mod socket_options;
mod stream;
mod tunnel_registry;
mod upgrade;
mod xmpp;

// Re-exports that keep the module paths of earlier releases working.
#[doc(hidden)]
pub use haproxy_import::compat as import;

#[doc(hidden)]
pub use self::{compat::server, shards::probe::compat as probe};
pub use self::{replicas::mesh, shards::discovery};
