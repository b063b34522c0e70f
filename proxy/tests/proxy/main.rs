//! Black-box tests of the proxy binary with stub shards, Prosody, browsers and operator tools, all over loopback. They
//! form one test binary because separate ones would compile much of the same code. Tests that need the whole machine
//! are in `crowd/`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod acme;
mod calls;
mod cluster;
mod debian;
mod health;
mod import;
mod lifecycle;
mod limits;
mod media;
mod mesh;
mod operators;
mod page;
mod participants;
mod prosody;
mod reference;
mod released;
mod request;
mod routes;
#[path = "../support/lib.rs"]
mod support;
mod tls;
mod tunnels;
mod upgrade;
mod visitors;
