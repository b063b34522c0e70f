//! Code that the proxy and the controller share.

pub mod atomic_file;
pub mod backoff;
pub mod build;
#[doc(hidden)]
pub mod error;
pub mod http_server;
pub mod log_filter;
#[doc(hidden)]
pub mod log_target;
#[doc(hidden)]
pub mod manual;
pub mod metrics;
pub mod net;
#[doc(hidden)]
pub mod random;
pub mod status_page;
pub mod text;

#[cfg(test)]
const LOG_PREFIX: &str = "program::part";
