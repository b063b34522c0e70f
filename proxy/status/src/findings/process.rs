//! Findings about this process and its configuration.

use std::time::Duration;

use common::metrics::Label;
use proxy_base::installation::Installation;
use proxy_http::metrics::FrontRefusal;
use router_core::registry::NameConflict;

use super::{
    Advice, CertificateRow, Facts, Finding, ProcessFacts,
    Severity::{Critical, Info, Warning},
    SeverityExt,
    advice::COMPOSE_SOURCE,
    count,
    gaps::Gap,
    joins, list,
};

/// Delay before a lack of readiness is reported, because a process is not ready while it starts and while it stops.
const READINESS_DELAY: Duration = Duration::from_secs(60);
/// Delay before a failing discovery source is reported, because a single failed lookup changes no shard.
const DISCOVERY_DELAY: Duration = Duration::from_secs(15);
/// Minimum number of recent redirect loops or refused requests for a finding. One looping browser is enough to reach
/// it, because a browser follows about twenty redirects before it gives up.
const MIN_EVENTS: u64 = 10;
/// Time for which failures must recur. It exceeds the two minutes for which a single one counts as recent.
const RECURRENCE_DELAY: Duration = Duration::from_secs(180);
const DAY_MS: i64 = 86_400_000;

pub(super) fn check(facts: &Facts<'_>, found: &mut Vec<Finding>) {
    let process = &facts.process;
    check_site(facts, found);
    check_clients(process, found);
    check_calls(process, found);
    found.extend(check_connections(process).map(|finding| finding.if_it_lasts(RECURRENCE_DELAY)));
    found.extend(process.failing_tls.iter().map(joins::finding));
    found.extend(
        process
            .certificates
            .iter()
            .flat_map(|certificate| check_certificate(certificate, &process.certificates, process.now_ms)),
    );

    if let Some(why) = &process.not_ready {
        let cure = "Load balancers avoid this replica. Unless it is starting or stopping, remove the cause.";
        found.push(
            Warning.finding("not_ready", format!("this replica is not ready ({why})"), cure).after(READINESS_DELAY),
        );
    }
    if process.is_table_full {
        found.push(Critical.finding(
            "room_limit",
            "the room limit is reached",
            "Raise rooms.max_pins, or lower rooms.ttl.",
        ));
    }

    if let Some((error, advice)) = &process.refused_reload {
        let cause = format!("the last reload was refused: {}", error.lines().next().unwrap_or_default());
        found.push(Warning.finding("reload", cause, advice));
    }
    check_files(facts, found);

    if process.snapshot_failures > 0 {
        let cure = "Check the permissions and the free space of snapshot.path. The log has the error.";
        found.push(Warning.finding("snapshot", "the pins cannot be saved, so a restart may move rooms", cure));
    }
    if process.refused_records > 0 {
        let cause = "the rules of some meetings do not fit into memory, and would not survive a move";
        found.push(Warning.finding("module", cause, "Raise shard_module.memory."));
    }

    for (source, (error, cure)) in
        process.discovery.iter().filter(|(source, _)| facts.settings.sources.contains(source))
    {
        found.push(
            Warning
                .finding("discovery", format!("discovery fails: {error}"), *cure)
                .about(source)
                .after(DISCOVERY_DELAY),
        );
    }

    for NameConflict { shard, used, ignored } in &process.name_conflicts {
        let cause = format!("the shard {shard} of {ignored} gets no rooms, because {used} has a shard of that name");
        let cure = "Rename the unused shard: its SRV target, its Service or shard label, or its entry under shards.";
        found.push(Warning.finding("discovery", cause, cure).about(ignored));
    }

    for (relay, error) in process.relays.iter().filter_map(|relay| Some((relay, relay.error.as_ref()?))) {
        let cure = format!("Check the server at {}.", relay.address);
        found.push(
            Critical.finding("relay", format!("connections cannot be relayed: {error}"), cure).about(&relay.name),
        );
    }
}

/// Reports the files that the proxy cannot use as they are on disk now.
fn check_files(facts: &Facts<'_>, found: &mut Vec<Finding>) {
    let (process, settings) = (&facts.process, &facts.settings);
    let is_container = settings.installation == Installation::Container;

    for (setting, error) in &process.list_errors {
        let cause = format!("{setting} is unusable, so its earlier entries are still in force: {error}");
        let cure = "Correct the file, which then takes effect by itself. Until then, the proxy would not start again.";
        found.push(Warning.finding("configuration", cause, cure));
    }

    if let Some(error) = &process.file_error
        && !process.refused_reload.as_ref().is_some_and(|(refusal, _)| refusal.starts_with(error))
        && !process.list_errors.iter().any(|(_, of_list)| error.contains(of_list))
    {
        let cause = if is_container && settings.has_state_directory {
            format!("the file's changes are not in force, and a restart would not apply them: {error}")
        } else {
            format!("the proxy would not start with its configuration: {error}")
        };
        found.push(Warning.finding("configuration", cause, Advice::CorrectFile.text(settings.installation)));
    }

    // The current override file of `init --compose` sets the variable.
    let is_compose = settings.sources.iter().any(|source| source.starts_with(COMPOSE_SOURCE));
    if is_container && is_compose && !settings.has_state_directory {
        let cause = "roompin.yml is from an earlier release, with which two hosts do not share their accounts";
        let cure = "Repeat 'init' on each host: see docs/docker-compose.md#changes-upgrades-and-removal.";
        found.push(Warning.finding("configuration", cause, cure));
    }
}

fn check_connections(process: &ProcessFacts) -> impl Iterator<Item = Finding> {
    let local = (process.local_errors > 0).then(|| {
        let cure =
            "Search the log for 'failed for a local reason'. Raise that limit, or stop the program that uses it up.";
        Critical.finding("local_errors", "connections fail for lack of files, ports, memory or CPU time", cure)
    });
    let refused = (process.refused_flows > 0).then(|| {
        let cure = "'ctl media' shows the reason. If it is 'full', raise media.max_flows.";
        Critical.finding("media_refused", "the media router refuses new participants", cure)
    });
    let silent = process.silent_bridges.iter().map(|bridge| {
        let cure = "Check that it runs, that it listens on the address in 'ctl media', and that UDP passes both ways.";
        Critical.finding("bridge_silent", "the bridge does not respond to the media router", cure).about(bridge)
    });

    local.into_iter().chain(refused).chain(silent)
}

fn check_site(facts: &Facts<'_>, found: &mut Vec<Finding>) {
    if facts.settings.sources.is_empty() {
        return;
    }

    if !facts.shards.iter().any(|it| it.shard.takes_rooms()) {
        let cure = if facts.shards.is_empty() {
            "Start a shard, or correct the source under shards, which lists none."
        } else {
            "Add or repair a shard, or return one to service, as the finding about that shard describes."
        };
        let is_transient = facts.process.not_ready.is_some() && !facts.process.has_started_without_shard;
        let delay = if is_transient { READINESS_DELAY } else { Duration::ZERO };

        // A replica that has never had a shard has never had clients, so it only stalls its rollout.
        let mut reports = facts.replicas.iter().flat_map(|it| &it.peers).filter_map(|(_, report)| report.as_ref());
        let finding = if facts.process.has_started_without_shard && reports.any(|it| it.condition.can_serve) {
            let cure = "Correct its source under shards. Meanwhile, it is not ready, and the other replicas serve.";
            Warning.finding("no_shard", "this replica has found no shard", cure)
        } else {
            Critical.finding("no_shard", "no shard accepts new rooms", cure)
        };
        found.push(finding.after(delay));
    } else if !facts.shards.iter().any(|it| it.shard.can_start_meetings()) {
        let cure = "Repair a shard. Rooms are still sent to the shards whose state is ready, because the check could be wrong.";
        found.push(Critical.finding("no_meeting", "no meeting can start on any shard that is in service", cure));
    }

    if let Some(index) = facts.settings.closing_route {
        let cause = format!("routes[{index}] responds to every request, so no client reaches a shard");
        let cure =
            "To open the site, remove the route. If import has written it, carry over HAProxy's access rules first.";
        found.push(Warning.finding("closed", cause, cure).causing(Gap::Bypass));
    }

    let Some(jitsi) = &facts.settings.jitsi else {
        let cause = "the WebSocket, Jicofo, bridges and the login are not checked";
        return found.push(Info.finding("not_checked", cause, "If the shards run Jitsi Meet, set jitsi.domain."));
    };

    if !facts.settings.reads_room_parameter {
        let cause = "the proxy ignores the parameter 'room', in which Jitsi's clients name their room";
        found.push(Critical.finding("configuration", cause, "Remove rooms.parameter."));
    }

    let host = jitsi.host_name();
    let wildcard = format!("*.{}", host.split_once('.').unwrap_or_default().1);
    let names: Vec<_> = facts.process.certificates.iter().flat_map(|certificate| &certificate.names).collect();
    let is_covered = names.iter().any(|name| name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&wildcard));
    if !names.is_empty() && !is_covered && host.contains(char::is_alphabetic) {
        let cause = format!("no certificate is valid for {host}, only for {}", list(&names));
        found.push(Warning.finding("configuration", cause, "Correct jitsi.domain, or the certificates under tls."));
    }
}

/// Reports redirect loops and refused requests. Any client can cause them, so they are only warnings.
fn check_clients(process: &ProcessFacts, found: &mut Vec<Finding>) {
    if let Some(peer) = process.redirected_peer
        && process.redirect_loops >= MIN_EVENTS
    {
        let cause = format!("{peer} forwards HTTPS requests but is not trusted, so browsers are redirected in a loop");
        let cure = "If that address is your load balancer or ingress, add it to front.trusted_proxies.";
        found.push(Warning.finding("redirect_loop", cause, cure));
    }

    for (reason, count) in process.refusals.iter().filter(|(_, count)| *count >= MIN_EVENTS) {
        let cure = match reason {
            FrontRefusal::TooManyConnections => {
                "The proxy lacks connections, memory or files. See docs/alerts.md#roompinoverloaded."
            }
            FrontRefusal::SourceConnections | FrontRefusal::SourceRequests => {
                "One address exceeds its limit. If it is your load balancer, add it to front.trusted_proxies."
            }
            FrontRefusal::ProxyHeader | FrontRefusal::ProxyUntrusted => {
                "The load balancer must send a PROXY header to this listener, and be in front.trusted_proxies."
            }
            FrontRefusal::QueueFull | FrontRefusal::QueueTimeout => "Raise upstream.shard_connections, or add a shard.",
            FrontRefusal::Loop => "The address of a shard or route leads back to the proxy. Use the server's own.",
            _ => continue,
        };

        found.push(Warning.finding(
            "refusals",
            format!("{count} recent requests were refused ({})", reason.as_str()),
            cure,
        ));
    }
}

fn check_calls(process: &ProcessFacts, found: &mut Vec<Finding>) {
    if process.refused_calls > 0 {
        let calls = count(process.refused_calls, "telephone call");
        let cause = format!("{calls} could not join, because the room may have just lost its password or lobby");
        let cure = "This lasts for five minutes after a first start, a crash of the only proxy, or a move without the \
                    shard module. To avoid it, install the module, run two replicas, and restart one at a time.";
        found.push(Warning.finding("calls", cause, cure));
    }
}

/// Describes the remaining validity of a certificate, as the predicate of a sentence.
pub(super) fn describe_expiry(remaining_ms: i64) -> String {
    match remaining_ms.div_euclid(DAY_MS) {
        ..0 => "has expired".into(),
        0 | 1 => "expires within two days".into(),
        days => format!("expires in {days} days"),
    }
}

/// Returns whether a valid certificate is served for a name, as a file is until ACME has issued its first certificate.
fn is_served(name: &str, all: &[CertificateRow], now_ms: i64) -> bool {
    let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
    let valid = all.iter().filter(|certificate| certificate.expires_ms > Some(now_ms));

    valid.flat_map(|certificate| &certificate.names).any(|own| own == name || Some(own) == wildcard.as_ref())
}

fn check_certificate(
    certificate: &CertificateRow,
    all: &[CertificateRow],
    now_ms: i64,
) -> impl Iterator<Item = Finding> {
    let names = &certificate.names;
    let expiry = match certificate.expires_ms {
        None if !names.is_empty() && names.iter().all(|name| is_served(name, all, now_ms)) => None,
        None => Some((Critical, "the certificate is not available".into())),
        Some(expires) if expires <= now_ms => Some((Critical, "the certificate has expired".into())),
        Some(expires) if certificate.expiring_ms.is_some_and(|from| now_ms > from) => {
            Some((Warning, format!("the certificate {}", describe_expiry(expires - now_ms))))
        }
        Some(_) => None,
    };

    let error =
        certificate.error.as_ref().map(|error| (Warning, format!("the certificate cannot be replaced: {error}")));

    let cure =
        "Install a valid certificate. With tls.acme, check that the domain leads to this proxy's ports 80 and 443.";
    let subject = certificate.names.first().unwrap_or(&certificate.file);
    let problems = expiry.into_iter().chain(error);
    let mut found: Vec<_> = problems.map(|(severity, cause)| severity.finding("certificate", cause, cure)).collect();

    if certificate.lacks_intermediate {
        let cause = "the chain lacks the intermediate certificate, so mobile apps and other strict clients refuse it";
        let cure = "Use fullchain.pem instead of cert.pem, or append the issuer's certificate to the file.";
        found.push(Warning.finding("certificate", cause, cure));
    }
    found.into_iter().map(move |finding| finding.about(subject))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::{super::Evaluator, *};

    #[test]
    fn failing_connections_are_critical_only_if_they_recur() {
        let process =
            ProcessFacts { local_errors: 1, refused_flows: 1, silent_bridges: vec!["a".into()], ..Default::default() };
        let facts =
            Facts { settings: &Default::default(), process, shards: Vec::new(), replicas: None, prediction: None };

        let (mut evaluator, start) = (Evaluator::default(), Instant::now());
        let evaluations = [0, 120, 180].map(|seconds| evaluator.evaluate(&facts, start + Duration::from_secs(seconds)));
        let summaries = evaluations.map(|evaluation| evaluation.with_peers("own", Vec::new()).summary);
        assert_eq!(summaries, ["Healthy", "Healthy", "3 critical problems"]);
    }

    #[test]
    fn unissued_certificate_is_critical_only_if_no_other_is_valid_for_its_name() {
        let row = |name: &str, expires_ms| CertificateRow {
            names: vec![name.into()],
            file: String::new(),
            expires_ms,
            expiring_ms: None,
            lacks_intermediate: false,
            error: None,
        };

        for (name, expires_ms, findings) in [("a.test", 9, 0), ("*.test", 9, 0), ("b.test", 9, 1), ("a.test", 1, 1)] {
            let all = [row("a.test", None), row(name, Some(expires_ms))];
            assert_eq!(check_certificate(&all[0], &all, 5).count(), findings, "{name} until {expires_ms}");
        }
    }
}
