//! Follows an XMPP session through its login and into its conference, and records the results of these two steps.
//!
//! It searches each read for markup, and buffers nothing. A result that is split across two reads is not counted.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use memchr::memmem;
use proxy_routing::{
    joining::{JoinFailure, Subject, TokenError},
    metrics::{JoinOutcome, ShardMetrics},
};

use super::messages::{Message, MessageReader};

/// Bytes after which the search for the login's result stops. The shard sends about 600 bytes before it.
const MAX_LOGIN_BYTES: usize = 4096;
/// Bytes after which the search for the conference's result stops. Both sides send about 8 KiB before it.
const MAX_JOIN_BYTES: usize = 32 * 1024;
/// Time after which a request without a response from Jicofo counts as a failure.
const JICOFO_TIMEOUT: Duration = Duration::from_secs(10);

const FOCUS: &str = "http://jitsi.org/protocol/focus";
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";

/// Texts with which Jitsi's `mod_auth_token` explains a refusal. The first match applies.
const TOKEN_ERRORS: [(&str, TokenError); 10] = [
    ("expired", TokenError::Expired),
    ("by exp", TokenError::Expired),
    ("by nbf", TokenError::NotYetValid),
    ("Invalid signature", TokenError::Signature),
    ("&apos;iss&apos;", TokenError::Issuer),
    ("&apos;aud&apos;", TokenError::Audience),
    ("&apos;kid&apos;", TokenError::Key),
    (" key", TokenError::Key),
    (" alg", TokenError::Key),
    (" claim", TokenError::MissingClaim),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Login(Subject),
    /// The client has logged in, and has not asked Jicofo over XMPP.
    LoggedIn,
    AwaitsJicofo(Instant),
    AwaitsRoom,
    /// The client has logged in, and nothing more is searched for.
    Finished,
    NotLoggedIn,
}

#[derive(Debug)]
pub(super) struct JoinWatch {
    counters: Arc<ShardMetrics>,
    party: u64,
    phase: Phase,
    /// The subject of the conference step, which depends on the login.
    conference: Subject,
    scanned: usize,
    /// The time of the WebSocket's request. It is `None` after a refusal, because the client then waits for a person.
    started: Option<Instant>,
    /// Whether the conference step has failed. Clients try again, which counts only if it succeeds.
    has_failed: bool,
    /// Whether the client was the first to close.
    pub(super) has_left: bool,
}

impl JoinWatch {
    pub(super) fn new(counters: Arc<ShardMetrics>, party: u64, has_token: bool, started: Instant) -> Self {
        let subject = if has_token { Subject::TokenLogin } else { Subject::AnonymousLogin };
        Self {
            counters,
            party,
            phase: Phase::Login(subject),
            conference: Subject::Conference,
            scanned: 0,
            started: Some(started),
            has_failed: false,
            has_left: false,
        }
    }

    /// Returns whether the client has entered its conference or its lobby, or has resumed its session.
    pub(super) fn has_finished(&self) -> bool {
        self.phase == Phase::Finished
    }

    /// Scans bytes from the client that start at a message boundary.
    pub(super) fn scan_client(&mut self, mut bytes: &[u8]) {
        if self.phase != Phase::LoggedIn {
            return;
        }

        let length = bytes.len();
        while let Some(Message::Text(text)) = MessageReader::default().next(&mut bytes) {
            if has(&text, "<conference ") && has(&text, FOCUS) {
                self.phase = Phase::AwaitsJicofo(Instant::now());
            }
        }
        self.count_scanned(length);
    }

    pub(super) fn scan_shard(&mut self, bytes: &[u8]) {
        self.phase = match self.phase {
            Phase::Finished | Phase::NotLoggedIn => return,
            Phase::Login(subject) => self.scan_login(subject, bytes),
            Phase::LoggedIn | Phase::AwaitsJicofo(_) | Phase::AwaitsRoom => self.scan_conference(bytes),
        };
        self.count_scanned(bytes.len());
    }

    fn count_scanned(&mut self, length: usize) {
        self.scanned += length;

        match self.phase {
            Phase::Login(_) if self.scanned > MAX_LOGIN_BYTES => self.phase = Phase::NotLoggedIn,
            Phase::LoggedIn | Phase::AwaitsJicofo(_) | Phase::AwaitsRoom if self.scanned > MAX_JOIN_BYTES => {
                self.phase = Phase::Finished;
            }
            _ => {}
        }
    }

    fn scan_login(&mut self, subject: Subject, bytes: &[u8]) -> Phase {
        let needs_password = has(bytes, "<mechanism>") && !has(bytes, ">ANONYMOUS<");
        let subject = if needs_password { Subject::PasswordLogin } else { subject };

        if has(bytes, "<success ") {
            self.counters.joins.inc(JoinOutcome::Accepted);
            self.counters.joining.succeed(subject);

            if subject == Subject::AnonymousLogin {
                self.conference = Subject::AnonymousConference;
            }
            return Phase::LoggedIn;
        }
        if !has(bytes, "<failure ") {
            return Phase::Login(subject);
        }

        if let Some(failure) = login_failure(subject, bytes) {
            self.counters.joining.fail(subject, failure, self.party);

            if matches!(failure, JoinFailure::Token(error) if error != TokenError::Expired) {
                self.counters.joins.inc(JoinOutcome::TokenRefused);
            }
        }
        Phase::NotLoggedIn
    }

    fn scan_conference(&mut self, bytes: &[u8]) -> Phase {
        if has(bytes, "<resumed ") {
            self.counters.sessions_resumed.fetch_add(1, Relaxed);
            return Phase::Finished;
        }

        let has_error = has(bytes, "<error ");
        let is_from_jicofo = has(bytes, FOCUS) || has(bytes, " from='focus");

        if has(bytes, "<presence ") && has_error {
            self.started = None;
            self.scan_refusal(bytes)
        } else if has(bytes, MUC_USER) {
            self.counters.joining.succeed(self.conference);
            if let Some(started) = self.started {
                self.counters.join_seconds.observe(started.elapsed().as_secs_f64());
            }
            Phase::Finished
        } else if is_from_jicofo && has_error {
            self.started = None;
            // Other errors are decisions, such as that a guest must wait for a host.
            if has(bytes, "<internal-server-error ") || has(bytes, "<service-unavailable ") {
                self.fail(JoinFailure::ServerError);
            }
            Phase::LoggedIn
        } else if is_from_jicofo {
            Phase::AwaitsRoom
        } else {
            self.check_wait();
            self.phase
        }
    }

    /// Jicofo does not respond at all if it cannot open the room. This needs no timer, because clients keep pinging.
    fn check_wait(&mut self) {
        if matches!(self.phase, Phase::AwaitsJicofo(since) if since.elapsed() >= JICOFO_TIMEOUT) {
            self.fail(JoinFailure::NoResponse);
        }
    }

    /// Handles the room's refusal. A password, a lobby and a full room are no failures.
    fn scan_refusal(&mut self, bytes: &[u8]) -> Phase {
        let is_missing = has(bytes, "Room creation is restricted") || has(bytes, "<item-not-found ");

        if is_missing && self.phase == Phase::AwaitsRoom {
            self.fail(JoinFailure::RoomNotCreated);
        } else if !is_missing && has(bytes, "<not-allowed ") {
            self.fail(JoinFailure::NotAllowed);
        } else if has(bytes, "<internal-server-error ") {
            self.fail(JoinFailure::ServerError);
        }

        // The lobby is a room too, and entering it proves nothing about the conference.
        if has(bytes, "<registration-required ") { Phase::Finished } else { Phase::LoggedIn }
    }

    fn fail(&mut self, failure: JoinFailure) {
        if !std::mem::replace(&mut self.has_failed, true) {
            self.counters.joining.fail(self.conference, failure, self.party);
        }
    }
}

impl Drop for JoinWatch {
    fn drop(&mut self) {
        self.check_wait();

        if self.phase == Phase::Finished {
            self.counters.sessions_ended.fetch_add(1, Relaxed);
            self.counters.sessions_left.fetch_add(self.has_left.into(), Relaxed);
        }
    }
}

/// Classifies a SASL failure. A client without credentials is not counted, because a site with tokens must refuse it.
fn login_failure(subject: Subject, bytes: &[u8]) -> Option<JoinFailure> {
    if has(bytes, "<temporary-auth-failure") {
        return Some(JoinFailure::ServerError);
    }

    match subject {
        Subject::PasswordLogin => Some(JoinFailure::Password),
        Subject::TokenLogin => {
            let known = TOKEN_ERRORS.into_iter().find(|(text, _)| has(bytes, text));
            Some(JoinFailure::Token(known.map_or(TokenError::Other, |(_, error)| error)))
        }
        _ => None,
    }
}

fn has(bytes: &[u8], text: &str) -> bool {
    memmem::find(bytes, text.as_bytes()).is_some()
}

#[cfg(test)]
mod tests {
    use proxy_base::clock::Clock;
    use proxy_http::tunnel::frames::text_frame;
    use proxy_routing::metrics::Metrics;
    use router_core::shard::ShardId;

    use super::*;

    /// Returns the reported failure after three guests have each sent a conference request, received `stanzas` and
    /// disconnected. A host joins after each guest.
    fn reported_failure(stanzas: &[&str]) -> Option<JoinFailure> {
        let counters = Metrics::default().shard(ShardId(0));

        for _ in 0..3 {
            let mut watch = JoinWatch::new(Arc::clone(&counters), 0, false, Instant::now());
            watch.scan_shard(b"<success xmlns='sasl'/>");
            watch.scan_client(&text_frame(&format!("<iq><conference xmlns='{FOCUS}'/></iq>")));
            stanzas.iter().for_each(|stanza| watch.scan_shard(stanza.as_bytes()));

            if let Phase::AwaitsJicofo(since) = &mut watch.phase {
                *since -= JICOFO_TIMEOUT;
            }

            let mut host = JoinWatch::new(Arc::clone(&counters), 0, true, Instant::now());
            host.scan_shard(b"<success xmlns='sasl'/>");
            host.scan_shard(MUC_USER.as_bytes());
        }
        counters.joining.account.lock().failing(Clock::wall()).first().map(|failing| failing.summary.failure)
    }

    #[test]
    fn conference_fails_only_for_errors_that_are_not_decisions() {
        let error = |condition: &str, text| format!("<error type='cancel'><{condition} xmlns='s'/>{text}</error>");
        let jicofo = |condition| format!("<iq from='focus.test'>{}</iq>", error(condition, ""));
        let room = |condition, text| format!("<presence from='a@muc/me'>{}</presence>", error(condition, text));

        let ready = "<iq from='focus.test' type='result'/>";
        let missing = &room("not-allowed", "Room creation is restricted");
        let joined = &format!("<presence from='a@muc/focus'><x xmlns='{MUC_USER}'/></presence>");

        assert_eq!(reported_failure(&[]), Some(JoinFailure::NoResponse));
        assert_eq!(reported_failure(&[&jicofo("internal-server-error")]), Some(JoinFailure::ServerError));
        assert_eq!(reported_failure(&[ready, &room("internal-server-error", "")]), Some(JoinFailure::ServerError));
        assert_eq!(reported_failure(&[ready, missing]), Some(JoinFailure::RoomNotCreated));
        assert_eq!(reported_failure(&[ready, &room("not-allowed", "")]), Some(JoinFailure::NotAllowed));

        assert_eq!(reported_failure(&[ready, missing, ready, joined]), None);
        assert_eq!(reported_failure(&[&jicofo("not-authorized")]), None);
        for decision in ["not-authorized", "registration-required", "service-unavailable"] {
            assert_eq!(reported_failure(&[ready, &room(decision, "")]), None, "{decision}");
        }
    }

    #[test]
    fn join_is_timed_unless_it_resumes_or_waits_for_a_person() {
        let timed = |first: &str| {
            let counters = Metrics::default().shard(ShardId(0));
            let mut watch = JoinWatch::new(Arc::clone(&counters), 0, false, Instant::now());
            for stanza in ["<success xmlns='sasl'/>", first, MUC_USER] {
                watch.scan_shard(stanza.as_bytes());
            }
            counters.join_seconds.get_sample_count()
        };

        assert_eq!(timed("<iq from='focus.test' type='result'/>"), 1);
        assert_eq!(timed("<resumed h='1'/>"), 0);
        assert_eq!(timed("<iq from='focus.test'><error type='auth'><not-authorized /></error></iq>"), 0);
        assert_eq!(timed("<presence type='error'><error type='auth'><not-authorized /></error></presence>"), 0);
    }

    #[test]
    fn client_that_still_waits_for_jicofo_counts_as_failed() {
        let counters = Metrics::default().shard(ShardId(0));
        let mut watch = JoinWatch::new(Arc::clone(&counters), 0, false, Instant::now());
        watch.phase = Phase::AwaitsJicofo(Instant::now() - JICOFO_TIMEOUT);

        watch.scan_shard(b"<iq type='result' id='ping'/>");
        assert_eq!(counters.joining.account.lock().failing(Clock::wall()).len(), 1);
    }

    #[test]
    fn reason_for_a_refused_token_is_one_of_a_fixed_set() {
        for (text, error) in [
            ("Not acceptable by exp (5 sec since expired)", TokenError::Expired),
            ("&apos;iss&apos; claim is missing", TokenError::Issuer),
            ("room claim is missing", TokenError::MissingClaim),
            ("signature verification key is missing", TokenError::Key),
            ("\x1b[31m", TokenError::Other),
        ] {
            assert_eq!(login_failure(Subject::TokenLogin, text.as_bytes()), Some(JoinFailure::Token(error)), "{text}");
        }
    }
}
