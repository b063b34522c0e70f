//! Persists the addresses that DNS has provided, in `<snapshot.path>.shards`. A proxy that restarts while DNS omits a
//! shard can then still reach the shard's calls.

use std::{collections::BTreeMap, fs, io, net::SocketAddr, path::Path};

use proxy_config::SourceKind;
use router_core::{shard::ShardName, shard_set::ShardSet};

use super::file;

const SUFFIX: &str = "shards";

type Addresses = BTreeMap<ShardName, Vec<SocketAddr>>;

/// Writes the file if its content has changed. This function blocks.
pub(super) fn save(snapshot: &Path, shards: &ShardSet) -> io::Result<()> {
    let stored = load(snapshot);

    let mut current = Addresses::new();
    for shard in shards.iter() {
        if SourceKind::of(&shard.source) == Some(SourceKind::Dns) {
            current.insert(shard.name.clone(), shard.addresses.to_vec());
        } else if let Some(addresses) = stored.get(&shard.name)
            && !shard.present
        {
            current.insert(shard.name.clone(), addresses.clone());
        }
    }
    if current == stored {
        return Ok(());
    }

    file::replace(&file::with_suffix(snapshot, SUFFIX), &serde_json::to_vec(&current)?)
}

/// Reads the file. It is only a cache, so a missing or damaged file counts as empty. This function blocks.
pub fn load(snapshot: &Path) -> Addresses {
    let content = fs::read(file::with_suffix(snapshot, SUFFIX)).unwrap_or_default();
    serde_json::from_slice(&content).unwrap_or_default()
}
