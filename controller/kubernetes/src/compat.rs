//! Items that only exist for compatibility with earlier releases.

use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::{lease::Leadership, reconcile::LeaderCache};

// These types implemented the auto traits in earlier releases, so the public API must keep them. They are not derived
// automatically, because the types contain `parking_lot` locks.
impl RefUnwindSafe for LeaderCache {}
impl RefUnwindSafe for Leadership {}
impl UnwindSafe for Leadership {}
