//! The label values of the metrics for shards and rooms.

use common::label;

label! {
    /// Outcome of a request to a shard.
    pub enum RequestOutcome {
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
    /// The kinds of requests whose response times differ.
    pub enum RequestKind {
        /// A page, a file, or any other request that the shard responds to at once.
        Page = "page",
        /// A BOSH request, which Prosody holds until it has something to send.
        Bosh = "bosh",
        /// A WebSocket's handshake.
        WebSocket = "websocket",
    }
}

label! {
    /// Outcome of an attempt to open a tunnel.
    pub enum TunnelOutcome {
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
    pub enum JoinOutcome {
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
    pub enum CloseReason {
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
    /// Direction of traffic.
    pub enum Direction {
        /// From the client to the shard.
        ToShard = "to_shard",
        /// From the shard to the client.
        ToClient = "to_client",
    }
}

label! {
    /// Result of a health check.
    pub(super) enum ProbeResult {
        /// The shard is healthy.
        Ok = "ok",
        /// The shard is unhealthy or did not respond in time.
        Failed = "failed",
    }
}

label! {
    /// The kind of placement preference that could not be satisfied.
    pub(super) enum PreferenceKind {
        /// The shard named by the room name's suffix.
        Shard = "shard",
        /// A shard of the preferred release.
        Release = "release",
        /// A shard in the preferred region.
        Region = "region",
    }
}
