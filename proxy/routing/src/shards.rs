//! Shard discovery, health checks, and distribution of shard changes to the rest of the proxy.

pub mod activity;
pub mod connect;
pub mod discovery;
pub mod http;
pub mod probe;
pub mod updates;
