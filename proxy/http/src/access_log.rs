//! The access log: one line per request, and two per tunnel.
//!
//! Rooms are logged as hashes. Query strings are omitted because they contain room names and tokens.

use std::{
    borrow::Cow,
    fmt,
    net::SocketAddr,
    time::{Duration, Instant},
};

use proxy_base::log::access::{self, Line, TARGET};
use proxy_config::AccessLog;
use proxy_routing::routing::{PinOutcome, Routed};
use router_core::{
    room::{self, Request, RoomKey, RoomName, Target},
    shard::ShardId,
};

use crate::{
    ProxyState,
    info::{GeneratedId, RequestInfo},
    room_api::Api,
    routes::HEALTH_CHECK_PATHS,
    settings::Settings,
};

/// Maximum logged length of the host and of the user agent, in bytes.
const MAX_HEADER_BYTES: usize = 256;

/// Log message of the access log line that is written when a WebSocket opens.
const WEBSOCKET: &str = "websocket";

struct Room(Option<RoomKey>);

impl fmt::Display for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(key) => key.fmt(f),
            None => f.write_str("-"),
        }
    }
}

fn shard_name(routed: Option<&Routed>) -> &str {
    routed.and_then(Routed::shard).map_or("-", |shard| shard.name.as_str())
}

/// Returns the request's path for logging. If its last segment is a room name, as in a request for a meeting's page,
/// that segment is replaced by `*`. So is the name of a pad, together with the rest of the path.
fn path_without_room<'p>(ended: &EndedRequest<'p>) -> Cow<'p, str> {
    let path = str::from_utf8(ended.request.url.path).unwrap_or("?");

    // A pad is named after its room, and Etherpad has paths such as `/p/NAME/export/pdf`.
    if let Some((etherpad, pad)) = path.split_once("/p/")
        && pad.contains('/')
    {
        return format!("{etherpad}/p/*").into();
    }

    let (parent, last) = path.rsplit_once('/').unwrap_or(("", path));
    let ends_in_room = match ended.routed.filter(|routed| routed.service.is_none()) {
        Some(Routed { room: None, .. }) => false,
        Some(Routed { room: Some((_, name)), pin, .. }) => {
            let is_page = *pin == PinOutcome::Previewed && Api::at(path.as_bytes()).is_none();
            is_page || RoomName::new("", last).room() == name.room()
        }
        None if ended.is_health_check => false,
        // The request did not go to a shard: it was redirected, denied or sent to another Jitsi deployment. Its path
        // may still name a room, so classify it here.
        None => {
            !matches!(room::classify(&Request::of(path.as_bytes()), &[""; 0]), Ok(Target::Roomless | Target::Bridge(_)))
        }
    };

    if ends_in_room { format!("{parent}/*").into() } else { path.into() }
}

/// Status and size of the response that was sent to the client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Served {
    /// HTTP status code, or 0 if no response was sent.
    pub(crate) status: u16,
    /// Number of body bytes sent.
    pub(crate) bytes: u64,
}

/// Access log data of a finished request.
pub(crate) struct EndedRequest<'a> {
    pub(crate) client: SocketAddr,
    pub(crate) request: &'a RequestInfo<'a>,
    pub(crate) generated_id: &'a GeneratedId,
    /// The destination, or `None` if the proxy has responded itself.
    pub(crate) routed: Option<&'a Routed>,
    /// Index in the configuration's `routes` of the route that handled the request instead of a shard.
    pub(crate) route: Option<usize>,
    /// Whether the request is a health check, regardless of its path.
    pub(crate) is_health_check: bool,
    /// Number of connection attempts across all shards.
    pub(crate) attempts: u32,
    /// Duration of the last connection attempt; zero for a pooled connection.
    pub(crate) connect: Option<Duration>,
    /// Time until the shard's response head arrived, measured from the end of the request head.
    pub(crate) response: Option<Duration>,
    pub(crate) total: Duration,
    pub(crate) served: Served,
    /// Cause of the failure, if the request failed.
    pub(crate) error: Option<&'a dyn fmt::Display>,
}

/// Logs a request. The details of one that has opened a tunnel are logged now, because keeping them until the tunnel
/// closes would cost memory for every idle tunnel.
pub(crate) fn request(shared: &ProxyState, ended: &EndedRequest<'_>) {
    let message = if ended.served.status == 101 { WEBSOCKET } else { "request" };
    let settings = shared.settings.load();
    let is_health_check = || ended.is_health_check || HEALTH_CHECK_PATHS.contains(&ended.request.url.path);
    let enabled = match settings.access {
        AccessLog::Off => false,
        AccessLog::Requests => ended.error.is_some() || !is_health_check(),
        AccessLog::All => true,
    };
    if !enabled || !tracing::enabled!(target: TARGET, tracing::Level::INFO) {
        return warn_if_failed(shared, ended);
    }

    let routed = ended.routed;
    access::write(message, |line| {
        line.address("client", ended.client);
        line.quoted("method", str::from_utf8(ended.request.method).unwrap_or("?"));
        line.unquoted("path", &path_without_room(ended));
        line.number("status", ended.served.status.into());
        line.display("room", &Room(routed.and_then(Routed::key)));
        line.quoted("shard", shard_name(routed));

        // Omit `pin` from the `websocket` line. The `tunnel` line for the same WebSocket has it, and log queries that
        // count pins would otherwise count it twice.
        if message != WEBSOCKET {
            line.quoted("pin", routed.map_or(PinOutcome::Roomless, |routed| routed.pin).as_str());
        }

        line.number("attempts", ended.attempts.into());
        line.millis("connect_ms", ended.connect);
        line.millis("response_ms", ended.response);
        line.millis("total_ms", Some(ended.total));
        line.number("bytes", ended.served.bytes);

        if let Some(error) = ended.error {
            line.display("error", error);
        }
        write_client_fields(line, ended, &settings);
        if let Some(route) = ended.route {
            line.number("route", route as u64);
        }
    });
}

fn write_client_fields(line: &mut Line<'_>, ended: &EndedRequest<'_>, settings: &Settings) {
    let request = ended.request;
    line.ip("client_ip", request.client_address(ended.client.ip(), settings.trusted()));

    for (name, value) in
        [("host", request.host), ("user_agent", request.user_agent), ("request_id", request.id(ended.generated_id))]
    {
        let value = &value[..value.len().min(MAX_HEADER_BYTES)];
        match str::from_utf8(value) {
            Ok(text) => line.quoted(name, text),
            Err(_) => line.quoted(name, &String::from_utf8_lossy(value)),
        }
    }
}

/// Logs a rate-limited warning for a failed request, so that failures are visible with the access log disabled.
fn warn_if_failed(shared: &ProxyState, ended: &EndedRequest<'_>) {
    if let Some(error) = ended.error
        && let Some(times) = shared.limits.throttles.failed.due(Instant::now())
    {
        let shard = shard_name(ended.routed);
        let status = ended.served.status;
        tracing::warn!(client = %ended.client, shard, route = ended.route, status, times, "request failed: {error}");
    }
}

/// Access log data of a closed tunnel.
#[derive(Debug)]
pub(crate) struct EndedTunnel {
    pub(crate) client: SocketAddr,
    pub(crate) room: Option<RoomKey>,
    pub(crate) shard: ShardId,
    pub(crate) pin: PinOutcome,
    /// The side that closed the tunnel, or the reason for closing it.
    pub(crate) end: &'static str,
    pub(crate) to_shard_bytes: u64,
    pub(crate) to_client_bytes: u64,
    pub(crate) duration: Duration,
}

/// Logs a closed tunnel. The shard name is `-` if the shard has since been removed.
pub(crate) fn tunnel(shared: &ProxyState, ended: &EndedTunnel) {
    if shared.settings.load().access == AccessLog::Off || !tracing::enabled!(target: TARGET, tracing::Level::INFO) {
        return;
    }

    let shards = shared.routing.router.shards();
    access::write("tunnel", |line| {
        line.address("client", ended.client);
        line.display("room", &Room(ended.room));
        line.quoted("shard", shards.get(ended.shard).map_or("-", |shard| shard.name.as_str()));
        line.quoted("pin", ended.pin.as_str());
        line.quoted("end", ended.end);
        line.number("to_shard_bytes", ended.to_shard_bytes);
        line.number("to_client_bytes", ended.to_client_bytes);
        line.number("seconds", ended.duration.as_secs());
    });
}
