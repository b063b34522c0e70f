//! Lifecycle of the proxy process: startup, reloads, operator overrides, crashes and shutdown. All tests run the real
//! binary over loopback, in front of stub shards.

mod access_log;
mod agent;
mod command_line;
mod dns_answers;
mod dns_shards;
mod freebind;
mod link;
mod log;
mod lost_shard;
mod metrics;
mod notify;
mod operator;
mod reload;
mod shard_names;
mod shutdown;
mod snapshot;
