//! Values that coturn shares with the bridges and Prosody.

pub(crate) use crate::resources::secrets::TURN_CREDENTIALS_KEY as CREDENTIALS;

/// The address under which TURN clients reach a bridge. It is reserved for documentation (RFC 5737), so no network
/// routes it.
pub(crate) const PEER_IP: &str = "192.0.2.1";
