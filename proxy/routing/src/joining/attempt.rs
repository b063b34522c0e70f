//! The steps of joining a meeting, and the ways in which they fail.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Tls,
    Page,
    WebSocket,
    Login,
    Conference,
    Media,
}

impl Step {
    /// The steps that follow the choice of a shard, in their order.
    pub const OF_SHARD: [Self; 5] = [Self::Page, Self::WebSocket, Self::Login, Self::Conference, Self::Media];

    /// Returns the name in the metrics and the admin API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Tls => "tls",
            Self::Page => "page",
            Self::WebSocket => "websocket",
            Self::Login => "login",
            Self::Conference => "conference",
            Self::Media => "media",
        }
    }
}

/// A part of a step that can fail by itself. Each is judged separately, because otherwise the guests' logins would hide
/// that no host can log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Subject {
    Tls,
    Page,
    Application,
    Library,
    XmppSocket,
    BridgeSocket,
    AnonymousLogin,
    TokenLogin,
    PasswordLogin,
    /// Entering the conference after a login with credentials.
    Conference,
    AnonymousConference,
    Media,
}

impl Subject {
    pub fn step(self) -> Step {
        match self {
            Self::Tls => Step::Tls,
            Self::Page | Self::Application | Self::Library => Step::Page,
            Self::XmppSocket | Self::BridgeSocket => Step::WebSocket,
            Self::AnonymousLogin | Self::TokenLogin | Self::PasswordLogin => Step::Login,
            Self::Conference | Self::AnonymousConference => Step::Conference,
            Self::Media => Step::Media,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum JoinFailure {
    /// The client has rejected the proxy's certificate.
    Certificate,
    /// A browser has loaded the page without TLS, and so allows no microphone.
    PlainHttp,
    /// The shard has responded with this HTTP status.
    Status(u16),
    NoResponse,
    /// A WebSocket's handshake has arrived without `Upgrade`. A client's own firewall can also remove that header.
    NoUpgrade {
        is_from_front: bool,
    },
    /// A browser's WebSocket names no room, so it has reached an arbitrary shard.
    NoRoom,
    Token(TokenError),
    Password,
    /// Prosody could not check the credentials, or Jicofo has responded with an error.
    ServerError,
    /// The room does not exist, although Jicofo has confirmed it.
    RoomNotCreated,
    /// The room has refused the client, usually because of its token.
    NotAllowed,
    NoMedia,
}

/// The reason for which Prosody has refused a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum TokenError {
    Signature,
    Key,
    Issuer,
    Audience,
    MissingClaim,
    NotYetValid,
    Expired,
    Other,
}

impl JoinFailure {
    /// Returns whether an ordinary client cannot cause this failure on a working site.
    pub(super) fn points_to_site(self) -> bool {
        match self {
            Self::Certificate | Self::PlainHttp | Self::NoRoom | Self::Token(_) | Self::Password | Self::NotAllowed => {
                false
            }
            Self::NoResponse | Self::ServerError | Self::RoomNotCreated | Self::NoMedia => true,
            Self::Status(status) => !matches!(status, 400 | 401 | 403 | 429 | 501),
            Self::NoUpgrade { is_from_front } => is_from_front,
        }
    }

    /// Returns whether the site causes this failure of `subject`, and nobody can meet while it lasts. A scanner finds
    /// missing pages, a client can exhaust a rate limit (503), and a call works without its bridge's WebSocket.
    pub(super) fn prevents_meetings(self, subject: Subject) -> bool {
        match (subject, self) {
            (Subject::Tls | Subject::BridgeSocket, _) => false,
            (Subject::Application | Subject::Library, Self::Status(404)) => true,
            (_, Self::Status(status)) => matches!(status, 500 | 502 | 504),
            _ => self.points_to_site(),
        }
    }

    /// Returns whether a server that is stopped or overloaded causes this failure.
    pub fn suggests_outage(self) -> bool {
        matches!(self, Self::Status(500..) | Self::NoResponse | Self::ServerError | Self::RoomNotCreated)
    }
}
