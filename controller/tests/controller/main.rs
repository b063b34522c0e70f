//! Integration tests of the controller: its behaviour against an API server, the manifests in `deploy/`, and the REST
//! API.
//!
//! The API server is real, and the tests run on an accelerated clock (see `testkit`). All tests share one binary,
//! because separate binaries would each compile much of the same code.
#![allow(clippy::unwrap_used, reason = "test code, including its helpers")]

mod accepted;
mod autoscaling;
mod bridges;
mod crash;
mod crds;
mod deploy;
mod lease_simulation;
mod machines;
mod media;
mod outside;
mod preview;
mod program;
mod prosody_metrics;
mod recorders;
mod reference;
mod rest;
mod schemathesis;
mod server;
mod services;
mod shards;
mod support;
mod turn;
mod visitors;

// With the system allocator, allocation takes a fifth of the CPU time of this process.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
