//! Invariant 5: a full table rejects new rooms and never evicts a room that is in use.

use super::*;

#[test]
fn new_limits_apply_immediately() {
    let mut fixture = Fixture::bounded(&["a"], 2);
    fixture.decide(0);
    fixture.decide(1);
    assert!(fixture.router.decide(key(2), fixture.now, &[], None).is_err());
    fixture.router.set_limits(TTL, 3);
    fixture.decide(2);
    fixture.router.set_limits(TTL, 1);
    assert_eq!(fixture.decide(2).outcome, PinEffect::Found);
    assert_eq!(fixture.router.len(), 3, "lowering the limit evicts no pin");
    fixture.advance(secs(10));
    fixture.decide(0);
    fixture.router.set_limits(secs(10), 2);
    assert_eq!(fixture.decide(3).outcome, PinEffect::Made, "the shorter TTL expires rooms 1 and 2");
    assert_eq!(fixture.router.len(), 2);
}

/// A table that is full of active rooms is not swept again for each rejected room.
#[test]
fn full_table_is_not_swept_before_next_expiry() {
    let mut fixture = Fixture::bounded(&["a"], 1);
    fixture.decide(0);
    assert!(fixture.router.decide(key(1), fixture.now, &[], None).is_err());
    let due = fixture.router.next_sweep.load(Relaxed);
    assert_eq!(due, (fixture.now + TTL).0, "no pin can expire earlier");
    fixture.advance(TTL - secs(1));
    assert!(fixture.router.decide(key(1), fixture.now, &[], None).is_err());
    assert_eq!(fixture.router.next_sweep.load(Relaxed), due);
}

/// Sweeps are rate-limited even if pins expire continuously.
#[test]
fn sweeps_are_rate_limited() {
    let mut fixture = Fixture::bounded(&["a"], 3);
    for n in 0..3 {
        fixture.decide(n);
        fixture.advance(Duration::from_millis(10));
    }
    fixture.now = Timestamp(1_000_000) + TTL;
    assert_eq!(fixture.decide(3).outcome, PinEffect::Made, "room 0 has expired");
    fixture.advance(Duration::from_millis(20));
    let refused = |fixture: &Fixture| fixture.router.decide(key(4), fixture.now, &[], None).is_err();
    assert!(refused(&fixture), "rooms 1 and 2 have expired, but the last sweep was only 20 ms ago");
    fixture.advance(Duration::from_millis(180));
    assert!(!refused(&fixture));
    assert_eq!(fixture.router.len(), 2);
}
