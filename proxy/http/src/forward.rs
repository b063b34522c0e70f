//! Forwarding of ordinary HTTP requests. Simple requests to shards take the fast path in [`direct`]. All others go
//! through pingora's `HttpProxy` in [`general`].
//!
//! The connection handler has already routed the request. A [`RequestContext`] holds the routing decision.

mod context;
pub mod direct;
mod general;
mod response;
mod splice;

pub use self::general::PingoraHooks;
pub(crate) use self::{context::RequestContext, direct::Direct, general::General};
