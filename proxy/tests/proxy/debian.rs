//! Shards that are configured as Jitsi's Debian packages configure them, and the installation guide for Debian.

mod benchmark;
mod guide;
mod machine;
mod shards;
