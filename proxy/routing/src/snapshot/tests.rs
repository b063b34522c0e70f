use std::{fs, os::unix::fs::PermissionsExt, time::Duration};

use common::metrics::Success;
use proptest::prelude::*;
use proxy_base::events::Events;
use proxy_config::{Config, secret};
use router_core::{
    pin::{DeciderId, Pin},
    registry::{ShardInput, ShardOverride},
    replica::ReplicaId,
    room::{KeyHasher, Request, RoomKey, Target, classify},
    router::{Route, RouterSettings},
    shard::ShardState,
    time::Timestamp,
};
use tempfile::TempDir;
use testkit::repository::{read, released};

use super::*;
use crate::fixtures::{self, NOW, name};

fn pin(shard: &str) -> Pin {
    let created = Timestamp(NOW.0 - 1_000);
    Pin { shard: name(shard), epoch: 1, ended: false, created, decider: DeciderId(7), last_seen: NOW }
}

fn encode(fingerprint: u64, pins: &[(RoomKey, Pin)]) -> Vec<u8> {
    encode_pins(Header { fingerprint, written_at: NOW }, pins).unwrap()
}

fn router_with(max_pins: usize) -> Arc<Router> {
    fixtures::router(RouterSettings { max_pins, ..fixtures::settings() }, &["a", "b", "c"], NOW)
}

struct Fixture {
    dir: TempDir,
    metrics: Arc<Metrics>,
    clock: Clock,
}

impl Fixture {
    fn new() -> Self {
        Self { dir: TempDir::new().unwrap(), metrics: Arc::new(Metrics::default()), clock: Clock::starting_at(NOW) }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("pins")
    }

    fn writer(&self, router: &Arc<Router>) -> Arc<SnapshotWriter> {
        let fingerprint = KeyHasher::default().fingerprint();
        let moves = fixtures::routing(&[]).moves;
        SnapshotWriter::new(self.path(), fingerprint, Arc::clone(router), moves, self.clock, Arc::clone(&self.metrics))
    }

    fn restore(&self, router: &Router) -> Restore {
        let fingerprint = KeyHasher::default().fingerprint();
        restore(&self.path(), router, fingerprint, 1_000, self.clock, &self.metrics)
    }

    fn files(&self) -> Vec<String> {
        let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
        let mut files: Vec<_> = fs::read_dir(self.dir.path()).unwrap().map(name).collect();
        files.sort();
        files
    }
}

fn small() -> Vec<u8> {
    let pins = [(RoomKey(1), pin("a")), (RoomKey(u128::MAX), pin("b")), (RoomKey(3), pin("a"))];
    encode(KeyHasher::default().fingerprint(), &pins)
}

fn any_pin() -> impl Strategy<Value = (RoomKey, Pin)> {
    let name = prop_oneof!["[a-c]", "[A-Za-z0-9._-]{1,253}"];
    (any::<u128>(), name, any::<u32>(), any::<bool>(), any::<[u64; 2]>(), prop_oneof![0..3_u64, any::<u64>()]).prop_map(
        |(key, name, epoch, ended, [created, last_seen], decider)| {
            let pin = Pin {
                shard: fixtures::name(&name),
                epoch,
                ended,
                created: Timestamp(created),
                decider: DeciderId(decider),
                last_seen: Timestamp(last_seen),
            };
            (RoomKey(key), pin)
        },
    )
}

proptest! {
    #[test]
    fn pins_round_trip(pins in prop::collection::vec(any_pin(), 0..60), fingerprint: u64) {
        let (header, back) = decode_pins(&encode(fingerprint, &pins)).unwrap();
        prop_assert_eq!(header, Header { fingerprint, written_at: NOW });
        prop_assert_eq!(back, pins);
    }
}

#[test]
fn every_bit_flip_and_truncation_is_detected() {
    let good = small();
    assert_eq!(decode_pins(&good).unwrap().1.len(), 3);
    for at in 0..good.len() {
        for bit in 0..8 {
            let mut bad = good.clone();
            bad[at] ^= 1 << bit;
            assert!(decode_pins(&bad).is_err(), "bit {bit} of byte {at}");
        }
        assert!(decode_pins(&good[..at]).is_err(), "cut to {at} bytes");
    }
    let longer = [good.as_slice(), b"\n"].concat();
    assert!(matches!(decode_pins(&longer), Err(FormatError::TrailingBytes)));
}

#[test]
fn corrupt_file_is_set_aside_with_reason() {
    let fixture = Fixture::new();
    let (mut newer, mut flipped) = (small(), small());
    newer[8] = 9;
    *flipped.last_mut().unwrap() ^= 1;
    for (bytes, reason) in [
        (encode(1, &[]), "rooms.key_file"),
        (newer, "version 9"),
        (Vec::new(), "truncated"),
        (b"not a snapshot at all".to_vec(), "not a snapshot"),
        (flipped, "checksum"),
    ] {
        fs::write(fixture.path(), &bytes).unwrap();
        let router = router_with(10);
        let Restore::SetAside { error, to } = fixture.restore(&router) else {
            panic!("{reason}: the file was accepted")
        };
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!((fs::read(&to).unwrap(), router.len()), (bytes, 0));
        assert!(to.display().to_string().contains("pins.damaged-18000000"), "{}", to.display());
    }
    assert_eq!(fixture.files().len(), 5, "files set aside in the same millisecond are all kept");
    assert!(matches!(fixture.restore(&router_with(10)), Restore::Fresh));
}

#[test]
fn directory_at_snapshot_path_is_left_untouched() {
    let fixture = Fixture::new();
    fs::create_dir(fixture.path()).unwrap();
    let Restore::SetAside { error: LoadError::NotAFile, to } = fixture.restore(&router_with(10)) else { panic!() };
    assert_eq!(to, fixture.path());
    assert!(fixture.path().is_dir());
}

#[test]
fn oversized_file_is_not_read() {
    let fixture = Fixture::new();
    // The file is sparse, so it uses no disk space.
    fs::File::create(fixture.path()).unwrap().set_len(format::max_len(1_000) + 1).unwrap();
    let Restore::SetAside { error, .. } = fixture.restore(&router_with(10)) else { panic!() };
    assert!(matches!(error, LoadError::TooLarge(_)), "{error}");
}

/// The wall clock is corrected between the start of the first process and the start of the second.
#[tokio::test]
async fn pin_age_survives_restart_after_clock_correction() {
    let mut fixture = Fixture { clock: Clock::behind(Duration::from_secs(3_600)), ..Fixture::new() };
    let before = router_with(1_000);
    before.decide(RoomKey(1), fixture.clock.now(), &[], None).unwrap();
    fixture.writer(&before).write_now().await.unwrap();
    fixture.clock = Clock::system();
    let outcome = fixture.restore(&router_with(1_000));
    assert!(matches!(outcome, Restore::Restored { restored: 1, .. }), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn pin_with_open_tunnel_is_saved_as_just_used() {
    let fixture = Fixture::new();
    let before = router_with(1_000);
    let shard = before.decide(RoomKey(1), NOW, &[], None).unwrap().shard;
    before.tunnel_opened(RoomKey(1), shard, NOW);
    before.decide(RoomKey(2), NOW, &[], None).unwrap();
    // For an hour there are no requests, and only the tunnel stays open.
    tokio::time::advance(Duration::from_secs(3600)).await;
    fixture.writer(&before).write_now().await.unwrap();
    let after = router_with(1_000);
    let outcome = fixture.restore(&after);
    assert!(matches!(outcome, Restore::Restored { restored: 1, .. }), "{outcome:?}");
    assert!(matches!(after.route(RoomKey(1), fixture.clock.now()), Route::Pinned(s) if s == shard));
}

#[test]
fn kill_before_rename_keeps_old_snapshot() {
    let fixture = Fixture::new();
    let write = |key: u128| {
        let mut bytes = encode(KeyHasher::default().fingerprint(), &[(RoomKey(key), pin("a"))]);
        bytes.truncate(bytes.len() - 32);
        file::stage(&fixture.path(), [bytes])
    };
    let (old, bytes) = write(1).unwrap();
    old.commit().unwrap();
    assert_eq!(fs::metadata(fixture.path()).unwrap().len(), bytes);
    // Simulate a kill: the file is staged, but neither committed nor dropped.
    let (new, _) = write(2).unwrap();
    std::mem::forget(new);
    assert_eq!(fixture.files(), ["pins", "pins.tmp"]);
    let router = router_with(10);
    assert!(matches!(fixture.restore(&router), Restore::Restored { restored: 1, .. }));
    assert!(router.lookup(RoomKey(1), NOW).is_some());
    // A leftover temporary file is harmless, even if it is longer than the next snapshot.
    fs::write(fixture.dir.path().join("pins.tmp"), vec![b'x'; 100_000]).unwrap();
    write(3).unwrap().0.commit().unwrap();
    assert_eq!(fixture.files(), ["pins"]);
    let router = router_with(10);
    assert!(matches!(fixture.restore(&router), Restore::Restored { restored: 1, .. }));
    assert!(router.lookup(RoomKey(3), NOW).is_some());
}

#[tokio::test]
async fn write_failure_is_counted_and_not_fatal() {
    let fixture = Fixture::new();
    let router = router_with(10);
    router.decide(RoomKey(1), NOW, &[], None).unwrap();
    let writer = fixture.writer(&router);
    writer.write_now().await.unwrap();
    let old = fs::read(fixture.path()).unwrap();
    // Root can write to a read-only directory, so block the temporary path with a directory instead.
    fs::create_dir(fixture.dir.path().join("pins.tmp")).unwrap();
    assert!(writer.write_now().await.is_err());
    assert_eq!(fixture.metrics.snapshot.writes.get(Success::Error).get(), 1);
    assert_eq!(fs::read(fixture.path()).unwrap(), old);
    fs::remove_dir(fixture.dir.path().join("pins.tmp")).unwrap();
    writer.write_now().await.unwrap();
    assert_eq!(fixture.metrics.snapshot.writes.get(Success::Ok).get(), 2);
    let nowhere = SnapshotWriter::new(
        fixture.dir.path().join("missing/pins"),
        1,
        router,
        fixtures::routing(&[]).moves,
        fixture.clock,
        Arc::clone(&fixture.metrics),
    );
    assert!(nowhere.write_now().await.is_err());
    assert_eq!(fixture.metrics.snapshot.writes.get(Success::Error).get(), 2);
}

#[tokio::test]
async fn two_hundred_thousand_pins_survive_a_restart() {
    let fixture = Fixture::new();
    let before = router_with(200_000);
    // The table is partitioned by the bits of the key without hashing it again, so the test keys must vary in all bits.
    let key = |n: u128| RoomKey(n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
    for n in 0..200_000 {
        before.decide(key(n), NOW, &[], None).unwrap();
    }
    let written = fixture.writer(&before).write_now().await.unwrap();
    let file = fs::metadata(fixture.path()).unwrap();
    assert_eq!((written.pins, written.bytes, file.permissions().mode() & 0o777), (200_000, file.len(), 0o600));
    assert!(written.bytes < 200_000 * 41 + 1_000, "{written:?}");
    assert_eq!((fixture.files(), fixture.metrics.snapshot.writes.get(Success::Ok).get()), (vec!["pins".into()], 1));
    assert!(fixture.metrics.snapshot.last_success.get() >= 1.8e9);
    let after = router_with(200_000);
    assert!(matches!(fixture.restore(&after), Restore::Restored { restored: 200_000, expired: 0, refused: 0 }));
    assert_eq!(fixture.metrics.snapshot.restored_pins.get(), 200_000);
    for n in (0..200_000).step_by(997) {
        assert_eq!(before.lookup(key(n), NOW).unwrap().pin, after.lookup(key(n), NOW).unwrap().pin);
    }
    // With a lower limit, the pins that fit are restored and the rest are counted as refused.
    let smaller = router_with(1_000);
    assert!(matches!(fixture.restore(&smaller), Restore::Restored { restored: 1_000, refused: 199_000, .. }));
}

/// Each file was written by the release that its directory is named after. Encoding its pins again gives the same bytes, so that
/// release can also read today's snapshots.
#[test]
fn format_is_identical_to_that_of_earlier_releases() {
    for path in released("pins.snapshot") {
        let file = fs::read(path).unwrap();
        let (header, pins) = decode_pins(&file).unwrap();
        assert!(pins.len() > 100, "{}", pins.len());
        assert_eq!(encode_pins(header, &pins).unwrap(), file);
    }
}

impl Fixture {
    /// Simulates the start of a process: creates a router and restores the stored overrides into it.
    async fn restore_overrides(&self) -> (Arc<Router>, Arc<OverrideStore>) {
        let (router, metrics) = (router_with(10), Arc::clone(&self.metrics));
        let store = OverrideStore::new(&self.path(), Arc::clone(&router), metrics, Events::new(self.clock));
        store.restore(NOW).await;
        store.enable();
        (router, store)
    }
}

fn drain(router: &Router, shard: &str) {
    router.handle(ShardInput::Operator { shard: name(shard), state: Some(ShardState::Draining) }, NOW);
}

#[tokio::test]
async fn overrides_are_written_only_while_enabled_and_a_failed_write_is_retried() {
    let fixture = Fixture::new();
    let (router, store) = fixture.restore_overrides().await;
    drain(&router, "a");
    store.disable().await;
    store.save().await.unwrap();
    assert_eq!(fixture.files(), [""; 0]);
    store.enable();
    let blocker = fixture.dir.path().join("pins.overrides.tmp");
    fs::create_dir(&blocker).unwrap();
    store.save().await.unwrap_err();
    assert_eq!(fixture.metrics.snapshot.writes.get(Success::Error).get(), 1);
    fs::remove_dir(&blocker).unwrap();
    store.save().await.unwrap();
    assert_eq!(fixture.restore_overrides().await.0.overrides(), router.overrides());
}

#[tokio::test]
async fn stored_overrides_keep_their_timestamps_and_a_corrupt_file_is_set_aside() {
    let fixture = Fixture::new();
    let path = fixture.dir.path().join("pins.overrides");
    let stored = r#"{"overrides": [{"shard": "a", "state": "down", "weight": 7, "at": 5, "by": 9}], "later": 1}"#;
    fs::write(&path, stored).unwrap();
    let (state, by) = (Some(ShardState::Down), ReplicaId(9));
    let expected = ShardOverride { shard: name("a"), state, weight: Some(7), at: Timestamp(5), by };
    assert_eq!(fixture.restore_overrides().await.0.overrides(), [expected]);

    fs::write(&path, &stored[..40]).unwrap();
    assert_eq!(fixture.restore_overrides().await.0.overrides(), []);
    assert!(matches!(&fixture.files()[..], [only] if only.starts_with("pins.overrides.damaged-")));
}

#[test]
fn shard_addresses_of_earlier_releases_are_restored() {
    for path in released("pins.snapshot.shards") {
        let addresses = addresses::load(&path.with_file_name("pins.snapshot"));
        let expected = [("alpha", "127.0.0.1:31002"), ("beta", "127.0.0.1:31003")];

        assert_eq!(addresses, expected.map(|(shard, address)| (name(shard), vec![address.parse().unwrap()])).into());
        assert_eq!(serde_json::to_string(&addresses).unwrap(), read(&path));
    }
}

#[test]
fn final_snapshot_of_an_earlier_release_counts_as_complete() {
    for path in released("pins.snapshot.complete") {
        let fixture = Fixture::new();
        let marker = fixture.dir.path().join("pins.complete");
        let written = Timestamp(read(&path).parse().unwrap());

        fs::copy(&path, &marker).unwrap();
        assert!(completeness::take_mark(&fixture.path(), written + Duration::from_secs(60)));

        completeness::mark(&fixture.path(), written).unwrap();
        assert_eq!(read(&marker), read(&path));
    }
}

#[test]
fn rooms_of_earlier_releases_are_restored_on_their_shards() {
    for path in released("pins.snapshot") {
        let rooms = Config::load(&path.with_file_name("roompin.yaml")).unwrap().config.rooms;
        let hasher = KeyHasher::new(&secret::read(&rooms.key_file.unwrap()).unwrap());
        let (fixture, now) = (Fixture::new(), fixtures::written_at(&path));
        let router = fixtures::router(
            RouterSettings { ttl: rooms.ttl, ..fixtures::settings() },
            &["alpha", "beta", "gamma"],
            now,
        );
        fs::copy(&path, fixture.path()).unwrap();
        let result =
            restore(&fixture.path(), &router, hasher.fingerprint(), 1_000, Clock::starting_at(now), &fixture.metrics);
        assert!(matches!(result, Restore::Restored { refused: 0, .. }), "{}", path.display());
        for line in read(path.with_file_name("rooms.txt")).lines() {
            let (target, shard) = line.rsplit_once(' ').unwrap();
            let Ok(Target::Room(room)) = classify(&Request::of(target.as_bytes()), &["room"]) else { panic!("{line}") };
            let found = router.lookup(hasher.key(&room), now).map(|view| view.pin.shard);
            assert_eq!(found, Some(name(shard)), "{}: {line}", path.display());
        }
    }
}
