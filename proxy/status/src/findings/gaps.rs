//! Lists the missing settings that would keep a meeting from surviving a move.

use std::time::Duration;

use proxy_meetings::{meeting_check::Application, shard_module::Status};

use super::{
    Advice, Finding, Settings,
    Severity::{Info, Warning},
    SeverityExt, ShardFacts,
};

/// Grace period in which the meeting check downloads a shard's web application.
const DOWNLOAD_DELAY: Duration = Duration::from_secs(20);

/// What the page script leaves out if the web application lacks any of these groups of internals.
const OMISSIONS: [(&[&str], &str); 7] = [
    (&["rejoin", "tracks", "sharing"], "pages reload instead of rejoining"),
    (&["moderation", "encryption"], "microphones and cameras stay off after a move"),
    (&["actions"], "moderators are not warned of lost actions, and shares and recordings do not resume"),
    (&["recorder"], "a recorder's page may not close itself"),
    (&["errors"], "every page starts muted after a reload"),
    (&["chat"], "the chat is not reopened"),
    (&["session"], "failover is slower, and pages rejoin only if the proxy has observed their sessions"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gap {
    SecondShard,
    RejoinSetting,
    ModuleSetting,
    SameSettings,
    Bypass,
    Module,
    WebSocket,
    Resumption,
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
    pub(super) fn need(self) -> &'static str {
        match self {
            Self::SecondShard => "a second shard on which meetings can start",
            Self::RejoinSetting => "tunnels.rejoin, which is on by default with jitsi.domain",
            Self::ModuleSetting => "shard_module in the configuration",
            Self::SameSettings => "the same login and settings on all shards",
            Self::Bypass => "a way through this proxy for all clients",
            Self::Module => "a connected shard module",
            Self::WebSocket => "websocket in config.js",
            Self::Resumption => "a Prosody that resumes sessions",
            Self::OldApplication => "a newer Jitsi Meet",
            Self::UnknownApplication => "a web application that is known to rejoin",
            Self::UnknownDomain => "a readable hosts.muc in config.js",
            Self::UnlistedDomain => "a hosts.muc that tunnels.rejoin lists",
            Self::OwnName => "a configuration without the shard's name",
            Self::Script => "Roompin's script in config.js",
            Self::BridgeName => "the shard's own name for its bridge",
        }
    }

    /// Returns whether the gap shows only after a client has been asked to rejoin, so that no prediction reveals it.
    pub(super) fn affects_arrival(self) -> bool {
        matches!(self, Self::SameSettings | Self::OwnName | Self::BridgeName)
    }

    /// Returns the finding for the gap, unless it is reported elsewhere. `muc` is the shard's `hosts.muc`.
    fn finding(self, facts: &ShardFacts<'_>, muc: &str) -> Option<Finding> {
        let warning = |cause: &str, cure: &str| Some(Warning.finding("rejoin", cause, cure));

        match self {
            Self::SecondShard
            | Self::RejoinSetting
            | Self::ModuleSetting
            | Self::SameSettings
            | Self::Bypass
            | Self::Module
            | Self::WebSocket
            | Self::Script
            | Self::BridgeName => None,
            Self::Resumption => warning(
                "Prosody does not resume sessions, so participants reload after any lost connection",
                facts.advise(Advice::EnableResumption),
            ),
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
        }
    }
}

pub(super) fn of_shard(settings: &Settings, facts: &ShardFacts<'_>) -> Vec<Gap> {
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

    // The check has no credentials, so only the module can tell about a domain that needs them.
    let lacks_smacks = |domain: &str| facts.health().is_some_and(|it| it.has(&format!("no_smacks {domain}")));
    let main_domain = settings.jitsi.as_ref().map(|jitsi| site.xmpp_domain(jitsi));
    let cannot_resume = facts.audit.refuses_resumption || main_domain.is_some_and(lacks_smacks);

    let conditions = [
        (Gap::WebSocket, site.is_unset("websocket")),
        (Gap::Resumption, cannot_resume && !site.is_unset("websocket")),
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

/// Reports what the page script leaves out, because it does not know the shard's web application.
pub(super) fn check_internals(facts: &ShardFacts<'_>) -> Option<Finding> {
    let missing = &facts.report.as_ref()?.missing_internals;
    let omissions = OMISSIONS.iter().filter(|(names, _)| names.iter().any(|name| missing.contains(*name)));
    let effects: Vec<_> = omissions.map(|(_, effect)| *effect).collect();
    if effects.is_empty() {
        return None;
    }

    let cause = format!(
        "pages report that this release of Jitsi lacks something that the page script needs, so {}",
        effects.join("; ")
    );
    let cure = "Upgrade Roompin, including the page script on the shard. The next page that joins there updates this \
                report.";
    Some(Warning.finding("rejoin", cause, cure))
}

/// Reports what keeps a shard's clients from rejoining.
pub(super) fn check_rejoin(settings: &Settings, facts: &ShardFacts<'_>, found: &mut Vec<Finding>) {
    let Some(assessment) = &facts.assessment else { return };
    let site = &assessment.seen.site;

    // Without the script, pages reload as they do behind any proxy, so what else a rejoin needs does not matter. With a
    // list of domains, the pages may come from elsewhere.
    let expects_rejoin = if settings.rejoin.is_automatic { site.has_script } else { settings.rejoin.is_enabled() };
    if expects_rejoin {
        let muc = site.get("hosts.muc").unwrap_or_default();
        found.extend(of_shard(settings, facts).into_iter().filter_map(|gap| gap.finding(facts, muc)));
    }

    if expects_rejoin && site.get("prejoinConfig.enabled") == Some("false") {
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
