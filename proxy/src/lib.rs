//! roompin-proxy: the command line, startup, reload and in-place upgrade of the proxy.
//!
//! This crate connects the internal crates, and may use any of them. `docs/architecture.md` says what each one does.

mod app;
pub mod cli;
pub mod config;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod public;
mod upgrade;

pub use self::public::*;
