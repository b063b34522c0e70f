//! The JSON bodies of the proxy's admin API. The proxy writes them, and `ctl` and the controller read them.
//!
//! During an upgrade, the reader and the proxy can be of different releases. A reader therefore ignores unknown fields,
//! keeps unknown enum values as text, and takes the default for a missing field. A field is an `Option` if the last
//! release lacks it, or if its default could be mistaken for evidence, such as a count of 0 for an empty shard.
//!
//! This crate may use no other crate of the workspace.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

#[macro_use]
mod macros;

pub mod consequences;
pub mod events;
pub mod haproxy;
pub mod media;
pub mod members;
#[cfg(test)]
mod reference;
pub mod reload;
pub mod rooms;
pub mod shards;
pub mod status;

responses! {
    /// The body of a response with an error status.
    pub struct ErrorBody {
        pub error: Option<String>,
    }
}
