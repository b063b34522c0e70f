//! Routing decisions for rooms: room keys, shard state, placement and pins.
//!
//! This crate does no I/O, reads no clock and generates no random numbers. Time and randomness are arguments, so every
//! decision can be replayed.
//!
//! To route a request, [`room::classify`] extracts the room name, [`room::KeyHasher`] hashes it to a key, and
//! [`router::Router`] finds or chooses the shard for that key. To update the shards, pass a [`registry::ShardInput`] to
//! the router, which returns the resulting [`registry::ShardEvent`]s.

pub mod agent_check;
pub mod bans;
pub mod cluster;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
pub mod health;
pub mod media;
pub mod pin;
pub mod placement;
pub mod preference;
pub mod registry;
pub mod replica;
pub mod room;
pub mod router;
pub mod shard;
pub mod shard_set;
mod table;
#[cfg(test)]
mod testing;
pub mod time;
