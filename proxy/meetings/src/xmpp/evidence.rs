//! Decides from a session's stanzas whether its client can rejoin a moved room without losing any protection.
//!
//! A client may rejoin automatically if it was in the room and one of two conditions holds. Either the room itself has
//! reported that it is open, or the new shard will restore exactly the access rules that the shard module last
//! announced to that client.

use std::{collections::BTreeSet, sync::LazyLock};

use memchr::memmem::Finder;
use proxy_routing::prediction::Reason;
use roxmltree::Node;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::Value;

const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info";
const SHARD_MODULE: &str = "urn:roompin:1";
const E2EE_ENABLED: &str = "jitsi_participant_e2ee.enabled";
/// Status code of a presence that refers to its recipient (XEP-0045).
const SELF_PRESENCE: &str = "110";
/// Status code of a notice that the room's configuration has changed.
const CONFIGURATION_CHANGED: &str = "104";
/// A placeholder in `Evidence::moderated` after a gap. It keeps the room from counting as open, in a form that replicas
/// of earlier releases understand.
const UNKNOWN_MEDIA: &str = "unknown";

/// Searchers for the strings that reveal whether a stanza must be parsed. Building one costs more than a search.
struct Markers {
    status: Finder<'static>,
    encryption: Finder<'static>,
    room_info: Finder<'static>,
    moderation: Finder<'static>,
    rules: Finder<'static>,
}

static MARKERS: LazyLock<Markers> = LazyLock::new(|| Markers {
    status: Finder::new("<status "),
    encryption: Finder::new(E2EE_ENABLED),
    room_info: Finder::new(DISCO_INFO),
    moderation: Finder::new("av_moderation"),
    rules: Finder::new(SHARD_MODULE),
});

/// What a client should do when its room has moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MoveAction<'a> {
    /// Rejoin the room with this JID.
    Rejoin(&'a str),
    /// Leave the room with this JID. This is for recorders and mobile apps, which enter the new room by themselves after
    /// a reload. Its participants would not be notified of a recording.
    Leave(&'a str, Reason),
    /// Reload the page, for this reason.
    Reload(Reason),
}

/// What a session has revealed about its room and its client. Replicas exchange it, so the field names are fixed.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Evidence {
    /// JID of the room that the client is in.
    room: Option<Box<str>>,
    /// Whether the room has reported, since its last change, that it has neither a password nor a lobby.
    open: bool,
    /// The media types that are moderated.
    moderated: BTreeSet<Box<str>>,
    /// The latest announcement of the shard module.
    rules: Option<Box<Rules>>,
    /// Whether any participant has used end-to-end encryption during this session.
    encrypted: bool,
    /// Whether the client has yet to announce the page script. Without it, Jitsi Meet can keep sending media that it
    /// shows as ended.
    #[serde(rename = "sharing")]
    lacks_script: bool,
    /// Release 0.4.0 sends this field.
    #[serde(default, rename = "prompted", skip_serializing)]
    _prompted: IgnoredAny,
    recorder: bool,
    /// Whether the proxy has missed a stanza, or could not read one.
    incomplete: bool,
}

/// The access rules that the shard module has announced for a room. The client either has a seat in that room
/// (the right to return with its role), or waits in its lobby.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rules {
    pub(super) id: Box<str>,
    pub(super) room: Box<str>,
}

/// A component's JSON message. Its other fields can hold anything that a participant has entered, and are skipped.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Notice {
    r#type: Value,
    media_type: Value,
    enabled: Value,
}

impl Default for Evidence {
    fn default() -> Self {
        Self {
            room: None,
            open: false,
            moderated: BTreeSet::new(),
            rules: None,
            encrypted: false,
            lacks_script: true,
            _prompted: IgnoredAny,
            recorder: false,
            incomplete: false,
        }
    }
}

impl Evidence {
    /// Decides what the client should do after its room has moved. `is_kept` returns whether the room's new shard will
    /// have the rules with a given ID.
    pub(super) fn move_action(&self, is_kept: impl FnOnce(&str) -> bool) -> MoveAction<'_> {
        let kept = self.kept_rules(is_kept);

        if self.recorder
            && let Some(room) = self.room()
        {
            return MoveAction::Leave(room, Reason::Recorder);
        }

        if self.incomplete {
            return MoveAction::Reload(Reason::Unobserved);
        }
        let Some(room) = self.room() else { return MoveAction::Reload(Reason::NotInRoom) };

        if let Some(reason) = self.loss(kept) {
            return MoveAction::Reload(reason);
        }
        MoveAction::Rejoin(kept.map_or(room, |rules| &rules.room))
    }

    /// Returns whether the moved room may lack a protection that the client's room had when it was last observed.
    pub(super) fn loses_protection(&self, is_kept: impl FnOnce(&str) -> bool) -> bool {
        self.loss(self.kept_rules(is_kept)).is_some()
    }

    fn kept_rules(&self, is_kept: impl FnOnce(&str) -> bool) -> Option<&Rules> {
        self.rules.as_deref().filter(|rules| is_kept(&rules.id))
    }

    fn loss(&self, kept: Option<&Rules>) -> Option<Reason> {
        let is_unprotected = self.open && self.moderated.is_empty();
        if kept.is_none() && !is_unprotected {
            return Some(Reason::Rules);
        }
        self.encrypted.then_some(Reason::Encryption)
    }

    pub(super) fn room(&self) -> Option<&str> {
        self.room.as_deref()
    }

    pub(super) fn is_in_room(&self) -> bool {
        self.room.is_some()
    }

    /// Like [`Self::is_in_room`], but returns `None` if the client may have entered unobserved.
    pub(super) fn is_present(&self) -> Option<bool> {
        (self.is_in_room() || !self.incomplete).then_some(self.is_in_room())
    }

    pub(super) fn has_script(&self) -> bool {
        !self.lacks_script
    }

    pub(super) fn mark_incomplete(&mut self) {
        self.incomplete = true;
    }

    /// Records that the session continues after a part that was not observed. `declared` is the announcement that the
    /// client's page has received last. The client can then rejoin only if the room keeps those rules, or later ones.
    pub(super) fn skip_gap(&mut self, declared: Option<Rules>) {
        let Some(rules) = declared else { return self.mark_incomplete() };

        // Only the page script declares rules.
        self.lacks_script = false;
        self.room = Some(rules.room.clone());
        self.rules = Some(Box::new(rules));
        self.require_announced_rules();
    }

    /// If the shard module has announced rules, lets the client rejoin only with them, even if the room was open.
    pub(super) fn require_announced_rules(&mut self) {
        if self.rules.is_some() {
            self.moderated.insert(UNKNOWN_MEDIA.into());
        }
    }

    /// Records a presence that the client has sent. It takes effect without waiting for the shard's echo, which a
    /// failing shard may never send.
    pub(super) fn sent_presence(&mut self, presence: Node<'_, '_>) {
        self.encrypted |= text_of(presence, E2EE_ENABLED) == Some("true");
        self.recorder |= text_of(presence, "stats-id") == Some("jibri") || text_of(presence, "session_id").is_some();

        // The script announces itself in the conference's presence, which lists the sources, but not in a lobby's.
        if presence.children().any(|child| child.has_tag_name((SHARD_MODULE, "ends-share"))) {
            self.lacks_script = false;
        } else if text_of(presence, "SourceInfo").is_some() {
            self.lacks_script = true;
        }

        let is_to_room = presence.attribute("to").map(bare_jid) == self.room.as_deref();
        if is_to_room && presence.attribute("type") == Some("unavailable") {
            self.leave();
        }
    }

    /// Returns whether a stanza with this element name may matter to [`Self::received`]. Others need not be parsed.
    ///
    /// The number of presences grows with the square of a room's size, so they are selected by markup alone. The name
    /// of a room or a participant cannot imitate that, because `<` is escaped in it.
    pub(super) fn may_depend_on(&self, name: &[u8], stanza: &[u8]) -> bool {
        let Markers { status, encryption, room_info, moderation, rules } = &*MARKERS;
        let contains = |marker: &Finder<'_>| marker.find(stanza).is_some();

        match name {
            b"presence" => contains(status) || (!self.encrypted && has_element(stanza, encryption)),
            _ if is_from_participant(stanza) => false,
            b"iq" => contains(room_info),
            _ => contains(status) || contains(moderation) || contains(rules),
        }
    }

    /// Records a stanza from the shard that is too long or too complex to parse. `head` is at least its beginning.
    ///
    /// Participants choose the content of their presences, so an unreadable one must not make the others reload. That
    /// is safe unless it removes the client from the room, because no other presence takes a permission to rejoin away.
    /// If it hides the use of encryption, the client reports that in its own presence.
    pub(super) fn received_unreadable(&mut self, name: &[u8], head: &[u8]) {
        let has_whole_tag = head.contains(&b'>');

        if name == b"presence" && has_whole_tag && attribute(head, b" type=").is_none() {
            self.encrypted |= has_element(head, &MARKERS.encryption);
        } else {
            self.mark_incomplete();
        }
    }

    /// Records a stanza that the shard has sent to the client.
    pub(super) fn received(&mut self, stanza: Node<'_, '_>) {
        let Some(from) = stanza.attribute("from") else { return };
        // Participants cannot pose as the room or as a server component: an occupant's JID has a resource, and a user's
        // JID has a local part.
        let is_from_room = self.room.as_deref() == Some(from);
        let is_from_component = !from.contains(['@', '/']);

        match stanza.tag_name().name() {
            "presence" => self.received_presence(stanza, bare_jid(from)),
            "iq" if is_from_room && stanza.attribute("type") == Some("result") => self.received_room_info(stanza),
            // The room no longer counts as open until the client has requested its information again, which the client
            // does in response to this notice.
            "message" if is_from_room && has_status(stanza, CONFIGURATION_CHANGED) => self.open = false,
            // Ignore error messages, because they echo content that the client itself has sent.
            "message" if is_from_component && stanza.attribute("type") != Some("error") => {
                self.received_moderation(stanza);
                self.received_rules(stanza);
            }
            _ => {}
        }
    }

    fn received_presence(&mut self, presence: Node<'_, '_>, room: &str) {
        self.encrypted |= text_of(presence, E2EE_ENABLED) == Some("true");
        if !has_status(presence, SELF_PRESENCE) {
            return;
        }

        // Only the first room counts, because a moderator also joins the lobby's room.
        match presence.attribute("type") {
            None if self.room.is_none() => self.room = Some(room.into()),
            Some("unavailable") if self.room.as_deref() == Some(room) => self.leave(),
            _ => {}
        }
    }

    fn received_room_info(&mut self, result: Node<'_, '_>) {
        let Some(query) = result.children().find(|child| child.has_tag_name((DISCO_INFO, "query"))) else { return };
        let has_feature = |name| query.children().any(|feature| feature.attribute("var") == Some(name));

        self.open = ["muc_unsecured", "muc_open", "muc_unmoderated"].into_iter().all(has_feature);
    }

    fn received_moderation(&mut self, message: Node<'_, '_>) {
        let Some(json) = text_of(message, "json-message") else { return };
        let Ok(notice) = serde_json::from_str::<Notice>(json) else { return self.mark_incomplete() };
        if notice.r#type != "av_moderation" {
            return;
        }

        let media_type = notice.media_type.as_str().unwrap_or_default();
        match notice.enabled.as_bool() {
            Some(true) => _ = self.moderated.insert(media_type.into()),
            Some(false) => _ = self.moderated.remove(media_type),
            None => {}
        }
    }

    fn received_rules(&mut self, message: Node<'_, '_>) {
        let Some(rules) = message.children().find(|child| child.has_tag_name((SHARD_MODULE, "rules"))) else { return };
        let Some((id, room)) = rules.attribute("id").zip(rules.attribute("room")) else {
            return self.mark_incomplete();
        };

        // A guest who is admitted from the lobby enters the main room before it leaves the lobby's room, so switch to
        // the main room now.
        if !rules.has_attribute("waiting") && self.room.as_deref() != Some(room) {
            self.leave();
            self.room = Some(room.into());
        }
        self.rules = Some(Box::new(Rules { id: id.into(), room: room.into() }));
    }

    fn leave(&mut self) {
        self.rules = None;
        self.room = None;
        self.open = false;
    }
}

fn bare_jid(jid: &str) -> &str {
    jid.split_once('/').map_or(jid, |(bare, _)| bare)
}

/// Returns the value of an attribute of a stanza's root element. `prefix` is a space, the name and `=`. Prosody escapes
/// all quotes and angle brackets in values.
fn attribute<'a>(stanza: &'a [u8], prefix: &[u8]) -> Option<&'a [u8]> {
    let tag = &stanza[..memchr::memchr(b'>', stanza)?];
    let mut parts = tag.split(|byte| b"'\"".contains(byte));

    loop {
        let (before, value) = (parts.next()?, parts.next()?);
        if before.ends_with(prefix) {
            return Some(value);
        }
    }
}

/// Returns whether a stanza comes from an occupant or a user's client, as opposed to a room or a component.
fn is_from_participant(stanza: &[u8]) -> bool {
    attribute(stanza, b" from=").is_some_and(|from| from.contains(&b'/'))
}

/// Returns whether `name` occurs in the name of an element, as opposed to an attribute or text.
fn has_element(stanza: &[u8], name: &Finder<'_>) -> bool {
    let mut searched = 0;

    while let Some(offset) = name.find(&stanza[searched..]) {
        let before = &stanza[searched..searched + offset];
        if before.iter().rfind(|byte| b"<> ".contains(byte)) == Some(&b'<') {
            return true;
        }

        // Continue at the next tag, so that a text which repeats the name costs no more than any other.
        let Some(length) = memchr::memchr(b'<', &stanza[searched + offset..]) else { break };
        searched += offset + length;
    }

    false
}

fn text_of<'a>(stanza: Node<'a, '_>, name: &str) -> Option<&'a str> {
    stanza.children().find(|child| child.tag_name().name() == name)?.text()
}

fn has_status(stanza: Node<'_, '_>, code: &str) -> bool {
    let extensions = stanza.children().filter(|child| child.has_tag_name((MUC_USER, "x")));
    extensions.flat_map(|x| x.children()).any(|status| status.attribute("code") == Some(code))
}
