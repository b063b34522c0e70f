//! Items that only exist for compatibility with earlier releases.

use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::replicas::mesh::MeshHandle;

/// The module `proxy::server`.
pub mod server {
    pub use crate::cli::run_server as run;
}

// These types implemented the two auto traits in earlier releases. They now contain `parking_lot` locks, which do not,
// so the traits are implemented explicitly to keep the public API compatible.
impl RefUnwindSafe for MeshHandle {}
impl UnwindSafe for MeshHandle {}
