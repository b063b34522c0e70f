//! The shards that the proxies refuse. The Jitsi reconciler asks the proxies, and the shard reconciler reports the result.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct RefusedShards {
    /// What each refused shard is waiting for, by UID.
    reasons: Mutex<BTreeMap<String, String>>,
    /// The UIDs of the shards whose entry has changed, and that need a reconcile.
    changed: Mutex<BTreeSet<String>>,
}

impl RefusedShards {
    pub(super) fn set(&self, shard: &str, reason: Option<&str>) {
        let mut reasons = self.reasons.lock();
        let before = match reason {
            Some(reason) => reasons.insert(shard.to_owned(), reason.to_owned()),
            None => reasons.remove(shard),
        };

        if before.as_deref() != reason {
            self.changed.lock().insert(shard.to_owned());
        }
    }

    pub(super) fn get(&self, shard: &str) -> Option<String> {
        self.reasons.lock().get(shard).cloned()
    }

    pub(super) fn take_changed(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.changed.lock())
    }

    pub(super) fn clear(&self) {
        self.reasons.lock().clear();
    }
}
