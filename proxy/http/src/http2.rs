//! HTTP/2 (RFC 9113): the parts of a connection and a stream that the `h2` crate leaves to its user.

mod frames;
mod read_limit;
pub(crate) mod request;
mod responder;
mod socket;

pub(crate) use self::{read_limit::ReadLimit, responder::Responder, socket::Socket};
