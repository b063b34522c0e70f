//! The framing of HTTP/1.1 bodies (RFC 9112 §6), for both requests and health checks.

pub mod body;
pub mod chunks;
