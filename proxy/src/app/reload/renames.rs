//! Detects that a new configuration renames a shard with rooms. Pins refer to shards by name, so the rooms would move
//! although their server is unchanged.

use std::collections::{BTreeMap, BTreeSet};

use proxy_api::reload::RefusedReload;
use proxy_config::{DnsRecord, Shards};
use router_core::{router::Router, shard::ShardName};

/// Refuses a configuration that assigns the address of a shard with rooms to a shard with a different name.
pub(super) fn check(old: &Shards, new: &Shards, router: &Router) -> Result<(), RefusedReload> {
    let shards = router.shards();
    let new_names = names_by_address(new);
    let mut errors = Vec::new();

    for (address, before) in names_by_address(old) {
        let Some(after) = new_names.get(&address) else { continue };
        let Some(successor) = after.difference(&before).next() else { continue };

        for name in before.difference(after) {
            let shard = shards.by_name(name.as_str()).filter(|shard| shard.can_carry_calls());
            let rooms = shard.map_or(0, |shard| router.rooms_on(shard.id));
            if rooms > 0 {
                errors.push(format!(
                    "shards: renaming {name} at {address} to {successor} would move its rooms ({rooms})"
                ));
            }
        }
    }

    if errors.is_empty() {
        return Ok(());
    }

    let advice = "Keep the name until 'ctl drain SHARD' has emptied the shard, or move its rooms with 'ctl down SHARD'. \
         A restart would move them too.";
    Err(RefusedReload { error: errors.join("\n"), advice: advice.into(), restart_required: Vec::new() })
}

fn names_by_address(shards: &Shards) -> BTreeMap<String, BTreeSet<&ShardName>> {
    let mut names = BTreeMap::<_, BTreeSet<_>>::new();

    for shard in &shards.fixed {
        for address in &shard.addresses {
            names.entry(address.to_string()).or_default().insert(&shard.name);
        }
    }

    for source in &shards.dns {
        if let DnsRecord::Host { shard, host, port } = &source.record {
            names.entry(format!("{}:{port}", host.to_ascii_lowercase())).or_default().insert(shard);
        }
    }

    names
}
