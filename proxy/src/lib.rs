//! roompin-proxy: the command line, startup, reload and in-place upgrade of the proxy.
//!
//! This crate connects the internal crates, and may use any of them. `docs/architecture.md` says what each one does.

mod app;
pub mod cli;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod upgrade;
