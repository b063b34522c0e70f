//! Findings about a shard's certificate, its TURN servers and its addresses.

use std::time::Duration;

use proxy_config::certificate::Validity;
use proxy_meetings::meeting_check::{Audit, TurnCheck, TurnResult};

use super::{
    Finding,
    Severity::{Critical, Info, Warning},
    SeverityExt,
    process::describe_expiry,
};

/// Grace period for a TURN server that fails, because coturn restarts at each renewal. It covers a second check.
const RESTART_DELAY: Duration = Duration::from_secs(30);
const TURN_CURE: &str = "Participants behind strict firewalls depend on it. On the machine with that address, check that \
                         coturn runs, and that it has a current certificate for that name.";
const TEST_FROM_OUTSIDE: &str =
    "Test it from the outside with 'openssl s_client -connect HOST:PORT -verify_hostname HOST'.";

pub(super) fn check(audit: &Audit, now_ms: i64, found: &mut Vec<Finding>) {
    found.extend(audit.turn.iter().filter_map(|turn| check_turn(turn, now_ms)));

    if let Some([first, other]) = audit.split {
        let cause = format!("its addresses {first} and {other} lead to different Prosodys, so meetings are split");
        let cure = "List each complete Jitsi as a shard of its own. If they share a Kubernetes Service, set pod_label.";
        found.push(Critical.finding("split", cause, cure));
    }
}

/// `is_front` says whether the shard's nginx is also in front of the proxy, so that browsers get its certificate.
pub(super) fn check_certificate(audit: &Audit, is_front: bool, now_ms: i64) -> Option<Finding> {
    let validity = audit.certificate?;
    let cause = format!("its certificate {}", near_expiry(validity, now_ms)?);
    let cure = "Renew it, and reload nginx. If only the proxy connects there, you can instead add the certificate \
                itself to shards.tls.ca. See docs/reference/configuration/shards.md#tls-to-shards.";

    Some(if is_front && now_ms / 1000 > validity.not_after {
        Critical.finding("certificate", cause + ", so browsers refuse the site", cure)
    } else {
        Warning.finding("certificate", cause, cure)
    })
}

fn check_turn(TurnCheck { server, result }: &TurnCheck, now_ms: i64) -> Option<Finding> {
    let warning = |problem: &str| Warning.finding("turn", format!("TURN over TLS at {server} {problem}"), TURN_CURE);
    let unchecked = |reason: &str| {
        Info.finding("not_checked", format!("TURN over TLS at {server} is not checked: {reason}"), TEST_FROM_OUTSIDE)
    };

    if let TurnResult::Valid(validity) | TurnResult::Unverified(validity) = result
        && let Some(expiry) = near_expiry(*validity, now_ms)
    {
        return Some(warning(&format!("has a certificate that {expiry}")));
    }

    match result {
        TurnResult::Valid(_) => None,
        TurnResult::Unverified(_) => Some(unchecked("this machine does not trust the issuer of its certificate")),
        TurnResult::WrongName => Some(warning("has a certificate for another name")),
        TurnResult::Failed(error) => Some(warning(&format!("fails: {error}")).after(RESTART_DELAY)),
        TurnResult::Unreachable(error) => Some(unchecked(&format!("the proxy cannot reach it ({error})"))),
    }
}

fn near_expiry(validity: Validity, now_ms: i64) -> Option<String> {
    let is_near = now_ms / 1000 > validity.expiring_from();
    is_near.then(|| describe_expiry(validity.not_after.saturating_mul(1000) - now_ms))
}
