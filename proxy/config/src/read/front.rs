//! Reader for the `front` section.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{HeaderName, HeaderValue};

use super::listen::listen_references;
use crate::{
    Front, Route, list_file,
    section::{Field, Section},
    text,
    units::{HOUR, MILLISECOND, MINUTE, SECOND, parse_switch},
};

/// Maximum number of trusted networks.
pub(super) const MAX_NETWORKS: usize = 1024;
const MAX_DENIED: usize = 10_000;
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

/// Reads the section. `listen` contains the configured listen addresses.
pub(super) fn read(mut s: Section<'_>, listen: &[(Option<Field<'_>>, SocketAddr)], routes: &[Route]) -> Front {
    let networks = s.list("trusted_proxies", MAX_NETWORKS, Field::network);
    for (field, network) in networks.iter().flatten() {
        if network.prefix_len() == 0 {
            field.warn("trusts the X-Forwarded-For header of every client");
        }
    }

    let accept_proxy = listen_references(&mut s, "accept_proxy", listen);
    let trusts_nobody = networks.as_ref().is_some_and(Vec::is_empty);
    if !accept_proxy.is_empty() && trusts_nobody && s.all_valid(&["trusted_proxies"]) {
        s.error("trusted_proxies", "must include the load balancer: only trusted proxies may connect to accept_proxy");
    }

    let defaults = Front::default();
    let front = Front {
        head_timeout: s.duration("head_timeout", defaults.head_timeout, 100 * MILLISECOND, 5 * MINUTE),
        head_max_bytes: s.read("head_max_bytes", defaults.head_max_bytes, |f| f.size(1024, 64 * 1024)),
        keepalive: s.duration("keepalive", defaults.keepalive, SECOND, HOUR),
        http2_keepalive: s.duration("http2_keepalive", defaults.http2_keepalive, SECOND, HOUR),
        request_headers: request_headers(&mut s),
        keepalive_requests: s.read("keepalive_requests", defaults.keepalive_requests, |f| f.limit(1, u32::MAX)),
        body_timeout: s.duration("body_timeout", defaults.body_timeout, 100 * MILLISECOND, HOUR),
        body_rate: s.number("body_rate", defaults.body_rate, 1, 1_000_000_000),
        write_timeout: s.duration("write_timeout", defaults.write_timeout, SECOND, 5 * MINUTE),
        max_connections: s.number("max_connections", defaults.max_connections, 1, 10_000_000),
        memory: s.read("memory", defaults.memory, memory),
        budget_timeout: s.duration("budget_timeout", defaults.budget_timeout, Duration::ZERO, 5 * MINUTE),
        source_connections: s.read("source_connections", defaults.source_connections, |f| f.limit(1, 10_000_000)),
        source_requests: s.read("source_requests", defaults.source_requests, |f| f.limit(1, 10_000_000)),
        redirect_https: s.read("redirect_https", defaults.redirect_https, redirect),
        accept_proxy,
        freebind: s.read("freebind", defaults.freebind, Field::boolean),
        deny: s.values("deny", MAX_DENIED, Field::network),
        deny_file: s.optional("deny_file", |field| list_file::read(&field.file()?)),
        response_headers: headers(&mut s, "response_headers"),
        error_page: s.optional("error_page", error_page),
        has_default_trust: networks.is_none(),
        trusted_proxies: networks
            .map_or(defaults.trusted_proxies, |given| given.into_iter().map(|(_, network)| network).collect()),
    };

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

/// Reads `memory`: a size, or `auto`.
fn memory(field: &Field<'_>) -> Result<Option<usize>, String> {
    if field.text()?.eq_ignore_ascii_case("auto") {
        return Ok(None);
    }
    field
        .size(64 << 20, (1_usize << 30).saturating_mul(4096))
        .map(Some)
        .map_err(|error| format!("{error}; the default is auto"))
}

/// Reads `redirect_https`: `true` for port 443, `off`, or another HTTPS port.
fn redirect(field: &Field<'_>) -> Result<Option<u16>, String> {
    match parse_switch(field.text()?) {
        Some(is_on) => Ok(is_on.then_some(443)),
        None => field.number(1, u16::MAX).map(Some).map_err(|_| "must be true, off, or the HTTPS port".into()),
    }
}

fn request_headers(s: &mut Section<'_>) -> Vec<(HeaderName, HeaderValue)> {
    for (name, field) in s.entries("request_headers", usize::MAX) {
        let name = name.to_ascii_lowercase().replace('_', "-");
        let is_own = |own: &&str| name == *own || own.ends_with('-') && name.starts_with(own);
        if OWN_REQUEST_HEADERS.iter().any(is_own) && !PROTECTED_HEADERS.contains(&name.as_str()) {
            field.error("cannot be changed for shards, because the proxy sets it or meetings depend on it");
        }
    }

    headers(s, "request_headers")
}

/// Reads a map of headers to set. An empty value removes the header.
pub(super) fn headers(s: &mut Section<'_>, key: &'static str) -> Vec<(HeaderName, HeaderValue)> {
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
fn error_page(field: &Field<'_>) -> Result<Bytes, String> {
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
