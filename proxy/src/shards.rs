//! Shard discovery, health checks, and distribution of shard changes to the rest of the proxy.

pub(crate) mod activity;
pub(crate) mod connect;
pub mod discovery;
pub(crate) mod http;
pub(crate) mod probe;
pub(crate) mod updates;
