//! IP addresses, host names and peers, as written in the configuration file and the command line.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    str::FromStr,
};

/// Error in parsing a [`Peer`] or an [`Advertise`]. The message is worded so that it can be printed after the field's
/// name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The text is neither an address nor a DNS name with a port.
    #[error("must be an address or a DNS name with a port, such as 10.0.0.1:7946 or roompin-mesh:7946")]
    NotAPeer,
    /// The port is missing or 0.
    #[error("requires a port from 1 to 65535, such as :7946")]
    NoPort,
    /// The address is `0.0.0.0` or `::`.
    #[error("must be a specific address, not the wildcard {0}")]
    Unspecified(IpAddr),
    /// The text is not an IP address with an optional port.
    #[error("must be an IP address with an optional port, such as 10.0.0.1 or 10.0.0.1:7946")]
    NotAnAddress,
}

impl FromStr for Peer {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        if text.parse::<IpAddr>().is_ok() {
            return Err(HostError::NoPort);
        }
        if let Ok(address) = text.parse::<SocketAddr>() {
            return match (address.ip(), address.port()) {
                (_, 0) => Err(HostError::NoPort),
                (ip, _) if ip.is_unspecified() => Err(HostError::Unspecified(ip)),
                _ => Ok(Self::Address(address)),
            };
        }

        let (host, port) = text.rsplit_once(':').unwrap_or((text, ""));
        if !is_dns_name(host) {
            return Err(HostError::NotAPeer);
        }
        let port = port.parse().ok().filter(|port| *port != 0).ok_or(HostError::NoPort)?;
        Ok(Self::Name { host: host.to_owned(), port })
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

impl FromStr for Advertise {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        let (ip, port) = match (parse_ip(text), parse_socket(text)) {
            (Some(ip), _) => (ip, None),
            (_, Some(address)) if address.port() == 0 => return Err(HostError::NoPort),
            (_, Some(address)) => (address.ip(), Some(address.port())),
            _ => return Err(HostError::NotAnAddress),
        };
        if ip.is_unspecified() { Err(HostError::Unspecified(ip)) } else { Ok(Self { ip, port }) }
    }
}

impl fmt::Display for Advertise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => SocketAddr::new(self.ip, port).fmt(f),
            None => self.ip.fmt(f),
        }
    }
}

/// Maximum length of a DNS name in text form.
const MAX_NAME: usize = 253;

/// Returns whether `text` is a syntactically valid DNS name.
pub(crate) fn is_dns_name(text: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len()) && label.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
    };
    let bare = text.strip_suffix('.').unwrap_or(text);
    bare.len() <= MAX_NAME && bare.split('.').all(label)
}

/// The address at which other replicas reach this one. The port defaults to that of `cluster.listen`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advertise {
    /// The IP address; never `0.0.0.0` or `::`.
    pub ip: IpAddr,
    /// The port, if it differs from the listen port.
    pub port: Option<u16>,
}

/// A host and port at which one or several replicas listen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Peer {
    /// The address of one replica.
    Address(SocketAddr),
    /// A DNS name; each of its addresses is a replica.
    Name {
        /// The DNS name.
        host: String,
        /// The port that all of these replicas listen on.
        port: u16,
    },
}

/// Parses an IP address, which may be in brackets, or `localhost`.
pub(crate) fn parse_ip(text: &str) -> Option<IpAddr> {
    if text.eq_ignore_ascii_case("localhost") {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text).parse().ok()
}

/// Parses `IP:PORT` or `localhost:PORT`.
pub(crate) fn parse_socket(text: &str) -> Option<SocketAddr> {
    match text.split_once(':') {
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => {
            Some((Ipv4Addr::LOCALHOST, port.parse().ok()?).into())
        }
        _ => text.parse().ok(),
    }
}
