//! Describes failures that result from what the meeting check lacks: credentials, the site's path, or a setting that
//! it could not read from `config.js`. Browsers have all of these, so such a failure is no evidence against the shard.

/// The reason why a shard's WebSocket cannot be checked. Its `Display` text describes the cause to the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("the web server responds to the check's requests with status {0}, as if it required a login")]
    Login(u16),
    #[error("the web server has neither config.js nor /xmpp-websocket where the check expects them")]
    NoSite,
    #[error("the WebSocket's path cannot be read from config.js, and the usual path gets status {0}")]
    UnknownPath(u16),
    #[error("the XMPP domain cannot be read from config.js, and is not jitsi.domain")]
    UnknownDomain,
}

impl Obstacle {
    /// Returns whether the check does not reach the site at all.
    pub(super) fn hides_site(self) -> bool {
        matches!(self, Self::Login(_) | Self::NoSite)
    }

    pub fn cure(self) -> &'static str {
        match self {
            Self::Login(_) => {
                "Put valid credentials into jitsi.credentials_file. If the site is below a path, set jitsi.path. If it \
                 has no login, check nginx's access rules and redirects."
            }
            Self::NoSite => {
                "If the site is below a path, set jitsi.path. Otherwise, check that nginx's server_name is \
                 jitsi.domain."
            }
            Self::UnknownPath(_) => {
                "Set websocket in config.js to a plain string. If the site is below a path, set jitsi.path."
            }
            Self::UnknownDomain => "Set jitsi.xmpp_domain.",
        }
    }
}
