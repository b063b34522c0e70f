//! Code that the proxy and the controller share.

pub mod atomic_file;
pub mod backoff;
pub mod build;
pub mod error;
pub mod http_server;
pub mod log_filter;
pub mod manual;
pub mod metrics;
pub mod net;
pub mod random;
pub mod status_page;
pub mod text;
