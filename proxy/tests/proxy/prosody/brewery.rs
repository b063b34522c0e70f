//! Tests the controller's Prosody module that makes Jicofo re-invite the participants of a restarted bridge.

use super::{
    address::service_url,
    session::{Session, Transport},
};
use crate::support::{
    DOMAIN, Prosody, RawShard,
    relay::{Relay, RelayState},
    until,
};

const BREWERY: &str = "jvbbrewery@internal.meet.test";

/// Logs in with a resumable session, as all Jitsi components do, and joins the brewery MUC like a bridge.
async fn join(base: &str, user: &str, nick: &str) -> Session {
    let url = service_url(base, "/xmpp-websocket", None);
    let mut session = Session::log_in(Transport::WebSocket, &url, Some(user)).await.unwrap();
    session.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await.unwrap();
    session.expect("enabled").await.unwrap();
    let muc = "<x xmlns='http://jabber.org/protocol/muc'/><stats xmlns='http://jitsi.org/protocol/colibri'/>";
    session.send(&format!("<presence xmlns='jabber:client' to='{BREWERY}/{nick}'>{muc}</presence>")).await.unwrap();
    // The ping's response proves that all earlier stanzas have been processed.
    session.send_iq("get", DOMAIN, "<ping xmlns='urn:xmpp:ping'/>").await.unwrap();
    session
}

/// Returns the types of the `unavailable` presences and `get` requests received since the last call.
async fn received(session: &mut Session) -> Vec<String> {
    session.send("<iq xmlns='jabber:client' type='get' id='q'><ping xmlns='urn:xmpp:ping'/></iq>").await.unwrap();
    let mut received = Vec::new();
    loop {
        let stanza = session.receive().await.unwrap();
        match (stanza.name.as_str(), stanza.attribute("type")) {
            ("iq", Some("result")) => return received,
            (_, Some(kind @ ("get" | "unavailable"))) => received.push(kind.to_owned()),
            _ => {}
        }
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participants_of_a_restarted_bridge_are_reinvited() {
    let rest = RawShard::responding_with("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}").await;
    let prosody = Prosody::with_jicofo("shard-1", "anybody", rest.addr).await;
    let base = prosody.base();
    let mut jicofo = join(&base, "focus", "focus").await;
    let relay = Relay::start(prosody.address()).await;
    let cut_off = format!("http://{}", relay.address);
    let _killed = [join(&cut_off, "jvb", "a&amp;1").await, join(&cut_off, "jvb", "b").await];
    relay.set(RelayState::Broken);
    until("Prosody has logged both disconnections", async || {
        prosody.process.log().matches("disconnected").count() == 2
    })
    .await;

    // The module must not treat any of these joins as a restarted bridge.
    let _others = [join(&base, "jibri", "b").await, join(&base, "jvb", "c").await, join(&base, "jvb", "c").await];
    let mut again = join(&base, "jvb", "a&amp;1").await;
    prosody.process.until_logged(&["jicofo invites its people again"]).await;
    let requests: Vec<_> = rest.heads().iter().map(|head| head.lines().next().unwrap().to_lowercase()).collect();
    let bridge = "jvbbrewery%40internal.meet.test%2fa%261";
    assert_eq!(requests, [format!("get /move-endpoints/move-fraction?fraction=1.0&bridge={bridge} http/1.1")]);

    let request = "<healthcheck xmlns='http://jitsi.org/protocol/healthcheck'/>";
    let request = format!("<iq xmlns='jabber:client' type='get' id='h' to='{BREWERY}/a&amp;1'>{request}</iq>");
    jicofo.send(&request).await.unwrap();
    assert_eq!(received(&mut jicofo).await, [""; 0], "Jicofo never sees the bridge leave");
    assert_eq!(received(&mut again).await, ["get"], "Jicofo's requests reach the new process");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn idle_recorder_leaves_the_brewery_with_its_connection() {
    let rest = RawShard::responding_with("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}").await;
    let prosody = Prosody::with_jicofo("shard-1", "anybody", rest.addr).await;
    let mut jicofo = join(&prosody.base(), "focus", "focus").await;
    for (count, status, expected) in [(1, "busy", &[][..]), (2, "idle", &["unavailable"])] {
        let relay = Relay::start(prosody.address()).await;
        let mut recorder = join(&format!("http://{}", relay.address), "jibri", status).await;
        let payload = format!(
            "<jibri-status xmlns='http://jitsi.org/protocol/jibri'><busy-status status='{status}'/></jibri-status>"
        );
        recorder
            .send(&format!("<presence xmlns='jabber:client' to='{BREWERY}/{status}'>{payload}</presence>"))
            .await
            .unwrap();
        received(&mut recorder).await;
        relay.set(RelayState::Broken);
        until("Prosody has logged the disconnection", async || {
            prosody.process.log().matches("disconnected").count() == count
        })
        .await;
        assert_eq!(received(&mut jicofo).await, expected, "{status}");
    }
}
