//! Tests which of Jicofo's requests reach a recorder.

use super::{scripted::Shard, site::Person};

const BREWERY: &str = "jibribrewery@internal.meet.test";
const JIBRI: &str = "xmlns='http://jitsi.org/protocol/jibri'";

/// A meeting with a moderator, and a brewery with a recorder. The test plays Jicofo.
struct Studio {
    jicofo: Person,
    host: Person,
    recorder: Person,
}

impl Studio {
    async fn open(shard: &Shard) -> Self {
        let host = shard.room("board").admit("host", "").await;
        let mut jicofo = Person::log_in(shard.prosody.base(), "focus", "board").await;
        let mut recorder = Person::log_in(shard.prosody.base(), "recorder", "board").await;

        // The stand-in for Jicofo already has the usual nickname.
        jicofo.name = "jicofo".into();
        jicofo.join(&host.room, "").await;
        jicofo.join(BREWERY, "").await;
        recorder.join(BREWERY, "").await;

        Self { jicofo, host, recorder }
    }

    /// Sends a request to the recorder, and returns whether it arrives.
    async fn send(&mut self, action: &str, session: &str) -> bool {
        let request = format!("<jibri {JIBRI} action='{action}' session_id='{session}' room='{}'/>", self.host.room);
        self.jicofo.send("iq", &format!("type='set' id='request' to='{BREWERY}/recorder'"), &request).await;

        self.jicofo.seen.clear();
        let is_answered = self.jicofo.has_received("jibri\"").await;
        self.recorder.seen.clear();
        let has_arrived = self.recorder.has_received(session).await;

        assert_ne!(is_answered, has_arrived, "{action} of {session}");
        has_arrived
    }

    async fn respond_to_host(&mut self, kind: &str, content: &str) {
        self.jicofo.send("iq", &format!("type='{kind}' id='response' to='{}'", self.host.nick()), content).await;
    }

    async fn refuse(&mut self) {
        let error = "<error type='wait'><resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
        self.respond_to_host("error", error).await;
    }

    async fn confirm(&mut self, session: &str) {
        self.respond_to_host("result", &format!("<jibri {JIBRI} session_id='{session}'/>")).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_sessions_that_jicofo_has_refused_are_kept_from_recorders() {
    let shard = Shard::with_breweries().await;
    let mut studio = Studio::open(&shard).await;

    // Jicofo tries a second recorder before it responds. A stop for a recorder that has the session must arrive.
    assert!(studio.send("start", "refused-session").await);
    assert!(studio.send("start", "refused-session").await);
    studio.refuse().await;
    assert!(studio.send("stop", "refused-session").await);

    assert!(studio.send("start", "running-session").await);
    studio.confirm("running-session").await;

    // This error belongs to some other request.
    studio.refuse().await;

    assert!(!studio.send("start", "refused-session").await);
    assert!(!studio.send("stop", "refused-session").await);

    // A recording whose recorder has failed continues on another one.
    assert!(studio.send("start", "running-session").await);
    assert!(studio.send("stop", "running-session").await);

    studio.host.control("reload", "").await;
    assert!(!studio.send("start", "refused-session").await);
}
