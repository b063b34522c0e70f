//! Builds the stanzas that make Jitsi Meet rejoin or leave a room without reloading the page.
//!
//! The application reconnects if its room is destroyed with the room's own JID as the reason. For any other reason, it
//! hangs up.

use router_core::room::RoomName;

use super::{evidence::Verdict, frames::text_frame};
use crate::{meeting_check::RejoinPolicy, request::info::RequestInfo};

/// What the proxy knows about a client from its upgrade request.
#[derive(Debug)]
pub(super) struct Participant {
    /// The normalised tenant, with `_` for each dot as in a JID.
    tenant: Box<str>,
    is_browser: bool,
}

impl Participant {
    pub(super) fn new(room: &RoomName, request: &RequestInfo<'_>) -> Self {
        Self { tenant: room.tenant().replace('.', "_").into(), is_browser: request.is_from_browser() }
    }

    pub(super) fn may_rejoin(&self, policy: &RejoinPolicy) -> bool {
        policy.may_ask_later() && (self.is_browser || policy.mobile_apps)
    }

    /// Returns the frame that carries out the verdict, or the reason why the client has to reload.
    pub(super) fn frame(&self, verdict: Verdict<'_>, policy: &RejoinPolicy) -> Result<Vec<u8>, &'static str> {
        match verdict {
            Verdict::Reload(reason) => Err(reason),
            _ if !self.may_rejoin(policy) => Err("tunnels.rejoin excludes the client"),
            Verdict::Leave(room) => Ok(destroy_frame(room, "The meeting has moved")),
            Verdict::Rejoin(_) if !policy.asks_clients() => Err("a shard's web application may be unable to rejoin"),
            Verdict::Rejoin(room) if self.is_main_room(room, policy) => Ok(destroy_frame(room, room)),
            Verdict::Rejoin(_) => Err("the room's domain is not in tunnels.rejoin.muc_domains"),
        }
    }

    /// Returns whether `jid` is in one of the `muc_domains`. Lobbies, breakout rooms and visitors' rooms
    /// have other domains.
    fn is_main_room(&self, jid: &str, policy: &RejoinPolicy) -> bool {
        let Some((_, actual)) = jid.split_once('@') else { return false };
        let mut labels = actual.splitn(3, '.');
        let without_tenant = match (labels.next(), labels.next(), labels.next()) {
            // Letters outside ASCII are percent-encoded in the JID.
            (Some(prefix), Some(tenant), Some(rest)) if RoomName::new(tenant, "").tenant() == &*self.tenant => {
                Some(format!("{prefix}.{rest}"))
            }
            _ => None,
        };

        // Also accept the domain without the tenant. If the site is served below a path prefix, the proxy takes that
        // prefix for a tenant, but the JID does not contain it.
        policy.muc_domains.iter().any(|domain| actual == domain || Some(domain) == without_tenant.as_ref())
    }
}

/// Returns the raw value of the first query parameter that starts with `prefix`.
pub(super) fn parameter<'a>(request: &RequestInfo<'a>, prefix: &[u8]) -> Option<&'a [u8]> {
    request.url.query?.split(|&byte| byte == b'&').find_map(|pair| pair.strip_prefix(prefix))
}

fn destroy_frame(jid: &str, reason: &str) -> Vec<u8> {
    let jid = escape(jid);
    let reason = escape(reason);

    text_frame(&format!(
        "<presence xmlns='jabber:client' from=\"{jid}/proxy\" type='unavailable'>\
         <x xmlns='http://jabber.org/protocol/muc#user'><destroy jid=\"{jid}\"><reason>{reason}</reason></destroy></x>\
         </presence>"
    ))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use loadtest::xmpp::xml::Element;
    use proptest::prelude::*;
    use router_core::room::{Request, Target, classify};

    use super::*;
    use crate::request::tunnel::frames::text_of;

    fn is_asked(path: &str, jid: &str, user_agent: &str, mobile_apps: bool) -> bool {
        let url = format!("{path}/xmpp-websocket?room=x");
        let url = Request::of(url.as_bytes());
        let Ok(Target::Room(room)) = classify(&url, &["room"]) else { panic!("{url:?} names no room") };

        let request = RequestInfo { url, user_agent: user_agent.as_bytes(), ..RequestInfo::default() };
        let policy = RejoinPolicy::listing(["muc.meet.test".into()].into_iter(), mobile_apps);
        Participant::new(&room, &request).frame(Verdict::Rejoin(jid), &policy).is_ok()
    }

    #[test]
    fn jid_is_spelled_as_in_the_application() {
        for (path, jid, expected) in [
            ("", "x@muc.meet.test", true),
            ("/Acme.Inc", "x@muc.acme_inc.meet.test", true),
            ("/caf%C3%A9", "x@muc.caf%c3%a9.meet.test", true),
            ("/caf%C3%A9", "x@muc.café.meet.test", true),
            ("/acme", "x@muc.v1.meet.test", false),
            ("/prefix", "x@muc.meet.test", true),
            ("", "x@lobby.meet.test", false),
            ("", "x@muc.v1.meet.test", false),
        ] {
            assert_eq!(is_asked(path, jid, "Mozilla/5.0", false), expected, "{path}: {jid}");
        }
    }

    #[test]
    fn mobile_apps_are_asked_only_on_request() {
        for (user_agent, mobile_apps, expected) in [
            ("Mozilla/5.0", false, true),
            ("okhttp/4.12", false, false),
            ("", false, false),
            ("okhttp/4.12", true, true),
        ] {
            assert_eq!(is_asked("", "x@muc.meet.test", user_agent, mobile_apps), expected, "{user_agent}");
        }
    }

    proptest! {
        #[test]
        fn stanza_is_well_formed_for_any_name(jid in "[a-z@è<>&'\"%\\]]{1,30}") {
            let presence = Element::parse(text_of(&destroy_frame(&jid, &jid)).unwrap()).unwrap();
            let destroy = presence.child("x").unwrap().child("destroy").unwrap();
            prop_assert_eq!((destroy.attribute("jid"), &destroy.child("reason").unwrap().text), (Some(&*jid), &jid));
        }
    }
}
