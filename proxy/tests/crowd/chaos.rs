//! Runs `roompin-loadtest chaos` against the proxy and checks that replica and shard faults violate no invariant.

use loadtest::chaos::{self, Choice, Options};

/// A script with every kind of fault in sequence. Each room has participants on both replicas, and the flood exceeds
/// the capacity of the pin table (invariant 5).
const SCRIPT: &str = "
    at 2500ms  kill replica-1 for 500ms
    at 5500ms  restart replica-2
    at 7500ms  partition replica-1 | replica-2, shard-1 for 1s
    at 9s      kill shard-2 for 1s
    at 10500ms slow shard-1 by 200ms for 1s
    at 11s     drain shard-3
    at 11500ms add shard-4
    at 12500ms remove shard-3
    at 13500ms flood 600 rooms
    until 15s
";

#[test]
fn invariants_hold_under_replica_and_shard_faults() {
    let _machine = crate::machine::alone_blocking();
    let options = Options {
        target: Choice::Roompin(Some(env!("CARGO_BIN_EXE_roompin-proxy").into())),
        replicas: 2,
        shards: 3,
        rooms: 8,
        participants: 3,
        max_pins: 200,
        spread: true,
        script: SCRIPT.parse().unwrap(),
        seed: 7,
        namespaces: true,
    };
    let run = chaos::run(&options, || Ok(std::future::pending())).unwrap();
    assert_eq!(run.isolation, "namespaces", "a partition needs root or a user namespace: run `make test-all`");
    assert_eq!((&run.violations, &run.failures), (&vec![], &vec![]), "{:#?}\n{:?}", run.events, run.totals);
    assert!(run.passed());
    // Check that the faults had an effect; otherwise the test would pass trivially.
    assert_eq!(run.events.len(), 13);
    let totals = run.totals;
    assert!(totals.disconnects >= 10 && totals.moves > 0 && totals.refused >= 100, "{totals:?}");
}
