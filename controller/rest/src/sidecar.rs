//! What the sidecars of instances report.

pub mod report;
pub mod state;
