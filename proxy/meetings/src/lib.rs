//! Keeps meetings going when their room moves. [`xmpp`] follows the session in a tunnel, [`shard_module`] exchanges the
//! rules of meetings with each Prosody, and [`meeting_check`] tests whether a meeting can start on each shard.
//!
//! Rooms are routed without this crate. It implements the hooks of `proxy-http`, and may use that crate and those below.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

mod media_loss;
pub mod meeting_check;
pub mod meetings;
pub mod shard_module;
pub mod xmpp;
