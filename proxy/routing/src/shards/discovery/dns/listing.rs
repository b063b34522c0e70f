//! Treats a shard as missing only when two consecutive DNS responses omit it.
//!
//! The registry's hold-down alone is not enough. If one incomplete response were followed by a DNS outage, the
//! hold-down would expire because of that single response. The same would happen if the refresh interval were as long
//! as the hold-down. The first absence is therefore only recorded here, and the shard stays in the list for the
//! registry.

use std::collections::BTreeMap;

use router_core::shard::{ShardName, ShardSpec};

/// The shards in the latest responses of one source.
#[derive(Debug, Default)]
pub(super) struct Listing {
    shards: BTreeMap<ShardName, Entry>,
}

#[derive(Debug)]
struct Entry {
    spec: ShardSpec,
    /// The shard was missing from the latest response but present in the one before.
    missing_once: bool,
}

/// The result of applying a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListingUpdate {
    /// The shards in the response, plus those that are missing for the first time.
    pub(super) shards: Vec<ShardSpec>,
    /// Shards that are missing for the first time.
    pub(super) newly_missing: Vec<ShardName>,
    /// Shards that are missing for the second time and have been removed from the list.
    pub(super) dropped: Vec<ShardName>,
}

impl Listing {
    /// Applies a response. With `remove_immediately` (set for a hold-down of zero), a missing shard is removed
    /// immediately.
    pub(super) fn apply(&mut self, answer: Vec<ShardSpec>, remove_immediately: bool) -> ListingUpdate {
        let mut before = std::mem::take(&mut self.shards);
        let mut update = ListingUpdate { shards: Vec::new(), newly_missing: Vec::new(), dropped: Vec::new() };

        for spec in answer {
            before.remove(&spec.name);
            self.shards.insert(spec.name.clone(), Entry { spec, missing_once: false });
        }

        for (name, entry) in before {
            if entry.missing_once || remove_immediately {
                update.dropped.push(name);
            } else {
                update.newly_missing.push(name.clone());
                self.shards.insert(name, Entry { spec: entry.spec, missing_once: true });
            }
        }

        update.shards = self.shards.values().map(|entry| entry.spec.clone()).collect();
        update
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::shard;

    /// Returns the listed shards after each response. Each letter is a shard.
    fn listed<const N: usize>(answers: [&str; N], remove_immediately: bool) -> [String; N] {
        let mut listing = Listing::default();
        answers.map(|answer| {
            let shards = answer.chars().map(|letter| shard(&letter.to_string())).collect();
            listing.apply(shards, remove_immediately).shards.iter().map(|shard| shard.name.as_str()).collect()
        })
    }

    #[test]
    fn second_consecutive_absence_removes_the_shard() {
        assert_eq!(listed(["ab", "a", "ab", "b", "b"], false), ["ab", "ab", "ab", "ab", "b"]);
        assert_eq!(listed(["a", ""], true), ["a", ""], "without a hold-down, the first absence removes the shard");
    }
}
