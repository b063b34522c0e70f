//! The request path: accepts client connections, and forwards HTTP requests and WebSockets to the shard of their room.
//!
//! Start at [`serve`]. This crate reads no XMPP: it reaches meetings only through the traits in [`meetings`]. It may use
//! `proxy-routing` and the crates below that.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

mod access_log;
mod bosh;
pub mod exchange;
mod fields;
pub mod file_cache;
mod forwarded;
pub mod grace;
pub mod http1;
mod http2;
pub mod info;
pub mod join_steps;
pub mod limits;
pub mod list_reload;
pub mod meetings;
pub mod metrics;
pub mod pool;
mod room_api;
mod routes;
mod rules;
pub mod serve;
pub mod settings;
mod shared;
pub mod tls;
pub mod tunnel;
mod upstream;
pub mod workers;

pub use self::shared::ProxyState;
