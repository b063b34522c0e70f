//! Persists the source of each shard's name, in `<snapshot.path>.sources`. Restored pins then lead to the same servers,
//! even if several sources list a name.

use std::{fs, io, path::Path};

use router_core::registry::{Bindings, FIXED_SOURCE};

use super::file;

const SUFFIX: &str = "sources";

/// Writes the file if its content has changed. This function blocks.
pub(super) fn save(snapshot: &Path, mut bindings: Bindings) -> io::Result<()> {
    // Static addresses are listed before any lookup has a result.
    bindings.retain(|_, binding| binding.source.as_deref() != Some(FIXED_SOURCE));
    if bindings == load(snapshot) {
        return Ok(());
    }
    file::replace(&file::with_suffix(snapshot, SUFFIX), &serde_json::to_vec(&bindings)?)
}

/// Reads the file. A missing or damaged file counts as empty. This function blocks.
pub fn load(snapshot: &Path) -> Bindings {
    let content = fs::read(file::with_suffix(snapshot, SUFFIX)).unwrap_or_default();
    serde_json::from_slice(&content).unwrap_or_default()
}
