//! Asks Jitsi Meet to rejoin or to leave a moved room, as far as the kind of client and `tunnels.rejoin` allow.
//!
//! The application reconnects if its room is destroyed with the room's own JID as the reason. For any other reason, it
//! hangs up.

use proxy_http::{info::RequestInfo, tunnel::frames::text_frame};
use proxy_routing::prediction::Reason;
use router_core::room::RoomName;

use super::{
    evidence::{Evidence, MoveAction},
    observer::Observer,
};
use crate::meeting_check::RejoinPolicy;

/// What the proxy knows about a client from its upgrade request.
#[derive(Debug)]
pub(super) struct Participant {
    /// The normalised tenant, with `_` for each dot as in a JID.
    tenant: Box<str>,
    /// The normalised name of the room, if the client is not a browser.
    app_room: Option<Box<str>>,
}

impl Participant {
    pub(super) fn new(room: &RoomName, request: &RequestInfo<'_>) -> Self {
        let app_room = if request.is_from_browser() { None } else { Some(room.room().into()) };
        Self { tenant: room.tenant().replace('.', "_").into(), app_room }
    }

    /// Returns whether the client may later be asked to rejoin or to leave.
    pub(super) fn needs_observer(&self, policy: &RejoinPolicy) -> bool {
        if self.app_room.is_some() { policy.is_enabled() } else { policy.may_ask_later() }
    }

    /// Decides what the client is asked to do after its room has moved. See [`Evidence::move_action`] for `is_kept`.
    pub(super) fn move_action<'a>(
        &self,
        observer: &'a Observer,
        policy: &RejoinPolicy,
        is_kept: impl Fn(&str) -> bool,
    ) -> MoveAction<'a> {
        let mut action = observer.move_action(&is_kept);

        if let MoveAction::Rejoin(room) = action
            && let Some(reason) = self.rejoin_obstacle(room, &observer.evidence, policy)
        {
            action = MoveAction::Reload(reason);
        }

        if action == MoveAction::Reload(Reason::Rules) && self.is_outside_main_room(&observer.evidence, policy) {
            action = MoveAction::Reload(Reason::OtherRoom);
        }

        if let MoveAction::Reload(_) = action
            && let Some(room) = self.room_to_leave(&observer.evidence, policy, is_kept)
        {
            action = MoveAction::Leave(room, Reason::UnsafeReload);
        }
        action
    }

    /// Returns why this kind of client is not asked to rejoin `room`.
    fn rejoin_obstacle(&self, room: &str, evidence: &Evidence, policy: &RejoinPolicy) -> Option<Reason> {
        if self.app_room.is_some() && !policy.mobile_apps {
            Some(Reason::MobileApp)
        } else if self.app_room.is_none() && !evidence.has_script() {
            Some(Reason::Script)
        } else if !policy.asks_clients() {
            Some(Reason::Application)
        } else if !self.is_main_room(room, policy) {
            Some(Reason::OtherRoom)
        } else {
            None
        }
    }

    /// Returns the room of a mobile app that must hang up instead of reloading. Its reload skips the prejoin screen, and
    /// enters the main room with the microphone and the camera as they were.
    fn room_to_leave<'a>(
        &self,
        evidence: &'a Evidence,
        policy: &RejoinPolicy,
        is_kept: impl Fn(&str) -> bool,
    ) -> Option<&'a str> {
        let requested = self.app_room.as_deref()?;
        let room = evidence.room()?;

        // A lobby and a visitors' room have the main room's name, which may follow a tenant in brackets.
        let node = room.split_once('@').map_or(room, |(node, _)| node);
        let name = node.split_once(']').map_or(node, |(_, name)| name);
        let is_breakout_room = !self.is_main_room(room, policy) && RoomName::new("", name).room() != requested;

        (is_breakout_room || evidence.loses_protection(is_kept)).then_some(room)
    }

    pub(super) fn is_outside_main_room(&self, evidence: &Evidence, policy: &RejoinPolicy) -> bool {
        !policy.muc_domains.is_empty() && evidence.room().is_some_and(|room| !self.is_main_room(room, policy))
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

/// Returns the frame that carries out an action. It is empty for a reload.
pub(super) fn frame(action: MoveAction<'_>) -> Vec<u8> {
    // The attribute `jid` names a room to go to (XEP-0045 §10.9), so a client that must leave does not get it.
    let (room, destroy) = match action {
        MoveAction::Reload(_) => return Vec::new(),
        MoveAction::Leave(room, _) => (room, "<destroy><reason>The meeting was interrupted</reason></destroy>".into()),
        MoveAction::Rejoin(room) => {
            (room, format!("<destroy jid=\"{0}\"><reason>{0}</reason></destroy>", escape(room)))
        }
    };

    text_frame(&format!(
        "<presence xmlns='jabber:client' from=\"{}/proxy\" type='unavailable'>\
         <x xmlns='http://jabber.org/protocol/muc#user'>{destroy}</x></presence>",
        escape(room)
    ))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proxy_http::tunnel::frames::text_of;
    use router_core::room::{Request, Target, classify};
    use testkit::xmpp::xml::Element;

    use super::*;
    use crate::xmpp::observer::tests::{
        E2EE, ROOM, SOURCES, change, moderation, open, other_presence, own_presence, play, rules, script, sent_presence,
    };

    fn participant(path: &str, user_agent: &str) -> Participant {
        let url = format!("{path}/xmpp-websocket?room=Board");
        let url = Request::of(url.as_bytes());
        let Ok(Target::Room(room)) = classify(&url, &["room"]) else { panic!("{url:?} names no room") };

        let mut request = RequestInfo::default();
        (request.url, request.user_agent) = (url, user_agent.as_bytes());
        Participant::new(&room, &request)
    }

    fn is_asked(path: &str, jid: &str, user_agent: &str, mobile_apps: bool) -> bool {
        let policy = RejoinPolicy::listing(["muc.meet.test".into()].into_iter(), mobile_apps);
        let observer = play(Observer::default(), &[script(), own_presence(jid, ""), open(jid)]);

        participant(path, user_agent).move_action(&observer, &policy, |_| true) == MoveAction::Rejoin(jid)
    }

    #[test]
    fn mobile_app_hangs_up_only_if_its_reload_would_weaken_a_protection() {
        let announce = |id, more| rules("muc.test", id, more);

        for (room, steps, must_leave) in [
            (ROOM, vec![], false),
            (ROOM, vec![change(), announce("kept", "")], false),
            ("renamed@muc.test", vec![], false),
            ("board@muc.v1.test", vec![], false),
            ("[acme]board@lobby.test", vec![announce("kept", "waiting='true'")], false),
            ("1@breakout.test", vec![], true),
            ("board@lobby.test", vec![], true),
            (ROOM, vec![change(), announce("lost", "")], true),
            (ROOM, vec![moderation("av.test", "audio", true)], true),
            (ROOM, vec![other_presence(E2EE)], true),
        ] {
            // A client does not ask a lobby for its features.
            let queried = if room.contains("@lobby") { ROOM } else { room };
            let observer = play(play(Observer::default(), &[own_presence(room, ""), open(queried)]), &steps);

            for mobile_apps in [false, true] {
                let policy = RejoinPolicy::listing(["muc.test".into()].into_iter(), mobile_apps);
                let leaves = ["okhttp/4.12", "Mozilla/5.0"].map(|user_agent| {
                    let client = participant("", user_agent);
                    assert!(client.needs_observer(&policy));
                    client.move_action(&observer, &policy, |id| id == "kept")
                        == MoveAction::Leave(room, Reason::UnsafeReload)
                });
                assert_eq!(leaves, [must_leave, false], "{room}: {steps:?}");
            }
        }
    }

    #[test]
    fn nobody_is_asked_while_the_application_is_unknown() {
        let mut policy = RejoinPolicy::default();
        policy.muc_domains.insert("muc.test".into());
        let observer = play(Observer::default(), &[script(), own_presence(ROOM, ""), open(ROOM)]);

        assert!(matches!(
            participant("", "Mozilla/5.0").move_action(&observer, &policy, |_| true),
            MoveAction::Reload(_)
        ));
    }

    #[test]
    fn browser_is_asked_only_if_it_runs_the_page_script() {
        let policy = RejoinPolicy::listing(["muc.test".into()].into_iter(), true);
        let reload = MoveAction::Reload(Reason::Script);

        for (user_agent, presences, expected) in [
            ("Mozilla/5.0", vec![], reload),
            ("Mozilla/5.0", vec![sent_presence(SOURCES)], reload),
            ("Mozilla/5.0", vec![sent_presence("<page xmlns='urn:roompin:1' missing='tracks'/>")], reload),
            ("Mozilla/5.0", vec![script(), sent_presence(SOURCES)], reload),
            ("Mozilla/5.0", vec![script()], MoveAction::Rejoin(ROOM)),
            ("Mozilla/5.0", vec![script(), sent_presence("<nick>In the lobby</nick>")], MoveAction::Rejoin(ROOM)),
            ("okhttp/4.12", vec![sent_presence(SOURCES)], MoveAction::Rejoin(ROOM)),
        ] {
            let observer = play(play(Observer::default(), &presences), &[own_presence(ROOM, ""), open(ROOM)]);
            assert_eq!(
                participant("", user_agent).move_action(&observer, &policy, |_| true),
                expected,
                "{presences:?}"
            );
        }
    }

    #[test]
    fn request_to_leave_names_no_room_to_go_to() {
        let presence = Element::parse(text_of(&frame(MoveAction::Leave(ROOM, Reason::Recorder))).unwrap()).unwrap();
        let destroy = presence.child("x").unwrap().child("destroy").unwrap();

        assert_eq!(destroy.attribute("jid"), None);
        assert_ne!(destroy.child("reason").unwrap().text, ROOM);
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
            let presence = Element::parse(text_of(&frame(MoveAction::Rejoin(&jid))).unwrap()).unwrap();
            let destroy = presence.child("x").unwrap().child("destroy").unwrap();
            prop_assert_eq!((destroy.attribute("jid"), &destroy.child("reason").unwrap().text), (Some(&*jid), &jid));
        }
    }
}
