//! Remembers which shard served the page of a room whose conference has not started yet.
//!
//! A page, its scripts and the conference that the browser then opens must use the same release, and ideally the same
//! shard. However, the placement of a new room changes with the load, and a browser selects a release only in its page
//! request. All replicas therefore remember the page's shard until the conference starts.

use std::{collections::VecDeque, time::Duration};

use dashmap::DashMap;
use parking_lot::Mutex;

use super::{
    Router,
    carried::{RoomUse, Usage},
};
use crate::{
    preference::{Preference, Releases},
    room::{RoomKey, RoomName},
    shard::{ShardId, ShardName},
    shard_set::Shard,
    time::Timestamp,
};

/// Time for which a page load is remembered. Participants may spend minutes on the pre-join screen.
const PAGE_TTL: Duration = Duration::from_secs(300);
/// Minimum time between announcements to other replicas of repeated loads of the same page.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of rooms whose page load is remembered, at 64 bytes each. Further page loads are not recorded.
const MAX_PAGES: usize = 100_000;
/// Number of expired entries removed on each insertion. It is greater than one, so that the table shrinks after a
/// burst.
const EXPIRE_BATCH: usize = 2;

/// The shard that served each room's page. All operations take constant time.
#[derive(Debug, Default)]
pub(super) struct Pages {
    pages: DashMap<RoomKey, Page>,
    /// Expiry queue with one element for each entry of `pages`, oldest first, with the time at which the element was
    /// queued. The queue's lock also serialises writers to `pages`.
    expiry: Mutex<VecDeque<(Timestamp, RoomKey)>>,
}

#[derive(Clone, Copy, Debug)]
struct Page {
    shard: ShardId,
    at: Timestamp,
}

impl Pages {
    fn get(&self, key: RoomKey, now: Timestamp) -> Option<Page> {
        self.pages.get(&key).map(|page| *page).filter(|page| now < page.at + PAGE_TTL)
    }

    /// Returns all page loads, in the order in which they are due to expire.
    pub(super) fn export(&self) -> Vec<RoomUse> {
        let Self { pages, expiry } = self;

        let with_page = |key: &RoomKey| pages.get(key).map(|page| (*key, page.shard, Usage::Page, page.at));
        expiry.lock().iter().filter_map(|(_, key)| with_page(key)).collect()
    }

    /// Records a page load. Returns `false` if the table is full.
    pub(super) fn put(&self, key: RoomKey, shard: ShardId, now: Timestamp) -> bool {
        let mut expiry = self.expiry.lock();
        for _ in 0..EXPIRE_BATCH {
            let Some((_, due)) = expiry.pop_front_if(|(queued, _)| *queued + PAGE_TTL <= now) else { break };
            match self.get(due, now) {
                Some(reloaded) => expiry.push_back((reloaded.at, due)),
                None => _ = self.pages.remove(&due),
            }
        }

        if !self.pages.contains_key(&key) {
            if expiry.len() >= MAX_PAGES {
                return false;
            }
            expiry.push_back((now, key));
        }
        self.pages.insert(key, Page { shard, at: now });
        true
    }
}

impl Router {
    /// Returns the preference for a room that has no shard yet. The shard that served the room's page is preferred,
    /// unless the request selects another release.
    #[must_use]
    pub fn preference_for_room(
        &self,
        key: RoomKey,
        name: &RoomName,
        releases: &Releases,
        now: Timestamp,
    ) -> Option<Preference> {
        let set = self.set.load();
        let page = self.pages.get(key, now).and_then(|page| set.get(page.shard));
        let release = releases.with_page(page.and_then(|shard| shard.labels.release.clone()));
        let preference = self.rules.load().preference(release.as_ref(), Some(name), &set);

        let Some(page) = page.filter(|shard| shard.takes_rooms() && runs_requested_release(shard, releases)) else {
            return preference;
        };
        let preference = preference.unwrap_or_default();
        Some(Preference { shard: preference.shard.or_else(|| Some(page.name.clone())), ..preference })
    }

    /// Records that `shard` served a room's page. Returns whether to announce this to the other replicas, which then
    /// call [`Self::page_loaded_by_peer`].
    pub fn page_loaded(&self, key: RoomKey, shard: ShardId, now: Timestamp) -> bool {
        let recently_announced =
            self.pages.get(key, now).is_some_and(|page| page.shard == shard && now < page.at + ANNOUNCE_INTERVAL);
        // A pinned room is recorded too, because its pin may expire before the participant joins.
        !recently_announced && self.put_page(key, shard, now)
    }

    /// Records that `shard` served a room's page through another replica.
    pub(crate) fn page_loaded_by_peer(&self, key: RoomKey, shard: &ShardName, now: Timestamp) {
        if let Some(shard) = self.set.load().by_name(shard.as_str()) {
            self.put_page(key, shard.id, now);
        }
    }

    fn put_page(&self, key: RoomKey, shard: ShardId, now: Timestamp) -> bool {
        let is_recorded = self.pages.put(key, shard, now);
        if is_recorded {
            self.count_page(key, shard, now);
        }
        is_recorded
    }
}

/// Returns whether the shard runs the requested release, or no release was requested.
fn runs_requested_release(shard: &Shard, releases: &Releases) -> bool {
    releases.requested.is_none() || releases.requested == shard.labels.release
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_table_expires_a_bounded_number_of_entries_for_each_page() {
        let (pages, shard, start) = (Pages::default(), ShardId(0), Timestamp(1));
        let keys = |count| (0..).map(RoomKey).take(count);
        assert_eq!(keys(MAX_PAGES + 100).filter(|key| pages.put(*key, shard, start)).count(), MAX_PAGES);
        assert!(pages.put(RoomKey(0), shard, start + ANNOUNCE_INTERVAL), "a known room is refreshed in a full table");

        let later = start + PAGE_TTL;
        assert!(pages.put(RoomKey(u128::MAX), shard, later));
        assert_eq!(pages.pages.len(), MAX_PAGES, "one entry was requeued, one removed and one added");
        keys(MAX_PAGES).for_each(|_| _ = pages.put(RoomKey(u128::MAX), shard, later));
        assert_eq!(pages.pages.len(), 2, "only the refreshed room and the new one remain");
        assert!(pages.get(RoomKey(0), later).is_some());
    }
}
