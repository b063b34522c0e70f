//! Reader for the `rooms.prefer` section.

use std::collections::HashMap;

use router_core::{preference::Rules, room::RoomName, shard::Label};

use crate::{
    report::clip,
    rooms::Prefer,
    section::{Field, Section},
};

/// Maximum number of tenants with a preferred release.
const MAX_TENANTS: usize = 10_000;

/// Reads the section. `room` is the name of the room query parameter.
pub(super) fn read(mut s: Section<'_>, room: &str) -> Rules {
    let Prefer { release, tenants, release_parameter, region, shard_suffix } = Prefer::read_fields(&mut s);
    if release_parameter.as_deref() == Some(room) {
        s.error("release_parameter", format!("must not be {room}, which is rooms.parameter"));
    }

    Rules { release, tenants, release_parameter, region, shard_suffix }
}

/// Reads the release of each tenant. Tenant names are normalised in the same way as in requests.
pub(crate) fn tenants(s: &mut Section<'_>, name: &'static str) -> HashMap<String, Label> {
    let mut releases = HashMap::new();
    let is_path = |key: &str| key.trim_matches('/').contains('/');
    let mut entries = s.entries(name, MAX_TENANTS);
    // If a key is a path, only its last segment names the tenant. Keys that are plain names take precedence over paths.
    entries.sort_by_key(|(key, _)| is_path(key));

    for (key, field) in entries {
        let tenant = RoomName::new(key, "").tenant().to_owned();
        let known = releases.contains_key(&tenant);
        match field.label() {
            Err(message) => field.error(message),
            Ok(_) if tenant.is_empty() => field.error("must be a tenant name, as it appears in URL paths"),
            Ok(_) if known && is_path(key) => {
                field.warn(format!(
                    "ignored: this path refers to tenant \"{}\", which already has a release",
                    clip(&tenant)
                ));
            }
            Ok(_) if known => field.error(format!("\"{}\" already has a release", clip(&tenant))),
            Ok(release) => _ = releases.insert(tenant, release),
        }
    }
    releases
}

/// Reads a separator, which may only contain characters that the encoding and normalisation of room names preserve.
pub(crate) fn separator(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    if text.len() <= 4 && text.chars().all(|c| matches!(c, '-' | '_' | '.' | '~')) {
        Ok(text.to_owned())
    } else {
        Err(format!("must be 1 to 4 characters from '-', '_', '.' and '~', not \"{}\"", clip(text)))
    }
}

/// Reads a query parameter name. It is compared with raw query strings, so it may only contain characters that need no
/// percent-encoding.
pub(crate) fn parameter(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if text.len() <= 64 && text.chars().all(plain) {
        Ok(text.to_owned())
    } else {
        Err("must be 1 to 64 letters, digits, '-', '_' or '.'".into())
    }
}
