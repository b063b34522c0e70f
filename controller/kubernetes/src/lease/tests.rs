//! Single-step tests of the state machine. `tests/controller/lease_simulation.rs` tests several candidates with faults.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    Timing,
    machine::{Event, Found, Machine, Record, Step, WriteFailure},
};

const S: Duration = Duration::from_secs(1);
const WALL: Timestamp = Timestamp::UNIX_EPOCH;

fn machine(me: &str) -> Machine {
    Machine::new(me.to_owned(), Timing::default())
}

fn other_holder(renewed: i64) -> Record {
    Record {
        holder: "rival".to_owned(),
        acquired: Some(WALL),
        renewed: Some(Timestamp::from_second(renewed).unwrap()),
        transitions: 3,
        duration: Duration::from_secs(15),
    }
}

fn read(record: &Record, version: &str) -> Event {
    Event::Read(Ok(Some(Found { record: record.clone(), version: version.to_owned() })))
}

/// Asserts that the step is a write that replaces `version`, and returns its record.
#[track_caller]
fn expect_write(step: Step, version: Option<&str>) -> Record {
    match step {
        Step::Write { record, version: replaced } => {
            assert_eq!(replaced.as_deref(), version);
            record
        }
        other => panic!("expected a write, got {other:?}"),
    }
}

/// Returns a machine that became the leader with a write sent at 0 s, and the record that it wrote.
fn leader() -> (Machine, Record) {
    let mut machine = machine("me");
    assert_eq!(machine.handle(Duration::ZERO, WALL, Event::Woke), Step::Read);
    let free = Record { holder: String::new(), ..other_holder(1) };
    let record = expect_write(machine.handle(Duration::ZERO, WALL, read(&free, "0")), Some("0"));
    assert_eq!(machine.leads_until(), None, "an unconfirmed write must not grant leadership");
    assert_eq!(machine.handle(S, WALL, Event::Wrote(Ok("1".into()))), Step::Sleep(2 * S));
    (machine, record)
}

#[test]
fn leadership_counts_from_when_the_write_was_sent() {
    let (mut machine, _) = leader();
    assert_eq!(machine.leads_until(), Some(10 * S));
    expect_write(machine.handle(3 * S, WALL, Event::Woke), Some("1"));
    assert_eq!(machine.leads_until(), Some(10 * S));
    machine.handle(4 * S, WALL, Event::Wrote(Ok("2".into())));
    assert_eq!(machine.leads_until(), Some(13 * S));
}

#[test]
fn renewal_changes_record_even_if_wall_clock_is_frozen() {
    let (mut machine, first) = leader();
    let second = expect_write(machine.handle(3 * S, WALL, Event::Woke), Some("1"));
    assert_ne!(first.renewed, second.renewed);
    assert_eq!((first.acquired, first.transitions), (second.acquired, second.transitions));
}

#[test]
fn takeover_waits_four_fifths_of_lease_duration() {
    let mut machine = machine("me");
    assert_eq!(machine.handle(100 * S, WALL, read(&other_holder(1), "7")), Step::Sleep(2 * S));
    assert_eq!(machine.handle(102 * S, WALL, Event::Woke), Step::Read);
    // A renewal by the holder restarts the wait for a takeover. The holder's clock is years ahead, which must not
    // matter.
    machine.handle(103 * S, WALL, read(&other_holder(2_000_000_000), "8"));
    machine.handle(113 * S, WALL, Event::Woke);
    assert_eq!(machine.handle(114 * S, WALL, read(&other_holder(2_000_000_000), "9")), Step::Sleep(S));
    // A new resourceVersion with the same record (after a label change, for example) does not restart the wait for a
    // takeover, but the takeover write must replace that resourceVersion.
    let record = expect_write(machine.handle(115 * S, WALL, Event::Woke), Some("9"));
    assert_eq!((record.holder.as_str(), record.transitions), ("me", 4));
}

#[test]
fn longer_lease_duration_of_holder_is_respected() {
    let mut machine = machine("me");
    let record = Record { duration: 60 * S, ..other_holder(1) };
    machine.handle(Duration::ZERO, WALL, read(&record, "7"));
    assert_eq!(machine.handle(47 * S, WALL, read(&record, "7")), Step::Sleep(S));
    expect_write(machine.handle(48 * S, WALL, read(&record, "7")), Some("7"));
}

#[test]
fn released_lease_is_acquired_immediately() {
    let mut machine = machine("me");
    machine.handle(Duration::ZERO, WALL, read(&other_holder(1), "7"));
    expect_write(machine.handle(S, WALL, read(&Record { holder: String::new(), ..other_holder(2) }, "8")), Some("8"));
}

#[test]
fn write_with_lost_response_is_confirmed_by_reading() {
    let (mut machine, _) = leader();
    let record = expect_write(machine.handle(3 * S, WALL, Event::Woke), Some("1"));
    assert_eq!(machine.handle(5 * S, WALL, Event::Wrote(Err(WriteFailure::Unknown))), Step::Read);
    assert_eq!(machine.leads_until(), Some(10 * S));
    expect_write(machine.handle(6 * S, WALL, read(&record, "2")), Some("2"));
    assert_eq!(machine.leads_until(), Some(13 * S));
}

#[test]
fn repeated_write_failures_back_off() {
    let (mut machine, record) = leader();
    expect_write(machine.handle(3 * S, WALL, Event::Woke), Some("1"));
    assert_eq!(machine.handle(3 * S, WALL, Event::Wrote(Err(WriteFailure::Unknown))), Step::Read);
    expect_write(machine.handle(3 * S, WALL, read(&record, "1")), Some("1"));
    assert_eq!(machine.handle(3 * S, WALL, Event::Wrote(Err(WriteFailure::Unknown))), Step::Sleep(S / 2));
}

#[test]
fn leader_steps_down_on_seeing_another_holder() {
    let (mut machine, _) = leader();
    expect_write(machine.handle(3 * S, WALL, Event::Woke), Some("1"));
    assert_eq!(machine.handle(3 * S, WALL, Event::Wrote(Err(WriteFailure::Conflict))), Step::Read);
    machine.handle(3 * S, WALL, read(&other_holder(1), "9"));
    assert_eq!(machine.leads_until(), None);
}

#[test]
fn leadership_expires_without_responses() {
    let (mut machine, _) = leader();
    machine.handle(3 * S, WALL, Event::Woke);
    machine.handle(5 * S, WALL, Event::Wrote(Err(WriteFailure::Unknown)));
    machine.handle(7 * S, WALL, Event::Read(Err(())));
    assert_eq!(machine.leads_until(), Some(10 * S));
    machine.handle(10 * S, WALL, Event::Woke);
    assert_eq!(machine.leads_until(), None);
}

#[test]
fn creator_of_lease_waits_before_leading() {
    for seen_before in [false, true] {
        let mut machine = machine("me");
        if seen_before {
            machine.handle(Duration::ZERO, WALL, read(&other_holder(1), "7"));
        }
        expect_write(machine.handle(S, WALL, Event::Read(Ok(None))), None);
        machine.handle(2 * S, WALL, Event::Wrote(Ok("1".into())));
        for second in (4..14).step_by(2) {
            assert_eq!(machine.leads_until(), None, "{second}");
            expect_write(machine.handle(second * S, WALL, Event::Woke), Some("1"));
            machine.handle(second * S, WALL, Event::Wrote(Ok("1".into())));
        }
        expect_write(machine.handle(14 * S, WALL, Event::Woke), Some("1"));
        machine.handle(14 * S, WALL, Event::Wrote(Ok("1".into())));
        assert_eq!(machine.leads_until(), Some(24 * S));
    }
}

#[test]
fn lease_is_not_released_during_probation() {
    let mut machine = machine("me");
    expect_write(machine.handle(S, WALL, Event::Read(Ok(None))), None);
    machine.handle(2 * S, WALL, Event::Wrote(Ok("1".into())));
    assert_eq!(machine.handle(3 * S, WALL, Event::Release), Step::Done);
}

#[test]
fn leader_recreates_deleted_lease_and_keeps_leading() {
    let (mut holder, _) = leader();
    expect_write(holder.handle(3 * S, WALL, Event::Read(Ok(None))), None);
    holder.handle(4 * S, WALL, Event::Wrote(Ok("2".into())));
    assert_eq!(holder.leads_until(), Some(13 * S));
}

#[test]
fn release_ends_leadership_before_any_request() {
    let (mut machine, record) = leader();
    assert_eq!(machine.handle(3 * S, WALL, Event::Release), Step::Read);
    assert_eq!(machine.leads_until(), None);
    let released = expect_write(machine.handle(3 * S, WALL, read(&record, "1")), Some("1"));
    assert_eq!(released.holder, "");
    assert_eq!(machine.handle(3 * S, WALL, Event::Wrote(Ok("2".into()))), Step::Done);
    assert_eq!(machine.leads_until(), None);
}

#[test]
fn release_skips_lease_of_another_holder_and_limits_retries() {
    let mut other = machine("me");
    other.handle(Duration::ZERO, WALL, Event::Release);
    assert_eq!(other.handle(Duration::ZERO, WALL, read(&other_holder(1), "1")), Step::Done);

    let (mut machine, _) = leader();
    machine.handle(3 * S, WALL, Event::Release);
    assert_eq!(machine.handle(4 * S, WALL, Event::Read(Err(()))), Step::Read);
    assert_eq!(machine.handle(5 * S, WALL, Event::Read(Err(()))), Step::Read);
    assert_eq!(machine.handle(6 * S, WALL, Event::Read(Err(()))), Step::Done);
}

#[test]
fn repeated_conflicts_back_off() {
    let (mut machine, record) = leader();
    machine.handle(3 * S, WALL, Event::Woke);
    assert_eq!(machine.handle(3 * S, WALL, Event::Wrote(Err(WriteFailure::Conflict))), Step::Read);
    expect_write(machine.handle(3 * S, WALL, read(&record, "2")), Some("2"));
    assert!(matches!(machine.handle(3 * S, WALL, Event::Wrote(Err(WriteFailure::Conflict))), Step::Sleep(_)));
}
