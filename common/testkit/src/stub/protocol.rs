//! Names and limits that the stub's clients rely on.

/// Header with the stub's name, sent on every response. Proxies never set this header, so a client can rely on it to
/// identify the shard.
pub const SHARD_HEADER: &str = "x-stub-shard";

/// Header in which Jitsi's web server names the shard; see [`super::StubOptions::jitsi_header`].
pub(crate) const JITSI_HEADER: &str = "x-jitsi-shard";

/// Query parameter that sets the size of the response body, up to [`super::StubShard::MAX_ANSWER`].
pub const RESPONSE_SIZE_PARAM: &str = "bytes";

/// If this is the first message in a tunnel, the stub replies with its name instead of an echo.
pub(crate) const WHO: &str = "who";

/// Maximum size of a response body that a client can request.
pub(super) const MAX_RESPONSE_BYTES: usize = 5_000_000;
/// Query parameter with the number of seconds for which a BOSH request is held, like a long poll.
pub const HOLD_PARAM: &str = "hold";
