//! Headers that describe the client to the shard: `X-Forwarded-For`, `-Proto`, `-Host` and `X-Real-IP`.
//!
//! Values from a trusted peer (the ingress that terminates TLS) are kept and extended. Values from any other peer are
//! replaced, so that a client cannot spoof the address that Prosody's rate limits use.

use std::net::{IpAddr, SocketAddr};

use http::{HeaderName, HeaderValue};
use ipnet::IpNet;
use proxy_routing::shards::http::FEED_HEADER;
pub(crate) use proxy_routing::shards::http::OWN_NAME;

/// The forwarding headers that the proxy sets on upstream requests.
pub(crate) const HEADERS: [HeaderName; 4] = [FOR, PROTO, HOST, REAL_IP];
pub(crate) const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
pub(crate) const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
pub(crate) const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Header with the ID under which the request appears in the access log.
pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Header in which proxies record their names to detect forwarding loops (RFC 8586). `Via` would also work, but nginx
/// does not compress responses to requests that have it.
pub(crate) const LOOP: HeaderName = HeaderName::from_static("cdn-loop");

/// Maximum length in bytes of a forwarded `X-Forwarded-For` list. A longer list is cut at the start, because the first
/// entries come from the client, whereas proxies append theirs.
const MAX_CHAIN: usize = 1024;

/// Placeholder for an address that is not known (RFC 7239 §6.2).
const UNKNOWN: &[u8] = b"unknown";

/// Headers besides `X-Forwarded-*` from which servers take the client's address or the request's path.
const OTHER_PROXY_HEADERS: [&[u8]; 6] =
    [b"forwarded", b"x-real-ip", b"x-client-ip", b"x-original-forwarded-for", b"x-original-url", b"x-rewrite-url"];

/// Returns whether only a proxy may set this header. An `_` in the name matches `-`, because CGI and WSGI servers treat
/// the two alike.
pub(crate) fn is_proxy_header(name: &[u8]) -> bool {
    let is = |name: &[u8], known: &[u8]| {
        let is_same = |(&byte, &known): (&u8, &u8)| byte.to_ascii_lowercase() == known || (byte, known) == (b'_', b'-');
        name.len() == known.len() && name.iter().zip(known).all(is_same)
    };

    name.get(..12).is_some_and(|start| is(start, b"x-forwarded-"))
        || OTHER_PROXY_HEADERS.iter().any(|known| is(name, known))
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

/// The peer that a request was received from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The peer's IP address, formatted once per connection.
    peer: HeaderValue,
    pub(crate) client: ClientId,
    is_loopback: bool,
    trusted: bool,
    tls: bool,
}

impl Origin {
    pub(crate) fn new(peer: SocketAddr, trusted: &[IpNet]) -> Self {
        let ip = peer.ip().to_canonical();
        let peer = HeaderValue::from_str(&ip.to_string()).unwrap_or(HeaderValue::from_static(""));
        let client = ClientId { connection: rand::random(), address: Some(ip) };

        Self {
            peer,
            client,
            is_loopback: ip.is_loopback(),
            trusted: trusted.iter().any(|net| net.contains(&ip)),
            tls: false,
        }
    }

    /// Returns a copy of this origin with the client address of one request. `address` is `None` if it is unknown.
    pub(crate) fn for_client(&self, address: Option<IpAddr>) -> Self {
        Self { client: ClientId { address, ..self.client }, ..self.clone() }
    }

    /// Returns whether a request header must be removed because the peer may not set it. A forwarding header with an
    /// underscore in its name is removed even if the peer is trusted: no proxy writes such a name, so the header comes
    /// from the client.
    pub(crate) fn forbids(&self, name: &str) -> bool {
        is_feed_header(name) || (is_proxy_header(name.as_bytes()) && (!self.trusted || name.contains('_')))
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

    /// Returns the forwarding headers for the common case in which no received value is kept, because the peer is
    /// untrusted or has sent none. This is cheaper than [`Self::headers`]. Returns `None` in all other cases, and if
    /// `host` is `None`.
    pub(crate) fn own_headers<'a>(
        &'a self,
        host: Option<&'a [u8]>,
        peer_sent_any: bool,
    ) -> Option<[(HeaderName, &'a [u8]); 4]> {
        let peer = self.peer.as_bytes();
        let proto = if self.tls { &b"https"[..] } else { b"http" };

        if self.trusted && peer_sent_any { None } else { host }
            .map(|host| [(FOR, peer), (PROTO, proto), (HOST, host), (REAL_IP, peer)])
    }

    /// Returns the forwarding headers for the upstream request. `field` looks up the first value of a request header.
    ///
    /// `host` is the request's `Host`. A header is omitted only if no value is known for it.
    pub(crate) fn headers<'a>(
        &self,
        field: impl Fn(&HeaderName) -> Option<&'a [u8]>,
        chain: impl Iterator<Item = &'a [u8]>,
        host: Option<&[u8]>,
    ) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
        let trusted_value =
            |name: &HeaderName| self.if_trusted(field(name)).and_then(|value| HeaderValue::from_bytes(value).ok());

        let chain = if self.trusted { joined(chain) } else { None };
        // The client address from `X-Forwarded-For` takes precedence over a received `X-Real-IP`, which the client
        // could have forged: many load balancers append to `X-Forwarded-For`, but pass `X-Real-IP` on unchanged.
        let real_ip = match (&chain, self.client.address) {
            (None, _) => trusted_value(&REAL_IP),
            (Some(_), Some(client)) => HeaderValue::try_from(client.to_string()).ok(),
            (Some(_), None) => HeaderValue::from_bytes(UNKNOWN).ok(),
        };

        let proto = trusted_value(&PROTO).or(Some(HeaderValue::from_static(if self.tls { "https" } else { "http" })));
        let host = trusted_value(&HOST).or_else(|| HeaderValue::from_bytes(host?).ok());

        // Append the peer to `X-Forwarded-For`, unless it has a loopback address. The server would otherwise conclude
        // that the client is on the server's own machine.
        let extend =
            |list: Vec<u8>| if self.is_loopback { list } else { [&list[..], b", ", self.peer.as_bytes()].concat() };
        let chain = chain.and_then(|list| HeaderValue::try_from(extend(list)).ok());

        let or_peer = |value: Option<HeaderValue>| value.or_else(|| Some(self.peer.clone()));
        [(FOR, or_peer(chain)), (PROTO, proto), (HOST, host), (REAL_IP, or_peer(real_ip))]
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
    }
}

/// Joins repeated headers into one list (RFC 9110 §5.3).
fn joined<'a>(chain: impl Iterator<Item = &'a [u8]>) -> Option<Vec<u8>> {
    let parts: Vec<_> = chain.collect();
    let list = parts.join(&b", "[..]);
    if list.len() > MAX_CHAIN {
        let whole_entries =
            list[list.len() - MAX_CHAIN..].splitn(2, |&byte| byte == b',').nth(1).map(<[u8]>::trim_ascii);
        return Some(whole_entries.filter(|entries| !entries.is_empty()).unwrap_or(UNKNOWN).to_vec());
    }

    (!list.is_empty()).then_some(list)
}

/// Returns whether Prosody would read this header name as `FEED_HEADER`, and so pass the request to the module's feed.
/// Prosody treats `_` in a header name as `-`.
fn is_feed_header(name: &str) -> bool {
    name.eq_ignore_ascii_case(FEED_HEADER) || name.eq_ignore_ascii_case("roompin_feed")
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::*;

    fn forwarded(peer: &str, request: &[(&'static str, &'static str)]) -> Vec<String> {
        let mut map = HeaderMap::new();
        for (name, value) in request {
            map.append(*name, HeaderValue::from_static(value));
        }
        let trusted = ["10.0.0.0/8".parse().unwrap(), "::1/128".parse().unwrap()];
        let origin = Origin::new(SocketAddr::new(peer.parse().unwrap(), 1), &trusted);
        let chain = map.get_all(FOR).iter().map(HeaderValue::as_bytes);
        let fields = origin.headers(|name| map.get(name).map(HeaderValue::as_bytes), chain, Some(b"meet.example"));
        fields.map(|(name, value)| format!("{name}: {}", value.to_str().unwrap())).collect()
    }

    #[test]
    fn terminated_tls_is_forwarded_as_https_unless_trusted_peer_overrides() {
        for (peer, sent_proto, expected) in
            [("203.0.113.9", None, "https"), ("203.0.113.9", Some("http"), "https"), ("10.1.2.3", Some("http"), "http")]
        {
            let trusted = ["10.0.0.0/8".parse().unwrap()];
            let origin = Origin::new(SocketAddr::new(peer.parse().unwrap(), 1), &trusted).over_tls(true);
            let field = |name: &HeaderName| sent_proto.filter(|_| *name == PROTO).map(str::as_bytes);
            let mut fields = origin.headers(field, std::iter::empty(), None);
            assert_eq!(fields.find(|(name, _)| *name == PROTO).unwrap().1, expected);
        }
    }

    #[test]
    fn overlong_forwarded_for_list_never_makes_the_client_look_like_the_peer() {
        for (end, expected) in [(", 203.0.113.9", "203.0.113.9"), ("", "unknown"), (",", "unknown")] {
            let long: &'static str = ("1".repeat(2000) + end).leak();
            let sent = forwarded("10.1.2.3", &[("x-forwarded-for", long)]);
            assert_eq!(sent[0], format!("x-forwarded-for: {expected}, 10.1.2.3"));
        }
    }
}
