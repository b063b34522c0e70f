//! Persists the protection of the shards that have a login, in `<snapshot.path>.logins`. A shard that is down when the
//! proxy starts then still keeps new rooms from more open shards.

use std::{collections::BTreeMap, fs, io, path::Path};

use router_core::{
    shard::ShardName,
    shard_set::{Protection, ProtectionRange},
};

use super::file;

const SUFFIX: &str = "logins";

/// Writes the file if its content has changed. This function blocks.
pub(super) fn save(snapshot: &Path, mut shards: BTreeMap<ShardName, ProtectionRange>) -> io::Result<()> {
    shards.retain(|_, range| range.proven > Protection::Open);
    if shards == load(snapshot) {
        return Ok(());
    }
    file::replace(&file::with_suffix(snapshot, SUFFIX), &serde_json::to_vec(&shards)?)
}

/// Reads the file. A missing or damaged file counts as empty. This function blocks.
pub fn load(snapshot: &Path) -> BTreeMap<ShardName, ProtectionRange> {
    let content = fs::read(file::with_suffix(snapshot, SUFFIX)).unwrap_or_default();
    serde_json::from_slice(&content).unwrap_or_default()
}
