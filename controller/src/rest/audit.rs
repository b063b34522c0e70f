//! The audit log of groups and instances, as written and returned by the REST API.

mod response;

pub use self::response::group_audit;
pub(super) use self::response::instance_records;
pub use crate::audit::{Entry, Item, append, items};

#[cfg(test)]
mod tests;

// Aliases that keep the names from earlier releases available.
#[doc(hidden)]
pub use super::compat::instance_audit;
#[doc(hidden)]
pub use crate::audit::{BYTES, LIMIT};
