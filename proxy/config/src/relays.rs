//! Types for `tls.turn` and `tls.passthrough`.

use std::time::Duration;

use crate::{
    Peer, ProxyVersion,
    read::relays::{passthrough, proxy_version, server_name, turn},
    setting::{
        kinds::{duration, optional, required, sections},
        settings,
    },
    shards::send_proxy,
    units::{DAY, MINUTE, SECOND},
};

/// Maximum number of entries in `tls.passthrough`.
pub const MAX_PASSTHROUGH: usize = 256;
/// Name of the `tls.turn` server in metrics and logs. A passthrough server is named by its `server_name`.
pub const TURN_SERVER: &str = "turn";

settings! {
    /// The servers to which connections on TLS listeners are relayed instead of being served as HTTP.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Relays {
        /// [TURN server](configuration/tls.md#turn-and-passthrough) that shares the TLS listeners, such as coturn's
        /// `tcp-proxy-port`.
        // It receives a PROXY header and the decrypted data.
        pub turn: Option<Peer> = optional(turn)
            .unwrap_or_default()
            .values("host and port, `off`")
            .default_text("`off`")
            .example("127.0.0.1:3479"),
        /// Servers that [terminate TLS themselves](configuration/tls.md#turn-and-passthrough).
        pub passthrough: Vec<Passthrough> = sections(PassthroughItem::manual).read_with(passthrough),
        /// Idle timeout of TURN and passthrough connections. A TURN client without media can be silent for an hour.
        // A TURN allocation lasts up to an hour before its client refreshes it (RFC 8656 §7.2).
        pub idle: Duration = duration(65 * MINUTE, SECOND..=7 * DAY).named("relay_idle").haproxy("`timeout tunnel`"),
    }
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

settings! {
    /// An item of `tls.passthrough`, which becomes a [`Passthrough`].
    pub(crate) struct PassthroughItem {
        /// Server name (SNI) to relay. A wildcard matches one DNS label, and an exact name takes precedence.
        pub(crate) server_name: Option<String> =
            required(server_name).values("name or wildcard").haproxy("`req.ssl_sni`").example("turn.example.org"),
        /// Address of the server.
        pub(crate) address: Option<Peer> = required(|field| field.server_address())
            .values("host and port")
            .haproxy("`server`")
            .example("10.0.0.1:5349"),
        /// Sends the client's address in a PROXY header. `true` means `v2`.
        pub(crate) send_proxy: Option<ProxyVersion> = send_proxy().parse_with(proxy_version).haproxy("`send-proxy`"),
    }
}

impl Relays {
    /// Returns the name and address of each server.
    pub fn servers(&self) -> impl Iterator<Item = (&str, &Peer)> {
        let passthrough = self.passthrough.iter().map(|entry| (entry.server_name.as_str(), &entry.address));
        self.turn.iter().map(|address| (TURN_SERVER, address)).chain(passthrough)
    }
}
