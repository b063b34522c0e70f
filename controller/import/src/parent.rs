//! Finds the values of a Jitsi chart among those of a parent chart, which has them under the chart's name or an alias.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use crate::{
    report::{Origin, Report, Verdict},
    setting::{Path, Setting},
};

/// The top-level keys that only one chart has, for jitsi-helm, jitsi-scaler and Element's chart.
pub(crate) const HELM_KEYS: &[&str] = &["publicURL", "enableAuth", "enableGuests", "extraCommonEnvs", "websockets"];
pub(crate) const SCALER_KEYS: &[&str] = &["shard0", "shard1", "shard2", ".jitsiDefaults"];
pub(crate) const ELEMENT_KEYS: &[&str] = &["PUBLIC_URL", "shardCount", "uvs", "JVB_STUN_SERVERS"];
/// The top-level keys that the charts share, and that other applications do not have.
const COMPONENT_KEYS: &[&str] = &["jvb", "jicofo", "prosody", "jibri", "jigasi"];
/// The other sections of the charts that can contain the keys above, for example as variables.
const OTHER_SECTIONS: &[&str] = &["web", "global", "haproxy", "etherpad", "excalidraw", "coturn", "transcriber"];

const LOGIN_KEYS: &[&str] = &["enableAuth", "enableGuests", "extraCommonEnvs"];
const CHART_NAMES: &[&str] = &["jitsi-meet", "jitsi", "jitsi-scaler", "jitsi-helm"];
/// Maximum number of parent charts around the values.
const MAX_PARENTS: usize = 3;

/// Returns how strongly a key suggests that its map holds the values of a Jitsi chart.
pub(crate) fn weight(key: &str) -> usize {
    match key {
        // jitsi-scaler repeats the values of jitsi-helm under each shard, and often under an anchor.
        _ if SCALER_KEYS.contains(&key) => 100,
        _ if HELM_KEYS.contains(&key) || ELEMENT_KEYS.contains(&key) => 3,
        _ => COMPONENT_KEYS.contains(&key).into(),
    }
}

/// The place of the chart's values.
#[derive(Default)]
pub(crate) struct Place {
    pub(crate) prefix: Path,
    /// Strength of the evidence, which is 0 if the values have no characteristic key.
    pub(crate) score: usize,
}

/// Finds the most likely place. `known` is its prefix in an earlier file.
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

        // A parent can also have settings of its own under the name "jitsi".
        let bonus = if evidence > 0 { 4 } else { 1 };
        Place { prefix: prefix.to_vec(), score: evidence + usize::from(is_named) * bonus }
    });
    places.max_by_key(|place| (place.score, Reverse(place.prefix.len()))).unwrap_or_default()
}

/// Returns the settings below `prefix` and the global ones, with paths as the chart sees them. Reports the others.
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

        // A login outside the chosen place may belong to a second Jitsi, or show that the choice is wrong.
        let login_key = path.iter().position(|key| LOGIN_KEYS.contains(&key.as_str()));
        let (length, verdict) = match login_key {
            Some(index) => {
                (index + 1, Verdict::blocking("not imported, because the chart's values are under another key"))
            }
            None => {
                let shared = path.iter().zip(prefix).take_while(|(one, other)| one == other).count();
                (path.len().min(shared + 1), Verdict::Unread("it belongs to the parent chart"))
            }
        };

        let name = path[..length].join(".");
        if reported.insert(name.clone()) {
            report.push((Origin { name, ..setting.origin }, verdict));
        }
    }
    own
}
