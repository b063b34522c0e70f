use proxy_http::tunnel::frames::text_frame;

use super::*;
use crate::xmpp::messages::MAX_MESSAGE_BYTES;

pub(in crate::xmpp) const ROOM: &str = "board@muc.test";
pub(in crate::xmpp) const E2EE: &str = "<jitsi_participant_e2ee.enabled>true</jitsi_participant_e2ee.enabled>";
pub(in crate::xmpp) const SOURCES: &str = r#"<SourceInfo>{"me-a0":{"muted":true}}</SourceInfo>"#;

#[derive(Debug)]
pub(in crate::xmpp) enum Step {
    Client(String),
    Shard(String),
}

fn status(code: u16) -> String {
    format!("<x xmlns='http://jabber.org/protocol/muc#user'><status code='{code}'/></x>")
}

pub(in crate::xmpp) fn own_presence(room: &str, attributes: &str) -> Step {
    Step::Shard(format!("<presence from='{room}/me' {attributes}>{}</presence>", status(110)))
}

pub(in crate::xmpp) fn other_presence(content: &str) -> Step {
    Step::Shard(format!("<presence from='{ROOM}/other'>{content}</presence>"))
}

pub(in crate::xmpp) fn sent_presence(content: &str) -> Step {
    Step::Client(format!("<presence to='{ROOM}/me'>{content}</presence>"))
}

fn info(from: &str, password: &str, lobby: &str) -> Step {
    let features = [password, lobby, "unmoderated"].map(|name| format!("<feature var='muc_{name}'/>")).concat();
    let query = format!("<query xmlns='http://jabber.org/protocol/disco#info'>{features}</query>");
    Step::Shard(format!("<iq type='result' from='{from}'>{query}</iq>"))
}

pub(in crate::xmpp) fn open(from: &str) -> Step {
    info(from, "unsecured", "open")
}

pub(in crate::xmpp) fn change() -> Step {
    Step::Shard(format!("<message from='{ROOM}'>{}</message>", status(104)))
}

pub(in crate::xmpp) fn moderation(from: &str, media: &str, enabled: bool) -> Step {
    let json = serde_json::json!({"type": "av_moderation", "mediaType": media, "enabled": enabled}).to_string();
    Step::Shard(format!(
        "<message from='{from}'><json-message>{}</json-message></message>",
        json.replace('"', "&quot;")
    ))
}

pub(in crate::xmpp) fn rules(from: &str, id: &str, more: &str) -> Step {
    Step::Shard(format!(
        "<message from='{from}'><rules xmlns='urn:roompin:1' id='{id}' room='{ROOM}' {more}/></message>"
    ))
}

pub(in crate::xmpp) fn script() -> Step {
    sent_presence(&format!("<ends-share xmlns='urn:roompin:1'/>{SOURCES}"))
}

pub(in crate::xmpp) fn play(mut observer: Observer, steps: &[Step]) -> Observer {
    for step in steps {
        match step {
            Step::Client(text) => observer.scan_client(&text_frame(text)),
            Step::Shard(text) => observer.scan_shard(&text_frame(text)),
        }
    }
    observer
}

/// Returns the observer of the session `s`, which has received two stanzas.
fn in_open_room() -> Observer {
    play(Observer::default(), &[Step::Shard("<enabled id='s'/>".into()), own_presence(ROOM, ""), open(ROOM)])
}

#[test]
fn occupant_of_an_open_room_rejoins() {
    let long = "av_moderation ".repeat(MAX_MESSAGE_BYTES);
    for steps in [
        vec![],
        vec![change(), own_presence("board@lobby.test", ""), change(), open(ROOM)],
        vec![moderation("av.test", "audio", true), moderation("av.test", "audio", false)],
        vec![Step::Shard(format!("<message from='{ROOM}/other'><body>{long}</body></message>"))],
    ] {
        assert_eq!(play(in_open_room(), &steps).move_action(|_| true), MoveAction::Rejoin(ROOM), "{steps:?}");
    }
}

#[test]
fn nothing_that_another_participant_types_or_shows_causes_a_reload() {
    let markers = "av_moderation urn:roompin:1 http://jabber.org/protocol/disco#info jitsi_participant_e2ee.enabled";
    let nested = format!("{}{}", "[".repeat(500), "]".repeat(500));
    let elements = "<source/>".repeat(MAX_NODES as usize);

    for filler in ["=".repeat(1000), " type=&apos;x&apos; &lt;status ".into(), "x".repeat(MAX_MESSAGE_BYTES)] {
        let text = format!("{markers} {filler}");
        let json = format!("{{&quot;text&quot;:&quot;{text}&quot;,&quot;data&quot;:{nested}}}");

        for stanza in [
            format!("<presence from='{ROOM}/other'><nick>{text}</nick>{elements}{}</presence>", status(100)),
            format!("<message from='{ROOM}/other'><body>{text}</body>{elements}</message>"),
            format!("<iq type='set' from='{ROOM}/focus'><jingle>{text}{elements}</jingle></iq>"),
            format!("<message from='polls.test'><json-message>{json}</json-message></message>"),
        ] {
            let observer = play(in_open_room(), &[Step::Shard(stanza.clone())]);
            assert_eq!(observer.move_action(|_| true), MoveAction::Rejoin(ROOM), "{stanza:.300}");
        }
    }
}

#[test]
fn any_protection_or_doubt_causes_a_reload() {
    let occupant = format!("{ROOM}/other");
    let moderate = |media| moderation("av.test", media, true);
    for steps in [
        vec![change()],
        vec![change(), info(ROOM, "passwordprotected", "open")],
        vec![change(), info(ROOM, "unsecured", "membersonly")],
        vec![change(), open(&occupant), open("other@muc.test")],
        vec![moderate("audio"), moderate("video"), moderation("av.test", "audio", false)],
        vec![moderate("audio"), moderation(&occupant, "audio", false)],
        vec![sent_presence(E2EE)],
        vec![other_presence(E2EE)],
        vec![other_presence(&format!("<nick>jitsi_participant_e2ee.enabled</nick>{E2EE}"))],
        vec![other_presence("<p:jitsi_participant_e2ee.enabled xmlns:p='p'>true</p:jitsi_participant_e2ee.enabled >")],
        vec![own_presence(ROOM, "type='unavailable'"), other_presence(&status(100)), open(ROOM)],
        vec![own_presence(ROOM, "type='unavailable'"), own_presence(ROOM, "")],
        vec![Step::Client(format!("<presence to='{ROOM}/me' type='unavailable'/>"))],
        vec![other_presence(&format!("{E2EE}{}", "x".repeat(MAX_MESSAGE_BYTES)))],
        vec![own_presence(ROOM, &format!("type='unavailable' x='{}'", "x".repeat(MAX_MESSAGE_BYTES)))],
        vec![sent_presence(&"x".repeat(MAX_MESSAGE_BYTES))],
        vec![sent_presence(&"<a>".repeat(10_000))],
    ] {
        assert!(matches!(play(in_open_room(), &steps).move_action(|_| true), MoveAction::Reload(_)), "{steps:?}");
    }

    for frames in [b"\xc1\x01x", b"\x81\x7e\x01"] {
        let mut observer = in_open_room();
        observer.scan_client(frames);
        assert!(matches!(observer.move_action(|_| true), MoveAction::Reload(_)), "{frames:?}");
    }
}

#[test]
fn evidence_has_the_fields_of_release_0_4_0() {
    let released = serde_json::json!({
        "room": ROOM, "open": true, "moderated": [], "rules": null, "encrypted": false, "sharing": false,
        "recorder": false, "incomplete": false,
    });
    assert_eq!(serde_json::to_value(play(in_open_room(), &[script()]).evidence).unwrap(), released);

    let mut prompted = released.clone();
    prompted["prompted"] = true.into();
    for state in [released, prompted] {
        let evidence: Evidence = serde_json::from_value(state).unwrap();
        assert!(evidence.has_script() && evidence.move_action(|_| true) == MoveAction::Rejoin(ROOM));
    }
}

#[test]
fn recorder_leaves_any_room() {
    for steps in
        [vec![sent_presence("<stats-id>jibri</stats-id>")], vec![sent_presence("<session_id>1</session_id>"), change()]]
    {
        assert_eq!(play(in_open_room(), &steps).move_action(|_| true), MoveAction::Leave(ROOM, Reason::Recorder));
    }
}

#[test]
fn evidence_survives_a_resumption_only_without_a_gap() {
    for (request, shard_failed, response, rejoins) in [
        ("previd='s' h='2'", false, "<resumed/>", true),
        ("previd='s' h='2'", true, "<failed/>", true),
        ("previd='s' h='2'", false, "<failed/>", false),
        ("previd='s' h='2'", true, "<r/>", false),
        ("previd='s' h='3'", true, "<resumed/>", false),
        ("previd='s'", true, "<resumed/>", false),
        ("previd='t' h='2'", true, "<resumed/>", false),
    ] {
        let (key, state) = Observer { shard_failed, ..in_open_room() }.suspend().unwrap();
        let steps = [Step::Client(format!("<resume {request}/>")), Step::Shard(response.into())];
        let observer = play(Observer::resuming(key, &state), &steps);
        assert_eq!(observer.move_action(|_| true) == MoveAction::Rejoin(ROOM), rejoins, "{steps:?}, {shard_failed}");

        // Later stanzas do not reveal whether moderation was enabled during a gap.
        let observer = play(observer, &[own_presence(ROOM, ""), open(ROOM)]);
        assert_eq!(observer.move_action(|_| true) == MoveAction::Rejoin(ROOM), rejoins, "{steps:?}, {shard_failed}");
    }
}

#[test]
fn protected_room_is_rejoined_only_with_the_rules_that_the_module_announced_last() {
    let inside = || own_presence(ROOM, "");
    let seat = || rules("muc.test", "kept", "");
    let waiting = || rules("muc.test", "kept", "waiting='true'");
    let knocks = || own_presence("board@lobby.test", "");
    let leaves = |room| own_presence(room, "type='unavailable'");

    for (rejoins, steps) in [
        (true, vec![inside(), seat(), moderation("moderation.test", "audio", true)]),
        (true, vec![waiting(), knocks()]),
        (true, vec![waiting(), knocks(), inside(), seat(), leaves("board@lobby.test")]),
        (false, vec![waiting()]),
        (false, vec![waiting(), knocks(), leaves("board@lobby.test")]),
        (false, vec![inside(), seat(), leaves(ROOM), own_presence("1@breakout.test", "")]),
        (false, vec![inside(), seat(), rules("muc.test", "newer", "")]),
        (false, vec![inside(), seat(), other_presence(E2EE)]),
        (false, vec![inside(), rules("mallory@meet.test/x", "kept", "")]),
    ] {
        let observer = play(Observer::default(), &steps);
        assert_eq!(observer.move_action(|id| id == "kept") == MoveAction::Rejoin(ROOM), rejoins, "{steps:?}");
    }
}

/// Returns a stanza from the shard with one text replaced.
fn edited(step: Step, old: &str, new: &str) -> Step {
    let Step::Shard(text) = step else { panic!("the step is not from the shard") };
    assert!(text.contains(old), "{text}");

    Step::Shard(text.replace(old, new))
}

#[test]
fn forged_or_unreadable_stanza_lifts_no_protection() {
    let moderate = |enabled| moderation("av.test", "audio", enabled);
    let leaves = || own_presence(ROOM, "type='unavailable'");
    let long = "x".repeat(MAX_MESSAGE_BYTES);
    let elements = "<a/>".repeat(MAX_NODES as usize);

    for steps in [
        vec![change(), edited(open(ROOM), "result", "error")],
        vec![change(), edited(open(ROOM), "unmoderated", "moderated")],
        vec![moderate(true), moderation("mallory@meet.test", "audio", false)],
        vec![moderate(true), edited(moderate(false), "from", "type='error' from")],
        vec![moderate(true), edited(moderate(false), "av_moderation", "about av_moderation")],
        vec![leaves(), edited(own_presence(ROOM, ""), "muc#user", "other"), open(ROOM)],
        vec![edited(moderate(true), "}", "")],
        vec![edited(rules("muc.test", "kept", ""), "id=", "other=")],
        vec![edited(change(), "</x>", &format!("</x>{elements}"))],
        vec![edited(leaves(), "</x>", &format!("</x>{long}"))],
        vec![Step::Client(format!("<unknown>{long}</unknown>"))],
    ] {
        assert!(matches!(play(in_open_room(), &steps).move_action(|_| true), MoveAction::Reload(_)), "{steps:?}");
    }
}

#[test]
fn client_reloads_while_a_message_is_in_transit() {
    let mut receiving = in_open_room();
    receiving.scan_shard(&text_frame("<message/>")[..5]);

    for observer in [receiving, Observer { awaits_ack: true, ..in_open_room() }] {
        assert!(matches!(observer.move_action(|_| true), MoveAction::Reload(_)), "{observer:?}");
    }
}

#[test]
fn closed_session_and_unanswered_resumption_leave_no_evidence() {
    assert!(play(in_open_room(), &[Step::Client("<close/>".into())]).suspend().is_none());

    let (key, state) = in_open_room().suspend().unwrap();
    let resume = Step::Client("<resume previd='s' h='2'/>".into());
    assert!(play(Observer::resuming(key, &state), &[resume]).suspend().is_none());
}

#[test]
fn declared_rules_bridge_a_gap_only_if_the_room_keeps_them() {
    let declared = || Some(Box::new(Rules { id: "declared".into(), room: ROOM.into() }));
    let resume = || Step::Client("<resume previd='s' h='2'/>".into());
    let (key, state) = in_open_room().suspend().unwrap();

    for (has_state, response) in [(false, "<resumed/>"), (false, "<failed/>"), (true, "<failed/>")] {
        for (later, kept, rejoins) in [
            (vec![], "declared", true),
            (vec![open(ROOM)], "other", false),
            (vec![rules("muc.test", "later", "")], "declared", false),
            (vec![rules("muc.test", "later", "")], "later", true),
            (vec![sent_presence(E2EE)], "declared", false),
        ] {
            let observer = if has_state { Observer::resuming(key, &state) } else { Observer::default() };
            let observer =
                play(Observer { declared: declared(), ..observer }, &[resume(), Step::Shard(response.into())]);

            let observer = play(observer, &later);
            assert!(observer.evidence.has_script());
            assert_eq!(
                observer.move_action(|id| id == kept) == MoveAction::Rejoin(ROOM),
                rejoins,
                "{response}, {later:?}"
            );
        }
    }
}
