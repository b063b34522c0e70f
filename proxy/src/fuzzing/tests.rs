use proxy_haproxy as haproxy;
use proxy_routing::{fixtures::name, replicas::mesh, snapshot};
use router_core::{
    pin::{DeciderId, Pin},
    room::RoomKey,
    time::Timestamp,
};

use super::ALL;

/// Generates seed inputs for Roompin's own formats. Seeds for external protocols do not change and are stored in
/// `fuzz/corpus`.
fn generate_seeds(target: &str) -> Vec<Vec<u8>> {
    if target != "snapshot" {
        return haproxy::fuzzing::seeds(target).unwrap_or_else(|| mesh::fuzzing::seeds(target));
    }
    let header = snapshot::Header { fingerprint: 7, written_at: Timestamp(1_000_000) };
    let (created, decider, last_seen) = (Timestamp(900_000), DeciderId(11), Timestamp(999_000));
    let pin = |shard, ended| Pin { shard: name(shard), epoch: 3, ended, created, decider, last_seen };
    let pins = [(RoomKey(1), pin("shard-1", false)), (RoomKey(u128::MAX), pin("b", true))];
    [&pins[..], &pins[..1], &[]].map(|pins| snapshot::encode_pins(header, pins).unwrap()).into()
}

#[test]
fn fuzz_targets_do_not_panic() {
    testkit::fuzz::drive_all(ALL, generate_seeds);
}
