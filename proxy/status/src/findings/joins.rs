//! Findings about joins that fail or reach the wrong shard. Those that one client can provoke are only warnings.

use std::{net::SocketAddr, time::Duration};

use common::net::is_private;
use proxy_routing::joining::{BridgeCounters, Failing, FailureSummary, JoinFailure, Step, Subject, TokenError};

use super::{
    Finding,
    Severity::{Critical, Info, Warning},
    SeverityExt, ShardFacts, count,
    gaps::Gap,
    list,
};

/// Time in which clients repeat a join that was refused while their room was being restored.
const CONFERENCE_DELAY: Duration = Duration::from_secs(10);
/// Time for which a room may have participants on another shard while it moves.
const MISROUTED_DELAY: Duration = Duration::from_secs(30);

const FIREWALL_CURE: &str = "Check that this is the bridge's public address, and that the firewalls and the NAT pass \
    UDP to that port. To correct the address, set JVB_ADVERTISE_IPS with Docker, or ice4j.harvest.mapping.static-mappings \
    in jvb.conf. If calls of three work for others, these participants have no UDP, and need TURN (docs/media.md).";
const PRIVATE_ADDRESS_CURE: &str = "If participants cannot reach that private address, make the bridge announce one \
    that they can: JVB_ADVERTISE_IPS with Docker, or ice4j.harvest.mapping.static-mappings in jvb.conf. Also check \
    that the firewalls and the NAT pass UDP to that port. If calls of three work for others, these participants have \
    no UDP, and need TURN (docs/media.md).";

pub(super) fn check_shard(facts: &ShardFacts<'_>) -> impl Iterator<Item = Finding> {
    facts.failing.iter().map(|failing| {
        let finding = match &failing.bridge {
            Some(bridge) if failing.summary.is_conclusive => media(facts, bridge, failing.summary.count),
            _ => finding(failing),
        };
        if failing.is_outage { Finding { is_shard_fault: true, ..finding.with_severity(Critical) } } else { finding }
    })
}

/// Keeps a finding pending for as long as the result of a call is open, so that the site does not count as healthy yet.
pub(super) fn check_connecting(facts: &ShardFacts<'_>) -> Option<Finding> {
    let cause = "participants are connecting to a bridge that has received no media yet";
    let cure = "Stay in the call. The result is known within a minute, and 'ctl status --wait' waits for it.";
    facts.awaits_media.then(|| Warning.finding("media", cause, cure).after(Duration::MAX))
}

/// Reports meetings for which Jicofo finds no bridge, although the check counts a bridge as working.
pub(super) fn check_allocation(facts: &ShardFacts<'_>) -> Option<Finding> {
    let rooms = facts.report.as_ref()?.rooms_without_bridge;
    let is_reported = facts.assessment.as_ref().is_some_and(|check| check.bridges == Some(0));
    if rooms == 0 || is_reported {
        return None;
    }

    let cause = format!("Jicofo has found no bridge for {}", count(rooms.into(), "meeting"));
    let cure = "Check Jicofo's log and the bridges' load. Jicofo avoids a bridge for a minute after a request to it has \
                failed. The participants may have to reload.";
    Some(Warning.finding("bridges", cause, cure))
}

/// Reports meetings that a participant who comes through the proxy would miss.
pub(super) fn check_misrouted(facts: &ShardFacts<'_>) -> Option<Finding> {
    let rooms = facts.report.as_ref()?.misrouted_rooms;
    if rooms == 0 {
        return None;
    }

    let meetings = count(rooms.into(), "meeting");
    let cause =
        format!("it hosts {meetings} that the proxies have not placed there, so participants can miss each other");
    let cure = "Some clients bypass the proxy, or do not name their room. Check that all DNS records of the site lead to \
                the proxies, that a proxy in front keeps the path and the query string, and that Jigasi and your own \
                clients name the room and its tenant. If the site is below a path, set jitsi.path.";
    Some(Warning.finding("split", cause, cure).causing(Gap::Bypass).if_it_lasts(MISROUTED_DELAY))
}

pub(super) fn finding(&Failing { subject, summary, .. }: &Failing) -> Finding {
    let FailureSummary { failure, count, successes, is_conclusive } = summary;
    let (result, cure) = explain(subject, failure);
    let attempts = attempts(subject);

    // One test call may be too little for a warning, but its operator still needs the reason.
    if !is_conclusive {
        let cause = format!("{attempts} {result} ({count} in a row, too few for a warning)");
        return Finding { is_note: true, ..Info.finding("joins", cause, cure) };
    }

    let share = if successes > 0 { format!("{count} of ") } else { String::new() };
    let cause = format!("{share}the last {} {attempts} {result}", count + successes);
    if failure == JoinFailure::NoRoom {
        return Warning.finding("split", cause, cure).causing(Gap::Bypass);
    }

    let finding = Warning.finding("joins", cause, cure);
    if subject.step() == Step::Conference { finding.if_it_lasts(CONFERENCE_DELAY) } else { finding }
}

fn media(facts: &ShardFacts<'_>, bridge: &str, count: u64) -> Finding {
    let counters = facts.health().and_then(|health| health.media.get(bridge));
    let addresses = counters.map(BridgeCounters::addresses).unwrap_or_default();
    let mut cause = format!("the bridge {bridge:.60} has received no media in the last {count} attempts to connect");
    if addresses.is_empty() {
        return Warning.finding("media", cause + ", and the address that it announces is unknown", FIREWALL_CURE);
    }

    cause += &format!("; it announces {}", list(&addresses.iter().map(SocketAddr::to_string).collect::<Vec<_>>()));
    let is_all_private = addresses.iter().all(|address| is_private(address.ip()));
    Warning.finding("media", cause, if is_all_private { PRIVATE_ADDRESS_CURE } else { FIREWALL_CURE })
}

fn attempts(subject: Subject) -> &'static str {
    match subject {
        Subject::Tls => "TLS handshakes",
        Subject::Page => "requests for a meeting's page",
        Subject::Application => "requests for libs/app.bundle.min.js",
        Subject::Library => "requests for libs/lib-jitsi-meet.min.js",
        Subject::XmppSocket => "XMPP WebSockets",
        Subject::BridgeSocket => "WebSockets to its bridges",
        Subject::AnonymousLogin => "logins without credentials",
        Subject::TokenLogin => "logins with a token",
        Subject::PasswordLogin => "logins with a password",
        Subject::Conference => "attempts to enter a conference with credentials",
        Subject::AnonymousConference => "attempts to enter a conference without credentials",
        Subject::Media => "media sessions",
    }
}

/// Returns what has happened to the attempts, as the predicate of a sentence, and the likely cure.
fn explain(subject: Subject, failure: JoinFailure) -> (String, &'static str) {
    let (result, cure) = match failure {
        JoinFailure::Status(status) => return (format!("got status {status}"), http_cure(subject, status)),
        JoinFailure::Token(error) => explain_token(error),
        JoinFailure::Certificate => (
            "failed, because the clients rejected the certificate",
            "Install a certificate for the site's name from an authority that clients trust, with its whole chain.",
        ),
        JoinFailure::PlainHttp => (
            "came from pages at http://, for which browsers allow no microphone or camera",
            "Serve the site with TLS, and redirect to it: set front.redirect_https, or do so in the proxy in front.",
        ),
        JoinFailure::NoUpgrade { .. } => (
            "arrived without their Upgrade header, so a proxy in front does not forward WebSockets",
            "In nginx, set 'proxy_http_version 1.1', 'proxy_set_header Upgrade $http_upgrade' and 'proxy_set_header \
             Connection upgrade'. In Apache, add upgrade=websocket to ProxyPass. See docs/behind-a-proxy.md.",
        ),
        JoinFailure::NoRoom => (
            "named no room, which splits meetings unless they come from a monitor",
            "A proxy in front must forward the query string. Your own clients must add ?room=NAME to the URL.",
        ),
        JoinFailure::Password => (
            "were refused",
            "Check the shard's accounts, or its connection to LDAP and saslauthd. Prosody's log has the reason. If you \
             can log in there, somebody has mistyped or is guessing passwords. To copy accounts between shards, see \
             docs/second-server.md#accounts-and-settings.",
        ),
        JoinFailure::ServerError if subject.step() == Step::Login => (
            "failed, because Prosody could not check them",
            "Check Prosody's log, and its connection to LDAP, saslauthd or its storage.",
        ),
        JoinFailure::NoResponse if subject.step() != Step::Conference => ("got no response", http_cure(subject, 504)),
        JoinFailure::NoResponse | JoinFailure::ServerError | JoinFailure::RoomNotCreated => (
            "failed, because Jicofo and Prosody did not open the room",
            "Check both logs. Jicofo's account must be in the admins of Prosody's MUC component, Prosody 13 needs \
             component_admins_as_room_owners = true, and Jicofo's conference-muc-jid must be hosts.muc of config.js.",
        ),
        JoinFailure::NotAllowed if subject == Subject::AnonymousConference => (
            "were not allowed by Prosody",
            "Add the guest domain to token_verification_allowlist on the MUC component. Prosody's log has the reason.",
        ),
        JoinFailure::NotAllowed => (
            "were not allowed by Prosody",
            "A token's room and sub must match the room and its domain or tenant, or be *. Prosody's log \
             has the reason.",
        ),
        JoinFailure::NoMedia => ("did not connect", FIREWALL_CURE),
    };
    (result.into(), cure)
}

fn http_cure(subject: Subject, status: u16) -> &'static str {
    match (subject, status) {
        (_, 429) => "Check nginx's limit_req, limit_conn and set_real_ip_from.",
        (Subject::BridgeSocket, 500..) => {
            "Check the bridge's log, that its websockets and its public HTTP port are enabled, and that nginx's \
             location for /colibri-ws/ leads to that port."
        }
        (Subject::BridgeSocket, _) => {
            "On every shard, the bridge's server-id must contain that shard's name, and match nginx's location for \
             /colibri-ws/, which must forward the Upgrade header."
        }
        (Subject::XmppSocket, _) => {
            "Check Prosody, and nginx's location for /xmpp-websocket, also for tenants. A proxy in front must keep \
             the path and the Host header, and Prosody must allow the site's origin."
        }
        (Subject::Page, _) => {
            "nginx must respond to a room's name with index.html. Compare its site with Jitsi's template."
        }
        _ => "Check that the file exists there, and check its permissions and the paths in nginx's site.",
    }
}

fn explain_token(error: TokenError) -> (&'static str, &'static str) {
    match error {
        TokenError::Signature => {
            ("had an invalid signature", "Compare Prosody's app_secret or public key with the issuer of the tokens.")
        }
        TokenError::Key => (
            "failed, because Prosody has no key for them",
            "Compare the tokens' alg and kid with Prosody's signature_algorithm, app_secret and asap_key_server, and \
             check that the shard reaches the key server.",
        ),
        TokenError::Issuer => {
            ("had an issuer that is not accepted", "The tokens' iss must be app_id, or be in asap_accepted_issuers.")
        }
        TokenError::Audience => {
            ("had an audience that is not accepted", "The tokens need an aud that is in asap_accepted_audiences.")
        }
        TokenError::MissingClaim => (
            "lacked a required claim",
            "Add room and sub to the tokens. For tokens without a room, set asap_require_room_claim = false.",
        ),
        TokenError::NotYetValid | TokenError::Expired => (
            "were outside their period of validity",
            "Check the clocks of the shard and of the issuer. The tokens' nbf and exp must be in seconds.",
        ),
        TokenError::Other => (
            "were refused",
            "Compare app_id and app_secret with the issuer of the tokens. Prosody's log has the reason.",
        ),
    }
}
