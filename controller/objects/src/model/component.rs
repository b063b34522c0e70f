//! Names of the components.

use controller_api::GroupKind;

/// A component of a deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Component {
    /// The XMPP server.
    Prosody,
    /// The conference focus.
    Jicofo,
    /// The web server.
    Web,
    /// Bridges.
    Jvb,
    /// Recorders.
    Jibri,
    /// Jibri instances that dial out by SIP.
    SipJibri,
    /// The gateway for telephone calls.
    Jigasi,
    /// Proxies.
    Proxy,
    /// Media routers.
    Media,
    /// The TURN server.
    Turn,
    /// Prosody servers for visitors.
    Visitors,
    /// The whiteboard server.
    Whiteboard,
    /// The Etherpad server.
    Etherpad,
    /// The service that creates subtitles.
    Subtitles,
    /// The Service through which machines outside the cluster reach Prosody.
    Outside,
}

impl Component {
    /// Returns the component's name as used in object names and labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Prosody => "prosody",
            Self::Jicofo => "jicofo",
            Self::Web => "web",
            Self::Jvb => "jvb",
            Self::Jibri => "jibri",
            Self::SipJibri => "sip-jibri",
            Self::Jigasi => "jigasi",
            Self::Proxy => "proxy",
            Self::Media => "media",
            Self::Turn => "turn",
            Self::Visitors => "visitors",
            Self::Whiteboard => "whiteboard",
            Self::Etherpad => "etherpad",
            Self::Subtitles => "subtitles",
            Self::Outside => "xmpp",
        }
    }
}

impl From<GroupKind> for Component {
    fn from(kind: GroupKind) -> Self {
        match kind {
            GroupKind::Jvb => Self::Jvb,
            GroupKind::Jibri => Self::Jibri,
            GroupKind::SipJibri => Self::SipJibri,
            GroupKind::Jigasi => Self::Jigasi,
        }
    }
}
