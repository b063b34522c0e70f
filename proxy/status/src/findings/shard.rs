//! Findings about one shard.

use std::time::Duration;

use proxy_config::SourceKind;
use proxy_meetings::{meeting_check::LOOP_CURE, shard_module::Status};
use proxy_routing::metrics::CheckFailure;
use router_core::shard::ShardState;

use super::{
    Advice, Facts, Finding,
    Severity::{Critical, Info, Warning},
    SeverityExt, ShardFacts, audit, gaps, joins, meeting,
};

/// Grace period in which all replicas notice the same failure, and in which the first check results arrive.
const SETTLING_DELAY: Duration = Duration::from_secs(5);
/// Grace period for the findings of a shard that may be awaiting removal. A shard that the controller deletes stays
/// listed in discovery for about 30 s.
const REMOVAL_DELAY: Duration = Duration::from_secs(60);

pub(super) fn check(site: &Facts<'_>, found: &mut Vec<Finding>) {
    let has_working_shard = site.shards.iter().any(ShardFacts::works);

    for facts in &site.shards {
        let is_replaced = has_working_shard && !blocks_participants(facts);

        for mut finding in check_one(site, facts) {
            if is_replaced && finding.is_shard_fault && finding.view.severity == Critical {
                finding.view.severity = Warning;
            }
            found.push(finding);
        }
    }
}

/// Returns whether running calls keep rooms on a faulty shard, so that further participants cannot join them.
fn blocks_participants(facts: &ShardFacts<'_>) -> bool {
    let ends_calls = facts.assessment.as_ref().is_some_and(|it| it.stops_meetings());
    let has_calls = facts.tunnels > 0 || facts.has_own_calls;
    has_calls && facts.shard.only_carries_calls() && !ends_calls
}

fn check_one(site: &Facts<'_>, facts: &ShardFacts<'_>) -> impl Iterator<Item = Finding> {
    let (settings, shard, now_ms) = (site.settings, facts.shard, site.process.now_ms);
    let mut found = Vec::from_iter(check_state(site, facts));
    // These findings keep their severity while the shard is out of service.
    let mut of_site = Vec::new();
    found.extend(check_name(facts));

    // Skip the other checks for an unreachable shard, because they would all fail for the same reason.
    if shard.health != ShardState::Down && !shard.addresses.is_empty() {
        found.extend(check_speed(facts));
        if !shard.is_silent() {
            found.extend(check_module(facts));
            found.extend(check_module_version(facts));
        }
        found.extend(joins::check_shard(facts));
        found.extend(joins::check_connecting(facts));
        found.extend(joins::check_allocation(facts));
        found.extend(joins::check_misrouted(facts));
        found.extend(gaps::check_internals(facts));
        audit::check(&facts.audit, now_ms, &mut found);

        // In other layouts than that of the package, another web server with its own certificate may be in front.
        let is_local = shard.addresses.iter().any(|address| address.ip().is_loopback());
        let is_front = settings.has_local_front && is_local && facts.has_package();
        let list = if is_front { &mut of_site } else { &mut found };
        list.extend(audit::check_certificate(&facts.audit, is_front, now_ms));

        match (&settings.jitsi, &facts.assessment) {
            (Some(jitsi), Some(assessment)) => meeting::check(settings, jitsi, facts, assessment, &mut found),
            (Some(_), None) => {
                let cure = "If this lasts, check the proxy's log for local errors.";
                found.push(
                    Warning
                        .finding("not_checked", "the meeting check has no result yet", cure)
                        .after(2 * SETTLING_DELAY),
                );
            }
            (None, _) => {}
        }
    }

    let is_in_maintenance = shard.is_withdrawn() && (facts.tunnels == 0 || shard.operator == Some(ShardState::Down));
    // When discovery marks a previously working shard as down, it need not be maintenance: the controller also does so
    // when the shard fails, and briefly before deleting it. Such findings are delayed instead of being downgraded.
    let has_passed = facts.assessment.as_ref().is_some_and(|it| it.has_passed);
    let has_failed = has_passed && shard.discovery == ShardState::Down && shard.operator.is_none();

    let of_shard = found.into_iter().map(move |finding| match finding {
        finding if has_failed => finding.after(REMOVAL_DELAY),
        finding if is_in_maintenance => finding.with_severity(Info),
        finding => finding,
    });
    of_shard.chain(of_site).map(move |finding| finding.about_shard(&shard.name))
}

/// Reports a problem with the shard's state, unless the meeting check or its slowness has caused that state.
fn check_state(site: &Facts<'_>, facts: &ShardFacts<'_>) -> Option<Finding> {
    let shard = facts.shard;
    let is_outvoted = shard.votes.is_some_and(|votes| !votes.has_down_majority());
    let state = || format!("the shard is {}: {}", shard.state.as_str(), shard.why);

    Some(match (&shard.check_problem, shard.health) {
        (Some(problem), ShardState::Down) if is_outvoted => {
            let cause = format!("other replicas reach the shard, but this one does not: {problem}");
            let cure = "Check the firewall and the shard's address on this replica. Joins through it fail meanwhile.";
            Critical.finding("outvoted", cause, cure).after(SETTLING_DELAY)
        }
        (Some(problem), ShardState::Down) => {
            Finding::shard_fault("shard_down", format!("the shard is down: {problem}"), cure_for(facts))
        }
        _ if !shard.present && shard.operator.is_none() => {
            let cause = match shard.addresses.is_empty() {
                true => "this replica has not discovered the shard, and refuses its rooms",
                false => "discovery no longer lists the shard, which is kept until its calls end",
            };
            let cure = if site.is_listed_by_peer(shard) {
                "Another replica lists the shard. Compare their sources under shards, and check this replica's access \
                 to DNS or Kubernetes. If you are removing the shard, do so on all replicas."
            } else {
                "If you have removed the shard, it disappears once it has no rooms. Otherwise, check its DNS record or \
                 Service, or move its rooms with 'ctl down SHARD'."
            };
            Warning.finding("not_listed", cause, cure).after(SETTLING_DELAY)
        }
        _ if !shard.present => {
            let cure = "It disappears once it has no calls, and no replica lists it.";
            Info.finding("out_of_service", "the shard is no longer listed", cure)
        }
        _ if shard.is_withdrawn() => {
            let cure = match (shard.operator, shard.override_weight) {
                (Some(_), Some(0)) => {
                    "To give it new rooms again, run 'ctl ready SHARD' and 'ctl weight SHARD configured'."
                }
                (Some(_), _) => "To give it new rooms again, run 'ctl ready SHARD'.",
                (None, Some(0)) => "To give it new rooms again, run 'ctl weight SHARD configured'.",
                (None, _) => "It gets no new rooms until its configuration, its agent or the controller changes that.",
            };
            let evacuation = if facts.is_being_evacuated { "; it is being evacuated" } else { "" };
            Info.finding("out_of_service", state() + evacuation, cure)
        }
        _ if shard.state == ShardState::Down && shard.fitness.allows_meetings() && !shard.is_lost() => {
            Finding::shard_fault(
                "shard_down",
                state(),
                "Check the shard's agent, and its health on the other replicas.",
            )
        }
        _ if shard.slowness().is_some() => return None,
        // The shard stays ready, so its rooms are lost even if another shard works.
        (Some(problem), _) if facts.is_in_redirect_loop() => Critical.finding("health_check", problem, cure_for(facts)),
        (Some(problem), _) => {
            // Without a `jitsi` section, the server may not run Jitsi and so have no `/http-bind` for the health check.
            // The problem is then usually only informational.
            let severity = if site.settings.jitsi.is_some() { Warning } else { Info };
            severity.finding("health_check", problem, cure_for(facts))
        }
        (None, _) => return None,
    })
}

fn check_speed(facts: &ShardFacts<'_>) -> Option<Finding> {
    let shard = facts.shard;
    let Some(slowness) = shard.slowness() else {
        let cause = "the meeting check has not finished in time, so its results are from an earlier run";
        let finding = Warning.finding("slow", cause, "If this lasts, check Prosody's load and the network.");
        return facts.is_check_overdue.then(|| finding.after(2 * SETTLING_DELAY));
    };

    Some(if shard.is_lost() {
        Finding::shard_fault("shard_down", slowness, cure_for(facts))
    } else {
        let cure = "New rooms prefer other shards, and its own stay unless Prosody is silent for 30 s. This ends 20 to \
                    30 s after it has recovered, as after a restart. If it lasts, check Prosody's load and the \
                    network. If requests are rejected, raise nginx's worker_connections, and exempt the proxies from \
                    limit_req and limit_conn.";
        Warning.finding("slow", slowness, cure)
    })
}

/// Returns the cure for a shard that fails its health checks, or is silent.
fn cure_for(facts: &ShardFacts<'_>) -> &'static str {
    let is_diagnosed = facts.shard.is_diagnosed;
    let failure = facts.check_failure.unwrap_or(CheckFailure::Prosody);
    if is_diagnosed && failure != CheckFailure::Request {
        return "Change that setting, and reload. If it is correct, check the location in the shard's nginx.";
    }

    match failure {
        CheckFailure::Connection if facts.is_paired() => {
            "Check that the machine and its nginx are running, and check the firewall. If it stays off, remove its DNS \
             record, to which visitors still go."
        }
        CheckFailure::Connection => facts.advise(Advice::ReachShard),
        CheckFailure::Loop => LOOP_CURE,
        CheckFailure::Overload => {
            "Check nginx's error log and worker_connections, and exempt the proxies from limit_req and limit_conn."
        }
        CheckFailure::Prosody => {
            "Start or restart Prosody. If it runs, check its log, that prosody.cfg.lua still has the line 'Include \
             \"conf.d/*.cfg.lua\"', and that nginx forwards /http-bind to it."
        }
        CheckFailure::Request => {
            "Check jitsi.domain, jitsi.path and probes.http, nginx's access rules, and that Prosody has this \
             VirtualHost with the bosh module. prosody.cfg.lua must Include conf.d."
        }
    }
}

fn check_module(facts: &ShardFacts<'_>) -> Option<Finding> {
    let status = facts.module?;
    let cure = match status {
        Status::Connected => return None,
        Status::Unreachable => "Check that Prosody runs, and that nginx forwards /http-bind to it without limit_req.",
        Status::Missing => facts.advise(Advice::InstallModule),
        Status::NotForwarded => {
            "If the site requires a password or is below a path, set jitsi.credentials_file or jitsi.path. Otherwise, \
             check jitsi.domain, and that nginx forwards /http-bind for the proxies."
        }
        Status::NoKey | Status::WrongKey => facts.advise(Advice::InstallKey),
        Status::Incompatible => "Install the module of this release.",
    };

    let finding = Warning.finding("module", format!("the shard module {status}, so {}", status.consequence()), cure);
    Some(if status.is_unusable() { finding } else { finding.after(SETTLING_DELAY) })
}

/// Kubernetes names the SRV target of a Deployment's pod after the pod's address, such as `10-244-1-5`.
fn check_name(facts: &ShardFacts<'_>) -> Option<Finding> {
    let shard = facts.shard;
    let label = shard.name.as_str().split('.').next()?;
    let is_address = shard.addresses.iter().any(|address| address.ip().to_string().replace(['.', ':'], "-") == label);

    (is_address && SourceKind::of(&shard.source) == Some(SourceKind::Dns)).then(|| {
        let cause = "its name is only its address, so its rooms move when its web server gets a new one";
        let cure = "At a quiet time, use shards.kubernetes with pod_label, or a Service or SRV target for each shard.";
        Warning.finding("discovery", cause, cure)
    })
}

fn check_module_version(facts: &ShardFacts<'_>) -> Option<Finding> {
    let own = env!("CARGO_PKG_VERSION");
    let version = &facts.report.as_ref()?.version;
    if !is_older(version, own) {
        return None;
    }

    // A shard that is draining is usually being replaced already.
    let severity = if facts.shard.is_withdrawn() { Info } else { Warning };
    let cause = format!("the shard module has version {version:.20}, which is older than this proxy's {own}");
    Some(severity.finding("module", cause, facts.advise(Advice::UpdateModule)))
}

/// Compares two versions by their three numbers, and ignores a prerelease's suffix.
fn is_older(version: &str, other: &str) -> bool {
    fn numbers(version: &str) -> impl Iterator<Item = Option<u64>> {
        version.split(['.', '-', '+']).take(3).map(|number| number.parse().ok())
    }
    numbers(version).lt(numbers(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        for (version, expected) in
            [("0.9.9", true), ("", true), ("0.10.0-rc.1", false), ("0.10.0", false), ("1.0.0", false)]
        {
            assert_eq!(is_older(version, "0.10.0"), expected, "{version}");
        }
    }
}
