//! End-to-end tests of the client-facing listener: rejected requests, abusive clients, and forwarding in both
//! directions.

mod abuse;
mod bodies;
mod bounds;
mod failures;
mod forwarded;
mod grace;
mod keepalive;
mod pages;
mod paths;
mod reuse;
mod smuggling;
mod splice;
