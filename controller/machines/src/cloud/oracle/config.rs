//! Oracle's configuration file.
//!
//! Error messages quote no values, because a user may have put a passphrase or a key into the wrong entry.

use std::{collections::BTreeMap, path::Path};

use super::{key, signer::Signer};
use crate::cloud::input::{self, SetupError};

/// The profile whose entries all other profiles inherit.
const DEFAULT_PROFILE: &str = "DEFAULT";
/// Entries that select another kind of authentication than an API key.
const UNSUPPORTED_ENTRIES: [&str; 3] = ["authentication_type", "delegation_token_file", "security_token_file"];

/// The entries of a profile with their line numbers, by lower-case name.
type Profile<'a> = BTreeMap<String, (&'a str, usize)>;

/// Loads the API key of a profile.
pub(super) fn load(path: &Path, profile: Option<&str>) -> Result<Signer, SetupError> {
    let name = profile.unwrap_or(DEFAULT_PROFILE);
    input::load(path, |text| signer(&parse_profile(text, name)?, name, path.parent().unwrap_or(path)))
}

fn parse_profile<'a>(text: &'a str, name: &str) -> Result<Profile<'a>, String> {
    let mut profiles = BTreeMap::<&str, Profile<'_>>::new();
    let mut current = None;
    for (line, number) in text.lines().zip(1..) {
        // Strip a trailing comment, because the sample configuration in Oracle's console has one after a value.
        let line = line.split(" #").next().unwrap_or_default().trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }

        if let Some(section) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            current = Some(profiles.entry(section.trim()).or_default());
            continue;
        }

        let (key, value) =
            line.split_once(['=', ':']).ok_or_else(|| format!("line {number}: expected [PROFILE] or NAME=VALUE"))?;
        let profile = current.as_mut().ok_or_else(|| format!("line {number}: expected [{DEFAULT_PROFILE}] first"))?;
        if let Some((_, first)) = profile.insert(key.trim().to_lowercase(), (value.trim(), number)) {
            return Err(format!("line {number}: the profile already has this entry in line {first}"));
        }
    }

    let Some(selected) = profiles.get(name) else {
        let names: Vec<_> = profiles.keys().collect();
        return Err(format!("there is no profile {name:?}; the file has the profiles {names:?}"));
    };

    let mut profile = profiles.get(DEFAULT_PROFILE).cloned().unwrap_or_default();
    // A profile that names its own `user` does not inherit the entries of `DEFAULT` that select another kind of
    // authentication than an API key.
    if selected.contains_key("user") {
        profile.retain(|key, _| !UNSUPPORTED_ENTRIES.contains(&key.as_str()));
    }
    profile.extend(selected.clone());
    Ok(profile)
}

fn signer(profile: &Profile<'_>, name: &str, directory: &Path) -> Result<Signer, String> {
    if let Some((key, (_, line))) = UNSUPPORTED_ENTRIES.iter().find_map(|key| profile.get_key_value(*key)) {
        return Err(format!("line {line}: {key} is not supported; use a profile with an API key"));
    }

    let entry = |key: &str| {
        let entry = profile.get(key).copied().filter(|(value, _)| !value.is_empty());
        entry.ok_or_else(|| format!("the profile {name:?} has no {key}"))
    };
    let identifier = |key| {
        let (value, line) = entry(key)?;
        let valid = value.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_".contains(c));
        if valid { Ok(value) } else { Err(format!("line {line}: {key} must not contain quotes, spaces or symbols")) }
    };
    let key_id = [identifier("tenancy")?, identifier("user")?, identifier("fingerprint")?].join("/");

    let (key_file, line) = entry("key_file")?;
    // Like Oracle's SDK, resolve a relative path against the working directory. If no such file exists, look next to
    // the configuration file, because the two files are often mounted together.
    let path = Some(input::path(key_file)).filter(|path| path.exists()).unwrap_or_else(|| directory.join(key_file));
    let key = input::read_bytes(&path).map_err(|error| error.to_string()).and_then(|bytes| {
        key::parse(&common::text::decode_lossy(&bytes), entry("pass_phrase").ok().map(|(value, _)| value))
    });
    Ok(Signer { key_id, key: key.map_err(|error| format!("line {line}: key_file: {error}"))? })
}

#[cfg(test)]
mod tests;
