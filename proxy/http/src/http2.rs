//! HTTP/2 (RFC 9113): adapts the streams of the `h2` crate to the code that serves HTTP/1.1 requests.
//!
//! Each request head is translated to HTTP/1.1 and then validated like any other head. Each response head is built as
//! HTTP/1.1 and translated back. The proxy's rules for headers therefore exist only once.

mod body;
mod frames;
pub(crate) mod head;
mod read_limit;
mod responder;
mod socket;

pub(crate) use self::{
    body::RequestBody,
    read_limit::ReadLimit,
    responder::{Responder, SendError},
    socket::Socket,
};
