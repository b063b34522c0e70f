//! Label values as enums, which keeps cardinality bounded and avoids label lookups.

/// A closed set of label values.
pub trait Label: Copy + 'static {
    /// Every value, in the order of [`Label::index`].
    const ALL: &'static [Self];
    /// Returns the label value as it appears in `/metrics`.
    fn as_str(self) -> &'static str;
    /// Position in [`Label::ALL`].
    fn index(self) -> usize;
}

/// Defines an enum that implements [`Label`], which must be in scope.
#[macro_export]
macro_rules! label {
    ($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum $name { $($(#[$doc])* $variant,)+ }

        impl Label for $name {
            const ALL: &'static [Self] = &[$(Self::$variant,)+];

            fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }

            fn index(self) -> usize {
                self as usize
            }
        }
    };
}

label! {
    /// Outcome of a request to a shard.
    RequestOutcome {
        /// A 1xx as the final response, which never happens for an ordinary request.
        Informational = "1xx",
        /// 2xx.
        Success = "2xx",
        /// 3xx.
        Redirect = "3xx",
        /// 4xx, from the shard.
        ClientError = "4xx",
        /// 5xx, from the shard.
        ServerError = "5xx",
        /// The connection to the shard could not be established.
        ConnectFailed = "connect_failed",
        /// The shard sent nothing for longer than `upstream.response_timeout`.
        ShardTimeout = "shard_timeout",
        /// The shard closed the connection early or sent invalid HTTP.
        ShardFailed = "shard_failed",
        /// The client disconnected before the response.
        ClientGone = "client_gone",
        /// Roompin refused the request after choosing a shard.
        Refused = "refused",
    }
}

impl RequestOutcome {
    /// Outcomes that count as failures of the shard or the proxy, as opposed to the client.
    pub const FAILED: [Self; 5] =
        [Self::ServerError, Self::ConnectFailed, Self::ShardTimeout, Self::ShardFailed, Self::Refused];

    /// Returns the outcome for the status code of a shard's final response.
    #[must_use]
    pub fn from_status(status: u16) -> Self {
        match status {
            100..=199 => Self::Informational,
            200..=299 => Self::Success,
            300..=399 => Self::Redirect,
            400..=499 => Self::ClientError,
            500..=599 => Self::ServerError,
            _ => Self::ShardFailed,
        }
    }
}

label! {
    /// Outcome of an attempt to open a tunnel.
    TunnelOutcome {
        /// The shard responded with 101.
        Opened = "opened",
        /// The shard responded with a status other than 101.
        Refused = "refused",
        /// The connection failed, the response timed out, or the response was invalid.
        Failed = "failed",
        /// The client disconnected before the response.
        ClientGone = "client_gone",
    }
}

label! {
    /// Outcome of a client's attempt to open an XMPP session for a room.
    #[allow(unreachable_pub, reason = "`label!` declares public enums")]
    JoinOutcome {
        /// The client has logged in.
        Accepted = "accepted",
        /// The WebSocket handshake has failed.
        NoWebSocket = "no_websocket",
        /// The shard has refused a token that has not expired.
        TokenRefused = "token_refused",
        /// The shard has refused the WebSocket that a client opens to its bridge after it has joined.
        BridgeRefused = "bridge_refused",
    }
}

label! {
    /// Reason why a tunnel closed.
    CloseReason {
/// The client's connection ended before the shard's. This means that the client aborted it, because in a clean
/// WebSocket close the server ends the TCP connection first.
        Client = "client",
        /// The shard's connection ended first. This includes a clean close by the client, because a WebSocket server
        /// closes the TCP connection first (RFC 6455 §7.1.1).
        Shard = "shard",
        /// No traffic in either direction for `tunnels.idle`.
        Idle = "idle",
        /// This proxy is shutting down.
        Drain = "drain",
        /// The tunnel's room was moved to another shard.
        Moved = "moved",
        /// A socket error.
        Error = "error",
        /// The receiving side read too slowly while buffers were scarce.
        Slow = "slow",
    }
}

label! {
    /// Direction of traffic through a tunnel.
    Direction {
        /// From the client to the shard.
        ToShard = "to_shard",
        /// From the shard to the client.
        ToClient = "to_client",
    }
}

label! {
    /// Result of a health check.
    ProbeResult {
        /// The shard is healthy.
        Ok = "ok",
        /// The shard is unhealthy or did not respond in time.
        Failed = "failed",
    }
}

label! {
    /// Reason why the proxy itself rejected a connection or request.
    FrontRefusal {
        /// The request head did not arrive within `front.head_timeout`.
        HeadTimeout = "head_timeout",
        /// The request head is larger than `front.head_max_bytes`.
        HeadTooLarge = "head_too_large",
        /// Not HTTP, or ambiguous HTTP (two lengths, folded headers, bare CR).
        BadRequest = "bad_request",
        /// Plain HTTP on a TLS port.
        PlainHttp = "plain_http",
        /// The room's name is longer than 2,048 bytes.
        NameTooLong = "name_too_long",
        /// The limit `front.max_connections` was reached.
        TooManyConnections = "too_many_connections",
        /// The client address has reached `front.source_connections`.
        SourceConnections = "source_connections",
        /// The client address has exceeded the rate limit `front.source_requests`.
        SourceRequests = "source_requests",
        /// A request body arrived more slowly than `front.body_timeout` and `front.body_rate` allow.
        BodyTimeout = "body_timeout",
        /// The PROXY header that `front.accept_proxy` requires was malformed or did not arrive in time.
        ProxyHeader = "proxy_header",
        /// `front.accept_proxy` requires a PROXY header, but the peer is not in `front.trusted_proxies`.
        ProxyUntrusted = "proxy_untrusted",
        /// The shard has reached `upstream.shard_connections`, and its queue has reached `upstream.queue`.
        QueueFull = "queue_full",
        /// The request waited for a connection slot for longer than `upstream.queue_timeout`.
        QueueTimeout = "queue_timeout",
        /// An upgrade request has a body.
        UpgradeWithBody = "upgrade_with_body",
        /// The request has already passed through this process: a forwarding loop.
        Loop = "loop",
        /// The room is on the list `rooms.banned`.
        Banned = "banned",
        /// No shard is ready for a new room.
        NoShard = "no_shard",
        /// The pin table has reached `rooms.max_pins`.
        TableFull = "table_full",
        /// The room is pinned to a shard that discovery has not found yet.
        Awaited = "awaited",
        /// The proxy is still receiving pins from the other replicas and found no replica to query.
        Joining = "joining",
        /// The room's shard, or every shard tried, does not accept connections.
        Unreachable = "unreachable",
        /// A shard accepted the connection but did not respond in time.
        ShardTimeout = "shard_timeout",
        /// A shard sent invalid HTTP or closed the connection early.
        ShardBroken = "shard_broken",
        /// The client is in `front.deny`, or is not in a route's `allow`.
        Denied = "denied",
        /// A route's servers were unreachable, did not respond in time or sent an invalid response.
        RouteFailed = "route_failed",
/// The proxy lacks memory, file descriptors or ports, or the client address has used up its share of them.
        Overloaded = "overloaded",
/// The pin table is filling up, and the client address has created more than its share of the pins.
        SourceRooms = "source_rooms",
/// The request arrived on a TLS connection that the proxy terminates, but its host is in `tls.passthrough`.
        Misdirected = "misdirected",
        /// The request body exceeds the `max_body` of its route.
        BodyTooLarge = "body_too_large",
        /// The client did not read a response within `front.write_timeout`.
        WriteTimeout = "write_timeout",
    }
}

label! {
    /// Outcome of processing a stick table entry received from HAProxy.
    HaproxyUpdateOutcome {
        /// The room was unknown to this proxy.
        New = "new",
        /// The room is already on the same shard.
        Same = "same",
        /// The room was moved to the shard that HAProxy reported.
        Followed = "followed",
        /// The room kept its shard, and HAProxy was sent an update.
        Kept = "kept",
        /// HAProxy has the room on two shards, under two spellings.
        Split = "split",
        /// The entry's server does not match any shard.
        UnknownServer = "unknown_server",
        /// The entry's key is not a valid room name.
        Unusable = "unusable",
        /// The limit `haproxy.max_rooms` was reached.
        Full = "full",
    }
}

label! {
    /// Reason why a connection to `haproxy.listen` was refused.
    HaproxyRefusal {
        /// The peer's address is not in `haproxy.allow`.
        Address = "address",
        /// The peer does not use the peers protocol, or uses an unsupported version.
        Protocol = "protocol",
        /// The peer uses a name that is not configured.
        Name = "name",
    }
}

label! {
    /// Outcome of a TLS handshake.
    Handshake {
        /// A full handshake completed.
        Full = "full",
        /// A session was resumed with a ticket from an earlier connection.
        Resumed = "resumed",
        /// The client disconnected.
        ClientGone = "client_gone",
        /// The handshake did not complete within `front.head_timeout`.
        TimedOut = "timed_out",
        /// The client sent plain HTTP.
        PlainHttp = "plain_http",
        /// No common version, cipher or protocol; the client rejected the certificate; or the data was not TLS.
        Failed = "failed",
    }
}

label! {
    /// The kind of placement preference that could not be satisfied.
    PreferenceKind {
        /// The shard named by the room name's suffix.
        Shard = "shard",
        /// A shard of the preferred release.
        Release = "release",
        /// A shard in the preferred region.
        Region = "region",
    }
}

label! {
    /// Result of an infrequent operation.
    Success {
        /// The operation succeeded.
        Ok = "ok",
        /// The operation failed; the log has the cause.
        Error = "error",
    }
}

impl From<bool> for Success {
    fn from(ok: bool) -> Self {
        if ok { Self::Ok } else { Self::Error }
    }
}
