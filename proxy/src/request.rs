//! The request path: accepts client connections and forwards HTTP requests and WebSockets to shards.

pub(crate) mod access_log;
mod bosh;
pub(crate) mod forward;
pub(crate) mod grace;
pub(crate) mod http1;
mod http2;
pub(crate) mod info;
pub(crate) mod join_steps;
pub(crate) mod limits;
pub(crate) mod list_reload;
pub(crate) mod meetings;
pub(crate) mod pool;
mod room_api;
mod routes;
pub(crate) mod serve;
pub(crate) mod settings;
mod shared;
pub(crate) mod tls;
pub(crate) mod tunnel;
pub(crate) mod upstream;
pub(crate) mod workers;

pub(crate) use self::shared::ProxyState;
