//! The values of the label `reason` in `roompin_front_refusals_total`.

common::label! {
    /// Reason why the proxy itself rejected a connection or request.
    pub enum FrontRefusal {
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
