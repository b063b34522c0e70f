//! Collects [`Evidence`] from both directions of an XMPP tunnel, and carries it across a resumption (XEP-0198).

use proxy_routing::{prediction::Reason, replicas::sessions::SessionKey};
use roxmltree::{Document, Node, ParsingOptions};
use serde::{Deserialize, Serialize};

use super::{
    evidence::{Evidence, MoveAction, Rules},
    messages::{Message, MessageReader},
};

/// Maximum number of XML nodes in a stanza, because the parser is recursive. A room's `disco#info` result has about 60.
const MAX_NODES: u32 = 256;
/// Maximum number of attributes in a stanza, because the parser compares every pair of them, which takes quadratic
/// time.
const MAX_ATTRIBUTES: usize = 256;

/// What the proxy knew about a session when its tunnel ended. Replicas exchange it, so the field names are fixed.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Suspended {
    evidence: Evidence,
    stanzas: u32,
    shard_failed: bool,
}

/// Reads a session's messages without changing them.
#[derive(Debug, Default)]
pub(super) struct Observer {
    from_client: MessageReader,
    from_shard: MessageReader,
    pub(super) evidence: Evidence,
    /// Identifies the session while it can be resumed.
    key: Option<SessionKey>,
    /// Number of stanzas that the shard has sent, counted in the same way as the `h` attribute of XEP-0198.
    stanzas: u32,
    /// The saved state of the session that the request's URL names. It is kept until the shard responds to the client's
    /// attempt to resume that session.
    previous: Option<Box<(SessionKey, Suspended)>>,
    /// The rules that the page names in the URL with which it resumes. They are used if `previous` is missing or may be
    /// outdated.
    pub(super) declared: Option<Box<Rules>>,
    /// Whether the client has yet to respond to the proxy's request for an acknowledgement.
    pub(super) awaits_ack: bool,
    /// Whether the shard, as opposed to the client, has interrupted this tunnel.
    pub(super) shard_failed: bool,
}

impl Observer {
    /// Creates the observer of a client that is about to resume a session. `state` comes from [`Self::suspend`].
    pub(super) fn resuming(key: SessionKey, state: &[u8]) -> Self {
        let previous = serde_json::from_slice(state).ok().map(|suspended| Box::new((key, suspended)));
        Self { previous, ..Self::default() }
    }

    /// Returns the state for the session's next tunnel, if the client is in a room and may resume.
    pub(super) fn suspend(self) -> Option<(SessionKey, Vec<u8>)> {
        if !self.evidence.is_in_room() || self.previous.is_some() {
            return None;
        }

        let key = self.key?;
        let suspended = Suspended { evidence: self.evidence, stanzas: self.stanzas, shard_failed: self.shard_failed };

        Some((key, serde_json::to_vec(&suspended).ok()?))
    }

    /// Returns a copy without the messages that happen to be in transit, for a prediction.
    pub(super) fn between_messages(&self) -> Self {
        Self { evidence: self.evidence.clone(), key: self.key, ..Self::default() }
    }

    pub(super) fn can_resume(&self) -> bool {
        self.key.is_some()
    }

    /// See [`Evidence::move_action`].
    pub(super) fn move_action(&self, is_kept: impl FnOnce(&str) -> bool) -> MoveAction<'_> {
        match self.evidence.move_action(is_kept) {
            MoveAction::Rejoin(_) if self.awaits_ack || self.is_buffering() || self.previous.is_some() => {
                MoveAction::Reload(Reason::InTransit)
            }
            action => action,
        }
    }

    /// Returns whether a part of a message is held in memory.
    pub(super) fn is_buffering(&self) -> bool {
        !(self.from_client.at_boundary() && self.from_shard.at_boundary())
    }

    /// Returns the number of bytes that incomplete messages occupy.
    pub(super) fn held(&self) -> u32 {
        u32::try_from(self.from_client.held() + self.from_shard.held()).unwrap_or(u32::MAX)
    }

    pub(super) fn scan_client(&mut self, mut bytes: &[u8]) {
        while let Some(message) = self.from_client.next(&mut bytes) {
            let Some(text) = self.readable_text(&message, &[b"message", b"iq"]) else { continue };

            match element_name(text) {
                b"presence" => self.parse(text, |this, presence| this.evidence.sent_presence(presence)),
                b"resume" => self.parse(text, Self::resume),
                b"a" => self.awaits_ack = false,
                b"close" => self.key = None,
                _ => {}
            }
        }
    }

    pub(super) fn scan_shard(&mut self, mut bytes: &[u8]) {
        while let Some(message) = self.from_shard.next(&mut bytes) {
            let Some(text) = self.readable_text(&message, &[b"presence", b"message", b"iq"]) else { continue };

            match element_name(text) {
                name @ (b"presence" | b"message" | b"iq") => {
                    self.stanzas = self.stanzas.wrapping_add(1);
                    self.received(name, text, matches!(message, Message::Text(_)));
                }
                b"enabled" => self.parse(text, Self::enable_resumption),
                b"resumed" => self.end_resumption(),
                b"failed" => self.fail_resumption(),
                _ => {}
            }
        }
    }

    /// Records a stanza from the shard. A truncated `message` or `iq` is harmless: among the stanzas that can report a
    /// room's protection, only a presence can be that long.
    fn received(&mut self, name: &[u8], text: &[u8], is_whole: bool) {
        let is_relevant = if is_whole { self.evidence.may_depend_on(name, text) } else { name == b"presence" };
        if !is_relevant {
            return;
        }

        match if is_whole { document(text) } else { None } {
            Some(document) => self.evidence.received(document.root_element()),
            None => self.evidence.received_unreadable(name, text),
        }
    }

    /// Returns a message's text, or marks the evidence as incomplete if the message is unreadable. Of the elements
    /// in `may_be_truncated`, the beginning is enough.
    fn readable_text<'a>(&mut self, message: &'a Message<'_>, may_be_truncated: &[&[u8]]) -> Option<&'a [u8]> {
        match message {
            Message::Text(text) => Some(text),
            Message::Truncated(text) if may_be_truncated.contains(&element_name(text)) => Some(text),
            _ => {
                self.evidence.mark_incomplete();
                None
            }
        }
    }

    fn parse(&mut self, text: &[u8], apply: impl FnOnce(&mut Self, Node<'_, '_>)) {
        match document(text) {
            Some(document) => apply(self, document.root_element()),
            None => self.evidence.mark_incomplete(),
        }
    }

    fn enable_resumption(&mut self, enabled: Node<'_, '_>) {
        self.key = enabled.attribute("id").map(|id| SessionKey::new(id.as_bytes()));
        self.stanzas = 0;
        self.end_resumption();
    }

    fn end_resumption(&mut self) {
        self.previous = None;
        self.declared = None;
    }

    /// Handles the client's `<resume>` request by adopting the previous tunnel's evidence. If the client has handled
    /// more stanzas than that tunnel observed, there is a gap instead.
    fn resume(&mut self, request: Node<'_, '_>) {
        self.key = request.attribute("previd").map(|id| SessionKey::new(id.as_bytes()));
        self.stanzas = request.attribute("h").and_then(|handled| handled.parse().ok()).unwrap_or(u32::MAX);

        let previous = self.previous.as_deref().filter(|(key, _)| self.key == Some(*key));
        match previous {
            Some((_, suspended)) if self.stanzas <= suspended.stanzas => self.evidence = suspended.evidence.clone(),
            _ => self.skip_gap(),
        }
    }

    /// Handles a failed resumption. Unless the shard itself interrupted the previous tunnel, there is a gap, because
    /// the room may have been locked while the client was away.
    fn fail_resumption(&mut self) {
        self.key = None;
        if !self.previous.take().is_some_and(|previous| previous.1.shard_failed) {
            self.skip_gap();
        }
    }

    fn skip_gap(&mut self) {
        self.evidence.skip_gap(self.declared.as_deref().cloned());
    }
}

/// Parses a message, unless that would take too long.
fn document(text: &[u8]) -> Option<Document<'_>> {
    // Each attribute has an equals sign and two quotes. A participant's text can have many of the former, but Prosody
    // escapes the latter.
    let signs = memchr::memchr_iter(b'=', text).count();
    let quotes = || memchr::memchr2_iter(b'\'', b'"', text).count();
    if signs > MAX_ATTRIBUTES && quotes() > 2 * MAX_ATTRIBUTES {
        return None;
    }

    let options = ParsingOptions { nodes_limit: MAX_NODES, ..ParsingOptions::default() };
    Document::parse_with_options(str::from_utf8(text).ok()?, options).ok()
}

/// Returns the name of the element that a message consists of (RFC 7395 §3.3.3).
fn element_name(text: &[u8]) -> &[u8] {
    let tag = text.trim_ascii_start().strip_prefix(b"<").unwrap_or_default();
    tag.split(|byte| !byte.is_ascii_alphabetic()).next().unwrap_or_default()
}

#[cfg(test)]
pub(super) mod tests;
