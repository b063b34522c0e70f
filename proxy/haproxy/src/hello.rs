//! Handshake of the peers protocol: the hello message and the status line that accepts or rejects it.

/// Protocol version that this replica speaks. HAProxy 1.8 and later offer it first.
const PROTOCOL: &str = "HAProxyS 2.1";
/// Maximum length of a hello line, including its terminator. Peer names are no longer than host names.
pub(super) const MAX_LINE: usize = 512;

/// Status code sent in response to a hello (doc/peers.txt, "Handshake").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Accepted,
    TryAgain,
    Protocol,
    Version,
    /// The hello is addressed to a name other than the receiver's.
    WrongName,
    /// The receiver does not know the sender's name.
    UnknownPeer,
}

impl Status {
    const ALL: [(Self, u16); 6] = [
        (Self::Accepted, 200),
        (Self::TryAgain, 300),
        (Self::Protocol, 501),
        (Self::Version, 502),
        (Self::WrongName, 503),
        (Self::UnknownPeer, 504),
    ];

    /// Formats the status line, including its terminator.
    pub(super) fn line(self) -> String {
        let code = Self::ALL.iter().find(|(status, _)| *status == self).map_or(501, |(_, code)| *code);
        format!("{code}\n")
    }

    /// Parses a status line without its terminator.
    pub(super) fn read(line: &str) -> Option<Self> {
        let code: u16 = line.trim().parse().ok()?;
        Self::ALL.iter().find(|(_, known)| *known == code).map(|(status, _)| *status)
    }

    /// Returns an explanation of the status for operators.
    pub(super) fn explanation(self) -> &'static str {
        match self {
            Self::Accepted => "handshake accepted",
            Self::TryAgain => "the peer asked to try again later",
            Self::Protocol => "peers protocol error in the handshake",
            Self::Version => "the peer uses a different version of the peers protocol",
            Self::WrongName => {
                "the peer has a different name; set haproxy.peers[].name to the name in its peers section (its -L)"
            }
            Self::UnknownPeer => {
                "the peer does not know haproxy.name; add 'peer <that name> <this address>' to its peers section"
            }
        }
    }
}

/// Hello message of three lines: the protocol version, the receiver's name and the sender's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) to: String,
    pub(super) from: String,
}

impl Hello {
    pub(super) fn write(&self) -> String {
        // HAProxy reads the process id and never uses it.
        format!("{PROTOCOL}\n{}\n{} {} 1\n", self.to, self.from, std::process::id())
    }

    /// Parses the three lines, without their terminators.
    ///
    /// # Errors
    /// Returns the status with which to reject the hello.
    pub(super) fn read(lines: [&str; 3]) -> Result<Self, Status> {
        let [protocol, to, from] = lines;
        let version = protocol.strip_prefix("HAProxyS ").ok_or(Status::Protocol)?;
        let (major, minor) = version.split_once('.').ok_or(Status::Version)?;
        let is_known = major == "2" && minor.parse::<u8>().is_ok_and(|minor| minor <= 1);
        if !is_known {
            // HAProxy reacts to `Status::Version` by reconnecting and offering an older protocol version.
            return Err(Status::Version);
        }

        let from = from.split(' ').next().filter(|name| !name.is_empty()).ok_or(Status::Protocol)?;
        let are_printable = [to, from].iter().all(|name| name.chars().all(|c| c.is_ascii_graphic()));
        if !are_printable || to.is_empty() {
            return Err(Status::Protocol);
        }

        Ok(Self { to: to.to_owned(), from: from.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hello_and_status_round_trip() {
        let hello = Hello { to: "haproxy-0".into(), from: "roompin-1".into() };
        let text = hello.write();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[..2], ["HAProxyS 2.1", "haproxy-0"]);
        assert_eq!(Hello::read([lines[0], lines[1], lines[2]]), Ok(hello.clone()));
        assert_eq!(Hello::read(["HAProxyS 2.0", "haproxy-0", "roompin-1 77 0"]), Ok(hello));
        for (status, code) in Status::ALL {
            assert_eq!(status.line(), format!("{code}\n"));
            assert_eq!(Status::read(&code.to_string()), Some(status));
        }
        assert_eq!(Status::read("404"), None);
    }

    #[test]
    fn invalid_hello_gets_matching_status() {
        for (protocol, status) in [
            ("GET / HTTP/1.1", Status::Protocol),
            ("HAProxyS", Status::Protocol),
            ("HAProxyS 3.0", Status::Version),
            ("HAProxyS 2.2", Status::Version),
            ("HAProxyS two", Status::Version),
        ] {
            assert_eq!(Hello::read([protocol, "a", "b 1 1"]), Err(status), "{protocol}");
        }
        assert_eq!(Hello::read(["HAProxyS 2.1", "a", ""]), Err(Status::Protocol));
    }
}
