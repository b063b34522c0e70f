//! Generates pin snapshot files in the proxy's on-disk format.

use std::{
    fs::File,
    io::{BufWriter, Write as _},
    path::Path,
};

use proxy_base::clock::Clock;
use proxy_routing::snapshot::{Encoder, Header, Sealing};
use router_core::{
    pin::{DeciderId, Pin},
    room::{KeyHasher, RoomName},
    shard::ShardName,
};

/// Writes a snapshot of `count` freshly pinned rooms, named `room-0`, `room-1` and so on, assigned to the shards
/// round-robin.
pub(crate) fn write_pins(path: &Path, count: usize, shards: &[&str]) {
    let (hasher, now) = (KeyHasher::default(), Clock::system().now());
    let header = Header { fingerprint: hasher.fingerprint(), written_at: now };
    let mut encoder = Encoder::new(Sealing::new(BufWriter::new(File::create(path).unwrap())), header).unwrap();
    for n in 0..count {
        let shard = ShardName::new(shards[n % shards.len()]).unwrap();
        let pin = Pin { shard, epoch: 1, ended: false, created: now, decider: DeciderId(1), last_seen: now };
        encoder.push(hasher.key(&RoomName::new("", &format!("room-{n}"))), &pin).unwrap();
    }
    encoder.finish().unwrap().0.seal().unwrap().0.flush().unwrap();
}
