//! Items that only exist for compatibility with earlier releases.

use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::replicas::mesh::MeshHandle;

// The type implemented the two auto traits in earlier releases. It now contains `parking_lot` locks, which do not.
impl RefUnwindSafe for MeshHandle {}
impl UnwindSafe for MeshHandle {}
