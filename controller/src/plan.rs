//! The controller's decisions, without I/O.
//!
//! The items are defined in the internal crate `controller-plan`. Only those listed here are public.

pub use controller_plan::{Note, bridges, demand, drain, recorders, report, scaling, shard, shards, verdict};

// Aliases that keep the names from earlier releases available.
#[doc(hidden)]
pub use controller_plan::group;
