//! The rules by which the proxy forwards message heads. They apply to every protocol and transport, and perform no I/O.

pub(crate) mod request;
pub(crate) mod response;
