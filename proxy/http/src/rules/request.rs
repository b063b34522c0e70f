//! The request head that a shard or a route's server receives.

use std::net::SocketAddr;

use crate::{
    fields::{Configured, FieldSink, is},
    forwarded::{self, Origin, Received},
    info::{Framing, RequestInfo},
};

/// The parts in which a request to a server can differ from the client's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outline<'a> {
    pub(crate) method: &'a [u8],
    pub(crate) target: &'a [u8],
    /// The only fields of the client to forward, or `None` for all.
    pub(crate) only: Option<&'a [&'a str]>,
}

/// A request head for a server.
pub(crate) struct ServerRequest<'a> {
    pub(crate) outline: Outline<'a>,
    pub(crate) request: &'a RequestInfo<'a>,
    pub(crate) origin: &'a Origin,
    pub(crate) id: &'a [u8],
    pub(crate) server: SocketAddr,
    /// Whether the server, and not the proxy, sends `100 Continue`.
    pub(crate) forwards_expect: bool,
    pub(crate) configured: &'a Configured,
}

impl ServerRequest<'_> {
    /// Appends the head in HTTP/1.1.
    pub(crate) fn write_http1(&self, bytes: &mut Vec<u8>) {
        for part in [self.outline.method, b" ", self.outline.target, b" HTTP/1.1\r\n"] {
            bytes.extend_from_slice(part);
        }
        self.write_fields(bytes);
        bytes.extend_from_slice(b"\r\n");
    }

    pub(crate) fn write_fields(&self, sink: &mut impl FieldSink) {
        sink.add_edited(self.configured, |sink| {
            self.write_client_fields(sink);
            self.write_own_fields(sink);
        });
    }

    fn write_client_fields(&self, sink: &mut impl FieldSink) {
        for &(name, value) in &self.request.fields {
            let is_dropped = self.request.connection.is_hop_by_hop(name)
                || self.origin.replaces(name)
                || (is(name, "expect") && !self.forwards_expect)
                || self.outline.only.is_some_and(|names| !names.iter().any(|kept| is(name, kept)));
            if !is_dropped {
                sink.add(name, value);
            }
        }
    }

    fn write_own_fields(&self, sink: &mut impl FieldSink) {
        let request = self.request;

        // An HTTP/1.0 request may lack `Host`, which HTTP/1.1 requires.
        let host = if request.host.is_empty() { request.authority.unwrap_or_default() } else { request.host };
        if request.host.is_empty() && request.value("host").is_none() {
            sink.add(b"Host", &if host.is_empty() { self.server.to_string().into_bytes() } else { host.to_vec() });
        }

        // Some servers reject these methods without a length (RFC 9110 §8.6).
        let needs_length = matches!(request.method, b"POST" | b"PUT" | b"PATCH");
        match request.framing {
            Framing::Chunked => sink.add(b"Transfer-Encoding", b"chunked"),
            Framing::Length(0) if needs_length && request.value("content-length").is_none() => {
                sink.add(b"Content-Length", b"0");
            }
            Framing::Length(_) => {}
        }

        // Any other upgrade is served as an ordinary request (RFC 9110 §7.8).
        if request.is_websocket {
            sink.add(b"Upgrade", b"websocket");
            sink.add(b"Connection", b"Upgrade");
        }

        let received = Received {
            chain: &request.forwarded_for,
            proto: request.forwarded_proto,
            host: request.forwarded_host,
            real_ip: request.value(forwarded::REAL_IP).unwrap_or_default(),
        };
        self.origin.write_fields(received, host, sink);
        sink.add(forwarded::REQUEST_ID.as_bytes(), self.id);
        sink.add(forwarded::LOOP.as_bytes(), forwarded::OWN_NAME.as_bytes());
    }
}
