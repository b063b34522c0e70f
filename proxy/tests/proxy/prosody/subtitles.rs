//! Tests the controller's Prosody module that marks rooms for transcription by the bridges.

use super::{
    address::service_url,
    session::{Session, Transport},
};
use crate::support::Prosody;

const ROOM: &str = "standup@subtitles.meet.test";

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn new_room_is_marked_for_transcription_and_keeps_its_other_metadata() {
    let prosody = Prosody::start("shard-1").await;
    let url = service_url(&prosody.base(), "/xmpp-websocket", None);
    let mut session = Session::log_in(Transport::WebSocket, &url, None).await.unwrap();
    let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
    session.send(&format!("<presence xmlns='jabber:client' to='{ROOM}/host'>{muc}</presence>")).await.unwrap();

    let info = session.send_iq("get", ROOM, "<query xmlns='http://jabber.org/protocol/disco#info'/>").await.unwrap();
    let features = info.child("query").unwrap().children.iter().filter_map(|child| child.attribute("var"));
    let mut keys: Vec<_> = features.filter_map(|feature| feature.strip_prefix("metadata:")).collect();
    keys.sort_unstable();
    assert_eq!(keys, ["asyncTranscription", "existing"]);
}
