//! Tests whether a shard's Jicofo responds, and whether it requires a login.

use http::Method;
use proxy_config::Login;

use super::Inspector;
use crate::meeting_check::{
    client::{InspectionFailure, Target},
    fault::Fault,
};

/// Number of consecutive `feature-not-implemented` responses to `LOGOUT` after which Jicofo counts as requiring no
/// login. One is not enough, because Jicofo already responds to requests before it has fully started.
const LOGIN_DENIALS: u32 = 5;
/// Request that reveals whether Jicofo requires a login. If it does, it responds with `session-invalid`, and otherwise
/// with `feature-not-implemented`.
const LOGOUT: &str = "<logout xmlns='http://jitsi.org/protocol/focus' session-id='roompin-probe'/>";
const HTTP_PATH: &str = "/conference-request/v1";
/// A path that Jicofo does not have.
const UNKNOWN_HTTP_PATH: &str = "/conference-request/v1/roompin-probe";

impl Inspector {
    pub(in crate::meeting_check) async fn ping_jicofo(&mut self, target: Target<'_>) {
        let result = self.ping_over_xmpp(target).await;
        self.record_timeout(&result);

        self.seen.jicofo = match result.map(|responds| self.unless_guessed(responds)) {
            Ok(None) if !target.has_module => self.ping_over_http(target).await,
            Ok(responds) => {
                self.seen.jicofo_http = None;
                responds
            }
            Err(InspectionFailure::Inconclusive) => self.seen.jicofo,
            // The session stays open, because it proves that Prosody has not restarted with another login.
            Err(InspectionFailure::Fault(fault @ Fault::Timeout(_))) => {
                if self.seen.connection_fault.is_none() {
                    self.seen.connection_fault = Some(fault);
                    self.due = None;
                }
                None
            }
            Err(InspectionFailure::Fault(_)) => {
                self.end_session();
                self.seen.jicofo
            }
        };
    }

    /// Discards a failed ping if Jicofo's address is only a guess, which no response has confirmed.
    fn unless_guessed(&mut self, responds: Option<bool>) -> Option<bool> {
        self.seen.has_found_jicofo |= responds == Some(true);
        if self.seen.has_found_jicofo || self.seen.site.knows("hosts.focus") { responds } else { None }
    }

    async fn ping_over_xmpp(&mut self, target: Target<'_>) -> Result<Option<bool>, InspectionFailure> {
        let Some(session) = &mut self.session else { return Ok(None) };
        if !session.is_logged_in {
            session.keep_alive();
            return Ok(None);
        }

        let focus = self.seen.site.focus(target.jitsi);
        let Some(response) = session.ping_jicofo(&focus).await? else {
            self.login_denials = Some(0);
            return Ok(Some(false));
        };

        if response.has("error") && !response.has("feature-not-implemented") {
            self.login_denials = Some(0);
            return Ok(Some(false));
        }

        let has_login = self.seen.access.is_some_and(|access| access.login != Login::Open);
        if let Some(denials) = self.login_denials
            && has_login
            && let Some(response) = session.request(&format!("type='set' to='{focus}'"), LOGOUT).await?
        {
            let is_denied = response.has("feature-not-implemented");
            self.login_denials = Some(denials + 1).filter(|denials| is_denied && *denials < LOGIN_DENIALS);

            self.seen.jicofo_denies_login = is_denied;
            if self.login_denials.is_none() && (is_denied || response.has("session-invalid")) {
                self.seen.jicofo_has_login = Some(!is_denied);
            }
        }

        Ok(Some(true))
    }

    /// Returns whether Jicofo responds over HTTP, or `None` if that is unknown. Debian's nginx configuration forwards
    /// `/conference-request/v1` to Jicofo, which responds even if it has not logged in to Prosody.
    async fn ping_over_http(&mut self, target: Target<'_>) -> Option<bool> {
        let is_first_of_inspection = self.http_tried != self.seen.inspected;
        if !self.seen.has_http_api && !is_first_of_inspection {
            return None;
        }
        self.http_tried = self.seen.inspected;

        let responds = match self.web.fetch(target, Method::OPTIONS, HTTP_PATH).await {
            Ok((200, _)) if is_first_of_inspection && self.accepts_any_path(target).await => None,
            Ok((200, _)) => Some(true),
            Ok((502 | 504, _)) => Some(false),
            Ok(_) => None,
            Err(InspectionFailure::Inconclusive) => return self.seen.jicofo,
            Err(InspectionFailure::Fault(_)) => {
                self.web.fetch(target, Method::HEAD, "/config.js").await.ok().map(|_| false)
            }
        };

        self.seen.has_http_api = responds.is_some_and(|responds| responds || self.seen.has_http_api);
        self.seen.jicofo_http = responds;
        if self.seen.has_http_api { responds } else { None }
    }

    /// Returns whether the web server itself responds with status 200, which then says nothing about Jicofo.
    async fn accepts_any_path(&mut self, target: Target<'_>) -> bool {
        match self.web.fetch(target, Method::OPTIONS, UNKNOWN_HTTP_PATH).await {
            Ok((status, _)) => status == 200,
            Err(_) => !self.seen.has_http_api,
        }
    }
}
