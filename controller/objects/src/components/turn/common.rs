//! Values that coturn shares with the bridges and Prosody.

/// The address under which TURN clients reach a bridge. It is reserved for documentation (RFC 5737), so no network
/// routes it.
pub(crate) const PEER_IP: &str = "192.0.2.1";
/// Name of the variable and of the Secret entry that hold the secret shared by Prosody and coturn.
pub const CREDENTIALS: &str = "TURN_CREDENTIALS";
