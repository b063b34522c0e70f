//! Formats the report. It ends with the decisions, the warnings, and a summary of what the result means.

use std::collections::BTreeMap;

use crate::{
    convert::{Access, Converted, locate},
    report::{Origin, Report, SettingVerdict},
    source::Source,
    version::DEFAULT_TAG,
};

/// The features that the controller turns on, each with the variable that can turn it off again. Selection of bridges
/// by region is not among them, because the official images do not pass a participant's region to Jicofo.
const FEATURES: [(&str, &str); 3] = [
    ("Octo", "ENABLE_OCTO"),
    ("health checks", "JICOFO_ENABLE_HEALTH_CHECKS"),
    ("silent rejoin", "ENABLE_XMPP_WEBSOCKET"),
];

const UNREAD_FOR_HELM: &str = "values from a parent chart or --set, unless the file is the output of 'helm get values \
    --all'; any proxy or firewall in front of the old installation";
const UNREAD_FOR_DOCKER: &str = "your Compose files, which can set other variables; your changes in the CONFIG \
    directory; any proxy or firewall in front of the old installation";

/// Returns the lines of the report. If `quiet`, it omits the settings that need no attention.
pub(crate) fn lines(converted: &Converted, quiet: bool) -> Vec<String> {
    let report = &converted.imported.report;
    let mut lines = Vec::new();

    if !quiet {
        let settled = report.iter().filter(|(_, verdict)| !verdict.needs_decision());
        lines.extend(settled.map(|(origin, verdict)| format!("{origin}: {verdict}")));
        lines.push(general_note(converted));
    }

    let decisions = decisions(report);
    for (verdict, origins) in &decisions {
        let Some((first, others)) = origins.split_first() else { continue };
        lines.push(format!("{first}: {verdict}"));
        lines.extend(others.iter().map(|origin| format!("  also {origin}")));
    }

    let warnings = converted.accepted.warnings.iter().map(|warning| locate(warning, report));
    lines.extend(warnings.chain(access_warning(converted)).map(|warning| format!("warning: {warning}")));

    let count = |is_kind: fn(&SettingVerdict) -> bool| report.iter().filter(|(_, verdict)| is_kind(verdict)).count();
    let carried = count(|verdict| matches!(verdict, SettingVerdict::Carried(_)));
    let unneeded = count(|verdict| matches!(verdict, SettingVerdict::Unneeded(_)));
    let tag = converted.imported.jitsi["spec"]["image"]["tag"].as_str().unwrap_or(DEFAULT_TAG);

    lines.extend([
        format!("{carried} carried over, {unneeded} not needed, {} to decide", decisions.len()),
        format!("Jitsi release: {tag}. The importer knows the variables of stable-11146-2, and some later ones."),
        format!("Who can join: {}", who_can_join(converted)),
        format!("Ports to open: {}", converted.accepted.ports),
        format!("Not read: {}.", unread(converted)),
    ]);
    lines
}

/// Groups the settings that need the same decision. The decisions that withhold the shards come last.
fn decisions(report: &Report) -> Vec<(&SettingVerdict, Vec<&Origin>)> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (origin, verdict) in report.iter().filter(|(_, verdict)| verdict.needs_decision()) {
        groups.entry(verdict).or_default().push(origin);
    }

    let mut groups: Vec<_> = groups.into_iter().collect();
    for (_, origins) in &mut groups {
        // Settings from the files come before the source's defaults, which have line 0.
        origins.sort_by_key(|origin| origin.line == 0);
    }
    groups.sort_by_key(|(verdict, origins)| (verdict.withholds_shards(), origins.first().copied()));
    groups
}

/// Returns a note that names the source, and lists the changes from the old installation that no single setting causes.
fn general_note(converted: &Converted) -> String {
    let is_kept = |variable: &str| !converted.imported.sets_other_than_true(variable);
    let features: Vec<_> = FEATURES.iter().filter(|(_, variable)| is_kept(variable)).map(|(name, _)| *name).collect();

    format!(
        "note: the files were read as {}. The controller's own images, resource requests and NetworkPolicies apply, \
         and Prosody sees the clients' addresses. The controller turns on: {}.",
        converted.source,
        features.join(", ")
    )
}

fn access_warning(converted: &Converted) -> Option<String> {
    let finding = match converted.accepted.access {
        Access::Anybody => "anybody can start and join meetings without a login",
        _ if converted.accepted.is_access_certain => return None,
        _ => "the login depends on values or files that were not evaluated, so anybody may be able to join",
    };
    Some(format!("{finding}; if the old installation has a login, check the inputs that were not read"))
}

fn who_can_join(converted: &Converted) -> String {
    let access = match converted.accepted.access {
        Access::Anybody => "anybody, without a login".to_owned(),
        Access::Guests(login) => format!("anybody, once a participant with {login} has started the meeting"),
        Access::Login(login) => format!("only participants with {login}"),
    };
    let caveat =
        if converted.accepted.is_access_certain { "" } else { ", unless unread values or files change the login" };

    let has_gateway = converted.imported.jitsi["spec"]["jigasi"]["enabled"] == true;
    let callers = if has_gateway { " Telephone callers join through Jigasi." } else { "" };

    match converted.imported.withheld_shards {
        None => format!("{access}{caveat}.{callers}"),
        Some(shards) => {
            format!("{} With the Jitsi as it is written: {access}{caveat}.{callers}", withheld_advice(shards))
        }
    }
}

pub(crate) fn withheld_advice(shards: u64) -> String {
    format!(
        "Nobody can join yet: make the decisions marked 'may restrict access' or 'required', then set \
         'shards: {shards}'."
    )
}

fn unread(converted: &Converted) -> String {
    let report = converted.imported.report.iter();
    let origins = report.filter(|(_, verdict)| matches!(verdict, SettingVerdict::Unread(_))).map(|(origin, _)| origin);
    let names: Vec<_> = origins.map(|origin| origin.name.escape_debug().to_string()).collect();

    let general = if converted.source == Source::Docker { UNREAD_FOR_DOCKER } else { UNREAD_FOR_HELM };
    if names.is_empty() { general.to_owned() } else { format!("{general}; the content of {}", names.join(", ")) }
}
