//! Roompin's controller. It runs a sharded Jitsi Meet installation from one resource, and scales it without dropping
//! calls.
//!
//! This crate has the command line, startup and status page, and may use any of the internal crates.
//! `docs/architecture.md` says what each one does.

pub mod cli;
pub mod page;
pub mod server;
pub mod start;
