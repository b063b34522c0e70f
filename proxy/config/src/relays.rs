//! Types for `tls.turn` and `tls.passthrough`.

use std::time::Duration;

use crate::{Peer, ProxyVersion};

/// Maximum number of entries in `tls.passthrough`.
pub const MAX_PASSTHROUGH: usize = 256;
/// Name of the `tls.turn` server in metrics and logs. A passthrough server is named by its `server_name`.
pub const TURN_SERVER: &str = "turn";

/// The servers to which connections on TLS listeners are relayed instead of being served as HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relays {
    /// The TURN server, which receives a PROXY header and the decrypted data; `None` (the default) disables TURN.
    pub turn: Option<Peer>,
    /// Servers that terminate TLS themselves. Empty by default.
    pub passthrough: Vec<Passthrough>,
    /// Idle timeout of a relayed connection. Default 65 min.
    pub idle: Duration,
}

/// A server that receives the connections for a server name unchanged (`tls.passthrough[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passthrough {
    /// Name or wildcard in lower case.
    pub server_name: String,
    /// Address of the server.
    pub address: Peer,
    /// Version of the PROXY protocol header to send; `None` (the default) sends no header.
    pub send_proxy: Option<ProxyVersion>,
}

impl Relays {
    /// Returns the name and address of each server.
    pub fn servers(&self) -> impl Iterator<Item = (&str, &Peer)> {
        let passthrough = self.passthrough.iter().map(|entry| (entry.server_name.as_str(), &entry.address));
        self.turn.iter().map(|address| (TURN_SERVER, address)).chain(passthrough)
    }
}
