//! Finds the values of a Jitsi chart inside the values of a parent chart. A parent nests them under the Jitsi chart's
//! name or under an alias.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use crate::{
    report::{Origin, Report, SettingVerdict},
    setting::{Path, Setting},
};

/// Top-level keys that identify jitsi-helm. The next two constants identify jitsi-scaler and Element's chart.
pub(crate) const HELM_KEYS: &[&str] = &["publicURL", "enableAuth", "enableGuests", "extraCommonEnvs", "websockets"];
pub(crate) const SCALER_KEYS: &[&str] = &["shard0", "shard1", "shard2", ".jitsiDefaults"];
pub(crate) const ELEMENT_KEYS: &[&str] = &["PUBLIC_URL", "shardCount", "uvs", "JVB_STUN_SERVERS"];
/// The top-level keys that the charts share, and that other applications do not have.
const COMPONENT_KEYS: &[&str] = &["jvb", "jicofo", "prosody", "jibri", "jigasi"];
/// Further top-level sections of the Jitsi charts. The search for the chart's values does not descend into them,
/// because they can contain the identifying keys too, for example as names of variables.
const OTHER_SECTIONS: &[&str] = &["web", "global", "haproxy", "etherpad", "excalidraw", "coturn", "transcriber"];

const LOGIN_KEYS: &[&str] = &["enableAuth", "enableGuests", "extraCommonEnvs"];
const CHART_NAMES: &[&str] = &["jitsi-meet", "jitsi", "jitsi-scaler", "jitsi-helm"];
/// Maximum number of parent charts around the values.
const MAX_PARENTS: usize = 3;

/// Returns how strongly a key suggests that its map holds the values of a Jitsi chart.
pub(crate) fn weight(key: &str) -> usize {
    match key {
        // jitsi-scaler nests the values of jitsi-helm under each shard, and often under a YAML anchor. Its own keys
        // must outweigh those nested values.
        _ if SCALER_KEYS.contains(&key) => 100,
        _ if HELM_KEYS.contains(&key) || ELEMENT_KEYS.contains(&key) => 3,
        _ => COMPONENT_KEYS.contains(&key).into(),
    }
}

/// The location of the Jitsi chart's values within a set of Helm values.
#[derive(Default)]
pub(crate) struct Place {
    pub(crate) prefix: Path,
    /// Strength of the evidence that the chart's values are at `prefix`. It is 0 if no key suggests a Jitsi chart.
    pub(crate) score: usize,
}

/// Returns the key prefix under which `paths` most likely hold the Jitsi chart's values. `known` is the prefix that was
/// found in an earlier file.
pub(crate) fn locate<'a>(paths: impl Iterator<Item = &'a Path>, known: &[String]) -> Place {
    let mut keys = BTreeMap::<&[String], BTreeSet<&str>>::new();
    for path in paths {
        for (depth, key) in path.iter().enumerate().take(MAX_PARENTS + 1) {
            keys.entry(&path[..depth]).or_default().insert(key);

            let is_section = weight(key) > 0 || OTHER_SECTIONS.contains(&key.as_str()) || key.starts_with("shard");
            if is_section {
                break;
            }
        }
    }

    let places = keys.into_iter().map(|(prefix, keys)| {
        let evidence: usize = keys.into_iter().map(weight).sum();
        let is_named = prefix.last().is_some_and(|key| CHART_NAMES.contains(&key.as_str()) || prefix == known);

        // A parent chart can have settings of its own under a key such as `jitsi`. The name therefore counts for little
        // unless the keys below it also suggest a Jitsi chart.
        let bonus = if evidence > 0 { 4 } else { 1 };
        Place { prefix: prefix.to_vec(), score: evidence + usize::from(is_named) * bonus }
    });
    places.max_by_key(|place| (place.score, Reverse(place.prefix.len()))).unwrap_or_default()
}

/// Returns the settings that the Jitsi chart receives: those below `prefix`, with the prefix removed, and those below
/// `global`. All other settings are added to `report`.
pub(crate) fn extract(settings: Vec<(Path, Setting)>, prefix: &[String], report: &mut Report) -> Vec<(Path, Setting)> {
    let mut own = Vec::new();
    let mut reported = BTreeSet::new();

    for (path, setting) in settings {
        let is_global = path.first().is_some_and(|key| key == "global");
        let relative = path.strip_prefix(prefix).filter(|rest| !rest.is_empty());

        if let Some(relative) = relative.or(is_global.then_some(&path)) {
            own.push((relative.to_vec(), setting));
            continue;
        }

        // A login setting outside `prefix` needs a blocking decision: it may belong to a second Jitsi, or show that the
        // wrong prefix was chosen.
        let login_key = path.iter().position(|key| LOGIN_KEYS.contains(&key.as_str()));
        let (length, verdict) = match login_key {
            Some(index) => {
                (index + 1, SettingVerdict::blocking("not imported, because the chart's values are under another key"))
            }
            None => {
                let shared = path.iter().zip(prefix).take_while(|(one, other)| one == other).count();
                (path.len().min(shared + 1), SettingVerdict::Unread("it belongs to the parent chart"))
            }
        };

        let name = path[..length].join(".");
        if reported.insert(name.clone()) {
            report.push((Origin { name, ..setting.origin }, verdict));
        }
    }
    own
}
