//! The workloads of a comparison and the labels of their rows.

use testkit::stub::StubShard;

use super::result::{KeyType, RequestKind};

/// A GET request with a minimal response.
pub(super) const SMALL: RequestKind = RequestKind {
    body_bytes: 0,
    answer_bytes: None,
    tls: false,
    access_log: false,
    http2: false,
    streams: None,
    handshake: None,
    pingora: false,
};
/// A typical BOSH request: one XMPP stanza in a `<body>` wrapper.
pub(super) const POST: RequestKind = RequestKind { body_bytes: 512, ..SMALL };
/// A response with the size of a web page.
const MEDIUM: RequestKind = RequestKind { answer_bytes: Some(20_000), ..SMALL };
/// A response with the size of an application bundle.
const LARGE: RequestKind = RequestKind { answer_bytes: Some(StubShard::MAX_ANSWER), ..SMALL };
const HTTP2: RequestKind = RequestKind { tls: true, http2: true, ..SMALL };

/// The label that selects the measurements of whole sites.
pub(super) const SITES_LABEL: &str = "First visits to a whole site";
/// The label that selects the split measurements.
pub(super) const SPLITS_LABEL: &str = "Split rooms";

/// A workload that is measured at peak load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Workload {
    Joins,
    RoundTrips,
    Presence,
    Opening,
    Requests(RequestKind),
    Turn,
}

impl Workload {
    pub(super) const ALL: [Self; 22] = [
        Self::Joins,
        Self::RoundTrips,
        Self::Presence,
        Self::Opening,
        Self::Requests(SMALL),
        Self::Requests(POST),
        Self::Requests(RequestKind { access_log: true, ..SMALL }),
        Self::Requests(RequestKind { tls: true, ..SMALL }),
        Self::Requests(MEDIUM),
        Self::Requests(RequestKind { tls: true, ..MEDIUM }),
        Self::Requests(LARGE),
        Self::Requests(RequestKind { tls: true, ..LARGE }),
        Self::Requests(HTTP2),
        Self::Requests(RequestKind { access_log: true, ..HTTP2 }),
        Self::Requests(RequestKind { streams: Some(16), ..HTTP2 }),
        Self::Requests(RequestKind { answer_bytes: MEDIUM.answer_bytes, ..HTTP2 }),
        Self::Requests(RequestKind { answer_bytes: MEDIUM.answer_bytes, access_log: true, ..HTTP2 }),
        Self::Requests(RequestKind { pingora: true, ..SMALL }),
        Self::Requests(RequestKind { pingora: true, ..HTTP2 }),
        Self::Requests(RequestKind { tls: true, handshake: Some(KeyType::Ecdsa), ..SMALL }),
        Self::Requests(RequestKind { tls: true, handshake: Some(KeyType::Rsa), ..SMALL }),
        Self::Turn,
    ];

    pub(super) fn label(self) -> String {
        match self {
            Self::Joins => "Complete joins".to_owned(),
            Self::RoundTrips => "WebSocket round trips".to_owned(),
            Self::Presence => "Presence stanzas in bursts".to_owned(),
            Self::Opening => "WebSockets opened".to_owned(),
            Self::Requests(kind) => kind.label(),
            Self::Turn => "TURN over TLS, MB relayed".to_owned(),
        }
    }
}

impl RequestKind {
    pub(super) fn is_large(self) -> bool {
        self.answer_bytes == LARGE.answer_bytes
    }

    fn label(self) -> String {
        let what = match (self.handshake, self.answer_bytes) {
            (Some(KeyType::Ecdsa), _) => return "Full TLS handshakes, ECDSA".to_owned(),
            (Some(KeyType::Rsa), _) => return "Full TLS handshakes, RSA".to_owned(),
            (None, None) if self.body_bytes > 0 => "small POST".to_owned(),
            (None, None) => "small response".to_owned(),
            (None, Some(bytes @ ..1_000_000)) => format!("{} KB response", bytes / 1_000),
            (None, Some(bytes)) => format!("{} MB response", bytes / 1_000_000),
        };
        let [tls, log, path] = [(self.tls, ", TLS"), (self.access_log, ", access log"), (self.pingora, ", pingora")]
            .map(|(on, word)| if on { word } else { "" });
        let streams = self.streams.map_or_else(String::new, |streams| format!(", {streams} streams"));
        let protocol = if self.http2 { "HTTP/2" } else { "HTTP/1.1" };
        format!("{protocol}, {what}{tls}{streams}{log}{path}")
    }
}

/// A kind of connection whose memory is measured while it is idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Idle {
    /// All connections of a browser in a meeting.
    Participant,
    Tunnel {
        tls: bool,
    },
    Http2,
    /// An HTTP/2 connection that has loaded a page.
    Http2Page,
    Turn,
}

impl Idle {
    pub(super) const ALL: [Self; 6] = [
        Self::Participant,
        Self::Tunnel { tls: false },
        Self::Tunnel { tls: true },
        Self::Http2,
        Self::Http2Page,
        Self::Turn,
    ];

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Participant => "Participant in a meeting, TLS",
            Self::Tunnel { tls: false } => "Idle WebSocket",
            Self::Tunnel { tls: true } => "Idle WebSocket, TLS",
            Self::Http2 => "Idle HTTP/2 connection",
            Self::Http2Page => "Idle HTTP/2 connection after a page",
            Self::Turn => "Idle TURN connection",
        }
    }
}
