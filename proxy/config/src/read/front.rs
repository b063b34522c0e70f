//! Reader for the `front` section.

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use ipnet::IpNet;

use crate::{
    Front, Route,
    section::{Field, Section},
    setting::{Setting, kinds::map},
    text,
    units::parse_switch,
};

/// Maximum number of trusted networks.
pub(crate) const MAX_NETWORKS: usize = 1024;
const MAX_HEADERS: usize = 32;
const MAX_ERROR_PAGE: usize = 256 * 1024;
/// Headers that delimit a message or control a connection. Changing them would corrupt messages.
const PROTECTED_HEADERS: [&str; 14] = [
    "connection",
    "content-encoding",
    "content-length",
    "content-range",
    "keep-alive",
    "proxy-authenticate",
    "proxy-connection",
    "sec-websocket-accept",
    "sec-websocket-extensions",
    "sec-websocket-protocol",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// The starts of the names of request headers that route a request, or that the proxy sets itself.
const OWN_REQUEST_HEADERS: [&str; 8] =
    ["host", "expect", "cdn-loop", "x-real-ip", "x-request-id", "x-forwarded-", "roompin-", "sec-websocket-"];

pub(super) fn read(mut s: Section<'_>, routes: &[Route]) -> Front {
    let front = Front { has_default_trust: !s.has("trusted_proxies"), ..Front::read_fields(&mut s) };

    if !front.accept_proxy.is_empty() && front.trusted_proxies.is_empty() && s.all_valid(&["trusted_proxies"]) {
        s.error("trusted_proxies", "must include the load balancer: only trusted proxies may connect to accept_proxy");
    }

    if front.source_connections.is_some_and(|max| max >= front.max_connections) && s.all_valid(&["max_connections"]) {
        s.warn("source_connections", "has no effect, because it is not lower than front.max_connections");
    }

    let has_allow = routes.iter().any(|route| route.allow.is_some());
    if has_allow && front.has_default_trust && !front.accept_proxy.is_empty() {
        s.warn(
            "accept_proxy",
            "routes with allow admit nobody on it until front.trusted_proxies lists your load balancers",
        );
    }

    front
}

pub(crate) fn trusted_network(field: &Field<'_>) -> Result<IpNet, String> {
    let network = field.network()?;
    if network.prefix_len() == 0 {
        field.warn("trusts the X-Forwarded-For header of every client");
    }
    Ok(network)
}

/// Reads `memory`: a size, or `auto`.
pub(crate) fn memory(field: &Field<'_>) -> Result<Option<usize>, String> {
    if field.text()?.eq_ignore_ascii_case("auto") {
        return Ok(None);
    }
    field
        .size(64 << 20, (1_usize << 30).saturating_mul(4096))
        .map(Some)
        .map_err(|error| format!("{error}; the default is auto"))
}

/// Reads `redirect_https`: `true` for port 443, `off`, or another HTTPS port.
pub(crate) fn redirect_port(field: &Field<'_>) -> Result<Option<u16>, String> {
    match parse_switch(field.text()?) {
        Some(is_on) => Ok(is_on.then_some(443)),
        None => field.number(1, u16::MAX).map(Some).map_err(|_| "must be true, off, or the HTTPS port".into()),
    }
}

pub(crate) fn request_headers(s: &mut Section<'_>, key: &'static str) -> Vec<(HeaderName, HeaderValue)> {
    for (name, field) in s.entries(key, usize::MAX) {
        let name = name.to_ascii_lowercase().replace('_', "-");
        let is_own = |own: &&str| name == *own || own.ends_with('-') && name.starts_with(own);
        if OWN_REQUEST_HEADERS.iter().any(is_own) && !PROTECTED_HEADERS.contains(&name.as_str()) {
            field.error("cannot be changed for shards, because the proxy sets it or meetings depend on it");
        }
    }

    read_headers(s, key)
}

/// Declares a map of headers to set. An empty value removes the header.
pub(crate) fn headers() -> Setting<Vec<(HeaderName, HeaderValue)>> {
    map().read_with(read_headers).values("map of names to values")
}

fn read_headers(s: &mut Section<'_>, key: &'static str) -> Vec<(HeaderName, HeaderValue)> {
    let mut headers: Vec<(HeaderName, HeaderValue)> = Vec::new();
    for (name, field) in s.entries(key, MAX_HEADERS) {
        let value = if field.is_blank() { Ok(HeaderValue::from_static("")) } else { field.header_value() };
        match (name.parse::<HeaderName>(), value) {
            (Err(_), _) => field.error("is not a valid header name"),
            (Ok(name), _) if PROTECTED_HEADERS.contains(&name.as_str()) => {
                field.error("cannot be changed, because it controls the connection or the framing of the message");
            }
            (Ok(name), _) if headers.iter().any(|(other, _)| *other == name) => field.error("is set more than once"),
            (Ok(name), Ok(value)) => headers.push((name, value)),
            (Ok(_), Err(error)) => field.error(error),
        }
    }
    headers
}

/// Reads the error page. HAProxy's `errorfile`s start with a response head, which is skipped.
pub(crate) fn error_page(field: &Field<'_>) -> Result<Bytes, String> {
    let path = field.file()?;
    let text = text::read(&path, MAX_ERROR_PAGE).map_err(|error| format!("{}: {error}", path.display()))?;

    let body = match text.starts_with("HTTP/1.") {
        true => text.split_inclusive('\n').skip_while(|line| !line.trim().is_empty()).skip(1).collect(),
        false => text,
    };
    if body.trim().is_empty() {
        return Err(format!("{}: contains no page", path.display()));
    }
    Ok(body.into())
}
