//! Measures the latency of routing decisions and the memory per pin, for increasing numbers of rooms: `cargo run
//! --release -p router-core --example decision_time`.
//!
//! The targets are at most 1 µs for a known room and 120 MB for a million pins.

use std::{
    hint::black_box,
    time::{Duration, Instant},
};

use router_core::{
    pin::DeciderId,
    registry::{RegistrySettings, ShardInput},
    room::{KeyHasher, Request, RoomKey, RoomName, Target, classify},
    router::{Router, RouterSettings},
    shard::{ShardName, ShardSpec},
    time::Timestamp,
};

const ROOMS: [u32; 3] = [10_000, 100_000, 1_000_000];
const SHARDS: u8 = 200;
const NOW: Timestamp = Timestamp(1_700_000_000_000);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let hasher = KeyHasher::default();
    for rooms in ROOMS {
        println!("{rooms} rooms on {SHARDS} shards");
        let keys: Vec<RoomKey> = (0..rooms).map(|n| hasher.key(&RoomName::new("", &format!("room-{n}")))).collect();
        let router = router()?;
        let before = resident_bytes();
        time_per_key("decide, new room", &keys, |key| {
            _ = black_box(router.decide(key, NOW, &[], None));
        });
        time_per_key("route, known room", &keys, |key| {
            _ = black_box(router.route(key, NOW));
        });
        if let (Some(before), Some(after)) = (before, resident_bytes()) {
            let bytes = after.saturating_sub(before);
            let (each, all) = (bytes / u64::from(rooms), bytes / 1_000_000);
            println!("{:24} {each:>6} bytes each, {all} MB total", "memory per pin");
        }
        if rooms == ROOMS[2] {
            time_table_scans(&router)?;
            time_key_hashing(&keys, &hasher);
        }
    }
    Ok(())
}

/// Measures the periodic operations that scan the whole table.
fn time_table_scans(router: &Router) -> Result<(), Box<dyn std::error::Error>> {
    time_once("sweep, no expired pins", || _ = router.expire(NOW));
    time_once("digest", || _ = black_box(router.digest()));
    time_once("usage scan, all groups", || {
        (0..=u8::MAX).for_each(|group| _ = black_box(router.used_since(group, NOW)));
    });
    time_once("pins of one leaf", || _ = black_box(router.pins_of_group(7, Some(7), NOW)));

    let other = self::router()?;
    time_once("snapshot transfer", || {
        for (key, pin) in (0..=u8::MAX).flat_map(|group| router.pins_of_group(group, None, NOW)) {
            _ = black_box(other.merge(key, pin, NOW));
        }
    });
    println!("{:24} {:>6}", "digests match", router.digest() == other.digest());
    Ok(())
}

/// Measures computing the room key from a request's query string.
fn time_key_hashing(keys: &[RoomKey], hasher: &KeyHasher) {
    for (label, query) in [
        ("name, plain", "token=abcdef&room=TeamMeetingOfTuesday"),
        ("name, encoded twice", "room=caf%25c3%25a9%2520centr%25c3%25a1l"),
    ] {
        time_per_key(label, keys, |_| {
            let query = Some(black_box(query).as_bytes());
            let request = Request { path: b"/xmpp-websocket", query, referer: None };
            if let Ok(Target::Room(name)) = classify(&request, &["room"]) {
                black_box(hasher.key(&name));
            }
        });
    }
}

fn router() -> Result<Router, Box<dyn std::error::Error>> {
    let router = Router::new(RouterSettings {
        ttl: Duration::from_secs(600),
        max_pins: ROOMS[2] as usize,
        decider: DeciderId(1),
        registry: RegistrySettings::default(),
        restored_hold: Duration::from_secs(30),
    });
    let spec = |n| ShardName::new(&format!("shard-{n}")).map(|name| ShardSpec::new(name, ([127, 0, 0, n], 80).into()));
    let shards = (0..SHARDS).map(spec).collect::<Result<_, _>>()?;
    let hold_down = Duration::from_secs(30);
    router.handle(ShardInput::Discovered { source: "example".into(), shards, hold_down }, NOW);
    Ok(router)
}

fn time_once(label: &str, f: impl FnOnce()) {
    let start = Instant::now();
    f();
    println!("{label:24} {:>8.1?} total", start.elapsed());
}

/// Returns the resident memory of this process in bytes, or `None` if `/proc` does not report it.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix(" kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

fn time_per_key(label: &str, keys: &[RoomKey], mut each: impl FnMut(RoomKey)) {
    let start = Instant::now();
    keys.iter().for_each(|&key| each(key));
    let nanos = start.elapsed().as_nanos() / keys.len() as u128;
    println!("{label:24} {nanos:>6} ns each");
}
