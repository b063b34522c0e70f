//! What the sidecars of instances report.

pub mod report;
pub mod state;

// Aliases that keep the names from earlier releases available.
#[doc(hidden)]
pub use self::report as heard;
