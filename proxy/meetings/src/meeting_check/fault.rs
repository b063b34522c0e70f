//! The faults that prevent meetings from starting on a shard, and advice for operators on fixing each.

use serde::{Deserialize, Serialize};

pub const LOOP_CURE: &str = "The shard's address leads back to the proxy. Use the server's own address.";

/// A fault that the meeting check found on a shard. Its `Display` text describes the cause to the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Fault {
    #[error("the web server cannot be reached: {0}")]
    WebServer(String),
    #[error("the web server responds to {0} with status {1}")]
    MissingFile(String, u16),
    #[error("the web server does not insert config.js into the page")]
    NoIncludes,
    #[error("config.js lacks a comma after the value in line {0}")]
    MissingComma(usize),
    #[error("interface_config.js lacks a comma after the value in line {0}")]
    MissingInterfaceComma(usize),
    #[error("the XMPP WebSocket's handshake gets status {0} instead of 101")]
    Handshake(u16),
    #[error("the XMPP WebSocket fails: {0}")]
    Stream(String),
    #[error("Prosody does not serve the domain {0}")]
    UnknownDomain(String),
    #[error("Prosody offers no way to log in to {0}")]
    NoMechanism(String),
    #[error("Jicofo does not respond")]
    Jicofo,
    #[error("Jicofo has stopped responding over HTTP")]
    JicofoHttp,
    #[error("no bridge is connected to Jicofo")]
    NoBridge,
    #[error("no bridge accepts conferences ({0})")]
    BridgesUnavailable(String),
    /// An operation has timed out. The shard is then slow, which does not keep meetings from starting.
    #[error("{0} times out")]
    Timeout(String),
}

impl Fault {
    /// Returns the category under which `ctl status` and the `roompin_findings` metric list the fault.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::WebServer(_)
            | Self::MissingFile(..)
            | Self::NoIncludes
            | Self::MissingComma(_)
            | Self::MissingInterfaceComma(_) => "web",
            Self::Handshake(_) | Self::Stream(_) | Self::UnknownDomain(_) | Self::NoMechanism(_) => "websocket",
            Self::Jicofo | Self::JicofoHttp => "jicofo",
            Self::NoBridge | Self::BridgesUnavailable(_) => "bridges",
            Self::Timeout(_) => "slow",
        }
    }

    /// Returns whether the web server has closed the connection, or has responded with status 500 or above.
    pub fn is_server_error(&self) -> bool {
        matches!(self, Self::WebServer(_) | Self::Stream(_) | Self::Handshake(500..) | Self::MissingFile(_, 500..))
    }

    pub fn cure(&self) -> &'static str {
        match self {
            Self::WebServer(_) => "Check nginx, the shard's address and the firewall.",
            Self::MissingFile(..) => {
                "Check the paths in nginx's site, the file's permissions, and that server_name is jitsi.domain."
            }
            Self::NoIncludes => "Add 'ssi on;' to nginx's site.",
            Self::MissingComma(_) | Self::MissingInterfaceComma(_) => {
                "Add the comma. Browsers show an empty page until then."
            }
            Self::Handshake(508) => LOOP_CURE,
            Self::Handshake(500..) => "Start Prosody, and check proxy_pass in nginx's location for /xmpp-websocket.",
            Self::Handshake(404) => {
                "Enable Prosody's modules websocket and smacks, and check that jitsi.domain is the site's domain and \
                 that nginx forwards /xmpp-websocket with the Host header."
            }
            Self::Handshake(300..=399 | 401 | 403) => {
                "Remove the redirect or access restriction from nginx's location for /xmpp-websocket, or exempt the proxies."
            }
            Self::Handshake(_) => {
                "nginx needs a location for /xmpp-websocket that forwards the Upgrade and Connection headers to Prosody \
                 over HTTP/1.1."
            }
            Self::Stream(_) | Self::Timeout(_) => "Check Prosody's log and load, and restart it if it hangs.",
            Self::UnknownDomain(_) => {
                "Make the hosts in config.js match Prosody's VirtualHost and Component lines. If the proxy cannot read \
                 them from config.js, set jitsi.xmpp_domain. prosody.cfg.lua must Include conf.d."
            }
            Self::NoMechanism(_) => {
                "Look in Prosody's log for an authentication module that failed to load, and set \
                 consider_websocket_secure = true."
            }
            Self::Jicofo => {
                "Start or restart Jicofo. If it runs, check its log, its XMPP password and address, that Prosody can \
                 read its TLS key, that Jicofo trusts Prosody's certificate, and that the focus component is in \
                 Jicofo's roster (prosodyctl mod_roster_command)."
            }
            Self::JicofoHttp => {
                "Start or restart Jicofo. If you have disabled its HTTP port, restart or upgrade the proxy."
            }
            Self::NoBridge => {
                "Start or restart the bridge. If it runs, check its log, its XMPP password and address, and that its \
                 muc_jids is Jicofo's brewery-jid."
            }
            Self::BridgesUnavailable(_) => {
                "If Jicofo does not know the bridges, restart it and check its brewery-jid. Otherwise, check their logs. \
                 Jicofo avoids a bridge for a minute after that has hung."
            }
        }
    }
}
