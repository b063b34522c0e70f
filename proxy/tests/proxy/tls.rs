//! End-to-end tests of TLS: certificates, HTTP/2, tunnels over wss, and TLS to shards.

pub(super) mod certificates;
pub(super) mod client;
mod crowd;
mod directory;
mod handshake;
pub(super) mod http2;
mod relays;
mod reload;
mod reuse;
mod scripted_shard;
pub(super) mod secure;
pub(super) mod server;
mod shard_certificates;
mod shards;
mod truncation;
mod tunnels;
