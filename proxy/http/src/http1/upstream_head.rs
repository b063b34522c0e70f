//! Builds the request head that is sent to a shard: the client's original bytes plus the proxy's forwarding headers.

use std::mem::MaybeUninit;

use http::HeaderName;

use super::forwarded::{self, Origin};

/// Maximum number of headers in a head that is rewritten.
pub(crate) const MAX_HEADERS: usize = 100;

/// The response header that Jitsi clients use to detect a shard change.
pub(crate) const SHARD_HEADER: &str = "X-Jitsi-Shard";

/// Returns whether the proxy may add the shard header to a response that lacks it. It must not for an error response:
/// nginx omits the shard's own header from those, and the proxy may know the shard by a different name. A client that
/// sees the name change assumes a different shard and leaves its call.
pub(crate) fn may_add_shard_header(status: u16) -> bool {
    status < 400
}

/// Returns whether a request that is not a WebSocket handshake is a Jitsi client's keep-alive. The proxy must not add the
/// shard header to its response, because the client compares it with the name that the shard has given it.
pub(crate) fn is_jitsi_keep_alive(path: &[u8]) -> bool {
    path.ends_with(b"/xmpp-websocket")
}

/// Returns the client's request head with the proxy's `X-Forwarded-*` headers and the request ID, and without the
/// headers in `excluded`.
///
/// `head` must have been validated by [`super::head`]. Returns `None` if it cannot be parsed.
pub(crate) fn head(head: &[u8], origin: &Origin, request_id: &[u8], excluded: &[&str]) -> Option<Vec<u8>> {
    let mut fields = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut []);
    request.parse_with_uninit_headers(head, &mut fields).ok()?;
    let fields = &*request.headers;

    let is = |field: &httparse::Header<'_>, name: &HeaderName| field.name.eq_ignore_ascii_case(name.as_str());
    let first = |name: &HeaderName| fields.iter().find(|field| is(field, name)).map(|field| field.value);
    let chain = fields.iter().filter(|field| is(field, &forwarded::HEADERS[0])).map(|field| field.value);

    let mut peer_sent_any = false;
    let mut should_forward = |field: &httparse::Header<'_>| {
        let is_ours = forwarded::HEADERS.iter().any(|ours| is(field, ours));
        peer_sent_any |= is_ours;
        !is_ours
            && !origin.forbids(field.name)
            && !field.name.eq_ignore_ascii_case(forwarded::REQUEST_ID.as_str())
            && !excluded.iter().any(|name| field.name.eq_ignore_ascii_case(name))
    };

    let mut bytes = Vec::with_capacity(head.len() + 384);
    // Copy each run of forwarded header lines unchanged, in one piece.
    let offset_of = |field: &httparse::Header<'_>| field.name.as_ptr().addr() - head.as_ptr().addr();
    let mut copied = 0;
    for (index, field) in fields.iter().enumerate().filter(|(_, field)| !should_forward(field)) {
        bytes.extend_from_slice(&head[copied..offset_of(field)]);
        copied = fields.get(index + 1).map_or(head.len() - 2, offset_of);
    }
    bytes.extend_from_slice(&head[copied..head.len() - 2]);

    let host = first(&http::header::HOST);
    if let Some(fields) = origin.own_headers(host, peer_sent_any) {
        fields.iter().for_each(|(name, value)| write_header(&mut bytes, name.as_str(), value));
    } else {
        for (name, value) in origin.headers(first, chain, host) {
            write_header(&mut bytes, name.as_str(), value.as_bytes());
        }
    }

    write_header(&mut bytes, forwarded::REQUEST_ID.as_str(), request_id);
    write_header(&mut bytes, forwarded::LOOP.as_str(), forwarded::OWN_NAME.as_bytes());
    bytes.extend_from_slice(b"\r\n");
    Some(bytes)
}

/// Appends a header line.
pub(crate) fn write_header(bytes: &mut Vec<u8>, name: &str, value: &[u8]) {
    bytes.extend_from_slice(name.as_bytes());
    bytes.extend_from_slice(b": ");
    bytes.extend_from_slice(value);
    bytes.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_by_hop_headers_are_not_forwarded() {
        let head = b"GET / HTTP/1.1\r\nHost: meet\r\nConnection: keep-alive\r\nKeep-Alive: 300\r\nAccept: */*\r\n\r\n";
        let origin = Origin::new(([203, 0, 113, 9], 1).into(), &[]);
        let sent = String::from_utf8(super::head(head, &origin, b"1", &["connection", "keep-alive"]).unwrap()).unwrap();
        assert!(sent.starts_with("GET / HTTP/1.1\r\nHost: meet\r\nAccept: */*\r\nx-forwarded-for: "), "{sent}");
    }
}
