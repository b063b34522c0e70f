//! Recognises failures that result from what the meeting check lacks: credentials, the site's path, or a setting that
//! it could not read from `config.js`. Browsers have all of these, so such a failure is no evidence against the shard.

use super::{
    assessment::{Assessment, Observation},
    fault::Fault,
};

/// The reason why a shard's WebSocket cannot be checked. Its `Display` text describes the cause to the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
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

    pub(crate) fn cure(self) -> &'static str {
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

impl Observation {
    /// Returns the obstacle that explains the connection's fault, if there is one.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        match self.connection_fault.as_ref()? {
            Fault::Handshake(status) => self.handshake_obstacle(*status),
            Fault::UnknownDomain(domain) | Fault::NoMechanism(domain) => {
                (self.guessed_domain.as_ref() == Some(domain)).then_some(Obstacle::UnknownDomain)
            }
            _ => None,
        }
    }

    fn handshake_obstacle(&self, status: u16) -> Option<Obstacle> {
        let asks_for_login = |status| matches!(status, 300..=399 | 401 | 403);
        if asks_for_login(status) && self.file_statuses.into_iter().any(asks_for_login) {
            return Some(Obstacle::Login(status));
        }

        // A server error or a rate limit does not suggest that the path is wrong.
        let is_path_known = self.site.url("websocket").is_some() || self.site.is_unset("websocket");
        if is_path_known || status >= 500 || status == 429 {
            return None;
        }

        let [config_status, _] = self.file_statuses;
        Some(if config_status == 200 { Obstacle::UnknownPath(status) } else { Obstacle::NoSite })
    }
}

impl Assessment {
    /// Takes into account that another shard passes the check. The path and the credentials are then right, so a shard
    /// that does not serve the site is at fault.
    pub(super) fn expect_site(&mut self) {
        if self.seen.obstacle().is_some_and(Obstacle::hides_site) {
            self.faults.extend(self.seen.connection_fault.clone());
            self.websocket = Some(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::meeting_check::SiteConfig;

    #[test]
    fn failure_is_a_fault_unless_the_check_lacks_what_browsers_have() {
        let readable = "var config = { websocket: 'wss://meet.test/ws' }";
        let unknown_domain = |domain: &str| Fault::UnknownDomain(domain.into());

        for (source, file_statuses, fault, expected) in [
            ("", [401, 401], Fault::Handshake(401), Some(Obstacle::Login(401))),
            (readable, [200, 302], Fault::Handshake(403), Some(Obstacle::Login(403))),
            (readable, [200, 200], Fault::Handshake(403), None),
            ("", [401, 401], Fault::Handshake(502), None),
            ("", [404, 200], Fault::Handshake(404), Some(Obstacle::NoSite)),
            (readable, [404, 404], Fault::Handshake(404), None),
            ("var config = load()", [200, 200], Fault::Handshake(200), Some(Obstacle::UnknownPath(200))),
            ("", [200, 200], unknown_domain("guessed.test"), Some(Obstacle::UnknownDomain)),
            ("", [200, 200], unknown_domain("muc.test"), None),
        ] {
            let seen = Observation {
                site: Arc::new(SiteConfig::parse(source)),
                file_statuses,
                guessed_domain: Some("guessed.test".into()),
                connection_fault: Some(fault),
                page_fault: (file_statuses == [404, 200]).then_some(Fault::MissingFile("/config.js".into(), 404)),
                ..Observation::default()
            };

            assert_eq!(seen.obstacle(), expected, "{seen:?}");
            assert_eq!(seen.faults().count(), usize::from(expected.is_none()), "{seen:?}");
        }
    }
}
