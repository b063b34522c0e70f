//! TLS termination for clients (rustls), with certificate selection by server name and reloading at runtime.

mod cert_files;
pub mod cert_store;
pub(crate) mod challenge;
mod engine;
mod names;
mod stream;
#[cfg(test)]
mod tests;

pub use self::cert_store::Tls;
pub(crate) use self::stream::{HandshakeError, TlsStream};
/// ALPN identifier of HTTP/2 (RFC 9113 §3.2).
pub(crate) const ALPN_H2: &[u8] = b"h2";
