//! Merges the values that a Helm release receives from several files and documents.

use std::cmp::Reverse;

use crate::{
    parent::{self, Place},
    report::{Origin, Report, SettingVerdict},
    setting::{Path, Setting, Settings},
};

pub(crate) const NO_VALUES: &str =
    "no values of a Jitsi chart were found; import the output of 'helm get values --all RELEASE'";
const OTHER_RELEASE: &str = "not imported, because the file has another set of values; put each set in its own file";
const OTHER_PARENT: &str = "its values and those of an earlier file are under different keys, so Helm ignores one set";

/// The values that one Helm release receives.
pub(crate) struct Release {
    pub(crate) origin: Origin,
    /// The name by which another release can refer to these values: a file's path, or `OBJECT/KEY`.
    pub(crate) name: String,
    /// The sets of values, from the lowest to the highest precedence.
    pub(crate) layers: Vec<Layer>,
}

pub(crate) enum Layer {
    Values(Vec<(Path, Setting)>),
    /// A reference to values in another file or object. `name` is `None` if the form of the reference is not supported.
    Reference {
        origin: Origin,
        name: Option<String>,
    },
}

/// Merges the releases, each of which is given with the index of its file. Later files override earlier ones.
pub(crate) fn merge(mut releases: Vec<(usize, Release)>, report: &mut Report) -> Settings {
    resolve_references(&mut releases);

    let mut settings = Settings::default();
    let mut known_prefix: Option<Path> = None;

    while let Some(first_file) = releases.iter().map(|(file, _)| *file).min() {
        let of_file = releases.extract_if(.., |(file, _)| *file == first_file).map(|(_, release)| release);
        let Some((release, place)) = choose(of_file.collect(), known_prefix.as_deref(), report) else { continue };

        // Values with a score of 0 have no key that identifies a Jitsi chart. They do not show whether there is a
        // parent chart, so they neither set nor contradict the known prefix.
        let has_other_parent =
            place.score > 0 && known_prefix.replace(place.prefix.clone()).is_some_and(|known| known != place.prefix);
        if has_other_parent {
            report.push((release.origin, SettingVerdict::blocking(OTHER_PARENT)));
        }
        let prefix = known_prefix.as_deref().unwrap_or_default();

        for layer in release.layers {
            match layer {
                Layer::Reference { origin, name } => report.push((origin, not_given(name.as_deref()))),
                Layer::Values(values) => {
                    for (path, setting) in parent::extract(values, prefix, report) {
                        settings.insert(path, setting, report);
                    }
                }
            }
        }
    }
    settings
}

fn not_given(name: Option<&str>) -> SettingVerdict {
    let advice = match name {
        Some(name) => format!("add {} to the command, or carry its values over", name.escape_debug()),
        None => "carry them over".to_owned(),
    };
    SettingVerdict::Blocking(format!("it names values that were not read; {advice}"))
}

/// Replaces each reference in a release with the values that it names, if those values are among the inputs. They then
/// no longer count as a release of their own.
fn resolve_references(releases: &mut Vec<(usize, Release)>) {
    let is_reference = |layer: &Layer| matches!(layer, Layer::Reference { .. });
    let mut plain: Vec<_> = releases.extract_if(.., |(_, release)| !release.layers.iter().any(is_reference)).collect();

    for (_, release) in releases.iter_mut() {
        for layer in std::mem::take(&mut release.layers) {
            let target = match &layer {
                Layer::Reference { name: Some(name), .. } => best_match(name, &plain),
                _ => None,
            };

            match target {
                Some(index) => release.layers.extend(plain.remove(index).1.layers),
                None => release.layers.push(layer),
            }
        }
    }
    releases.append(&mut plain);
}

/// Returns the index of the candidate whose path has the most trailing components in common with `name`. One path must
/// be a suffix of the other. They need not be equal, because they can be relative to different directories. Returns
/// `None` if no candidate matches, or if the best match is ambiguous.
fn best_match(name: &str, candidates: &[(usize, Release)]) -> Option<usize> {
    // Yields a path's components from the last one backwards. It stops at `.`, `..` or a variable such as `$values`,
    // with which Argo CD names the root of another repository.
    fn from_end(path: &str) -> impl Iterator<Item = &str> {
        path.rsplit('/').take_while(|part| !["", ".", ".."].contains(part) && !part.starts_with('$'))
    }

    let shared_length = |other: &str| {
        let pairs: Vec<_> = from_end(name).zip(from_end(other)).collect();
        if pairs.iter().all(|(one, other)| one == other) { pairs.len() } else { 0 }
    };
    let lengths: Vec<_> = candidates.iter().map(|(_, release)| shared_length(&release.name)).collect();

    let longest = lengths.iter().max().filter(|longest| **longest > 0)?;
    let first = lengths.iter().position(|length| length == longest);
    if first == lengths.iter().rposition(|length| length == longest) { first } else { None }
}

/// Chooses, among the releases of one file, the one that is most likely the Jitsi. The others are added to `report`.
fn choose(releases: Vec<Release>, known_prefix: Option<&[String]>, report: &mut Report) -> Option<(Release, Place)> {
    let locate = |release: Release| {
        let values = release.layers.iter().filter_map(|layer| match layer {
            Layer::Values(values) => Some(values),
            Layer::Reference { .. } => None,
        });
        let place = parent::locate(values.flatten().map(|(path, _)| path), known_prefix.unwrap_or_default());
        (release, place)
    };

    let mut candidates: Vec<_> = releases.into_iter().map(locate).collect();
    candidates.sort_by_key(|(release, place)| (Reverse(place.score), release.origin.line));

    let mut candidates = candidates.into_iter();
    let chosen = candidates.next();

    for (release, place) in candidates {
        // A document of plain values, recognised by its unnamed origin, may be the Jitsi's even with a score of 0,
        // because it may use only keys that every chart has.
        let is_plain = release.origin.name.is_empty();
        let has_references = release.layers.iter().any(|layer| matches!(layer, Layer::Reference { .. }));

        let may_be_jitsi = place.score > 0 || is_plain || has_references;
        let verdict = if may_be_jitsi {
            SettingVerdict::blocking(OTHER_RELEASE)
        } else {
            SettingVerdict::Unread("another release")
        };
        report.push((release.origin, verdict));
    }
    chosen
}
