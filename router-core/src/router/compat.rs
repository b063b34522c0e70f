//! Items that only exist for compatibility with earlier releases.

use std::panic::RefUnwindSafe;

use super::Router;
use crate::{
    preference::{Preference, Rules},
    room::{Request, RoomName, Target},
    shard::Label,
};

// `Router` implemented this auto trait in earlier releases, so it is part of the API. It must be implemented by hand,
// because the locks of `parking_lot` do not implement it.
impl RefUnwindSafe for Router {}

impl Router {
    /// Returns the preference of a room's requests if they do not select a release themselves.
    #[doc(hidden)]
    #[must_use]
    pub fn usual_preference(&self, name: &RoomName) -> Option<Preference> {
        self.preference(self.usual_releases(name).tenant.as_ref(), Some(name))
    }
}

impl Rules {
    /// Returns the release that a request selects by its query parameter, or else by its tenant.
    #[doc(hidden)]
    #[must_use]
    pub fn release_of(&self, target: &Target, path: &[u8], query: Option<&[u8]>) -> Option<Label> {
        self.releases_of(target, &Request { path, query, referer: None }).with_page(None)
    }
}
