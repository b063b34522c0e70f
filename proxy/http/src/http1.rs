//! HTTP/1.1 (RFC 9112): request heads, body framing, and the responses that the proxy generates itself.

pub(crate) mod client;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
pub(crate) mod head;
pub(crate) mod linger;
pub(crate) mod refusal;
pub mod response;
pub mod transport;

pub(crate) use proxy_base::framing::{body, chunks};
