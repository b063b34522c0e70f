//! roompin-proxy: the I/O layer around the routing decisions of `router-core`.
//!
//! The modules are layered, and each imports only from the layers below it. `docs/architecture.md` shows the order.

mod app;
pub mod cli;
pub mod config;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod public;
mod upgrade;

pub use self::public::*;
