use std::net::Ipv4Addr;

use router_core::shard::ShardId;

use super::*;

const SHARD: Destination = Destination::Shard(ShardId(0));

/// Returns the ledger of a proxy with the chart's memory limit.
fn ledger() -> Ledger {
    let capacity = Capacity { connections: 50_000, files: 1_000_000, ports: 27_000, memory: 512 << 20 };
    let mut ledger = Ledger::part_of(1);
    ledger.set_capacity(capacity);
    ledger
}

fn from(address: u32, cost: Cost) -> Charge {
    Charge { source: Some(Source::new(Ipv4Addr::from_bits(address).into())), cost }
}

/// Adds the charge until it is refused or has been added `max` times, and returns the count.
fn take(ledger: &mut Ledger, charge: Charge, max: usize) -> usize {
    (0..max).take_while(|_| ledger.check(charge).map(|()| ledger.add(charge)).is_ok()).count()
}

#[test]
fn participant_fits_after_200_sources_have_each_taken_all_they_can() {
    let (poll, download) = (Cost::upstream(SHARD, false, false), Cost::upstream(SHARD, false, true));
    for abuse in [Cost::CONNECTION, Cost::http2_request(100, 0), poll, download] {
        let mut ledger = ledger();
        for address in 1..=200 {
            take(&mut ledger, from(address, abuse), usize::MAX);
        }
        let needed = [(Cost::CONNECTION, 2), (Cost::http2_request(600, 0), 10), (poll, 2), (download, 1)];
        for (cost, count) in needed {
            assert_eq!(take(&mut ledger, from(0, cost), count), count, "{cost:?} after {abuse:?}");
        }
    }
}

#[test]
fn university_continues_while_a_heavier_source_is_refused() {
    let (mut ledger, call) = (ledger(), Cost::upstream(SHARD, false, false).tunnel(true));
    assert_eq!(take(&mut ledger, from(1, call), 2000), 2000);
    take(&mut ledger, from(2, Cost::CONNECTION), usize::MAX);
    assert_eq!(take(&mut ledger, from(1, call), 300), 300);
    assert_eq!(ledger.check(from(2, Cost::CONNECTION)), Err(Budget::Memory));
}

#[test]
fn one_source_gets_three_fifths_of_a_budget_and_a_trusted_proxy_all_of_it() {
    let whole = take(&mut ledger(), Charge { source: None, cost: Cost::CONNECTION }, usize::MAX);
    assert_eq!(whole, 8192);
    assert_eq!(100 * take(&mut ledger(), from(1, Cost::CONNECTION), usize::MAX) / whole, 61);
}

#[test]
fn each_destination_address_has_its_own_ports() {
    let mut ledger = ledger();
    ledger.limits[Budget::Ports.index()] = 100;
    ledger.addresses.insert(SHARD.index(), 3);
    for (destination, ports) in [(SHARD, 300), (Destination::Route(0), 100)] {
        let charge = Charge { source: None, cost: Cost::upstream(destination, false, false) };
        assert_eq!(take(&mut ledger, charge, usize::MAX), ports);
    }
}

#[test]
fn measured_memory_overrides_lower_estimates() {
    let mut ledger = ledger();
    take(&mut ledger, from(1, Cost::CONNECTION), 100);
    for (mebibytes, admitted) in [(380, [true, true]), (440, [false, true]), (490, [false, false])] {
        ledger.set_measured_memory(MemoryUse { bytes: mebibytes << 20, ..MemoryUse::default() });
        assert_eq!([1, 2].map(|address| ledger.check(from(address, Cost::CONNECTION)).is_ok()), admitted);
    }
}

#[test]
fn source_that_holds_nothing_is_forgotten() {
    let (mut ledger, charge) = (ledger(), from(1, Cost::upstream(SHARD, true, true)));
    ledger.add(charge);
    ledger.remove(charge);
    assert!(ledger.sources.is_empty() && Budget::ALL.iter().all(|budget| ledger.utilisation(*budget) == 0.0));
}

#[test]
fn old_processes_and_the_cgroup_count_towards_the_memory() {
    let mut ledger = ledger();
    for (cgroup, old_tunnels, admitted) in [(0.96, 0, 0), (0.0, 8192, 4096), (0.0, 0, 4096)] {
        ledger.set_measured_memory(MemoryUse { bytes: 0, cgroup, old_tunnels, copies: 0 });
        assert_eq!(take(&mut ledger, Charge { source: None, cost: Cost::CONNECTION }, usize::MAX), admitted);
    }
}

#[test]
fn stalls_are_tolerated_less_as_excess_data_fills_the_memory() {
    let mut ledger = ledger();
    for (mebibytes, seconds) in [(0, 60), (256, 60), (320, 30), (384, 0)] {
        ledger.excess = mebibytes << 20;
        assert_eq!(ledger.stall_timeout(false), Duration::from_secs(seconds));
        assert_eq!(ledger.stall_timeout(true), MAX_STALL, "readers are closed last");
        assert_eq!(ledger.check(from(1, Cost::upstream(SHARD, false, true))), Ok(()), "other work is unaffected");
    }
}
