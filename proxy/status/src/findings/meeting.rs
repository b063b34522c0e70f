//! Findings from the meeting check of one shard.

use std::time::Duration;

use proxy_config::{Jitsi, Login};
use proxy_meetings::{
    meeting_check::{Assessment, Fault, Obstacle, Pairing, PairingFinding, SiteConfig},
    shard_module::Health,
};
use router_core::shard_set::{Protection, Stricter};

use super::{
    Advice, Finding, Settings,
    Severity::{Critical, Info, Warning},
    SeverityExt, ShardFacts,
    gaps::{self, Gap},
};

/// Grace period for an unverified login, in which the meeting check verifies it again after nginx or Prosody restarts.
const VERIFICATION_DELAY: Duration = Duration::from_secs(5);
/// Grace period for a login that seems too open. A Jicofo that is starting seems to require none, and in a rollout the
/// old shards drain a moment after the first new one works.
const SUSPICION_DELAY: Duration = Duration::from_secs(10);
/// Grace period for the faults of a slow shard, whose Jicofo may only be catching up.
const OVERLOAD_DELAY: Duration = Duration::from_secs(15);
/// Grace period in which the second machine of a pair catches up after a boot.
const CATCH_UP_DELAY: Duration = Duration::from_secs(30);
const MAX_PAIRING_FINDINGS: usize = 20;
const ADMIT_PROXIES: &str = "Let the proxies open /xmpp-websocket: add them to nginx's allow list, or set \
                             jitsi.credentials_file if the site has a password. The shard module can also verify the login.";
const INSTALL_MODULE: &str = "Install the shard module: docs/moving-rooms.md#the-shard-module.";

pub(super) fn check(
    settings: &Settings,
    jitsi: &Jitsi,
    facts: &ShardFacts<'_>,
    shard: &Assessment,
    found: &mut Vec<Finding>,
) {
    let is_slow = facts.shard.slowness().is_some();
    for fault in &shard.faults {
        // An overloaded web server rejects the check's requests, which the finding about its slowness covers.
        if is_slow && fault.is_server_error() {
            continue;
        }

        let finding = Finding::shard_fault(fault.kind(), fault.to_string(), cure_for(fault, facts.health()));
        found.push(if is_slow { finding.after(OVERLOAD_DELAY) } else { finding });
    }

    check_login(jitsi, facts, shard, found);
    check_urls(jitsi, &shard.seen.site, found);
    gaps::check_rejoin(settings, facts, found);
    found.extend(check_bridge_id(facts));
    if !facts.is_in_redirect_loop() {
        check_obstacle(jitsi, shard, found);
    }
    check_coverage(settings, facts, shard, found);
    found.extend(shard.seen.pairing.iter().flat_map(check_pairing));
    found.extend(shard.seen.pairing.as_ref().and_then(|report| check_edits(facts, report)));

    if let Some(health) = facts.health() {
        check_prosody(settings, facts, health, shard, found);
    }
}

fn check_pairing(pairing: &Pairing) -> impl Iterator<Item = Finding> {
    let delay = if pairing.is_current { Duration::ZERO } else { CATCH_UP_DELAY };
    let finding = move |it: &PairingFinding| {
        let severity = if it.is_critical { Critical } else { Warning };
        severity.finding("shards_differ", &it.cause, &it.cure).after(delay)
    };

    let is_unexplained = !pairing.is_current && pairing.findings.is_empty();
    let catching_up = is_unexplained.then(|| {
        let cure = "Wait until it has compared them, and check the other machine's findings.";
        Warning.finding("shards_differ", "it may lack the other machine's latest accounts", cure).after(delay)
    });
    pairing.findings.iter().take(MAX_PAIRING_FINDINGS).map(finding).chain(catching_up)
}

fn check_edits(facts: &ShardFacts<'_>, pairing: &Pairing) -> Option<Finding> {
    let paths = Some(&pairing.lost_edits).filter(|paths| !paths.is_empty())?;
    let cause = format!("edits of its setup are missing in {}", paths.join(", "));
    Some(Warning.finding("lost_edits", cause, facts.advise(Advice::RestoreEdits)))
}

/// Returns the cure for a fault. If the shard module has found the cause, a restart alone would not help.
fn cure_for(fault: &Fault, health: Option<&Health>) -> &'static str {
    let has = |flag| health.is_some_and(|health| health.has(flag));

    match fault {
        Fault::Jicofo | Fault::NoBridge | Fault::BridgesUnavailable(_) if has("unreadable_key") => {
            "Prosody cannot read the TLS key of the domain to which Jicofo and the bridges log in. Restore it, make it \
             readable by Prosody's user, and restart Prosody."
        }
        Fault::Jicofo if has("jicofo_unsubscribed") => {
            "Jicofo's roster lacks the focus component. Run 'prosodyctl mod_roster_command subscribe focus.DOMAIN \
             focus@auth.DOMAIN' there, and restart Prosody."
        }
        _ => fault.cure(),
    }
}

/// Returns the finding for a shard whose login is not known to be that of the site.
pub(super) fn login_problem(cause: impl Into<String>, cure: impl Into<String>) -> Finding {
    Critical.finding("login", cause, cure).causing(Gap::SameSettings)
}

fn check_login(jitsi: &Jitsi, facts: &ShardFacts<'_>, shard: &Assessment, found: &mut Vec<Finding>) {
    if let Some(exposure) = &shard.exposure {
        let cure = "Configure the login in Prosody and Jicofo, or correct the jitsi section. The shard gets no \
                    rooms until then.";
        return found.push(login_problem(exposure, cure));
    }

    // An overloaded shard refuses the check too, and has a finding with the right cure.
    let is_overloaded = facts.shard.slowness().is_some() || shard.seen.is_limited();
    if shard.is_unverified {
        let cause = "its login cannot be verified, so clients are not sent to it";
        let finding = Finding::shard_fault("login", cause, ADMIT_PROXIES);
        found.push(finding.causing(Gap::SameSettings).after(VERIFICATION_DELAY));
    } else if jitsi.requires_login() && shard.seen.is_refused() && facts.report.is_none() && !is_overloaded {
        let cause = "its login cannot be verified again, so after the next restart of nginx, Prosody or this proxy, \
                     clients will not be sent to it";
        found.push(login_problem(cause, ADMIT_PROXIES).after(VERIFICATION_DELAY));
    }

    let Some(access) = shard.access else { return };
    if let Some(stricter) = &facts.shard.stricter {
        // A shard that is being replaced keeps its old login until its meetings end.
        if !facts.shard.is_withdrawn() {
            found.push(too_open(shard, stricter));
        }
    } else if let Some(suspicion) = &shard.suspicion {
        let cure = "Try it in a browser. If they can, enable authentication in jicofo.conf, or use muc_wait_for_host \
                    with a guest domain and without allow_empty_token. If another plugin holds guests back, remove \
                    jitsi.login. Meanwhile, the shard keeps its rooms, and gets new ones only if no other shard passes.";
        found.push(Warning.finding("login", suspicion, cure).after(SUSPICION_DELAY));
    } else if shard.guests_can_start == Some(true) {
        // With JWT, this is only informational: some sites use tokens only to identify moderators.
        let severity = if access.login == Login::Jwt { Info } else { Warning };
        let cure = "Unless that is intended, enable authentication in jicofo.conf, or muc_wait_for_host in Prosody.";
        found.push(severity.finding("login", "guests can start meetings without a host", cure));
    }

    if shard.seen.refuses_guests && jitsi.guests != Some(false) {
        let cause = "no guest can join, because the guest domain in config.js requires a login too";
        let cure = "Give that VirtualHost the authentication jitsi-anonymous, or allow_empty_token = true. If the site \
                    has no guests, remove hosts.anonymousdomain.";
        found.push(Warning.finding("login", cause, cure));
    }

    if shard.seen.needs_guest_domain && shard.seen.site.is_unset("hosts.anonymousdomain") {
        let cause = "Prosody has a guest domain that config.js does not name, so browsers ask everybody to log in";
        found.push(Warning.finding("login", cause, "Set hosts.anonymousdomain, or remove that VirtualHost."));
    }
}

fn too_open(shard: &Assessment, stricter: &Stricter) -> Finding {
    let gap = match shard.protection.map(|range| range.possible) {
        Some(Protection::Open) => "it requires no login",
        Some(Protection::GuestsStart) => "guests can start meetings",
        Some(Protection::HostByPlugin) => "its Jicofo requires no login",
        _ => "it admits guests",
    };
    let cause = format!("{gap}, so it is more open than {} and gets no new rooms", stricter.name());

    let cure = match stricter {
        Stricter::Configuration => {
            "Enable authentication in jicofo.conf, or use muc_wait_for_host with a guest domain. \
                                    If another plugin holds guests back, remove jitsi.login."
        }
        Stricter::Shard(_) => {
            "Configure the same login on all shards, and restart Prosody and Jicofo. If you are \
                               removing the login, drain the shards that still have it."
        }
    };
    login_problem(cause, cure).after(SUSPICION_DELAY)
}

fn check_urls(jitsi: &Jitsi, site: &SiteConfig, found: &mut Vec<Finding>) {
    let is_ours = |host: &str| jitsi.aliases.iter().chain([&jitsi.domain]).any(|ours| ours.eq_ignore_ascii_case(host));
    let signalling = if site.is_unset("websocket") { "bosh" } else { "websocket" };

    for name in ["websocket", "bosh", "conferenceRequestUrl"] {
        let Some((host, _)) = site.url(name) else { continue };
        let severity = if name == "bosh" && signalling != name { Warning } else { Critical };

        if !is_ours(host) {
            let cause =
                format!("{name} in config.js leads to {host} instead of {}, so clients bypass the proxy", jitsi.domain);
            let cure = "Correct the URL (PUBLIC_URL with Docker) or jitsi.domain. If both hosts lead to the \
                        proxy, set jitsi.aliases.";
            let finding = severity.finding("bypass", cause, cure);
            return found.push(if severity == Critical { finding.causing(Gap::Bypass) } else { finding });
        }

        let lacks_tls = site.get(name).is_some_and(|url| url.starts_with("ws:") || url.starts_with("http:"));
        if lacks_tls && jitsi.host_name() != "localhost" {
            let cause = format!("{name} in config.js does not use TLS, so browsers block it");
            found.push(severity.finding("web", cause, "Use wss:// or https:// in that URL."));
        }
    }
}

fn check_bridge_id(facts: &ShardFacts<'_>) -> Option<Finding> {
    let id = facts.foreign_bridge_id()?;

    let cause =
        format!("it was set up as {id}, so its bridge's WebSockets go to another shard and calls can be silent");
    Some(Critical.finding("bridges", cause, facts.advise(Advice::NameBridge)))
}

fn check_prosody(
    settings: &Settings,
    facts: &ShardFacts<'_>,
    health: &Health,
    shard: &Assessment,
    found: &mut Vec<Finding>,
) {
    if shard.seen.sees_clients == Some(false) {
        let cause = "Prosody sees a proxy's address for all clients, so they share its rate limits";
        found.push(Warning.finding("configuration", cause, facts.advise(Advice::TrustProxies)));
    }

    if shard.seen.refuses_clients {
        let cause = "nginx refuses a client from an outside address with status 403";
        let cure = "Unless the site is only for your network, remove allow and deny. They apply to each participant.";
        found.push(Info.finding("configuration", cause, cure));
    }

    let host = settings.jitsi.as_ref().map_or("", Jitsi::host_name);
    if health.has(&format!("turn {host}")) && !settings.may_serve_turn {
        let cause = format!("Prosody advertises STUN or TURN at {host}, which leads to the proxy");
        let cure = "Unless a TURN server runs there, use the shard's public name in Prosody's external_services.";
        found.push(Info.finding("not_checked", cause, cure));
    }

    if health.has("no_room_storage") {
        let cause = "Prosody cannot read the storage of a MUC component, so it cannot open rooms there";
        let cure = "Set storage = \"memory\" on each MUC component, and restart Prosody and then Jicofo.";
        found.push(Warning.finding("configuration", cause, cure));
    }

    if health.has("jicofo_not_admin") {
        let cause = "Jicofo's account is not an admin of the MUC component, so it cannot open rooms";
        let cure = "Add focus@auth.DOMAIN to admins in Prosody's configuration, and restart Prosody.";
        found.push(Warning.finding("jicofo", cause, cure));
    }

    // Whatever keeps the authentication module from loading also stops token_verification.
    let lacks_login = shard.faults.iter().any(|fault| matches!(fault, Fault::NoMechanism(_)));
    let checks_room = health.has("token_verification") || health.has("tokens_without_room");
    if health.authentication == "token" && !checks_room && !lacks_login {
        let cause = "Prosody does not check which room a token is for";
        found.push(Warning.finding("login", cause, "Enable token_verification on the main MUC component."));
    }
    if let Some(muc) = shard.seen.site.get("hosts.muc").filter(|muc| !muc.eq_ignore_ascii_case(&health.muc)) {
        let cause = format!("hosts.muc in config.js is {muc}, but the shard module is enabled on {:.100}", health.muc);
        found.push(Warning.finding("module", cause, "Correct hosts.muc, or enable the module on that component."));
    }
}

fn check_obstacle(jitsi: &Jitsi, shard: &Assessment, found: &mut Vec<Finding>) {
    let Some(obstacle) = shard.seen.obstacle() else { return };
    if shard.websocket.is_some() {
        return;
    }

    let are_credentials_refused = matches!(obstacle, Obstacle::Login(_)) && jitsi.authorization.is_some();
    let severity = if are_credentials_refused { Warning } else { Info };
    found.push(severity.finding("not_checked", format!("the WebSocket is not checked: {obstacle}"), obstacle.cure()));
}

/// Reports what the meeting check cannot verify.
fn check_coverage(settings: &Settings, facts: &ShardFacts<'_>, shard: &Assessment, found: &mut Vec<Finding>) {
    if shard.seen.is_limited() {
        let cause = "the XMPP WebSocket's handshake gets status 429 or 503, as from a rate limit";
        let cure = "Check nginx's limit_req, limit_conn and set_real_ip_from. The shard stays in service, \
                    because clients can cause this.";
        found.push(Warning.finding("websocket", cause, cure));
    }

    let mut add = |cause: &str, cure: &str| found.push(Info.finding("not_checked", cause, cure));
    if !shard.faults.is_empty() {
        return;
    }

    let unknown = shard.seen.site.unknown_settings();
    if !shard.seen.site.is_known() && !shard.seen.has_fetched_config() {
        add("config.js is not checked, because the proxy cannot fetch it", "Let the proxies fetch config.js.");
    } else if !shard.seen.site.is_known() {
        add(
            "config.js is not checked, because the proxy does not understand its code",
            "Assign plain values to config in it, without Object.assign or other functions.",
        );
    } else if !unknown.is_empty() {
        let cause = format!("config.js computes settings that are therefore not checked: {}", unknown.join(", "));
        add(&cause, "Assign plain values to them.");
    }
    if shard.seen.site.is_unset("websocket") {
        add(
            "clients use BOSH, whose sessions are not checked",
            "Set websocket in config.js, and enable Prosody's modules websocket and smacks. The silent rejoin needs them.",
        );
    }

    if facts.report.is_some() {
        if shard.bridges.is_none() || shard.jicofo.is_none() {
            let cure = "If they use this Prosody, set roompin_brewery to the name of their room, and \
                        roompin_focus to Jicofo's address.";
            add("the shard module has not found the bridges or Jicofo, so they are not checked", cure);
        }
        return;
    }

    let cure = if facts.module.is_some() { "That needs a connected shard module." } else { INSTALL_MODULE };
    match (shard.jicofo, shard.seen.jicofo_http) {
        (None, Some(false)) => {
            add("Jicofo is stopped or has its HTTP port disabled, and bridges are not checked", cure);
        }
        (None, _) => add("Jicofo and the bridges are not checked", cure),
        // The module is optional, and a site without it has all the checks that it can have.
        _ if !settings.has_module => {}
        (_, Some(_)) => add("bridges, and Jicofo's connection to Prosody, are not checked", cure),
        _ => add("bridges are not checked", cure),
    }

    if shard.guests_can_start.is_none() && shard.seen.jicofo_has_login == Some(false) {
        add("Jicofo requires no login, and it is not checked whether Prosody makes guests wait for a host", cure);
    }
}
