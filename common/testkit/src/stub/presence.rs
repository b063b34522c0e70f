//! The burst of presence that a participant receives on entering a large room.

use std::sync::LazyLock;

use crate::frame::{EchoMessage, FIN, TEXT, frame};

/// The message to which a stub responds with a burst. It has the length of `who`.
pub(super) const REQUEST: &str = "muc";
/// Number of stanzas in a burst.
pub const BURST_STANZAS: u32 = 50;

/// The frames of a burst.
pub(super) static BURST: LazyLock<Vec<u8>> = LazyLock::new(|| {
    (0..BURST_STANZAS).flat_map(|number| frame(FIN | TEXT, presence(number).as_bytes(), None)).collect()
});

/// Returns the request for a burst, with the expected response.
pub fn burst_request() -> EchoMessage {
    EchoMessage { masked_frame: frame(FIN | TEXT, REQUEST.as_bytes(), Some([1, 2, 3, 4])), expected: BURST.clone() }
}

/// Returns a presence with the elements that Jitsi Meet sends. The names of the room and the participant contain words
/// that matter in other stanzas, so that the benchmark shows if a name makes the proxy parse more.
fn presence(number: u32) -> String {
    let id = format!("{:08x}", number.wrapping_mul(0x9e37_79b9));

    format!(
        "<presence xmlns='jabber:client' xml:lang='en' from='muc_av_moderation@conference.localhost/{id}' \
         to='5f0c8a1e-7b42-4d6f-9c35-e81d20a4b7f6@localhost/Zk3vQ8xLp2Ta'>\
         <stats-id>Participant-{number}</stats-id>\
         <c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='https://jitsi.org/jitsi-meet' \
         ver='p1SSmbQ5LSmAqiF2FdY2NNPAJe8='/>\
         <SourceInfo>{{&quot;{id}-a0&quot;:{{&quot;muted&quot;:true}},&quot;{id}-v0&quot;:{{&quot;muted&quot;:false}}}}\
         </SourceInfo>\
         <jitsi_participant_codecList>av1,vp9,vp8,h264</jitsi_participant_codecList>\
         <jitsi_participant_region>eu-central</jitsi_participant_region>\
         <nick xmlns='http://jabber.org/protocol/nick'>jitsi_participant_e2ee.enabled {number}</nick>\
         <features><feature var='https://jitsi.org/meet/e2ee'/></features>\
         <occupant-id xmlns='urn:xmpp:occupant-id:0' id='q1Zr8mYc0dXo5TnB7uVw3KsEhJ9aLf2GiP4xRbN6yCk='/>\
         <x xmlns='http://jabber.org/protocol/muc#user'><item role='participant' affiliation='none' \
         jid='{id}-3c1d-4e8a-b6f2-90d7a5c4e318@localhost/hT7mW2cNq9Ve'/></x></presence>"
    )
}
