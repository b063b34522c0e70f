//! Headers that describe the client to the shard: `X-Forwarded-For`, `-Proto`, `-Host` and `X-Real-IP`.
//!
//! Values from a trusted peer (the ingress that terminates TLS) are kept and extended. Values from any other peer are
//! replaced, so that a client cannot spoof the address that Prosody's rate limits use.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use ipnet::IpNet;
use proxy_routing::shards::http::FEED_HEADER;
pub(crate) use proxy_routing::shards::http::OWN_NAME;

use crate::fields::{FieldSink, is, is_same_name};

pub(crate) const FOR: &str = "x-forwarded-for";
pub(crate) const PROTO: &str = "x-forwarded-proto";
pub(crate) const HOST: &str = "x-forwarded-host";
pub(crate) const REAL_IP: &str = "x-real-ip";

/// Header with the ID under which the request appears in the access log.
pub(crate) const REQUEST_ID: &str = "x-request-id";

/// Header in which proxies record their names to detect forwarding loops (RFC 8586). `Via` would also work, but nginx
/// does not compress responses to requests that have it.
pub(crate) const LOOP: &str = "cdn-loop";

/// Maximum length in bytes of a forwarded `X-Forwarded-For` list. A longer list is cut at the start, because the first
/// entries come from the client, whereas proxies append theirs.
const MAX_CHAIN: usize = 1024;

/// Placeholder for an address that is not known (RFC 7239 §6.2).
const UNKNOWN: &[u8] = b"unknown";

/// Headers besides `X-Forwarded-*` from which servers take the client's address or the request's path.
const OTHER_PROXY_HEADERS: [&[u8]; 6] =
    [b"forwarded", b"x-real-ip", b"x-client-ip", b"x-original-forwarded-for", b"x-original-url", b"x-rewrite-url"];

/// Returns whether only a proxy may set this header.
pub(crate) fn is_proxy_header(name: &[u8]) -> bool {
    name.get(..12).is_some_and(|start| is_same_name(start, b"x-forwarded-"))
        || OTHER_PROXY_HEADERS.iter().any(|known| is_same_name(name, known))
}

/// Returns whether a value of `X-Forwarded-Proto` says that the client used TLS. Traefik sends `wss` for a WebSocket.
pub(crate) fn names_tls(proto: &[u8]) -> bool {
    proto.eq_ignore_ascii_case(b"https") || proto.eq_ignore_ascii_case(b"wss")
}

/// Identifies one client on one connection. The address distinguishes the clients that share an ingress's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientId {
    connection: u64,
    address: Option<IpAddr>,
}

/// The forwarding headers that a request has. An absent header is empty.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Received<'a> {
    pub(crate) chain: &'a [u8],
    pub(crate) proto: &'a [u8],
    pub(crate) host: &'a [u8],
    pub(crate) real_ip: &'a [u8],
}

/// The peer that a request was received from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The peer's IP address, formatted once per connection.
    peer: Arc<str>,
    pub(crate) client: ClientId,
    is_loopback: bool,
    trusted: bool,
    tls: bool,
}

impl Origin {
    pub(crate) fn new(peer: SocketAddr, trusted: &[IpNet]) -> Self {
        let ip = peer.ip().to_canonical();
        Self {
            peer: ip.to_string().into(),
            client: ClientId { connection: rand::random(), address: Some(ip) },
            is_loopback: ip.is_loopback(),
            trusted: trusted.iter().any(|net| net.contains(&ip)),
            tls: false,
        }
    }

    /// Returns a copy of this origin with the client address of one request. `address` is `None` if it is unknown.
    pub(crate) fn for_client(&self, address: Option<IpAddr>) -> Self {
        Self { client: ClientId { address, ..self.client }, ..self.clone() }
    }

    /// Returns whether a request header must be removed, because the proxy sets it or the peer may not set it.
    ///
    /// A forwarding header with an underscore in its name is removed even if the peer is trusted: no proxy writes such
    /// a name, so the header comes from the client. `FEED_HEADER` would pass the request to the shard module's feed.
    pub(crate) fn replaces(&self, name: &[u8]) -> bool {
        let is_own = || [FOR, PROTO, HOST, REAL_IP].iter().any(|own| is(name, own));

        is(name, REQUEST_ID)
            || is_same_name(name, FEED_HEADER.as_bytes())
            || (is_proxy_header(name) && (!self.trusted || name.contains(&b'_') || is_own()))
    }

    /// Sets whether the proxy terminates TLS on this connection.
    pub(crate) fn over_tls(self, tls: bool) -> Self {
        Self { tls, ..self }
    }

    /// Returns whether the proxy terminates TLS on this connection.
    pub(crate) fn is_tls(&self) -> bool {
        self.tls
    }

    /// Returns whether the client used HTTPS, given the request's `X-Forwarded-Proto` value.
    pub(crate) fn is_https(&self, proto: Option<&[u8]>) -> bool {
        self.if_trusted(proto).map_or(self.tls, names_tls)
    }

    /// Returns the header value only if the peer is trusted.
    pub(crate) fn if_trusted<'a>(&self, field: Option<&'a [u8]>) -> Option<&'a [u8]> {
        if self.trusted { field } else { None }
    }

    /// Writes the forwarding headers for the server. `host` is the request's `Host`.
    pub(crate) fn write_fields(&self, received: Received<'_>, host: &[u8], sink: &mut impl FieldSink) {
        let received = if self.trusted { received } else { Received::default() };
        let peer = self.peer.as_bytes();
        let mut add = |name: &str, kept: &[u8], own: &[u8]| match if kept.is_empty() { own } else { kept } {
            [] => {}
            value => sink.add(name.as_bytes(), value),
        };

        // Append the peer to `X-Forwarded-For`, unless it has a loopback address. The server would otherwise conclude
        // that the client is on the server's own machine.
        match last_entries(received.chain) {
            chain if chain.is_empty() || self.is_loopback => add(FOR, chain, peer),
            chain => add(FOR, &[chain, b", ", peer].concat(), peer),
        }
        add(PROTO, received.proto, if self.tls { b"https" } else { b"http" });
        add(HOST, received.host, host);

        // The client address from `X-Forwarded-For` takes precedence over a received `X-Real-IP`, which the client
        // could have forged: many load balancers append to `X-Forwarded-For`, but pass `X-Real-IP` on unchanged.
        match (received.chain, self.client.address) {
            ([], _) => add(REAL_IP, received.real_ip, peer),
            (_, Some(client)) => add(REAL_IP, client.to_string().as_bytes(), peer),
            (_, None) => add(REAL_IP, UNKNOWN, peer),
        }
    }
}

/// Returns the whole entries of a list that fit into [`MAX_CHAIN`].
fn last_entries(list: &[u8]) -> &[u8] {
    if list.len() <= MAX_CHAIN {
        return list;
    }

    let entries = list[list.len() - MAX_CHAIN..].splitn(2, |&byte| byte == b',').nth(1).map(<[u8]>::trim_ascii);
    entries.filter(|entries| !entries.is_empty()).unwrap_or(UNKNOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forwarded(peer: &str, received: Received<'_>) -> Vec<String> {
        let trusted = ["10.0.0.0/8".parse().unwrap()];
        let origin = Origin::new(SocketAddr::new(peer.parse().unwrap(), 1), &trusted).over_tls(true);
        let mut lines = Vec::new();
        origin.write_fields(received, b"meet.example", &mut lines);
        str::from_utf8(&lines).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn terminated_tls_is_forwarded_as_https_unless_trusted_peer_overrides() {
        for (peer, proto, expected) in
            [("203.0.113.9", "", "https"), ("203.0.113.9", "http", "https"), ("10.1.2.3", "http", "http")]
        {
            let sent = forwarded(peer, Received { proto: proto.as_bytes(), ..Received::default() });
            assert_eq!(sent[1], format!("x-forwarded-proto: {expected}"));
        }
    }

    #[test]
    fn overlong_forwarded_for_list_never_makes_the_client_look_like_the_peer() {
        for (end, expected) in [(", 203.0.113.9", "203.0.113.9"), ("", "unknown"), (",", "unknown")] {
            let long = "1".repeat(2000) + end;
            let sent = forwarded("10.1.2.3", Received { chain: long.as_bytes(), ..Received::default() });
            assert_eq!(sent[0], format!("x-forwarded-for: {expected}, 10.1.2.3"));
        }
    }
}
