//! Parsers for socket addresses: those to listen on, and those to connect to.

use std::net::{Ipv6Addr, SocketAddr};

use crate::{
    Peer,
    hosts::{is_dns_name, parse_ip, parse_socket},
    report::clip,
    section::Field,
};

/// Parses the forms that name only a port: `443`, `:443`, `*:443` and HAProxy's `:::443`.
pub(crate) fn parse_port_only(text: &str) -> Option<u16> {
    let port = [":::", "*:", ":"].into_iter().find_map(|prefix| text.strip_prefix(prefix));
    port.unwrap_or(text).parse().ok()
}

/// Parses an address to listen on. A port without a host means all IPv4 and IPv6 addresses.
pub fn parse_listen(text: &str) -> Option<SocketAddr> {
    parse_port_only(text).map(|port| (Ipv6Addr::UNSPECIFIED, port).into()).or_else(|| parse_socket(text))
}

/// Returns whether `text` is a DNS name and not a mistyped IPv4 address.
fn is_host_name(text: &str) -> bool {
    is_dns_name(text) && !text.chars().all(|c| c.is_ascii_digit() || c == '.')
}

/// Returns the error for an invalid address, with a hint if it is a common mistake.
fn invalid(expected: &str, text: &str) -> String {
    let port = text.rsplit(':').next().and_then(|port| port.parse::<u64>().ok());
    let hint = if text.contains("://") {
        "; remove the URL's scheme and path"
    } else if text.contains(',') {
        "; write several addresses as a list in brackets"
    } else if port.is_some_and(|port| port > u64::from(u16::MAX)) {
        "; the highest port is 65535"
    } else {
        ""
    };
    format!("must be {expected}, not \"{}\"{hint}", clip(text))
}

/// Returns whether a connection to `address` would reach the local socket bound to `listen`.
pub fn loops_back_to(address: SocketAddr, listen: SocketAddr) -> bool {
    let to = address.ip().to_canonical();
    let at = listen.ip().to_canonical();
    let wildcard_match = at.is_unspecified() && (to.is_loopback() || to.is_unspecified());
    address.port() == listen.port() && listen.port() != 0 && (to == at || wildcard_match)
}

impl Field<'_> {
    /// Parses an address to bind. Port 0 selects a free port.
    pub(crate) fn bind_address(&self) -> Result<SocketAddr, String> {
        let text = self.text()?;
        parse_listen(text)
            .ok_or_else(|| invalid("a port, or an IP address or localhost with a port, such as 10.0.0.1:8080", text))
    }

    /// Parses an IP address and port to connect to.
    pub(crate) fn peer_address(&self) -> Result<SocketAddr, String> {
        self.connect_address("an IP address and a port, such as 10.0.0.1:80")
    }

    /// Parses an IP address or host name, and a port to connect to.
    pub(crate) fn host_address(&self) -> Result<Peer, String> {
        let text = self.text()?;
        if is_host_name(text) {
            return Err(format!("requires a port, such as {}:80", clip(text)));
        }

        match text.parse() {
            Ok(Peer::Name { host, port }) if is_host_name(&host) && parse_ip(&host).is_none() => {
                Ok(Peer::Name { host: host.to_ascii_lowercase(), port })
            }
            _ => self.connect_address("an IP address or host name and a port, such as 10.0.0.1:80").map(Peer::Address),
        }
    }

    /// Like [`Self::host_address`], but refuses the proxy's own listen addresses.
    pub(crate) fn server_address(&self) -> Result<Peer, String> {
        let server = self.host_address()?;
        if let Peer::Address(address) = server
            && let Some(listen) = self.context.listen_addresses().find(|listen| loops_back_to(address, *listen))
        {
            return Err(format!("{address} is this proxy itself, which listens on {listen}"));
        }
        Ok(server)
    }

    /// Parses the address of a DNS server. The port defaults to 53.
    pub(crate) fn dns_server(&self) -> Result<SocketAddr, String> {
        match parse_ip(self.text()?) {
            Some(ip) => Ok(SocketAddr::new(ip, 53)),
            None => self.connect_address("an IP address with an optional port, such as 10.0.0.10"),
        }
    }

    fn connect_address(&self, expected: &str) -> Result<SocketAddr, String> {
        let text = self.text()?;
        if let Some(ip) = parse_ip(text) {
            return Err(format!("requires a port, such as {}", SocketAddr::new(ip, 80)));
        }

        let address = parse_socket(text).ok_or_else(|| invalid(expected, text))?;
        if address.port() == 0 {
            return Err("must have a port from 1 to 65535, not 0".into());
        }
        if address.ip().is_unspecified() {
            return Err(format!("must be a specific address, not the wildcard {}", address.ip()));
        }

        Ok(address)
    }
}
