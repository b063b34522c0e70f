//! Findings about shards that differ in a way that participants would notice.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proxy_meetings::meeting_check::Assessment;
use router_core::shard::ShardState;

use super::{
    Facts, Finding,
    Severity::{Critical, Info, Warning},
    SeverityExt, ShardFacts,
    gaps::Gap,
    list,
    meeting::login_problem,
};

/// Grace period in which the shards' accounts and recorders may differ. After a change, the controller replaces shards
/// one at a time, and an operator also changes one shard at a time.
const CHANGE_DELAY: Duration = Duration::from_secs(60);
const CONFIGURE_ALIKE: &str = "Configure all shards alike, because a room can open on any of them.";
const COPY_ACCOUNTS: &str = "Run the same prosodyctl commands on all shards, so that they have the same accounts.";

/// The names of shards by a value that they have in common.
type Groups<'a> = BTreeMap<String, Vec<&'a str>>;

pub(super) fn check(facts: &Facts<'_>, found: &mut Vec<Finding>) {
    // Compare only shards that are in service, because a shard that is being replaced may differ.
    let in_service = || facts.shards.iter().filter(|it| !it.shard.is_withdrawn() && it.shard.state != ShardState::Down);
    let group = |value: &dyn Fn(&ShardFacts<'_>) -> Option<String>| group_by(in_service(), value);

    // A shard that is more open than another has a finding of its own.
    let login = |value: &dyn Fn(&Assessment) -> Option<String>| {
        group(&|it| value(it.assessment.as_deref().filter(|_| it.shard.stricter.is_none())?))
    };
    let logins = login(&|it| Some(it.access?.to_string()));
    let in_jicofo = login(&|it| Some(if it.seen.jicofo_has_login? { "enabled" } else { "disabled" }.into()));
    if let Some(cause) = describe("the login", &logins).or_else(|| describe("Jicofo's authentication", &in_jicofo)) {
        found.push(login_problem(cause, "Configure the same login on all shards."));
    }

    // The domains must be equal, because a browser may load the page from one shard and connect to another.
    for name in ["hosts.domain", "hosts.muc", "hosts.anonymousdomain"] {
        let values = group(&|it| {
            let site = &it.assessment.as_ref()?.seen.site;
            site.get(name).or(site.is_unset(name).then_some("not set")).map(String::from)
        });
        if let Some(cause) = describe(&format!("{name} in config.js"), &values) {
            let cure = "Use the same domains on all shards.";
            found.push(Critical.finding("shards_differ", cause, cure).causing(Gap::SameSettings));
        }
    }

    let recorders = group(&|it| Some(if it.health()?.recorders? > 0 { "connected" } else { "missing" }.into()));
    if let Some(cause) = describe("a recorder", &recorders) {
        let cure = "Meetings on a shard without one cannot be recorded. Connect Jibri to every shard \
                    (docs/second-server.md#recorders), and check its log.";
        found.push(Warning.finding("recorders", cause, cure).after(CHANGE_DELAY));
    }

    let names: BTreeSet<_> =
        in_service().filter_map(ShardFacts::health).flat_map(|health| health.settings.keys()).collect();
    for name in names {
        let hashes = group(&|it| it.health()?.settings.get(name).cloned());
        let Some(cause) = describe_sides(&format!("Prosody's {name:.60}"), &hashes) else { continue };

        let finding = Warning.finding("shards_differ", &cause, CONFIGURE_ALIKE).causing(Gap::SameSettings);
        found.push(match name.as_str() {
            "app_id" | "app_secret" => finding.with_severity(Critical),
            // The second machine of a pair reports why it lacks an account.
            "accounts" if in_service().any(ShardFacts::is_paired) => continue,
            // A running meeting needs no account.
            "accounts" => Warning.finding("shards_differ", cause, COPY_ACCOUNTS).after(CHANGE_DELAY),
            _ => finding,
        });
    }

    check_content(&in_service().collect::<Vec<_>>(), found);

    for drained in facts.shards.iter().filter(|it| it.shard.operator == Some(ShardState::Draining)) {
        found.extend(check_drained_login(drained, in_service()));
    }

    let servers = group(&|it| it.server());
    for names in servers.values().filter(|names| names.len() > 1) {
        let cure = "Correct the addresses under shards, or the shard's nginx if it forwards to another's Prosody.";
        found.push(Warning.finding("configuration", format!("{} lead to the same server", list(names)), cure));
    }
}

/// Compares what the shards serve and have loaded. Shards of different releases differ in all of that.
fn check_content(shards: &[&ShardFacts<'_>], found: &mut Vec<Finding>) {
    let group = |value: &dyn Fn(&ShardFacts<'_>) -> Option<String>| group_by(shards.iter().copied(), value);

    let releases = group(&|it| Some(it.assessment.as_ref()?.seen.version.clone()).filter(|it| !it.is_empty()));
    if let Some(cause) = describe("the release of Jitsi's pages", &releases) {
        let cure = "Each page gets the scripts of its own release. Finish the upgrade, so that all rooms behave alike.";
        return found.push(Info.finding("shards_differ", cause, cure));
    }
    if group(&|it| Some(format!("{:?}", it.shard.labels.release))).len() > 1 {
        return;
    }

    if let Some(cause) = describe_modules(shards) {
        let cure = "Install and enable the same modules on all shards, and restart Prosody and Jicofo.";
        found.push(Warning.finding("shards_differ", cause, cure).after(CHANGE_DELAY));
    }

    // The page includes config.js. Either can differ on purpose, for example in the name of a region.
    let of_file =
        |name: &str| describe_sides(name, &group(&|it| it.assessment.as_ref()?.seen.files.get(name).cloned()));
    for cause in [of_file("config.js").or_else(|| of_file("the page")), of_file("the logo")].into_iter().flatten() {
        found.push(Info.finding("shards_differ", cause, CONFIGURE_ALIKE));
    }
}

/// Names the modules that some shards lack, or have in another version. A shard reports words of the form `NAME:HASH`.
fn describe_modules(shards: &[&ShardFacts<'_>]) -> Option<String> {
    let reports =
        group_by(shards.iter().copied(), &|it| Some(it.health()?.modules.clone()).filter(|it| !it.is_empty()));
    let words = reports.keys().flat_map(|report| report.split(' '));
    let names: BTreeSet<_> = words.filter_map(|word| Some(word.split_once(':')?.0)).collect();

    let differences = names.into_iter().filter_map(|name| {
        let mut versions = Groups::new();
        for (report, shards) in &reports {
            let words = report.split(' ').filter(|word| word.split(':').next() == Some(name));
            versions.entry(words.collect()).or_default().extend(shards);
        }

        match versions.get("") {
            Some(lacking) => Some(format!("{name:.60} is not loaded on {}", list(lacking))),
            None => (versions.len() > 1).then(|| format!("{name:.60} has different code")),
        }
    });

    let differences: Vec<_> = differences.collect();
    (!differences.is_empty()).then(|| format!("the shards differ in Prosody's modules: {}", list(&differences)))
}

fn group_by<'a>(
    shards: impl Iterator<Item = &'a ShardFacts<'a>>,
    value: &dyn Fn(&ShardFacts<'_>) -> Option<String>,
) -> Groups<'a> {
    let mut groups = Groups::new();
    for (value, it) in shards.filter_map(|it| Some((value(it)?, it))) {
        groups.entry(value).or_default().push(it.shard.name.as_str());
    }
    groups
}

/// Like [`describe`], for values that are only hashes.
fn describe_sides(what: &str, groups: &Groups<'_>) -> Option<String> {
    let sides: BTreeSet<_> = groups.values().map(|shards| format!("[{}]", list(shards))).collect();
    (sides.len() > 1).then(|| format!("the shards differ in {what}: {}", list(&Vec::from_iter(sides))))
}

/// Reports a difference in the login before an operator returns the shard to service.
fn check_drained_login<'a>(
    drained: &ShardFacts<'_>,
    in_service: impl Iterator<Item = &'a ShardFacts<'a>>,
) -> Option<Finding> {
    if !drained.assessment.as_ref()?.has_other_login || drained.shard.state == ShardState::Down {
        return None;
    }

    let expected = in_service.filter_map(ShardFacts::health).flat_map(|health| &health.settings);
    let mut differing =
        expected.filter(|(name, value)| drained.health().is_some_and(|own| own.settings.get(*name) != Some(value)));
    let cause = match differing.next() {
        Some((name, _)) => format!("it differs from the shards in service in Prosody's {name:.60}"),
        None => "its login has not matched that of a shard in service".into(),
    };

    let cure = "Compare the shards' logins before you run 'ctl ready SHARD'.";
    Some(Info.finding("shards_differ", cause, cure).about_shard(&drained.shard.name))
}

/// Describes which shards have which value of `what`. Returns `None` if all shards agree.
fn describe(what: &str, groups: &Groups<'_>) -> Option<String> {
    let sides: Vec<_> = groups.iter().take(4).map(|(value, shards)| format!("{value} on {}", list(shards))).collect();
    (sides.len() > 1).then(|| format!("{what} is {}", sides.join(", but ")))
}
