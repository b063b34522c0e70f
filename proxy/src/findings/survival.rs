//! Whether a meeting would survive the loss of its shard: on another shard, without a reload, and with its rules.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use router_core::shard::ShardState;
use serde::Serialize;

use super::{
    Facts, Finding, Settings,
    Severity::{Critical, Info, Warning},
    ShardFacts, list,
};
use crate::{meeting_check::Application, shard_module::Status};

/// Grace period in which the meeting check downloads a shard's web application.
const DOWNLOAD_DELAY: Duration = Duration::from_secs(20);

#[derive(Debug, Serialize)]
pub(super) struct Survival {
    /// `null` if nothing is known to be missing, but the shards are not checked.
    survives: Option<bool>,
    missing: Vec<String>,
    /// The result as one line.
    text: String,
}

/// What a shard lacks for a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Gap {
    Module,
    WebSocket,
    OldApplication,
    UnknownApplication,
    UnknownDomain,
    UnlistedDomain,
    OwnName,
    Script,
    BridgeName,
}

impl Gap {
    /// Returns what is missing, as the object of a sentence.
    fn need(self) -> &'static str {
        match self {
            Self::Module => "a connected shard module",
            Self::WebSocket => "websocket in config.js",
            Self::OldApplication => "a newer Jitsi Meet",
            Self::UnknownApplication => "a web application that is known to rejoin",
            Self::UnknownDomain => "a readable hosts.muc in config.js",
            Self::UnlistedDomain => "a hosts.muc that tunnels.rejoin lists",
            Self::OwnName => "a configuration without the shard's name",
            Self::Script => "Roompin's script in config.js",
            Self::BridgeName => "the shard's own name for its bridge",
        }
    }

    /// Returns the finding for the gap, unless another rule reports it. `muc` is the shard's `hosts.muc`.
    fn finding(self, muc: &str) -> Option<Finding> {
        let warning = |cause: &str, cure: &str| Some(Warning.finding("rejoin", cause, cure));

        match self {
            Self::Module | Self::WebSocket | Self::BridgeName => None,
            Self::OldApplication => warning(
                "its web application is too old to rejoin a moved room",
                "Upgrade Jitsi Meet to release 10590 or later. Until then, moved participants of all \
                 shards reload, or are told that the meeting has ended if tunnels.rejoin lists muc_domains.",
            ),
            Self::UnknownApplication => warning(
                "its web application has not been recognised, so moved participants of all shards reload",
                "Let the proxies fetch /libs/app.bundle.min.js. If the application is served elsewhere and is from \
                 release 10590 or later, list hosts.muc in tunnels.rejoin.muc_domains instead.",
            )
            .map(|finding| finding.after(DOWNLOAD_DELAY)),
            Self::UnknownDomain => warning(
                "hosts.muc cannot be read from config.js, so moved participants reload",
                "Assign a plain value to it, or list it in tunnels.rejoin.muc_domains.",
            ),
            Self::UnlistedDomain => warning(
                &format!("tunnels.rejoin.muc_domains lacks the shard's hosts.muc, {muc}, so moved participants reload"),
                "Set tunnels.rejoin to true, or correct the list, and reload.",
            ),
            Self::OwnName => warning(
                "the shard tells clients its name, so moved participants reload",
                "Remove deploymentInfo.shard from config.js, and shard_name from Prosody's configuration. With \
                 Docker, unset DEPLOYMENTINFO_SHARD.",
            ),
            Self::Script => Some(Info.finding(
                "rejoin",
                "config.js lacks Roompin's script, so moved participants rejoin muted",
                "Install roompin-shard there, or run 'dpkg-reconfigure roompin-shard'. For other installations, see \
                 docs/moving-rooms.md#the-script-for-configjs.",
            )),
        }
    }
}

fn gaps(settings: &Settings, facts: &ShardFacts<'_>) -> Vec<Gap> {
    let rejoin = &settings.rejoin;
    let lacks_module = settings.has_module && facts.module != Some(Status::Connected);
    let mut gaps = Vec::from_iter(lacks_module.then_some(Gap::Module));

    let Some(assessment) = &facts.assessment else { return gaps };
    let (seen, site) = (&assessment.seen, &assessment.seen.site);
    if !rejoin.is_enabled() {
        return gaps;
    }

    let muc = site.get("hosts.muc").map(str::to_ascii_lowercase);
    let is_unlisted = muc.as_ref().is_some_and(|muc| !rejoin.muc_domains.contains(muc));
    let is_unrecognised = seen.has_served_site && seen.application == Application::Unknown;
    let has_name = site.get("deploymentInfo.shard").is_some() || facts.health().is_some_and(|it| it.has("shard_name"));

    let conditions = [
        (Gap::WebSocket, site.is_unset("websocket")),
        (Gap::OldApplication, seen.application == Application::TooOld),
        (Gap::UnknownApplication, rejoin.is_automatic && is_unrecognised),
        (Gap::UnknownDomain, rejoin.is_automatic && muc.is_none()),
        (Gap::UnlistedDomain, !rejoin.is_automatic && is_unlisted),
        (Gap::OwnName, has_name),
        (Gap::BridgeName, facts.foreign_bridge_id().is_some()),
        (Gap::Script, site.is_known() && !site.has_script),
    ];
    gaps.extend(conditions.into_iter().filter_map(|(gap, applies)| applies.then_some(gap)));
    gaps
}

/// Reports what keeps a shard's clients from rejoining.
pub(super) fn check_rejoin(settings: &Settings, facts: &ShardFacts<'_>, found: &mut Vec<Finding>) {
    let Some(assessment) = &facts.assessment else { return };
    let site = &assessment.seen.site;

    let muc = site.get("hosts.muc").unwrap_or_default();
    found.extend(gaps(settings, facts).into_iter().filter_map(|gap| gap.finding(muc)));

    if settings.rejoin.is_enabled() && site.get("prejoinConfig.enabled") == Some("false") {
        let cause = "the prejoin screen is disabled, so a page that reloads after a move enters without a click";
        found.push(Info.finding("rejoin", cause, "Set prejoinConfig.enabled in config.js."));
    }

    let Some(health) = facts.health() else { return };
    let cure = "Drain a shard instead of moving its rooms. See docs/reference/shard-module.md#plugins.";
    if health.has("time_limit") {
        found.push(Info.finding(
            "rejoin",
            "a plugin limits the length of meetings, and starts again after a move",
            cure,
        ));
    }
    if health.has("reservations") && health.has("guests") && health.authentication != "token" {
        let cause = "the plugin reservations needs the host's account, so a moved meeting waits for a new login";
        found.push(Info.finding("rejoin", cause, cure));
    }
}

/// `findings` are those of all other rules.
pub(super) fn assess(facts: &Facts<'_>, findings: &[Finding]) -> Option<Survival> {
    let settings = facts.settings;
    if settings.sources.is_empty() {
        return None;
    }

    let destinations =
        facts.shards.iter().filter(|it| it.shard.can_start_meetings() || it.shard.is_last_resort() || is_only_slow(it));
    let servers: BTreeSet<_> = destinations.clone().map(ShardFacts::server).collect();

    let has_problem = |kinds: &[&str]| findings.iter().any(|it| it.severity != Info && kinds.contains(&it.kind));
    let has_critical = |kinds: &[&str]| findings.iter().any(|it| it.severity == Critical && kinds.contains(&it.kind));

    let general = [
        ("two shards on which meetings can start", servers.len() < 2),
        ("'tunnels: { rejoin: true }' in the configuration", !settings.rejoin.is_enabled()),
        ("shard_module in the configuration", !settings.has_module),
        ("the same login and settings on all shards", has_problem(&["shards_differ"]) || has_critical(&["login"])),
        ("a way through this proxy for all clients", has_critical(&["bypass"]) || has_problem(&["closed", "split"])),
    ];
    let mut missing: Vec<String> = general.iter().filter(|(_, applies)| *applies).map(|(it, _)| (*it).into()).collect();
    missing.extend(shards_by_gap(facts).iter().map(|(gap, names)| format!("{} on {}", gap.need(), list(names))));

    let is_checked = facts.shards.iter().all(|it| it.shard.state == ShardState::Down || it.assessment.is_some());
    let (survives, text) = if !missing.is_empty() {
        // If only a second destination is missing, the meetings on a draining shard can still move to the first.
        let subject = if servers.len() == 1 && missing.len() == 1 {
            let names: Vec<_> = destinations.map(|it| it.shard.name.as_str()).collect();
            format!("A meeting on {}", list(&names))
        } else {
            "A meeting".into()
        };
        (Some(false), format!("{subject} would not survive the loss of its shard. Missing: {}.", missing.join("; ")))
    } else if is_checked {
        (Some(true), "A meeting would survive the loss of its shard.".into())
    } else {
        let need = if settings.jitsi.is_some() { "a result of the meeting check" } else { "the jitsi section" };
        (None, format!("Whether a meeting would survive the loss of its shard is unknown without {need}."))
    };
    Some(Survival { survives, missing, text })
}

/// Returns whether a shard gets no new rooms only as long as a faster one works.
fn is_only_slow(facts: &ShardFacts<'_>) -> bool {
    let shard = facts.shard;
    let is_working = shard.state != ShardState::Down && shard.fitness.allows_meetings() && !shard.is_silent();

    shard.slowness().is_some() && is_working && !shard.is_withdrawn()
}

fn shards_by_gap<'a>(facts: &Facts<'a>) -> BTreeMap<Gap, Vec<&'a str>> {
    let mut names = BTreeMap::<_, Vec<_>>::new();

    for shard in &facts.shards {
        // A shard that is down has no meetings, but the pages that it has served may still be open.
        let matters = |gap: &Gap| {
            shard.shard.state != ShardState::Down || matches!(gap, Gap::OldApplication | Gap::UnknownApplication)
        };
        for gap in gaps(facts.settings, shard).into_iter().filter(matters) {
            names.entry(gap).or_default().push(shard.shard.name.as_str());
        }
    }
    names
}
