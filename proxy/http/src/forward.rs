//! Forwarding of ordinary HTTP requests. Simple requests to shards take the fast path in [`direct`]. All others go
//! through pingora's `HttpProxy` in [`general`].
//!
//! The connection handler has already routed the request. A [`RequestContext`] holds the routing decision.
//!
//! The two paths differ in three details. Only pingora sets a response's `Date` header, discards the trailers of an
//! HTTP/1.1 response, and percent-encodes angle brackets and some quotation marks in the request target.

mod context;
pub mod direct;
mod general;
mod response;
mod splice;

pub use self::general::PingoraHooks;
pub(crate) use self::{context::RequestContext, direct::Direct, general::General};
