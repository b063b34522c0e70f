//! Classifies a request by its target: a room, a room's page or files, a bridge, or none of these.
//!
//! The URL layout is that of jitsi-meet. Every conference request has `room=` in its query, and the tenant in the path
//! segment before the endpoint. A page load names the room only in its path. Pages are distinguished from files as in a
//! shard's nginx configuration (`meet.conf` of docker-jitsi-meet, and Debian's). The rules are in
//! `docs/reference/configuration/rooms.md`.

use std::borrow::Cow;

use percent_encoding::percent_decode;

use super::{
    MAX_RAW_NAME, RoomName,
    normal::{self, Plus},
};

/// The routing target of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A conference request, which pins the room.
    Room(RoomName),
    /// A request for a room's page. It goes to the room's current or prospective shard, and creates no pin.
    Page(RoomName),
    /// A request that names no room but was made by this room's page. It goes to the shard that served the page.
    File(RoomName),
    /// A connection to the bridge with this identifier in URL paths (`JVB_WS_SERVER_ID`).
    Bridge(String),
    /// A BOSH session that names no room, identified by its session ID. The ID is in the request body, so [`classify`]
    /// never returns this variant.
    Session(String),
    /// A request that any ready shard can serve.
    Roomless,
}

/// The parts of a request that determine its [`Target`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Request<'a> {
    /// The path, including the leading `/`.
    pub path: &'a [u8],
    /// The query, without the `?`.
    pub query: Option<&'a [u8]>,
    /// The value of the `Referer` header.
    pub referer: Option<&'a [u8]>,
}

impl<'a> Request<'a> {
    /// Splits a request target into path and query.
    #[must_use]
    pub fn of(target: &'a [u8]) -> Self {
        match target.iter().position(|&byte| byte == b'?') {
            Some(at) => Self { path: &target[..at], query: Some(&target[at + 1..]), referer: None },
            None => Self { path: target, query: None, referer: None },
        }
    }

    /// Returns the path and query of the page in the `Referer` header. The host is not checked, because mistaking
    /// another site's page for a room is harmless: the files that it embeds then always come from the same shard.
    #[must_use]
    pub fn page(&self) -> Option<Self> {
        let url = self.referer?;
        let host = url.windows(3).position(|part| part == b"://")? + 3;
        let start = host + url[host..].iter().position(|&byte| byte == b'/')?;
        let end = url.iter().position(|&byte| byte == b'#').unwrap_or(url.len());
        url.get(start..end).map(Self::of)
    }
}

/// Error for a raw room name or tenant longer than [`MAX_RAW_NAME`], with its length in bytes. The response should be
/// 414 (RFC 9110 §15.5.15).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a room name of {0} bytes is longer than {MAX_RAW_NAME}")]
pub struct NameTooLong(pub usize);

/// The first path segment of each endpoint whose path has several segments. If a request path contains any of these
/// segments, the tenant is the segment before the first one.
const LONG_ENDPOINTS: [&[u8]; 5] = [b"conference-request", b"_api", b"colibri-ws", b"colibri-relay-ws", b"etherpad"];

/// Endpoints whose next path segment is a bridge identifier.
const BRIDGE_ENDPOINTS: [&[u8]; 2] = [b"colibri-ws", b"colibri-relay-ws"];

/// Final path segments that are always endpoints and never a room's page, even without a room parameter.
const ENDPOINTS: [&[u8]; 12] = [
    b"http-bind",
    b"http-pre-bind",
    b"xmpp-websocket",
    b"conference-request",
    b"colibri-ws",
    b"colibri-relay-ws",
    b"room-size",
    b"room-password",
    b"_unlock",
    b"_health",
    b"_api",
    b"rtcstats-ws",
];

/// Top-level files of the package `jitsi-meet-web`, and those that nginx adds. Any other name is a room, even if it
/// contains dots.
const FILES: [&[u8]; 16] = [
    b"config.js",
    b"interface_config.js",
    b"logging_config.js",
    b"external_api.js",
    b"pwa-worker.js",
    b"manifest.json",
    b"package.json",
    b"robots.txt",
    b"favicon.ico",
    b"index.html",
    b"base.html",
    b"body.html",
    b"fonts.html",
    b"head.html",
    b"plugin.head.html",
    b"title.html",
];

/// Directories of static files and services. Paths below them are never a room's page.
const DIRECTORIES: [&[u8]; 20] = [
    b"libs",
    b"css",
    b"static",
    b"images",
    b"fonts",
    b"lang",
    b"sounds",
    b"connection_optimization",
    b"transcripts",
    b".well-known",
    b"_cdn",
    b"_api",
    b"etherpad",
    b"excalidraw",
    b"socket.io",
    b"rtcstats-ws",
    b"rtc-visualizer",
    b"colibri-ws",
    b"colibri-relay-ws",
    b"conference-request",
];

/// Query parameter that names the tenant if the path has none, as in Prosody's `/room-size`.
const TENANT_PARAMETER: &str = "subdomain";

/// Path of signal-sidecar's health endpoint, which load balancers poll.
const HEALTH_PATH: &[u8] = b"/about/health";

/// Characters that jitsi-meet strips from a page's path segments to get the room name (`util/uri.ts`).
const STRIPPED_CHARS: &[u8] = b":?#[]@!$&'()*+,;=></\"";

/// Determines the target of a request. `parameters` lists the query parameters that can name a room, and the first one
/// that is present is used.
///
/// Only names are decoded, and the request is never modified.
///
/// # Errors
/// Fails if the raw room name or tenant is longer than [`MAX_RAW_NAME`].
pub fn classify(request: &Request<'_>, parameters: &[impl AsRef<str>]) -> Result<Target, NameTooLong> {
    match classify_url(request, parameters)? {
        // Errors from the `Referer` are ignored, because an overlong path there need not be a room name.
        Target::Roomless => Ok(match request.page().map(|page| classify_url(&page, parameters)) {
            Some(Ok(Target::Room(name) | Target::Page(name))) => Target::File(name),
            _ => Target::Roomless,
        }),
        target => Ok(target),
    }
}

/// Like [`classify`], but ignores the `Referer` header.
fn classify_url(request: &Request<'_>, parameters: &[impl AsRef<str>]) -> Result<Target, NameTooLong> {
    let name_in =
        |query| parameters.iter().find_map(|name| value(query, name.as_ref()).filter(|room| !room.is_empty()));
    // An empty room parameter is treated as missing.
    let Some(room) = request.query.and_then(name_in) else { return page(request.path) };
    check_length(room)?;

    let tenant = match last_segment(before_endpoint(request.path)) {
        b"" => request.query.and_then(|query| value(query, TENANT_PARAMETER)).unwrap_or_default(),
        in_path => in_path,
    };
    check_length(tenant)?;

    Ok(Target::Room(RoomName { tenant: normal::tenant(tenant), room: normal::name(room, Plus::Space) }))
}

/// Returns the first raw value of a query parameter (WHATWG URL §5.1). Parameter names may be percent-encoded too,
/// although no known client does that.
pub(crate) fn value<'a>(query: &'a [u8], parameter: &str) -> Option<&'a [u8]> {
    query.split(|&b| b == b'&').find_map(|pair| {
        let mut halves = pair.splitn(2, |&b| b == b'=');
        let name = halves.next().unwrap_or_default();
        let same = name == parameter.as_bytes() || (name.contains(&b'%') && percent_decode(name).eq(parameter.bytes()));
        same.then(|| halves.next().unwrap_or_default())
    })
}

fn check_length(raw: &[u8]) -> Result<(), NameTooLong> {
    if raw.len() > MAX_RAW_NAME {
        return Err(NameTooLong(raw.len()));
    }
    Ok(())
}

/// Returns the segments of a path. Empty segments are skipped, because the shard's nginx merges consecutive slashes.
fn segments(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    path.split(|&b| b == b'/').filter(|s| !s.is_empty())
}

/// Returns the first path segment, normalised as a tenant. Returns `None` if it is missing or longer than
/// [`MAX_RAW_NAME`].
pub(crate) fn first_segment(path: &[u8]) -> Option<String> {
    let first = segments(path).next().filter(|segment| segment.len() <= MAX_RAW_NAME)?;
    Some(normal::tenant(first))
}

/// Returns the part of the path before the endpoint or the static page. Its last segment is the tenant.
fn before_endpoint(path: &[u8]) -> &[u8] {
    let mut start = 0;
    for segment in path.split(|&b| b == b'/') {
        let is_static_directory = || DIRECTORIES.contains(&segment) && path.ends_with(b".html");
        if LONG_ENDPOINTS.contains(&segment) || is_static_directory() {
            return &path[..start];
        }
        start += segment.len() + 1;
    }
    split_last(path).0
}

/// Returns the last segment of a path. In the path before an endpoint, that segment is the tenant, because the shard's
/// nginx strips leading segments until only one remains.
fn last_segment(path: &[u8]) -> &[u8] {
    segments(path).next_back().unwrap_or_default()
}

/// Splits a path into its prefix and its last segment.
fn split_last(path: &[u8]) -> (&[u8], &[u8]) {
    let end = path.iter().rposition(|&b| b != b'/').map_or(0, |i| i + 1);
    let start = path[..end].iter().rposition(|&b| b == b'/').map_or(0, |i| i + 1);
    (&path[..start], &path[start..end])
}

fn page(path: &[u8]) -> Result<Target, NameTooLong> {
    if let Some(id) = bridge(path) {
        return Ok(Target::Bridge(id));
    }

    // `/tenant/` is the tenant's welcome page.
    if path.last().is_none_or(|&b| b == b'/') || path == HEALTH_PATH {
        return Ok(Target::Roomless);
    }

    let (prefix, room) = split_last(path);
    // The path of an Etherpad page ends in the name of its pad, so it is treated like a room's page. Etherpad's other
    // requests name the pad in a query parameter.
    let is_pad = prefix.ends_with(b"/etherpad/p/");
    let in_directory = segments(prefix).any(|segment| DIRECTORIES.contains(&segment));
    let is_directory = segments(prefix).next().is_none() && DIRECTORIES.contains(&room);
    let is_file = in_directory || is_directory || ENDPOINTS.contains(&room) || FILES.contains(&room);
    if is_file && !is_pad {
        return Ok(Target::Roomless);
    }

    let tenant = if is_pad { b"" } else { last_segment(prefix) };
    check_length(room)?;
    check_length(tenant)?;

    let room = normal::name(&stripped(room), Plus::Literal);
    if room.is_empty() {
        return Ok(Target::Roomless);
    }
    Ok(Target::Page(RoomName { tenant: normal::tenant(&stripped(tenant)), room }))
}

/// Returns the bridge identifier in a path, if any.
fn bridge(path: &[u8]) -> Option<String> {
    let mut segments = segments(path);
    segments.find(|segment| BRIDGE_ENDPOINTS.contains(segment))?;
    let id = segments.next().filter(|id| id.len() <= MAX_RAW_NAME)?;
    Some(normal::name(id, Plus::Literal))
}

fn stripped(segment: &[u8]) -> Cow<'_, [u8]> {
    if segment.iter().any(|b| STRIPPED_CHARS.contains(b)) {
        segment.iter().copied().filter(|b| !STRIPPED_CHARS.contains(b)).collect()
    } else {
        Cow::Borrowed(segment)
    }
}
