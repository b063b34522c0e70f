//! The results of inspecting a shard through its web server.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Instant};

use proxy_config::Login;
use serde::{Deserialize, Serialize};

use super::{Application, Pairing, fault::Fault, obstacle::Obstacle, site_config::SiteConfig};
use crate::shard_module::Health;

/// A shard's login method and guest access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub login: Login,
    /// Whether a client without credentials can connect.
    pub guests: bool,
}

impl Access {
    /// Derives the access from the shard module's report. Returns `None` if the report names an authentication provider
    /// whose behaviour is unknown.
    pub(super) fn reported(health: &Health) -> Option<Self> {
        let login = match health.authentication.as_str() {
            "anonymous" | "jitsi-anonymous" => Login::Open,
            "token" => Login::Jwt,
            "internal_hashed" | "internal_plain" | "cyrus" | "ldap" | "ldap2" | "roompin" => Login::Password,
            _ => return None,
        };
        Some(Self { login, guests: login == Login::Open || health.has("guests") })
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let guests = if self.guests && self.login != Login::Open { " with guests" } else { "" };
        write!(f, "{}{guests}", self.login.as_str())
    }
}

/// The results of inspecting a shard through its web server. A field that is `None` is unknown.
///
/// The next process takes over all fields that are not skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Observation {
    /// The start of the latest inspection.
    #[serde(skip)]
    pub(super) inspected: Option<Instant>,
    pub site: Arc<SiteConfig>,
    /// The statuses with which the web server responded to the requests for `config.js` and the page.
    pub(super) file_statuses: [u16; 2],
    /// Whether the web server has ever delivered `config.js` or the page, so that browsers may run its application.
    pub has_served_site: bool,
    pub application: Application,
    /// The version of the web application that the page names.
    pub version: String,
    /// A hash of each file that should be equal on all shards, by its name.
    pub files: BTreeMap<String, String>,
    pub pairing: Option<Pairing>,
    /// The bridge's `server-id`, if `roompin-shard setup` has set it.
    pub bridge_id: Option<String>,
    /// The XMPP domain that the check uses, if neither `jitsi.xmpp_domain` nor `config.js` names one.
    pub(super) guessed_domain: Option<String>,
    pub(super) page_fault: Option<Fault>,
    pub(super) connection_fault: Option<Fault>,
    pub(super) access: Option<Access>,
    /// Whether the check's XMPP session has ended since `access` was tested. If so, Prosody may have restarted with a
    /// different login method.
    pub(super) is_access_stale: bool,
    /// Whether the guest domain that `config.js` names refuses a client without credentials.
    pub refuses_guests: bool,
    /// Whether only a guest domain admits a client without credentials.
    pub needs_guest_domain: bool,
    /// Whether Prosody receives the client's address that the proxy forwards.
    pub sees_clients: Option<bool>,
    /// Whether the web server admits the proxy, but not the client's address that the check forwards.
    pub refuses_clients: bool,
    pub(super) jicofo: Option<bool>,
    /// Whether Jicofo has ever responded over XMPP at its current address.
    pub(super) has_found_jicofo: bool,
    /// Whether Jicofo has responded over HTTP. Its HTTP API is optional, so a failure only counts after a success.
    pub(super) has_http_api: bool,
    /// Whether Jicofo responded over HTTP. This is tested only if Jicofo cannot be pinged over XMPP and the shard does
    /// not have the shard module.
    pub jicofo_http: Option<bool>,
    pub jicofo_has_login: Option<bool>,
    /// Whether Jicofo's latest response indicated that it requires no login. A Jicofo that is still starting responds
    /// in the same way, so `jicofo_has_login` only changes after several such responses.
    pub(super) jicofo_denies_login: bool,
}

impl Observation {
    /// Returns whether the WebSocket handshake got status 429 or 503, which indicates a rate limit. This does not count
    /// as a fault of the shard, because clients can exhaust such a limit.
    pub fn is_limited(&self) -> bool {
        matches!(self.connection_fault, Some(Fault::Handshake(429 | 503)))
    }

    /// Returns whether the shard is one of a pair, and may lack the other's latest accounts.
    pub(super) fn is_behind(&self) -> bool {
        self.pairing.as_ref().is_some_and(|pairing| !pairing.is_current)
    }

    pub fn has_fetched_config(&self) -> bool {
        self.file_statuses[0] == 200
    }

    /// Returns whether the last inspection has timed out.
    pub fn is_slow(&self) -> bool {
        matches!(self.connection_fault, Some(Fault::Timeout(_)))
    }

    /// Returns whether the web server refuses a new WebSocket, or Prosody refuses the stream.
    pub fn is_refused(&self) -> bool {
        self.connection_fault.is_some() && !self.is_slow()
    }

    pub(super) fn is_websocket_checked(&self) -> bool {
        !self.site.is_unset("websocket") && self.is_conclusive()
    }

    /// Returns whether the last inspection was neither rate limited, nor too slow, nor kept out of the site.
    pub(super) fn is_conclusive(&self) -> bool {
        !self.is_limited() && !self.is_slow() && self.obstacle().is_none()
    }

    pub(super) fn faults(&self) -> impl Iterator<Item = &Fault> {
        let matters = move |fault: &&Fault| {
            self.is_websocket_checked() || matches!(fault, Fault::WebServer(_) | Fault::UnknownDomain(_))
        };

        let obstacle = self.obstacle();
        let connection_fault = if obstacle.is_some() { None } else { self.connection_fault.as_ref() };
        let page_fault = if obstacle.is_some_and(Obstacle::hides_site) { None } else { self.page_fault.as_ref() };

        connection_fault.into_iter().filter(matters).chain(page_fault)
    }

    /// Returns the obstacle that explains the connection's fault, if there is one.
    pub fn obstacle(&self) -> Option<Obstacle> {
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

#[cfg(test)]
mod tests {
    use super::*;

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
