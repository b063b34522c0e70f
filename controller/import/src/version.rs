//! Chooses the Jitsi release of the result. An older release than that of the old installation would ignore newer
//! settings, and lack security fixes.

use crate::{
    draft::Draft,
    report::{Origin, SettingVerdict},
    rules::COMPONENTS,
    setting::path,
};

/// The controller's default tag.
pub(crate) const DEFAULT_TAG: &str = "stable-11509-1";

const FLOATING: &str = "this tag changes with each release, so pods could differ; set 'image.tag' to your release";
const REPLACED: &str = "another component's tag replaces this one, and may be older; set 'image.tag' to your release";
const DIGEST: &str = "the digest is not imported; check that it has the tag's release, or set the component's 'image'";

/// The versions that a tag can name, from the oldest to the newest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    Release { build: u32, revision: u32 },
    Stable,
    Unstable,
}

impl Version {
    fn parse(tag: &str) -> Option<Self> {
        match without_digest(tag) {
            "stable" => Some(Self::Stable),
            "unstable" => Some(Self::Unstable),
            name => {
                let numbers = name.strip_prefix("stable-")?;
                let (build, revision) = numbers.split_once('-').unwrap_or((numbers, "0"));
                Some(Self::Release { build: build.parse().ok()?, revision: revision.parse().ok()? })
            }
        }
    }
}

/// Returns whether both tags name a version, and the first is newer.
pub(crate) fn is_newer(tag: &str, other: &str) -> bool {
    Version::parse(tag).zip(Version::parse(other)).is_some_and(|(version, other)| version > other)
}

fn without_digest(tag: &str) -> &str {
    tag.split_once('@').map_or(tag, |(name, _)| name)
}

/// Returns the part of an image reference that follows its repository.
pub(crate) fn tag_of(image: &str) -> &str {
    let name = image.rsplit('/').next().unwrap_or(image);
    name.split_once(':').map_or("", |(_, tag)| tag)
}

/// Gives all components the newest of the draft's tags, unless the default is newer. Asks for a decision if the files
/// do not show the release of every component.
pub(crate) fn choose(draft: &mut Draft) {
    let tags = std::mem::take(&mut draft.tags);
    let newest = tags.iter().filter_map(|tag| Version::parse(&tag.text)).chain(Version::parse(DEFAULT_TAG)).max();

    let mut unknown = Vec::new();
    for tag in &tags {
        let Some(version) = Version::parse(&tag.text) else {
            unknown.push(tag.origin.clone());
            continue;
        };

        if Some(version) == newest {
            draft.set(&tag.origin, &path("image.tag"), without_digest(&tag.text).into());
        } else if newest >= Some(Version::Stable) && version < Version::Stable {
            draft.note(&tag.origin, SettingVerdict::decision(REPLACED));
        } else {
            draft.note(&tag.origin, SettingVerdict::Unneeded("all components get a newer release"));
        }

        if version >= Version::Stable {
            draft.note(&tag.origin, SettingVerdict::decision(FLOATING));
        } else if tag.text.contains('@') {
            draft.note(&tag.origin, SettingVerdict::decision(DIGEST));
        }
    }

    // Without a tag, the version of the chart or of the Compose file selects the release.
    let runs = |name: &str| !["jibri", "jigasi"].contains(&name) || draft.spec[name]["enabled"] == true;
    let has_tag = |name: &str| tags.iter().any(|tag| tag.component.is_none_or(|component| component == name));
    if COMPONENTS.iter().any(|name| runs(name) && !has_tag(name)) {
        unknown.push(Origin::new("default", 0, "image tag"));
    }

    let chosen = draft.spec["image"]["tag"].as_str().unwrap_or(DEFAULT_TAG);
    let advice = format!("the files do not show your Jitsi release; if it is newer than {chosen}, set 'image.tag'");
    for origin in unknown {
        draft.note(&origin, SettingVerdict::decision(&advice));
    }
}
